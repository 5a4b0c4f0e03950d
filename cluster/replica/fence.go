package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// readBytesMax limits one read, for a new leader's missing tail or for a lagging follower.
const readBytesMax = 1 << 20

// requestPromise requests a replica's promise and log end. The leader repeats it on each new link.
func (r *Replicator) requestPromise(p *partition, f *follower) {
	r.becomeProbe(f)
	f.responded, f.failedReads = false, failedReads{}
	if p.savedPromise != p.Promise || p.role == roleFollower {
		return // PromiseSaved asks once the leader's own promise is durable
	}
	n := r.node(f.node)
	if f.peer = nil; n.shards == 0 {
		return
	}
	f.peer = r.peer(link.Address{Node: f.node, Shard: r.followerShard(p, f, n.shards)})
	r.send(f.peer, messagePromiseRequest, appendPromiseRequest(f.peer.outbox.body, promiseRequest{p.id, p.Promise.Epoch}))
}

// reportPosition sends a leader this replica's promise and log end.
func (r *Replicator) reportPosition(c *peer, p *partition, flags uint8) {
	a := response{partition: p.id, epoch: p.Promise.Epoch, flags: flags}
	if p.Suspect {
		a.flags |= responseSuspect
	}
	if p.restarted {
		a.flags |= responseRestarted
	}
	a.describeLog(p.log)
	r.sendResponse(c, &a)
}

func (r *Replicator) sendResponse(c *peer, a *response) {
	r.respond(c, messageResponse, appendResponse(c.responses.body, a))
}

// handlePromiseRequest promises an epoch to its leader, unless that conflicts with an existing
// promise.
func (r *Replicator) handlePromiseRequest(c *peer, a promiseRequest) {
	s, p := r.find(a.partition)
	if p == nil {
		r.sendResponse(c, &response{partition: a.partition, epoch: a.epoch, flags: responseRetry})
		r.reportUnopened(c, a)
		r.redirect(c, a.partition)
		return
	}
	before := p.Promise
	if _, ok := p.Fence(a.epoch, c.Node, p.log); !ok {
		r.reportPosition(c, p, responseFenced)
		return
	}
	r.promiseChanged(s, p, before)
	p.leader, p.rejected = leaderRef{c, !p.awaitsCopy()}, false
	r.markDirty(s, p)
}

// handleResponse handles a replica's response with its promise and log end.
func (r *Replicator) handleResponse(from core.NodeID, a *response) {
	s, p, at := r.findFollower(a.partition, from)
	if at < 0 || p.role == roleFollower || a.epoch < p.Promise.Epoch {
		return
	}
	f := &p.followers[at]
	f.last = a.last
	response := Response{Epoch: a.epoch, Last: a.last, Suspect: a.flags&responseSuspect != 0}
	r.wake(s)
	switch {
	case a.epoch > p.Promise.Epoch || a.last.Term > p.Promise.Epoch || a.flags&responseFenced != 0:
		r.becomeProbe(f) // the ack of the rejected batch follows, and must not count
		if p.replaced = true; !p.awaitsSuccessor {
			r.resign(s, p) // another leader has replaced this node
		}
	case a.flags&responseRetry != 0:
		r.becomeProbe(f)
		r.retries = append(r.retries, followerID{s, uint32(at), f.stream})
	case p.leading():
		// Uncommitted entries that were in flight when the link broke are resent, because their
		// acks may be lost. The epoch's first entry is always sent, and its ack covers all earlier
		// entries.
		f.response, f.commonIndex = response, lastCommonIndex(p.log, a)
		if response.Suspect {
			f.joined = p.commit
		}
		r.startStream(s, p, at, min(f.commonIndex, max(p.commit, p.epochStart-1)))
		f.needsCommitNotice = true
		r.queueCommitNotice(s, p)
	case a.flags&responsePromised != 0:
		f.unopened = false
		f.responded, f.commonKnown, f.restarted = true, true, a.flags&responseRestarted != 0
		f.response, f.commonIndex = response, lastCommonIndex(p.log, a)
		r.markDirty(s, p)
	}
}

// resign stops leading or opening an epoch. The metadata must then assign a leader, which may be
// this node again.
func (r *Replicator) resign(s Slot, p *partition) {
	p.Resign()
	r.resetEpoch(s, p)
	r.markDirty(s, p)
	r.ports.Owner.Resigned(s, p.Promise.Epoch)
}

