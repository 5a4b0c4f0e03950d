package cluster

import (
	"cmp"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// This file balances size and traffic. It runs before the counts are balanced, and a move that evens
// out the counts must not harm the balance of load. The two therefore never undo each other's moves.
//
// It minimizes the squared deviations from the mean. Being greedy, it can miss the best placement of a few large
// partitions.

// weighted is a partition with a significant load.
type weighted struct {
	topic  *core.Topic
	number int
	weight load
	share  float64 // of the mean load of a node
	counts []int   // its topic's replicas or leaders on each node
}

// weightedPartitions lists the partitions that have a part of the load, heaviest first.
func (p *planner) weightedPartitions(part func(load) load, count func(*core.Topic) []int) []weighted {
	var list []weighted
	p.topics(func(t *core.Topic) {
		var counts []int
		for i := range t.Partitions {
			if weight := part(p.Weights[t.Partitions[i].ID]); weight != (load{}) {
				if counts == nil {
					counts = count(t)
				}
				list = append(list, weighted{t, i, weight, p.spread.share(weight), counts})
			}
		}
	})
	slices.SortFunc(list, func(a, b weighted) int { return cmp.Compare(b.share, a.share) })
	return list
}

// heaviestFirst visits the partitions that have load and aren't moving yet. Starting with the heaviest
// keeps the number of moves low.
//
// It makes several passes. The surplus is how many more of the topic's partitions the source must have
// than the destination, so the moves that also spread a topic come first.
func (p *planner) heaviestFirst(part func(load) load, count func(*core.Topic) []int,
	visit func(w *weighted, surplus int)) {
	list := p.weightedPartitions(part, count)
	for _, surplus := range [...]int{2, 1, math.MinInt} {
		for i := range list {
			if _, moved := p.moved[list[i].topic.Partitions[list[i].number].ID]; !moved {
				visit(&list[i], surplus)
			}
		}
	}
}

// balanceReplicaLoad evens out the bytes that the nodes store and write.
func (p *planner) balanceReplicaLoad() {
	p.heaviestFirst(load.ofReplica, p.replicaCounts, func(w *weighted, surplus int) {
		move := p.newMove(w.topic, w.number)
		source, dest, best := -1, -1, gainMin*w.share
		p.eachReplicaMove(&move, func(from, to, racks int) {
			if racks < 0 || w.counts[from]-w.counts[to] < surplus {
				return
			}
			if g := p.spread.gain(from, to, w.weight); g > best && p.hasRoomToBalance(&move, from, to, racks) {
				source, dest, best = from, to, g
			}
		})
		if dest >= 0 {
			p.moveReplica(move, source, dest, w.counts)
		}
	})
}

// balanceLeaderLoad evens out the traffic between the nodes and their clients.
func (p *planner) balanceLeaderLoad() {
	p.heaviestFirst(load.ofLeader, p.leaderCounts, func(w *weighted, surplus int) {
		move := p.newMove(w.topic, w.number)
		from, dest, best := p.at(move.Leader), -1, gainMin*w.share
		for _, node := range move.Voters {
			to := p.at(node)
			if g := p.spread.gain(from, to, w.weight); g > best && p.mayTransfer(&move, to) &&
				w.counts[from]-w.counts[to] >= surplus {
				dest, best = to, g
			}
		}
		if dest >= 0 {
			p.moveLeader(move, dest, w.counts)
		}
	})
}
