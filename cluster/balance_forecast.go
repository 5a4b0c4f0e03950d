package cluster

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// forecastRoundsMax limits the work of a dry run, because each round visits all partitions.
const forecastRoundsMax = 12

// Forecast is like Preview, but for BalanceSet and LeaderRacksSet, it lists the net moves of all rounds.
func (m *Metadata) Forecast(command Command, c Conditions) Outlook {
	switch command.(type) {
	case *BalanceSet, *LeaderRacksSet:
		after := m.Clone()
		if _, err := after.Apply(command); err == nil && after.balancing {
			return after.forecastBalancing(c)
		}
	}
	return m.Preview(command, c)
}

// forecastBalancing balances a copy of the metadata. That takes several rounds, because a round
// moves a partition only once, and leaders are balanced only when the replicas are in place.
func (m *Metadata) forecastBalancing(c Conditions) (o Outlook) {
	c.Weights, c.reported = m.Weigh(c), m
	later := m.Clone()
	for range forecastRoundsMax {
		o = later.Moves(c)
		moves := o.Moves
		if len(moves) == 0 {
			moves = later.Transfers(c, true)
		}
		if len(moves) == 0 {
			moves = later.Exchanges(c)
		}
		if len(moves) == 0 {
			break
		}
		later.complete(moves)
	}
	o.Moves = m.movesTo(later)
	return o
}

// complete applies moves at once. A leader that loses its replica hands over to a voter that stays, if any.
func (m *Metadata) complete(moves []Move) {
	changes := m.changePartitions(&Change{})
	for _, move := range moves {
		changes.do(move.Partition(), func(p *core.TopicPartition, a *LeaderAssignment) bool {
			if p.Leader, p.Voters = cmp.Or(move.Transferee, a.Leader), move.To; !slices.Contains(move.To, p.Leader) {
				stays := func(id core.NodeID) bool { return slices.Contains(a.Voters, id) }
				p.Leader = move.To[max(0, slices.IndexFunc(move.To, stays))]
			}
			m.setTransition(p.ID, nil, nil)
			return true
		})
	}
	changes.end()
}

// movesTo lists the differences from a later placement: first those of replicas, and then those of leaders.
func (m *Metadata) movesTo(later *Metadata) []Move {
	var copies, transfers []Move
	later.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, to *LeaderAssignment) bool {
		topic, number, _ := m.Partition(id)
		a := m.leaderAssignment(&topic.Partitions[number])
		if a.Target != nil || !slices.Equal(a.Voters, to.Voters) {
			copies = append(copies, Move{topic, number, a, to.Voters, 0})
		}
		if a.Voters = to.Voters; a.Leader != to.Leader {
			transfers = append(transfers, Move{topic, number, a, to.Voters, to.Leader})
		}
		return true
	})
	return append(copies, transfers...)
}
