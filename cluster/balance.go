package cluster

import (
	"cmp"
	"math"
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
		voters := p.m.leaderAssignment(&topic.Partitions[i]).Voters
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
		a := p.m.leaderAssignment(&topic.Partitions[i])
		has = has[:0]
		for _, node := range a.Voters {
			has = append(has, p.at(node))
		}
		if from, to, g := p.bestMove(has, counts); g.worthwhile(totals) {
			counts[from]--
			counts[to]++
			p.add(Move{Topic: topic, Number: core.PartitionNumber(i), LeaderAssignment: a,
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
//
// The counts per node decide whether leaders move, and the counts per shard decide which ones.
func (m *Metadata) Transfers(fit func(core.NodeID) bool, balance bool) []Move {
	p, shards := m.planner(fit), m.newShardLoad()
	p.topics(func(t *core.Topic) {
		shards.reset()
		p.countLeaders(t, shards)
		bestFirst(func(pass *shardPass) { p.spreadLeaders(t, balance, false, shards, pass) })
	})
	if balance {
		shards.reset()
		p.topics(func(t *core.Topic) { p.countLeaders(t, shards) })
		bestFirst(func(pass *shardPass) {
			p.topics(func(t *core.Topic) { p.spreadLeaders(t, true, true, shards, pass) })
		})
	}
	return p.moves
}

// shardPass is one pass over the possible transfers. A transfer's shard gain is how many more
// leaders its shard has on the source node than on the destination.
type shardPass struct {
	least   int // the shard gain that a transfer needs in this pass
	skipped int // the highest shard gain that was too low
}

// admits reports whether a transfer belongs in this pass, and records it otherwise.
func (s *shardPass) admits(gain int) bool {
	if gain < s.least {
		s.skipped = max(s.skipped, gain)
	}
	return gain >= s.least
}

// bestFirst runs passes that require less and less shard gain, until one skips no transfer.
func bestFirst(run func(*shardPass)) {
	for least := math.MaxInt; ; {
		pass := shardPass{least: least, skipped: math.MinInt}
		if run(&pass); pass.skipped == math.MinInt {
			return
		}
		// Large gains are taken in steps of an eighth, which keeps the number of passes low.
		least = pass.skipped - max(pass.skipped, -pass.skipped)/8
	}
}

// leader returns the index of the node that leads a partition after the transfers so far.
func (p *planner) leader(partition *core.TopicPartition) int {
	if at, moved := p.moved[partition.ID]; moved {
		return p.at(p.moves[at].Transferee)
	}
	return p.at(partition.Leader)
}

func (p *planner) countLeaders(topic *core.Topic, shards shardLoad) {
	for i := range topic.Partitions {
		shards.add(p.leader(&topic.Partitions[i]), topic.Partitions[i].ID, 1)
	}
}

func (p *planner) spreadLeaders(topic *core.Topic, balance, totals bool, shards shardLoad,
	pass *shardPass) {
	counts := make([]int, len(p.nodes))
	for i := range topic.Partitions {
		counts[p.leader(&topic.Partitions[i])]++
	}
	for i := range topic.Partitions {
		id, a := topic.Partitions[i].ID, p.m.leaderAssignment(&topic.Partitions[i])
		if _, moved := p.moved[id]; moved || a.Target != nil {
			continue
		}
		from, dest, best := p.at(a.Leader), -1, gain{}
		for _, node := range a.Voters {
			to := p.at(node)
			g := gain{0, counts[from] - counts[to], p.nodes[from].Leaders - p.nodes[to].Leaders}
			if to != from && !p.nodes[to].Draining && (dest < 0 || g.exceeds(best) ||
				g == best && shards.get(to, id) < shards.get(dest, id)) {
				dest, best = to, g
			}
		}
		if dest >= 0 && (p.m.nodes[from].Draining || balance && best.worthwhile(totals)) &&
			pass.admits(shards.get(from, id)-shards.get(dest, id)) {
			counts[from]--
			counts[dest]++
			shards.add(from, id, -1)
			shards.add(dest, id, 1)
			p.nodes[from].Leaders--
			p.nodes[dest].Leaders++
			p.add(Move{Topic: topic, Number: core.PartitionNumber(i), LeaderAssignment: a, To: a.Voters,
				Transferee: p.nodes[dest].ID})
		}
	}
}
