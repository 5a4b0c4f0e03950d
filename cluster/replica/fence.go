package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// copyBytesMax limits one read, for a new leader's missing tail or for a lagging follower.
const copyBytesMax = 1 << 20

// ask requests a replica's promise and log end. The leader repeats it on each new link.
func (r *Replicator) ask(p *partition, f *follower) {
	r.quiet(f)
	f.answered = false
	if p.kept != p.Promise || p.role == follows {
		return // Kept asks once the leader's own promise is durable
	}
	n := r.node(f.node)
	if f.to = nil; n.shards == 0 {
		return
	}
	f.to = r.contact(link.Address{Node: f.node, Shard: core.ShardOf(p.id, n.shards)})
	m := &f.to.mail
	m.add(messageAsk, appendAsk(m.body, ask{p.id, p.Promise.Epoch}))
	r.gather(f.to)
}

// answer sends a leader this replica's promise and log end.
func (r *Replicator) answer(c *contact, p *partition, flags uint8) {
	a := answer{partition: p.id, epoch: p.Promise.Epoch, flags: flags}
	if p.Suspect {
		a.flags |= answerSuspect
	}
	if p.restarted && r.Safeguards {
		a.flags |= answerRestarted
	}
	a.tell(p.log)
	r.tell(c, &a)
}

func (r *Replicator) tell(c *contact, a *answer) {
	c.answers.add(messageAnswer, appendAnswer(c.answers.body, a))
	r.gather(c)
}

// asked promises an epoch to its leader, unless that conflicts with an existing promise.
func (r *Replicator) asked(c *contact, a ask) {
	s, known := r.slots[a.partition]
	if !known {
		r.tell(c, &answer{partition: a.partition, epoch: a.epoch, flags: answerLater})
		return
	}
	p := &r.partitions[s]
	before := p.Promise
	if _, ok := p.Fence(a.epoch, c.Node, p.log); !ok {
		r.answer(c, p, answerRefused)
		return
	}
	r.bound(s, p, before)
	p.leader, p.refused = answerTo{c, !p.awaitsCopy()}, false
	r.touch(s, p)
}

// answered handles a replica's response with its promise and log end.
func (r *Replicator) answered(from core.NodeID, a *answer) {
	s, known := r.slots[a.partition]
	if !known {
		return
	}
	p := &r.partitions[s]
	at := p.other(from)
	if at < 0 || p.role == follows || a.epoch < p.Promise.Epoch {
		return
	}
	f := &p.others[at]
	f.last = a.last
	said := Answer{Epoch: a.epoch, Last: a.last, Suspect: a.flags&answerSuspect != 0}
	r.wake(s)
	switch {
	case a.epoch > p.Promise.Epoch || a.last.Term > p.Promise.Epoch || a.flags&answerRefused != 0:
		r.resign(s, p) // another leader has replaced this node
	case a.flags&answerLater != 0:
		r.quiet(f)
		r.later = append(r.later, followerID{s, uint32(at), f.stream})
	case p.leading():
		// Uncommitted entries that were in flight when the link broke are resent, because their
		// acks may be lost. The epoch's first entry is always sent, and its ack covers all earlier
		// entries.
		f.answer, f.part = said, part(p.log, a)
		r.stream(s, p, at, min(f.part, max(p.commit, p.first-1)))
		f.uninformed = true
		r.listNews(s, p)
	case a.flags&answerPromised != 0:
		f.answered, f.parted, f.restarted = true, true, a.flags&answerRestarted != 0
		f.answer, f.part = said, part(p.log, a)
		r.touch(s, p)
	}
}

// resign stops leading or opening an epoch. The metadata must then appoint a leader, which may be
// this node again.
func (r *Replicator) resign(s Slot, p *partition) {
	p.Resign()
	r.forget(s, p)
	r.touch(s, p)
	r.ports.Owner.Resigned(s, p.Promise.Epoch)
}

// open opens an epoch once enough replicas have promised. If one has a newer log, its entries are
// copied first.
func (r *Replicator) open(s Slot, p *partition) {
	var newer *follower
	for i := range p.others {
		if f := &p.others[i]; f.answered && p.Heard(f.node, f.answer, p.log) {
			newer = f
		}
	}
	if !p.MayOpen() || p.awaitsAll(newer != nil) {
		if newer != nil && !p.copying {
			r.copyFrom(p, newer)
		}
		return
	}
	voters, last := p.Voters(), p.log.Last()
	first, ok := p.log.Open(p.Promise.Epoch, &voters)
	if !ok {
		return // retried in the next periodic check
	}
	p.Open(first)
	p.opened, p.closed, p.openedAt = true, last, r.now
	for i := range p.others {
		if f := &p.others[i]; f.answered && f.parted {
			r.stream(s, p, i, f.part)
			f.uninformed = f.answer.Suspect
		} else {
			r.ask(p, f)
		}
	}
}

// copyFrom requests a newer log's entries after the last entry that both logs share.
func (r *Replicator) copyFrom(p *partition, f *follower) {
	if f.to == nil || !f.parted {
		r.ask(p, f)
		return
	}
	p.copying = true
	before := Position{p.log.TermAt(f.part), f.part}
	f.to.mail.add(messageCopy, appendStretch(f.to.mail.body,
		stretch{p.id, p.Promise.Epoch, before}))
	r.gather(f.to)
}

// copyAsked reads the entries that a leader lacks before it opens its epoch.
func (r *Replicator) copyAsked(c *contact, want stretch) {
	s, known := r.slots[want.partition]
	if !known {
		return
	}
	p := &r.partitions[s]
	if p.Promise != (Promise{Epoch: want.epoch, Leader: c.Node}) ||
		!has(p.log, want.before) {
		return // the leader will ask for this replica's position again
	}
	p.log.Read(want.before.Index+1, copyBytesMax,
		ReadID{slot: s, from: want.before.Index + 1, epoch: want.epoch, to: c})
}

// tail appends entries from a newer log to a replica that is opening an epoch.
func (r *Replicator) tail(from core.NodeID, t stretch, frames []byte) {
	s, known := r.slots[t.partition]
	if !known {
		return
	}
	p := &r.partitions[s]
	at := p.other(from)
	if at < 0 || !p.Opens() || p.Promise.Epoch != t.epoch || !p.others[at].answered {
		return
	}
	f := &p.others[at]
	p.copying = false
	if len(frames) == 0 {
		r.resign(s, p) // only followers can take a full copy, so the newer replica must lead
		return
	}
	r.touch(s, p)
	for before := t.before; len(frames) > 0; {
		h := &r.header
		payload, rest, err := parseEntry(h, frames, p.id, before, t.epoch)
		if err != nil {
			return // requested again later
		}
		e := Entry{Epoch: t.epoch, Leader: r.id, Before: before, At: Position{h.Term, h.Index}}
		if p.diverges(&e) {
			r.resign(s, p) // this log needs a copy too
			return
		}
		verdict := p.Copy(&e, p.log)
		if verdict == Refused || verdict == Missing || !write(p.log, verdict, h, payload) {
			return
		}
		before, frames = e.At, rest
		f.part = h.Index
		for i := range p.others {
			// The point where the other logs diverge may have moved, so they are asked again.
			p.others[i].parted = i == at
		}
	}
}
