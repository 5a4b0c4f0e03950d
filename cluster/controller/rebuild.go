package controller

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// downtimeSteps is how often a node's downtime is recorded before it reaches RebuildAfter.
const downtimeSteps = 10

// findLost records the nodes that have been down for RebuildAfter. When one of them returns, the
// cluster is balanced, so that it gets its share of replicas again. The metadata has each node's
// downtime, so that a controller that has restarted can continue.
func (c *Controller) findLost(now int64, m *cluster.Metadata, o *Actions) {
	var lost []core.NodeID
	for _, n := range m.Nodes() {
		downFor := func(least time.Duration) bool {
			return c.RebuildAfter > 0 && c.deadFor(n.ID, now, least-c.Downtime[n.ID])
		}
		before, downtime := slices.Contains(c.lost, n.ID), n.Downtime
		switch next := n.Downtime + c.RebuildAfter/downtimeSteps; {
		case downFor(c.RebuildAfter):
			if lost, downtime = append(lost, n.ID), c.RebuildAfter; !before {
				o.Lost = append(o.Lost, n.ID)
			}
		case before || c.alive(n.ID):
			if downtime = 0; before || c.RebuildAfter > 0 && n.Downtime >= c.RebuildAfter {
				o.Commands = append(o.Commands, &cluster.BalanceSet{On: true})
			}
		case downFor(next):
			downtime = next
		}
		if downtime != n.Downtime {
			o.Commands = append(o.Commands, &cluster.NodeDowntime{Node: n.ID, Downtime: downtime})
		}
	}
	c.lost = lost
}

// moves lists the replica moves that the metadata calls for, plus those that rebuild the replicas
// of lost nodes. A partition without a majority cannot be rebuilt, so it waits until its nodes
// return or an operator intervenes.
func (c *Controller) moves(now int64, m *cluster.Metadata, conditions cluster.Conditions) []cluster.Move {
	lost := func(id core.NodeID) bool { return slices.Contains(c.lost, id) }
	moves := m.MovesWithout(c.lost, conditions).Moves
	return slices.DeleteFunc(moves, func(move cluster.Move) bool {
		return move.Target == nil && slices.ContainsFunc(move.Voters, lost) &&
			(!c.alive(move.Leader) || !c.reachesMajority(move.Leader, move.Voters))
	})
}
