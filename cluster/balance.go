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

// gain measures how much a move improves the balance. The topic and total fields say how many more
// partitions the source node has than the destination, for one topic and for all topics. Balance within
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

// replicaCounts returns how many of a topic's replicas each node has after the moves so far.
func (p *planner) replicaCounts(topic *core.Topic) []int {
	counts := make([]int, len(p.nodes))
	for i := range topic.Partitions {
		voters := p.m.leaderAssignment(&topic.Partitions[i]).Voters
		if at, moved := p.moved[topic.Partitions[i].ID]; moved {
			voters = p.Moves[at].To
		}
		for _, node := range voters {
			counts[p.at(node)]++
		}
	}
	return counts
}

// spreadReplicas moves at most one replica of each partition. It prefers small partitions, which even out
// the counts just as well.
func (p *planner) spreadReplicas(topic *core.Topic, totals bool) {
	counts := p.replicaCounts(topic)
	for _, i := range p.smallestFirst(topic) {
		if _, moved := p.moved[topic.Partitions[i].ID]; moved {
			continue
		}
		move, weight := p.newMove(topic, i), p.Weights[topic.Partitions[i].ID].ofReplica()
		source, dest, best := -1, -1, gain{}
		p.eachReplicaMove(&move, func(from, to, racks int) {
			g := gain{racks, counts[from] - counts[to], p.nodes[from].Replicas - p.nodes[to].Replicas}
			if g.worthwhile(totals) && g.exceeds(best) && (racks > 0 || !p.spread.harms(from, to, weight)) &&
				p.hasRoomToBalance(&move, from, to, racks) {
				source, dest, best = from, to, g
			}
		})
		if dest >= 0 {
			p.moveReplica(move, source, dest, counts)
		}
	}
}

// smallestFirst returns the numbers of a topic's partitions, ordered by size.
func (p *planner) smallestFirst(topic *core.Topic) []int {
	numbers, sizes := make([]int, len(topic.Partitions)), make([]float64, len(topic.Partitions))
	for i := range numbers {
		numbers[i], sizes[i] = i, p.Weights[topic.Partitions[i].ID][stored]
	}
	slices.SortStableFunc(numbers, func(a, b int) int { return cmp.Compare(sizes[a], sizes[b]) })
	return numbers
}

// eachReplicaMove visits the ways to move one of a partition's replicas, with the number of racks that
// the partition would gain. A pinned partition can only return to its nodes. That has the same priority as
// gaining a rack, and so does a first replica in the racks that the topic prefers for its leaders.
func (p *planner) eachReplicaMove(move *Move, visit func(from, to, racks int)) {
	has := make([]int, 0, core.ReplicasMax)
	for _, node := range move.Voters {
		if !p.Fit(node) {
			return // the partition is already missing a replica
		}
		has = append(has, p.at(node))
	}
	pin := p.pin(move)
	for i, from := range has {
		rest := append(append(make([]int, 0, core.ReplicasMax), has[:i]...), has[i+1:]...)
		for to := range p.nodes {
			if n := &p.nodes[to]; !n.available || !n.acceptsReplica() || slices.Contains(has, to) ||
				!n.mayLead && !p.anyMayLead(rest) {
				continue
			}
			if pin != nil {
				if !slices.Contains(pin, p.nodes[from].ID) && slices.Contains(pin, p.nodes[to].ID) {
					visit(from, to, 1)
				}
				continue
			}
			racks := 0
			if preferred := move.Topic.Config.LeaderRacks; p.preference(preferred, rest...) == 0 {
				racks = p.preference(preferred, to) - p.preference(preferred, from)
			}
			if p.rackTaken(rest, from) {
				racks++
			}
			if p.rackTaken(rest, to) {
				racks--
			}
			visit(from, to, racks)
		}
	}
}

