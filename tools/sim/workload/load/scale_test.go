package load

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func TestThroughputGrowsWithTheNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("it simulates twelve nodes, so make test-long runs it")
	}
	steps, err := scaleOut(1, 3, 6, 12)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range steps {
		if t.Logf("%+v", s); s.linear < 0.8 || max(s.replicaLoad, s.leaderLoad) > 0.2 {
			t.Errorf("want 80%% of linear throughput on %d nodes, and every node within 20%% of the mean", s.nodes)
		}
	}
}

func TestADrainCopiesOnlyWhatFits(t *testing.T) {
	if testing.Short() {
		t.Skip("it writes over 100 MB, so make test-long runs it")
	}
	err := runSkewed(1, 4, func(r *skewedRun) {
		r.OnLog = append(r.OnLog, func(n *world.Node, record slog.Record) {
			if strings.Contains(record.Message, "the disk is full") {
				r.Fail("the drain has filled the disk of %v", n)
			}
		})
		resize := func(room int64) {
			for _, n := range r.World.Nodes {
				total, free, _ := n.Files.Space()
				n.Files.SetCapacity((total-free)*10/9 + room)
			}
			r.Sleep(6e9)
		}
		r.saturate()
		r.Sleep(90e9) // idle logs release their preallocated space
		resize(4 << 20)
		r.alter(&proto.AlterClusterRequest{Action: proto.ClusterActionDrain, NodeID: 4})
		if d := r.awaitMoves(); d == nil || len(d.Blocked) == 0 || d.Nodes[3].Replicas >= scalePartitions*3/4 {
			r.Fail("want some replicas moved and the others blocked: %+v", d)
		}
		resize(1 << 30)
		if d := r.awaitMoves(); d == nil || len(d.Blocked) > 0 {
			r.Fail("the drain did not continue on larger disks: %+v", d)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
