package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// A leader with thousands of new epochs responds late, or before it has reached the one in question.
func TestOnlyABusyLeaderGetsMoreTimeToStartItsEpochs(t *testing.T) {
	const never, shards = time.Hour, 2
	for name, c := range map[string]struct {
		delay                 time.Duration // of the leader's responses
		sameShard, otherShard bool          // where it starts other epochs
		checks                int64
	}{
		"it hangs":               {delay: never, checks: 2},
		"one shard hangs":        {delay: never, otherShard: true, checks: 2},
		"its disk is stuck":      {checks: 2},
		"it responds late":       {delay: 1900 * time.Millisecond, checks: busyChecksMax},
		"it starts other epochs": {sameShard: true, checks: busyChecksMax},
		"it has a long backlog":  {delay: never, sameShard: true, checks: busyChecksMax},
	} {
		w := newWorld(t, 1, 3)
		partitions := w.topic("orders", 12, 3).Partitions
		p, now := partitions[0], int64(0)
		w.apply(&cluster.NodeStart{Node: p.Leader, DirectoryID: [16]byte{byte(p.Leader)}, Start: 2,
			Level: core.LevelFloor, Shards: shards})
		var due []int64 // the leader's responses
		position := []Report{{Kind: ReportPosition, Partition: p.ID}}
		for ; now < 2*busyChecksMax*int64(activationTimeout); now += stepTime {
			for _, node := range p.Voters {
				w.c.heartbeat(node, p.Voters, now)
			}
			for _, other := range partitions[1:] {
				if same := core.ShardOf(other.ID, shards) == core.ShardOf(p.ID, shards); same && c.sameShard || !same && c.otherShard {
					w.c.HandleReports(other.Leader, []Report{{Kind: ReportActive, Partition: other.ID, Epoch: other.LeaderEpoch}}, now)
				}
			}
			for ; len(due) > 0 && due[0] <= now; due = due[1:] {
				w.c.HandleReports(p.Leader, position, now)
			}
			orders := w.c.Step(now, w.m)
			if orders.Overdue > 0 {
				break
			}
			for _, q := range orders.PositionRequests {
				if q.Node != p.Leader {
					w.c.HandleReports(q.Node, position, now)
				} else if slices.Contains(q.Partitions, p.ID) {
					due = append(due, now+int64(c.delay))
				}
			}
		}
		if checks := now / int64(activationTimeout); checks != c.checks {
			t.Errorf("%s: the leader was replaced after %d checks, want %d", name, checks, c.checks)
		}
	}
}
