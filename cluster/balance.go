package cluster

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// BalanceSet turns the balancing of replicas and leaders on or off. Replicas are rebalanced only
// while it is on. An operator's manual placement therefore lasts until something turns it on, such
// as a node joining.
type BalanceSet struct {
	On bool
}

func (*BalanceSet) kind() uint8              { return kindBalanceSet }
func (c *BalanceSet) append(b []byte) []byte { return appendBool(b, c.On) }
func (c *BalanceSet) decode(r *reader)       { c.On = r.bool() }

// Balancing reports whether replicas and leaders are being balanced.
func (m *Metadata) Balancing() bool { return m.balancing }

// gain measures how much a move improves the balance. The topic and total fields say how much more
// load the source node has than the destination, for one topic and for all topics. Balance within
// each topic takes priority, because load varies more between topics than within one.
type gain struct{ racks, topic, total int }

// worthwhile reports whether a move improves the balance. No move undoes another, so balancing
// terminates.
func (g gain) worthwhile(totals bool) bool {
	return g.racks > 0 || g.racks == 0 && (g.topic > 1 || totals && g.topic == 1 && g.total > 1)
}

func (g gain) exceeds(other gain) bool {
	return cmp.Or(g.racks-other.racks, g.topic-other.topic, g.total-other.total) > 0
}

// spreadReplicas moves at most one replica of each partition.
func (p *planner) spreadReplicas(topic *core.Topic, totals bool) {
	counts := make([]int, len(p.nodes))
	for i := range topic.Partitions {
		voters := p.m.appointment(&topic.Partitions[i]).Voters
		if at, moved := p.moved[topic.Partitions[i].ID]; moved {
			voters = p.moves[at].To
		}
		for _, node := range voters {
			counts[p.at(node)]++
		}
	}
	var has []int
	for i := range topic.Partitions {
		if _, moved := p.moved[topic.Partitions[i].ID]; moved {
			continue
		}
		a := p.m.appointment(&topic.Partitions[i])
		has = has[:0]
		for _, node := range a.Voters {
			has = append(has, p.at(node))
		}
		if from, to, g := p.bestMove(has, counts); g.worthwhile(totals) {
			counts[from]--
			counts[to]++
			p.add(Move{Topic: topic, Number: core.PartitionNumber(i), Appointment: a,
				To: p.ids(append(without(has, from), to))})
		}
	}
}

// bestMove returns the replica move with the highest gain.
func (p *planner) bestMove(has, counts []int) (source, dest int, best gain) {
	for _, from := range has {
		if !p.fit(p.nodes[from].ID) {
			return 0, 0, gain{} // the partition is already missing a replica
		}
		rest := without(has, from)
		for to := range p.nodes {
			if !p.nodes[to].acceptsReplica() || slices.Contains(has, to) {
				continue
			}
			g := gain{0, counts[from] - counts[to], p.nodes[from].Replicas - p.nodes[to].Replicas}
			if rackTaken(p.nodes, rest, from) {
				g.racks++
			}
			if rackTaken(p.nodes, rest, to) {
				g.racks--
			}
			if g.exceeds(best) {
				source, dest, best = from, to, g
			}
		}
	}
	return source, dest, best
}

// Transfers lists the leadership transfers to make. They move leaders off draining nodes and, if
// balance is set, even out the number of leaders per node. A node receives leaders only if the fit
// callback returns true for it.
func (m *Metadata) Transfers(fit func(core.NodeID) bool, balance bool) []Move {
	p := m.planner(fit)
	p.topics(func(t *core.Topic) { p.spreadLeaders(t, balance, false) })
	if balance {
		p.topics(func(t *core.Topic) { p.spreadLeaders(t, true, true) })
	}
	return p.moves
}

func (p *planner) spreadLeaders(topic *core.Topic, balance, totals bool) {
	counts := make([]int, len(p.nodes))
	for _, partition := range topic.Partitions {
		if at, moved := p.moved[partition.ID]; moved {
			partition.Leader = p.moves[at].Transferee
		}
		counts[p.at(partition.Leader)]++
	}
	for i := range topic.Partitions {
		a := p.m.appointment(&topic.Partitions[i])
		if _, moved := p.moved[topic.Partitions[i].ID]; moved || a.Target != nil {
			continue
		}
		from, dest, best := p.at(a.Leader), -1, gain{}
		for _, node := range a.Voters {
			to := p.at(node)
			g := gain{0, counts[from] - counts[to], p.nodes[from].Leaders - p.nodes[to].Leaders}
			if to != from && !p.nodes[to].Draining && (dest < 0 || g.exceeds(best)) {
				dest, best = to, g
			}
		}
		if dest >= 0 && (p.m.nodes[from].Draining || balance && best.worthwhile(totals)) {
			counts[from]--
			counts[dest]++
			p.nodes[from].Leaders--
			p.nodes[dest].Leaders++
			p.add(Move{Topic: topic, Number: core.PartitionNumber(i), Appointment: a, To: a.Voters,
				Transferee: p.nodes[dest].ID})
		}
	}
}
