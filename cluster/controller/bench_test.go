package controller

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// BenchmarkDeadNode measures how long the controller and the metadata take to replace a dead node's
// 3,333 leaders in a cluster of 10,000 partitions. The whole failover should take half a second.
func BenchmarkDeadNode(b *testing.B) {
	w := newWorld(b, 1, 3)
	for i := range 100 {
		w.topic(fmt.Sprint(string(rune('a'+i%26)), i), 100, 3)
	}
	var items []Epoch
	w.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		items = append(items, Epoch{Partition: id, Epoch: a.Epoch})
		return true
	})
	w.apply(&cluster.PartitionsActive{Items: items})
	b.ReportAllocs()
	for b.Loop() {
		m := w.m.Clone()
		c := New(1, &Peers{}, 0)
		c.heartbeat(1, []core.NodeID{2}, 0)
		c.heartbeat(2, []core.NodeID{1}, 0)
		c.peers.NodeExited(3)
		for _, q := range c.Step(1, m).PositionRequests {
			list := make([]Report, len(q.Partitions))
			for i, id := range q.Partitions {
				list[i] = Report{Kind: ReportPosition, Partition: id}
			}
			c.HandleReports(q.Node, list, 1)
		}
		commands := c.Step(2, m).Commands
		if change, err := m.Apply(commands[0]); err != nil || len(change.Partitions) < 3000 {
			b.Fatal(len(change.Partitions), err)
		}
	}
}
