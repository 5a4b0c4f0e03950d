package kafka

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// If this node takes over another node's address, a cached DNS entry can lead a client here. A client without
// KIP-1242 (see checkDestination) doesn't notice. Its metadata is correct, so it retries on the same connection
// forever. Closing the connection makes it resolve the name again.
//
// A correctly routed client also asks for partitions that have moved, but stops once it has refreshed its metadata.
// A connection is therefore closed only if it keeps asking for the same partition in the same leader epoch, and
// for none that this node serves. Requests for a coordinator count as requests for its partition.

const (
	// misroutedTime leaves the client time to reconnect before a typical request timeout.
	misroutedTime = int64(requestTimeout / 3)
	// misroutedTries protects a consumer that polls rarely, and needs a few polls to refresh its metadata.
	misroutedTries = 5
)

// misrouting tracks a connection's requests for one partition that another running node leads.
type misrouting struct {
	tries       int // 0 if no partition is tracked
	partition   core.PartitionID
	epoch       core.LeaderEpoch
	first, last int64 // Reactor.Uptime
}

func (m *misrouting) reset() { m.tries = 0 }

// confirmed reports whether the connection should be closed.
func (m *misrouting) confirmed() bool {
	return m.tries >= misroutedTries && m.last-m.first >= misroutedTime
}

// noteRouting is called for each partition that the client asks for.
func (s *session) noteRouting(p *core.TopicPartition) {
	r, m := s.reactor, &s.misrouting
	switch now := r.Uptime(); {
	case p.Leader == r.settings.NodeID:
		m.reset()
	case m.confirmed(): // the next tick closes the connection
	case m.tries > 0 && p.ID != m.partition && now-m.last < misroutedTime: // the tracked partition is still in use
	case p.Leader == 0 || r.settings.Unreachable(p.Leader) || r.Stale():
		m.reset()
	case m.tries == 0 || p.ID != m.partition || p.LeaderEpoch != m.epoch:
		*m = misrouting{tries: 1, partition: p.ID, epoch: p.LeaderEpoch, first: now, last: now}
	default:
		m.tries, m.last = m.tries+1, now
		if m.confirmed() && s.share.inUse() {
			m.reset()
		}
	}
}

// noteRouting counts a Fetch as a request for its session's quiet partitions. It is called once all parts are
// settled, when only partitions that this node serves are quiet.
func (f *fetch) noteRouting() {
	if s := f.session; f.sessionID != 0 && s.fetchSession.hasQuiet() {
		s.misrouting.reset()
	}
}

// noteRouting counts a ShareFetch as a request for the partition that was rejected last, because a client lists a
// partition only once in a session.
func (h *shareSession) noteRouting() {
	if h.rejected == (shareKey{}) {
		return
	}
	t, number := h.session.reactor.View().TopicByID(h.rejected.topic), int(h.rejected.number)
	if t != nil && number >= 0 && number < len(t.Partitions) {
		h.session.noteRouting(&t.Partitions[number])
	}
}

// inUse reports whether this node serves one of the session's partitions, or still forwards its acks; h may be nil.
func (h *shareSession) inUse() bool {
	return h != nil && slices.ContainsFunc(h.parts, func(p *sharePart) bool {
		return p.leasing && !p.moved || h.awaitsAcks(p)
	})
}
