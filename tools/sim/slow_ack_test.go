package main

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// explainSlowAck produces a batch to a partition whose replicas' journals are slow by the given
// nanoseconds, starting with the leader. It returns the report's fields and the replicas' IDs.
func explainSlowAck(t *testing.T, delays ...int64) (fields map[string]string, ids []core.NodeID) {
	fields = map[string]string{}
	withHealthyCluster(t, len(delays), func(c *client.Cluster) {
		s := &repairScene{deposedScene: deposedScene{Cluster: c, t: t, topic: c.NewTopic()}, valueBytes: 100}
		c.Plan.Light = false // its late timers would count as stalls
		s.topic.Factor = len(delays)
		s.topic.Resize(1)
		s.CreateAll(s.topic)
		s.produce(1)
		s.Sleep(11e9) // longer than the interval between reports
		for i, n := range s.replicas() {
			ids = append(ids, n.ID)
			n.Files.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "*.jnl", Action: mem.FaultDelay, Delay: delays[i]})
		}
		s.OnLog = append(s.OnLog, func(_ *world.Node, r slog.Record) {
			if r.Message == report.SlowRequestMessage {
				for a := range r.Attrs {
					fields[a.Key] = a.Value.String()
				}
			}
		})
		s.produce(1)
	})
	return fields, ids
}

func TestSlowAckNamesOnlyTheSlowFollowers(t *testing.T) {
	fields, ids := explainSlowAck(t, 0, 600e6, 0, 300e6, 600e6)
	slow := []core.NodeID{ids[1], ids[3], ids[4]}
	slices.Sort(slow)
	if want := fmt.Sprintf("%d,%d,%d", slow[0], slow[1], slow[2]); fields["cause"] != "follower" ||
		fields["followers"] != want {
		t.Errorf("got %v, want cause follower and followers %s", fields, want)
	}
}

func TestSlowAckNamesTheLeadersDiskIfFollowersAreBarelySlower(t *testing.T) {
	if fields, _ := explainSlowAck(t, 300e6, 400e6, 400e6); fields["cause"] != "disk" || fields["follower_ms"] == "" {
		t.Errorf("got %v, want cause disk and some time for followers", fields)
	}
}
