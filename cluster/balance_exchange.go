package cluster

import (
	"math"
	"slices"
)

const (
	// exchangeAbove is the relative deviation from the mean above which a node needs an exchange.
	exchangeAbove = 0.15
	// exchangeTrialsMax limits the search, because each trial visits all partitions.
	exchangeTrialsMax = 128
)

// Exchanges lists leadership transfers that improve the balance only together: a busy partition moves,
// and quieter ones make up for it. Call it when Transfers finds nothing more.
func (m *Metadata) Exchanges(c Conditions) []Move {
	p := m.planner(c)
	p.measure()
	p.spread.setMean(func(at int) bool { return p.nodes[at].mayLead })
	uneven := func(at int) bool {
		return p.spread.share(load{served: math.Abs(p.spread.nodes[at][served] - p.spread.mean[served])}) > exchangeAbove
	}
	list, trials := p.weightedPartitions(load.ofLeader, p.leaderCounts), 0
	for i := range list {
		move := p.newMove(list[i].topic, list[i].number)
		for _, node := range move.Voters {
			if to := p.at(node); trials < exchangeTrialsMax && p.mayTransfer(&move, to) && (uneven(to) || uneven(p.at(move.Leader))) {
				trials++
				p.tryExchange(move, to, list[i].weight, list[i+1:])
			}
		}
	}
	return p.Moves
}

func (p *planner) mayTransfer(move *Move, to int) bool {
	_, moved := p.moved[move.Partition()]
	from := p.at(move.Leader)
	return !moved && move.Target == nil && from != to && p.nodes[from].mayLead && p.nodes[to].mayLead &&
		p.pin(move) == nil && !p.hasBetterRack(move, to)
}

// tryExchange transfers a partition, and then lighter ones away from its destination and to its source.
// It adds the moves only if they pay off together.
func (p *planner) tryExchange(first Move, dest int, weight load, lighter []weighted) {
	trial := spread{slices.Clone(p.spread.nodes), p.spread.mean}
	var moves []Move
	var total float64
	transfer := func(move Move, to int, weight load) {
		total += trial.gain(p.at(move.Leader), to, weight)
		trial.nodes[p.at(move.Leader)].add(weight, -1)
		trial.nodes[to].add(weight, 1)
		move.To, move.Transferee = move.Voters, p.nodes[to].ID
		moves = append(moves, move)
	}
	transfer(first, dest, weight)
	for _, w := range lighter {
		move := p.newMove(w.topic, w.number)
		from, chosen, best := p.at(move.Leader), -1, gainMin*w.share
		for _, node := range move.Voters {
			if to := p.at(node); (from == dest || node == first.Leader) && p.mayTransfer(&move, to) {
				if g := trial.gain(from, to, w.weight); g > best {
					chosen, best = to, g
				}
			}
		}
		if chosen >= 0 {
			transfer(move, chosen, w.weight)
		}
	}
	if total > tolerance*tolerance {
		for _, move := range moves {
			p.add(move)
		}
	}
}
