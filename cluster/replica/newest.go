package replica

import "github.com/pulsemq/pulsemq/core"

// AskNewest has the other replicas asked whether this one still leads, before it says what is
// newest or leases a record. Owner.Newest names the round when they have confirmed it. All
// partitions that are asked for in a turn share a message to each shard, and questions that come
// while a round is under way share the next one.
func (r *Replicator) AskNewest(s Slot) (round uint32) {
	p := &r.partitions[s]
	switch p.asks {
	case askNone:
		p.asks = askListed
		r.asking = append(r.asking, s)
		r.touch(s, p) // this turn's Flush may be over
	case askSent:
		p.askAgain = true
	}
	return p.round + 1
}

// beginRounds asks for the partitions of this turn. Who does not know yet what was committed before
// it leads waits.
func (r *Replicator) beginRounds() {
	waiting := r.asking[:0]
	for _, s := range r.asking {
		p := &r.partitions[s]
		if !p.leading() {
			p.asks = askNone
			continue
		}
		if !p.Ask() {
			waiting = append(waiting, s)
			continue
		}
		p.asks = askSent
		p.round++
		for i := range p.others {
			r.confirm(p, &p.others[i])
		}
		r.touch(s, p) // alone it needs nobody
	}
	r.asking = waiting
}

// confirm asks one replica, once more on each new link.
func (r *Replicator) confirm(p *partition, f *follower) {
	if p.asks == askSent && f.to != nil {
		m := &f.to.mail
		m.add(messageConfirm, appendConfirm(m.body, confirm{p.id, p.Promise.Epoch, p.round}))
		r.gather(f.to)
	}
}

// confirmAsked confirms a leader that nobody has followed here.
func (r *Replicator) confirmAsked(c *contact, q confirm) {
	if s, known := r.slots[q.partition]; known && r.partitions[s].Confirm(q.epoch) {
		c.answers.add(messageConfirmed, appendConfirm(c.answers.body, q))
		r.gather(c)
	}
}

func (r *Replicator) confirmed(from core.NodeID, q confirm) {
	s, known := r.slots[q.partition]
	if !known {
		return
	}
	if p := &r.partitions[s]; p.asks == askSent && p.round == q.round {
		p.Confirmed(from, q.epoch)
		r.touch(s, p)
	}
}

// endRound tells the owner when enough have confirmed.
func (r *Replicator) endRound(s Slot, p *partition) {
	if p.asks != askSent || !p.KnowsNewest() {
		return
	}
	p.asks = askNone
	r.ports.Owner.Newest(s, p.round)
	if p.askAgain {
		p.askAgain = false
		r.AskNewest(s)
	}
}