// AwaitSuccessor sets whether a leader that has handed over postpones its resignation when a follower
// rejects it. A rejection doesn't name the new leader, so clients could not be redirected. The new leader's
// request for a promise or the metadata does, and ends the epoch. That follower's acks stop counting at once.
func (l *Replicated) AwaitSuccessor(wait bool) {
	p := l.partition()
	if p.awaitsSuccessor = wait; !wait && p.replaced {
		l.replicator.resign(l.Slot, p)
	}
}

// openEpoch opens an epoch once enough replicas have promised. If one has a newer log, its entries
// are copied first.
func (r *Replicator) openEpoch(s Slot, p *partition) {
	var newer *follower
	for i := range p.followers {
		if f := &p.followers[i]; f.responded && p.RecordPromise(f.node, f.response, p.log) {
			newer = f
		}
	}
	if !p.MayOpen() || p.awaitsWholeBase(newer != nil) {
		if newer != nil && !p.fetchingTail {
			r.requestTail(p, newer)
		}
		return
	}
	voters, last := p.Voters(), p.log.Last()
	first, ok := p.log.OpenEpoch(p.Promise.Epoch, &voters)
	if !ok {
		return // retried in the next periodic check
	}
	p.Open(first)
	p.own = p.ExtendOwn(p.own, last, p.mayHaveLostData())
	p.backlogEnd, p.earlyStart = 0, 0
	p.opened, p.closed, p.openedAt = true, last, r.now
	for i := range p.followers {
		if f := &p.followers[i]; f.responded && f.commonKnown {
			r.startStream(s, p, i, f.commonIndex)
			f.needsCommitNotice = f.response.Suspect
		} else {
			r.requestPromise(p, f)
		}
	}
}

// requestTail requests a newer log's entries after the last entry that both logs share.
func (r *Replicator) requestTail(p *partition, f *follower) {
	if f.peer == nil || !f.commonKnown {
		r.requestPromise(p, f)
		return
	}
	p.fetchingTail = true
	before := Position{p.log.TermAt(f.commonIndex), f.commonIndex}
	r.send(f.peer, messageTailRequest, appendLogRange(f.peer.outbox.body,
		logRange{p.id, p.Promise.Epoch, before}))
}

// handleTailRequest reads the entries that a leader lacks before it opens its epoch.
func (r *Replicator) handleTailRequest(c *peer, want logRange) {
	s, p := r.find(want.partition)
	if p == nil || p.Promise != (Promise{Epoch: want.epoch, Leader: c.Node}) ||
		!has(p.log, want.prev) {
		return // the leader will ask for this replica's position again
	}
	p.log.Read(want.prev.Index+1, readBytesMax,
		ReadID{slot: s, from: want.prev.Index + 1, epoch: want.epoch, peer: c})
}

// handleTail appends entries from a newer log to a replica that is opening an epoch.
func (r *Replicator) handleTail(from core.NodeID, t logRange, frames []byte) {
	s, p, at := r.findFollower(t.partition, from)
	if at < 0 || !p.IsOpening() || p.Promise.Epoch != t.epoch || !p.followers[at].responded {
		return
	}
	f := &p.followers[at]
	p.fetchingTail = false
	r.markDirty(s, p)
	if !f.commonKnown || t.prev.Index != f.commonIndex {
		return // this log has changed since the request, so these entries don't show where the two logs diverge
	}
	if len(frames) == 0 {
		r.resign(s, p) // only followers can take a full copy, so the newer replica must lead
		return
	}
	for i := range p.followers {
		// The others are asked again where their logs diverge. Even an append that fails may truncate this log.
		p.followers[i].commonKnown = i == at
	}
	for before := t.prev; len(frames) > 0; {
		h := &r.header
		payload, rest, err := parseEntry(h, frames, p.id, before, t.epoch)
		if err != nil {
			return // requested again later
		}
		e := Entry{Epoch: t.epoch, Leader: r.id, Prev: before, At: Position{h.Term, h.Index}}
		if p.diverges(&e) {
			r.resign(s, p) // this log needs a copy too
			return
		}
		verdict := p.AcceptTailEntry(&e, p.log)
		if verdict == VerdictFenced || verdict == VerdictMismatch || !write(p.log, verdict, h, payload) {
			return
		}
		before, frames = e.At, rest
		f.commonIndex = h.Index
	}
}
