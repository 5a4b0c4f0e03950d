package group

import "slices"

// reassign recomputes the targets and starts the resulting moves. A member keeps its partitions
// unless loads would then differ by more than one.
func (g *Group) reassign(now int64) {
	g.Epoch = g.nextEpoch()
	if g.unusedNames {
		g.dropUnusedNames()
	}
	if g.Kind == Queue {
		g.reassignQueue()
		return
	}
	for _, m := range g.Members {
		m.load, m.revoking = 0, false
	}
	subscribers, uniform := g.subscriberLists(), true
	for i, t := range g.Topics {
		uniform = uniform && len(subscribers[i]) == len(g.Members)
		for k := range t.Partitions {
			p := &t.Partitions[k]
			if p.Holder != nil && p.Holder.subscription == nil { // removed
				p.Holder = nil
			}
			if p.Target == nil || p.Target.subscription == nil {
				p.Target = p.Holder
			}
			if p.Target != nil && !p.Target.hasTopic(i) {
				p.Target = nil
			}
			if p.Target != nil {
				p.Target.load++
			}
		}
	}
	if uniform {
		g.assignUniform()
	} else {
		g.assignUnowned(subscribers)
		g.balance(subscribers)
	}
	g.startMoves(now)
}

func (g *Group) partitions() int {
	total := 0
	for _, t := range g.Topics {
		total += len(t.Partitions)
	}
	return total
}

// assignUniform assigns topics that all members subscribe to. Loads differ by at most one, and as
// few partitions as possible move.
func (g *Group) assignUniform() {
	if len(g.Members) == 0 {
		return
	}
	total := g.partitions()
	base, extra := total/len(g.Members), total%len(g.Members)
	order := slices.Clone(g.Members) // the busiest members keep the extra partitions
	slices.SortStableFunc(order, func(a, b *Member) int { return b.load - a.load })
	surplus := 0
	for i, m := range order {
		if m.quota = base; i < extra {
			m.quota++
		}
		surplus += max(0, m.load-m.quota)
	}
	// First take away partitions that a member does not hold yet, which interrupts no consumer.
	for _, held := range []bool{false, true} {
		for i := len(g.Topics) - 1; i >= 0 && surplus > 0; i-- {
			t := g.Topics[i]
			for k := len(t.Partitions) - 1; k >= 0 && surplus > 0; k-- {
				p := &t.Partitions[k]
				if m := p.Target; m != nil && m.load > m.quota && (held || p.Holder != m) {
					p.Target = nil
					m.load--
					surplus--
				}
			}
		}
	}
	slices.SortStableFunc(order, func(a, b *Member) int { return a.load - b.load })
	at := 0
	g.eachPartition(func(_ *Topic, p *Partition) {
		if p.Target != nil {
			return
		}
		if m := p.Holder; m != nil && m.load < m.quota { // its holder has room, so cancel the move
			p.Target = m
			m.load++
			return
		}
		for tried := 0; order[at].load >= order[at].quota && tried < len(order); tried++ {
			at = (at + 1) % len(order)
		}
		p.Target = order[at]
		order[at].load++
		at = (at + 1) % len(order)
	})
}

// assignUnowned gives each unassigned partition to the least loaded subscriber.
func (g *Group) assignUnowned(subscribers [][]*Member) {
	for i, t := range g.Topics {
		for k := range t.Partitions {
			p := &t.Partitions[k]
			if p.Target == nil && len(subscribers[i]) > 0 {
				p.Target = leastLoaded(subscribers[i])
				p.Target.load++
			}
		}
	}
}

func leastLoaded(members []*Member) *Member {
	best := members[0]
	for _, m := range members[1:] {
		if m.load < best.load {
			best = m
		}
	}
	return best
}

// balance moves partitions to subscribers of the same topic whose load is at least two lower. Each
// move brings loads closer, so it terminates.
func (g *Group) balance(subscribers [][]*Member) {
	for moved := true; moved; {
		moved = false
		var to *Member
		for i, t := range g.Topics {
			if len(subscribers[i]) < 2 {
				continue
			}
			if i == 0 || len(subscribers[i-1]) == 0 || &subscribers[i-1][0] != &subscribers[i][0] { // another list
				to = leastLoaded(subscribers[i])
			}
			for k := len(t.Partitions) - 1; k >= 0; k-- {
				p := &t.Partitions[k]
				if p.Target.load-to.load < 2 {
					continue
				}
				p.Target.load--
				p.Target = to
				to.load++
				moved = true
				to = leastLoaded(subscribers[i])
			}
		}
	}
}

// startMoves starts moving partitions to their targets. It revokes held ones and assigns free ones.
func (g *Group) startMoves(now int64) {
	g.grantFree(nil)
	for _, m := range g.Members {
		switch {
		case m.revoking && m.RebalanceDeadline == 0:
			m.RebalanceDeadline = now + m.RebalanceTimeout
			g.expiresAt = earlier(g.expiresAt, m.RebalanceDeadline)
		case m.revoking:
			// The set of revoked partitions may have changed. Issue a new assignment version,
			// because confirming the old version would not prove that the member has released the
			// new set.
		case m.RebalanceDeadline != 0:
			// The revocation was canceled, but the member may have released the partitions already.
			m.RebalanceDeadline = 0
		default:
			continue
		}
		m.Version = max(m.Version, g.Epoch) // a grant has a later epoch
	}
}