// hasRoomToBalance reports whether a replica fits on a node. Balancing crowds a disk only to gain a
// rack, or to relieve a disk that is at least about as full.
func (p *planner) hasRoomToBalance(move *Move, from, to, racks int) bool {
	n, usage := &p.nodes[to], p.usage(move.Partition(), &move.LeaderAssignment)
	if n.accepts(usage, optional) {
		return racks > 0 || n.diskUsed(usage.Bytes) <= max(crowdedDisk, p.nodes[from].diskUsed(0)+0.01)
	}
	if !n.blocked {
		n.blocked = true
		p.block(move, n, optional)
	}
	return false
}

func (p *planner) moveReplica(move Move, from, to int, counts []int) {
	counts[from]--
	counts[to]++
	move.To = slices.Clone(move.Voters)
	move.To[slices.Index(move.To, p.nodes[from].ID)] = p.nodes[to].ID
	slices.Sort(move.To)
	p.add(move)
}

// Transfers lists the leadership transfers to make. They move leaders off nodes that are draining or
// barred from leading. If balance is set, they also restore preferred leaders and racks, and even out the
// leaders' traffic and then their number.
//
// The counts per node decide whether leaders move, and the counts per shard decide which ones.
func (m *Metadata) Transfers(c Conditions, balance bool) []Move {
	p, shards := m.planner(c), m.newShardLoad()
	if balance {
		p.measure()
		p.spread.setMean(func(at int) bool { return p.nodes[at].mayLead })
		p.restorePreferredLeaders()
		p.balanceLeaderLoad()
	} else if !slices.ContainsFunc(p.nodes, func(n candidate) bool { return n.yields && n.Leaders > 0 }) {
		return nil
	}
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
	return p.Moves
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
		return p.at(p.Moves[at].Transferee)
	}
	return p.at(partition.Leader)
}

func (p *planner) countLeaders(topic *core.Topic, shards shardLoad) {
	for i := range topic.Partitions {
		shards.add(p.leader(&topic.Partitions[i]), topic.Partitions[i].ID, 1)
	}
}

// leaderCounts returns how many of a topic's partitions each node leads after the transfers so far.
func (p *planner) leaderCounts(topic *core.Topic) []int {
	counts := make([]int, len(p.nodes))
	for i := range topic.Partitions {
		counts[p.leader(&topic.Partitions[i])]++
	}
	return counts
}

func (p *planner) spreadLeaders(topic *core.Topic, balance, totals bool, shards shardLoad,
	pass *shardPass) {
	counts := p.leaderCounts(topic)
	for i := range topic.Partitions {
		id, move := topic.Partitions[i].ID, p.newMove(topic, i)
		if _, moved := p.moved[id]; moved || move.Target != nil {
			continue
		}
		from, dest, best := p.at(move.Leader), -1, gain{}
		yields, weight := p.nodes[from].yields, p.Weights[id].ofLeader()
		for _, node := range move.Voters {
			to := p.at(node)
			racks := p.preference(topic.Config.LeaderRacks, to) - p.preference(topic.Config.LeaderRacks, from)
			if to == from || !p.nodes[to].mayLead || !yields && racks <= 0 && p.spread.harms(from, to, weight) {
				continue
			}
			g := gain{racks, counts[from] - counts[to], p.nodes[from].Leaders - p.nodes[to].Leaders}
			if dest < 0 || g.exceeds(best) || g == best && shards.get(to, id) < shards.get(dest, id) {
				dest, best = to, g
			}
		}
		if dest >= 0 && (yields || balance && best.worthwhile(totals) && p.pin(&move) == nil) &&
			pass.admits(shards.get(from, id)-shards.get(dest, id)) {
			shards.add(from, id, -1)
			shards.add(dest, id, 1)
			p.moveLeader(move, dest, counts)
		}
	}
}

func (p *planner) moveLeader(move Move, to int, counts []int) {
	counts[p.at(move.Leader)]--
	counts[to]++
	move.To, move.Transferee = move.Voters, p.nodes[to].ID
	p.add(move)
}
