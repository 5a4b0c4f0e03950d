package replica

import "github.com/pulsemq/pulsemq/core"

// ConfirmLeadership asks the other replicas to confirm that this replica is still the leader. Call
// it before reporting the latest state or leasing a record. It returns a round number, which is
// passed to Owner.LeadershipConfirmed once the replicas have confirmed.
//
// Requests made in the same event loop iteration share one message per shard. Requests made while a
// round is in progress share the next round.
func (r *Replicator) ConfirmLeadership(s Slot) (round uint32) {
	p := &r.partitions[s]
	switch p.confirmState {
	case confirmNone:
		p.confirmState = confirmQueued
		r.confirmQueue = append(r.confirmQueue, s)
		r.markDirty(s, p) // this turn's Flush may already have run
	case confirmSent:
		p.confirmAgain = true
	}
	return p.confirmRound + 1
}

// startConfirmRounds starts the confirmation rounds requested in this turn. A leader that does not
// yet know what earlier leaders committed waits, unless full disks keep it from finding out. Its round
// then proves only that no entry beyond its log is committed.
func (r *Replicator) startConfirmRounds() {
	waiting := r.confirmQueue[:0]
	for _, s := range r.confirmQueue {
		p := &r.partitions[s]
		if !p.leading() {
			p.confirmState = confirmNone
			continue
		}
		if p.backlogEnd != 0 {
			p.resetConfirmations()
		} else if !p.StartConfirmation() {
			waiting = append(waiting, s)
			continue
		}
		p.confirmState = confirmSent
		p.confirmRound++
		for i := range p.followers {
			r.requestConfirmation(p, &p.followers[i])
		}
		r.markDirty(s, p) // a sole voter needs no responses
	}
	r.confirmQueue = waiting
}

// requestConfirmation sends one replica the confirmation request. It is repeated on each new link.
func (r *Replicator) requestConfirmation(p *partition, f *follower) {
	if p.confirmState == confirmSent && f.peer != nil {
		r.send(f.peer, messageConfirm, appendConfirm(f.peer.outbox.body, confirm{p.id, p.Promise.Epoch, p.confirmRound}))
	}
}

// handleConfirmRequest confirms a leader, unless this replica has promised a later epoch.
func (r *Replicator) handleConfirmRequest(c *peer, q confirm) {
	if s, known := r.slots[q.partition]; !known {
		r.redirect(c, q.partition)
	} else if r.partitions[s].MayConfirm(q.epoch) {
		r.respond(c, messageConfirmed, appendConfirm(c.responses.body, q))
	}
}

func (r *Replicator) handleConfirmation(from core.NodeID, q confirm) {
	if s, p := r.find(q.partition); p != nil && p.confirmState == confirmSent && p.confirmRound == q.round {
		p.Confirmed(from, q.epoch)
		r.markDirty(s, p)
	}
}

// endConfirmRound notifies the owner once a quorum has confirmed.
func (r *Replicator) endConfirmRound(s Slot, p *partition) {
	if p.confirmState != confirmSent || !p.LeadershipConfirmed() {
		return
	}
	p.confirmState = confirmNone
	p.applyCommitted()
	r.ports.Owner.LeadershipConfirmed(s, p.confirmRound)
	if p.confirmAgain {
		p.confirmAgain = false
		r.ConfirmLeadership(s)
	}
}
