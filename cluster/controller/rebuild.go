package controller

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// findLost records the nodes that have been down for RebuildAfter. When one of them returns, the
// cluster is balanced, so that it gets its share of replicas again.
func (c *Controller) findLost(now int64, m *cluster.Metadata, o *Actions) {
	var lost []core.NodeID
	for _, n := range m.Nodes() {
		before := slices.Contains(c.lost, n.ID)
		switch {
		case c.RebuildAfter > 0 && c.deadFor(n.ID, now, c.RebuildAfter-c.Downtime[n.ID]):
			if lost = append(lost, n.ID); !before {
				o.Lost = append(o.Lost, n.ID)
			}
		case before:
			o.Commands = append(o.Commands, &cluster.BalanceSet{On: true})
		}
	}
	c.lost = lost
}

// moves lists the replica moves that the metadata calls for, plus those that rebuild the replicas
// of lost nodes. A partition without a majority cannot be rebuilt, so it waits until its nodes
// return or an operator intervenes.
func (c *Controller) moves(now int64, m *cluster.Metadata) []cluster.Move {
	lost := func(id core.NodeID) bool { return slices.Contains(c.lost, id) }
	moves := m.MovesWithout(c.lost, func(id core.NodeID) bool { return c.fit(id, now) })
	return slices.DeleteFunc(moves, func(move cluster.Move) bool {
		return move.Target == nil && slices.ContainsFunc(move.Voters, lost) &&
			(!c.alive(move.Leader, now) || !c.reachesMajority(move.Leader, move.Voters, now))
	})
}
