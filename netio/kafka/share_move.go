package kafka

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A share consumer discards its acks for a partition as soon as it learns that the leader has changed. So
// when a partition moves, the session reports that only after the consumer has acknowledged the records that
// it has. The shard forwards those acks to the new leader.

// fail records a partition's error for the next response.
func (h *shareSession) fail(p *sharePart, e *proto.Error) {
	r := h.session.reactor
	if t := r.View().TopicByID(p.topic.ID); t != nil && e.Code == proto.CodeNotLeader && e.Leader == nil {
		e = cmp.Or(r.CheckLeader(&t.Partitions[p.number]), e) // a shard without a replica names no leader
	}
	h.notePending(p)
	if p.err = e; e.Code == proto.CodeNotLeader && !p.moved {
		// The consumer's acks may be queued behind the current fetch.
		p.moved, h.interrupted = true, true
	}
}

// mayBeDeposed reports whether this node is cut off from a partition's other replicas, so it can't learn of a move.
func (h *shareSession) mayBeDeposed(p *sharePart) bool {
	r := h.session.reactor
	if len(r.Silent()) == 0 {
		return false
	}
	t := r.View().TopicByID(p.topic.ID)
	return t != nil && r.mayBeDeposed(&t.Partitions[p.number])
}

// noteLease is called when some of a partition's leases begin or are renewed.
func (h *shareSession) noteLease(p *sharePart) {
	p.leasedUntil = max(p.leasedUntil, h.session.reactor.Uptime()+int64(h.lockMillis)*1e6)
}

// noteReturn is called when this node leads a partition again, in a later epoch. The shard then no longer
// knows that the earlier leases are this session's.
func (h *shareSession) noteReturn(p *sharePart) {
	p.movedUntil = max(p.leasedUntil, h.session.reactor.Uptime()+int64(h.lockMillis)*1e6)
}

// handedOver reports whether the session may have leases from an earlier leader epoch.
func (h *shareSession) handedOver(p *sharePart) bool {
	return p.moved || h.session.reactor.Uptime() < p.movedUntil
}

// hasLeases reports whether the consumer has received records that it can still acknowledge.
func (h *shareSession) hasLeases(p *sharePart) bool {
	return len(p.attempts) > 0 && h.session.reactor.Uptime() < p.leasedUntil
}

// awaitsAcks reports whether a partition has moved, and the consumer still has records to acknowledge.
func (h *shareSession) awaitsAcks(p *sharePart) bool {
	return p.moved && (h.hasLeases(p) ||
		slices.ContainsFunc(h.deliveries, func(d delivery) bool { return d.part == p }))
}

// AwaitsAcks implements netio.AckForwarder.
func (s *session) AwaitsAcks() bool {
	h, r := s.share, s.reactor
	if h == nil {
		return false
	}
	return slices.ContainsFunc(h.parts, func(p *sharePart) bool {
		if p.moved || !h.hasLeases(p) {
			return h.awaitsAcks(p)
		}
		// No shard reports the move of a partition that the consumer has stopped fetching from.
		t := r.View().TopicByID(p.topic.ID)
		return t != nil && t.Partitions[p.number].Leader != r.settings.NodeID
	})
}

// mustRedirect reports whether the consumer should learn of a move now. That is true only once, so a consumer
// that keeps the partition in its session doesn't get a stream of empty responses.
func (h *shareSession) mustRedirect(p *sharePart) bool {
	return p.moved && !p.redirected && p.err != nil && !h.awaitsAcks(p)
}

// releaseMoved gives back the unacknowledged records of a partition that has moved, because the new leader
// can't see that the consumer has left. Once their leases have ended, another consumer may have them with the
// same attempt number.
func (h *shareSession) releaseMoved(p *sharePart) {
	if !h.handedOver(p) {
		return
	}
	var ranges []proto.LeasedRange
	for _, offset := range slices.Sorted(maps.Keys(p.attempts)) {
		if n := len(ranges) - 1; n >= 0 && ranges[n].NextOffset == offset && ranges[n].Attempt == p.attempts[offset] {
			ranges[n].NextOffset++
		} else {
			ranges = append(ranges, proto.LeasedRange{BaseOffset: offset, NextOffset: offset + 1, Attempt: p.attempts[offset]})
		}
	}
	if h.session.reactor.Uptime() < p.leasedUntil {
		for chunk := range slices.Chunk(ranges, core.SettleRangesMax) {
			h.release(p, chunk)
		}
	}
	h.records -= len(p.attempts)
	clear(p.attempts)
}
