package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Redirected clients reach a new leader before it serves, and sometimes before its own metadata names it.
// A rejection would make them back off, so their requests wait. Most wait in replica_park.go. Those that
// start a stream wait here, because a later request of the same connection may end that stream.
//
// If a move replaces all of a partition's replicas, the new leader holds requests only once its own metadata names
// it.

const (
	// takeoverWait is how long a replica that is about to serve holds streams. It is short, because a held
	// request may also be for other partitions.
	takeoverWait = int64(200 * time.Millisecond)

	// heldStreamsMax limits a shard's held streams. Further requests get NOT_LEADER.
	heldStreamsMax = 4096
)

// heldStreams are the fetches, subscriptions and leases that wait for a shard's new leaders.
type heldStreams struct {
	requests []mail.Request
	until    int64 // the latest localReplica.takeoverUntil
	changed  bool  // some of the requests may be due
}

// expectToServe starts the time during which the replica holds streams.
func (r *localReplica) expectToServe() {
	r.takeoverUntil = r.machine().Now + takeoverWait
	r.replicas.held.until = r.takeoverUntil
}

// expectToLead records that the controller or the current leader has proposed this node as the leader of an epoch.
func (r *localReplica) expectToLead(epoch core.Term) {
	if epoch > r.assignment.Epoch {
		r.proposedEpoch = epoch
		r.expectToServe()
	}
}

// awaitsAssignment reports whether the metadata is about to name this node as the leader.
func (r *localReplica) awaitsAssignment() bool {
	return r.proposedEpoch > r.assignment.Epoch && r.machine().Now < r.takeoverUntil
}

// isAboutToLead reports whether the replica expects to start an epoch in a moment.
func (r *localReplica) isAboutToLead() bool {
	return r.awaitsAssignment() || r.machine().Now < r.takeoverUntil && r.log != nil && r.log.State().IsOpening()
}

// awaitsTakeover reports whether q starts a stream from a partition that will serve it in a moment.
func (s *replicas) awaitsTakeover(q *mail.Request) bool {
	waits := func(id core.PartitionID) bool {
		r := s.byID[id]
		return r != nil && s.machine.Now < r.takeoverUntil && r.paused() &&
			(r.serving == nil || r.confirmRound != 0 && q.Kind == mail.RequestLease)
	}
	switch q.Kind {
	case mail.RequestFetch, mail.RequestSubscribe, mail.RequestLease:
		return waits(q.Partition)
	case mail.RequestFetchSet:
		return slices.ContainsFunc(q.Body.(*mail.FetchSet).Parts, func(p mail.FetchPart) bool { return waits(p.Partition) })
	}
	return false
}

// holdStream holds q if it must wait for a takeover, and reports whether it did. If q ends a held stream,
// that stream's request is handled first.
func (s *replicas) holdStream(q *mail.Request) bool {
	switch q.Kind {
	case mail.RequestDisconnect, mail.RequestUnwatch, mail.RequestUnsubscribe, mail.RequestUnlease:
		s.releaseStreams(func(held *mail.Request) bool { return endsStream(q, held) })
	}
	if len(s.held.requests) == heldStreamsMax || !s.awaitsTakeover(q) {
		return false
	}
	s.held.requests = append(s.held.requests, *q)
	return true
}

// endsStream reports whether q ends the stream that an earlier request starts.
func endsStream(q, start *mail.Request) bool {
	switch {
	case q.Reactor != start.Reactor || q.Conn != start.Conn:
		return false
	case q.Kind == mail.RequestUnwatch:
		return start.Kind == mail.RequestFetchSet
	}
	return q.Kind == mail.RequestDisconnect ||
		start.Kind != mail.RequestFetch && q.ID == start.ID && (q.Partition == 0 || q.Partition == start.Partition)
}

// resumeStreams handles the held requests that have nothing left to wait for.
func (s *replicas) resumeStreams() {
	s.held.changed = false
	s.releaseStreams(func(q *mail.Request) bool { return !s.awaitsTakeover(q) })
}

// releaseStreams serves or rejects the held requests that are due, in order.
func (s *replicas) releaseStreams(due func(*mail.Request) bool) {
	all := s.held.requests
	kept := all[:0]
	for i := range all {
		if due(&all[i]) {
			s.machine.route(&all[i])
		} else {
			kept = append(kept, all[i])
		}
	}
	clear(all[len(kept):])
	if s.held.requests = kept; len(kept) == 0 {
		s.held.requests = nil
	}
}
