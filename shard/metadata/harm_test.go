package metadata

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A node of release 0.9 can't count, so an unfinalized cluster must refuse a risky change without asking any partition.
func TestAnUnfinalizedClusterRefusesARiskyChangeWithoutACount(t *testing.T) {
	defaults := core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	s := &Service{shard: &port.Shard{}, state: cluster.NewMetadata(cluster.Options{Defaults: defaults.TopicDefaults()})}
	s.shard.Options.Cluster = new(port.Cluster)
	for _, c := range []cluster.Command{&cluster.FeatureFinalize{Level: core.LevelSafeDefaults - 1},
		&cluster.TopicCreate{Topic: core.TopicID{1}, Name: "jobs", Partitions: 2}} {
		if _, err := s.state.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	for retention, want := range map[string]string{"1h": "can't be counted because feature level 15 is not finalized", "30d": ""} {
		change, err := s.riskyTopicChange(&proto.AlterTopicRequest{Name: "jobs",
			Set: []proto.TopicConfig{{Key: proto.TopicConfigRetentionMs, Value: retention}}})
		got := "no response"
		if err == nil {
			err = s.countHarm(new(mail.Request), change, false, func(_ *mail.Request, harm string) *proto.Error {
				got = harm
				return nil
			})
		}
		if err != nil || !strings.HasSuffix(got, want) || want == "" && got != "" || len(s.harmCounts) > 0 {
			t.Errorf("retention.ms=%s: got %q and %v with %d running counts, want %q", retention, got, err, len(s.harmCounts), want)
		}
	}
}
