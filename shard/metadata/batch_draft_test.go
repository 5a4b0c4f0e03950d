package metadata

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// newPlanningService returns a service that can only plan. Its cluster has three nodes with four shards each.
func newPlanningService(t testing.TB) *Service {
	s := &Service{shard: new(port.Shard), state: cluster.NewMetadata(cluster.Options{
		Defaults: core.TopicConfig{SegmentBytes: core.GiB, MessageBytesMax: core.MiB}})}
	s.decider, s.shard.Options.Rules = &raftNode{service: s}, cluster.Rules{Node: 1, PartitionsDefault: 1}
	var topics uint64
	s.shard.Ports.TopicIDs = func() (id core.TopicID) {
		topics++
		binary.LittleEndian.PutUint64(id[:], topics)
		return id
	}
	commands := []cluster.Command{&cluster.FeatureFinalize{Level: core.LevelNewest}}
	for node := range byte(3) {
		commands = append(commands, &cluster.NodeStart{Node: core.NodeID(node + 1), DirectoryID: [16]byte{node + 1},
			Start: 1, Level: core.LevelNewest, Shards: 4})
	}
	for _, c := range commands {
		if _, err := s.state.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func BenchmarkPlanBatch(b *testing.B) {
	quota := &mail.Quota{Topics: 1 << 20, TopicScope: mail.Scope{Prefixes: []string{""}}}
	settings := []proto.TopicConfig{{Key: "retention.ms", Value: "30d"}}
	plan := func(s *Service, items int, request func(name string) any) *cluster.Metadata {
		d := s.newDraft(quota)
		for i := range items {
			if err := d.add(request(fmt.Sprint("t", i))); err != nil {
				b.Fatal(err)
			}
		}
		return d.state
	}
	create := func(partitions uint32) func(string) any {
		return func(name string) any {
			return &proto.CreateTopicRequest{Name: name, Partitions: partitions, Configs: settings}
		}
	}
	for _, size := range []struct{ topics, partitions int }{{1000, 1}, {10_000, 1}, {1000, 10}, {1, 10_000}} {
		b.Run(fmt.Sprintf("topics=%d/partitions=%d", size.topics, size.partitions), func(b *testing.B) {
			s := newPlanningService(b)
			for b.Loop() {
				plan(s, size.topics, create(uint32(size.partitions)))
			}
		})
	}
	b.Run("alterations", func(b *testing.B) {
		s := newPlanningService(b)
		s.state = plan(s, batchItemsMax, create(1))
		for b.Loop() {
			plan(s, batchItemsMax, func(name string) any { return &proto.AlterTopicRequest{Name: name, Set: settings} })
		}
	})
}
