package replica

import "github.com/pulsemq/pulsemq/core"

// AskNewest asks the other replicas to confirm that this one still leads, before it reports the
// latest state or leases a record. Owner.Newest is called with the round once they have. All
// requests in a turn share one message per shard, and requests made during a round share the next
// round.
func (r *Replicator) AskNewest(s Slot) (round uint32) {
	p := &r.partitions[s]
	switch p.asks {
	case askNone:
		p.asks = askListed
		r.asking = append(r.asking, s)
		r.touch(s, p) // this turn's Flush may already have run
	case askSent:
		p.askAgain = true
	}
	return p.round + 1
}

// beginRounds starts the confirmation rounds requested in this turn. A leader that does not yet
// know what earlier leaders committed waits.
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
		r.touch(s, p) // a sole voter needs no responses
	}
	r.asking = waiting
}

// confirm sends one replica the confirmation request. It is repeated on each new link.
func (r *Replicator) confirm(p *partition, f *follower) {
	if p.asks == askSent && f.to != nil {
		m := &f.to.mail
		m.add(messageConfirm, appendConfirm(m.body, confirm{p.id, p.Promise.Epoch, p.round}))
		r.gather(f.to)
	}
}

// confirmAsked confirms a leader, unless this replica has promised a later epoch.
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

// endRound notifies the owner once a quorum has confirmed.
func (r *Replicator) endRound(s Slot, p *partition) {
	if p.asks != askSent || !p.KnowsNewest() {
		return
	}
	p.asks = askNone
	p.applyCommitted()
	r.ports.Owner.Newest(s, p.round)
	if p.askAgain {
		p.askAgain = false
		r.AskNewest(s)
	}
}
