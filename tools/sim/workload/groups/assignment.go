package groups

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// assignment is a partition assigned to a member under an epoch. The member takes it over, reads from the
// committed offset, and commits.
type assignment struct {
	member    *member
	topic     [16]byte
	number    uint32
	epoch     int64
	sent      int64 // when the member asked for the assignment
	progress  *progress
	at        int64 // where it reads
	lastEpoch int32

	owning, owned bool
	fetching      bool
	committing    int
	committed     int64 // acknowledged
	sentUpTo      int64
	dropped       bool
	revoked       bool  // to be given up, once it is committed
	from          int64 // the offset at takeover
	forgotten     int   // the group's forgotten count at takeover
}

// resolve looks up the partition. A newly created one may not be known yet.
func (h *assignment) resolve() {
	if h.progress != nil {
		return
	}
	m := h.member
	l := m.world.LogOf(h.topic, h.number)
	if l == nil {
		return
	}
	h.progress = m.group.of(l)
	h.lastEpoch = -1
	h.progress.give(m, h.epoch, h.sent)
	if m.ownedEpochs == nil {
		m.ownedEpochs = map[*progress]int64{}
	}
	m.ownedEpochs[h.progress] = h.epoch
}

func (h *assignment) run() {
	m := h.member
	if h.progress == nil {
		h.resolve()
	}
	if h.progress == nil || h.progress.log.Topic.Deleted {
		if h.revoked {
			h.end()
		}
		return
	}
	switch {
	case h.revoked && (!h.owned || h.committing == 0 && h.at <= h.committed):
		h.end()
	case !m.conn.HasRoom(512):
	case !h.owned && !h.owning:
		h.own()
	case h.owned:
		if !h.revoked && !h.fetching {
			h.fetch()
		}
		r := m.world.Random
		if h.at > h.sentUpTo && (h.revoked || r.IntN(3) == 0) ||
			h.at > h.committed && h.committing == 0 && r.IntN(4) == 0 {
			h.commit(h.at)
			if r.IntN(6) == 0 && m.conn.HasRoom(512) {
				// follow it with an older commit, like a delayed retry
				h.commit(h.base() + r.Int64N(h.at-h.base()+1))
			}
		}
	}
}

// base returns the lowest offset that a delayed retry commits.
func (h *assignment) base() int64 { return min(h.at, max(h.committed, h.from)) }

// own takes over the partition. After the response, no earlier owner can commit.
func (h *assignment) own() {
	m, p := h.member, h.progress
	h.owning = true
	then := p.guaranteed()
	p.highest = max(p.highest, h.epoch) // it may take effect without a response
	m.conn.Request(&proto.FetchOffsetsRequest{Group: m.group.name,
		Items: []proto.FetchOffsetsItem{{TopicID: h.topic, Partition: h.number,
			OwnerEpoch: h.epoch}}},
		func(response proto.Message, e *proto.Error) {
			h.owning = false
			if response == nil {
				return
			}
			r := &response.(*proto.FetchOffsetsResponse).Items[0]
			l := p.log
			switch {
			case r.Error.Code == proto.CodeStaleEpoch:
				h.stale(&r.Error)
				return
			case r.Error.Code == proto.CodeUnknownTopic:
				if !l.Topic.Deleted {
					p.fail("a take-over is told %v", &r.Error)
				}
				return
			case r.Error.Code == proto.CodeOffsetOutOfRange: // the takeover still succeeded
				if r.Error.Offsets == nil || r.Committed >= r.Error.Offsets.Earliest &&
					r.Committed <= r.Error.Offsets.Latest {
					p.fail("a take-over at %d is told %v", r.Committed, &r.Error)
				}
			case r.Error.Failed():
				return
			case r.Committed >= 0 && r.Committed < r.LogStartOffset:
				p.fail("is taken over at %d without a word, and the log starts at %d", r.Committed,
					r.LogStartOffset)
			}
			if r.OwnerEpoch != h.epoch {
				if r.OwnerEpoch < h.epoch {
					p.fail("is taken over under epoch %d, and epoch %d is said to own it", h.epoch,
						r.OwnerEpoch)
				}
				return // somebody has taken it over since
			}
			p.observe(r, then, true)
			m.world.Count(client.CountTakes)
			h.owned, h.forgotten = true, m.group.forgotten
			h.at, h.lastEpoch = r.Committed, r.LastEpoch
			if at := max(r.Committed, r.LogStartOffset); r.Committed < at || p.startsWhereAdded(r) {
				p.excuse(0, at)
				h.at, h.lastEpoch = at, -1
			}
			h.from = h.at
			h.committed, h.sentUpTo = max(0, r.Committed), h.from
		})
}

// stale: checks a fencing error: another owner must exist, unless the group and all its owners were
// dropped.
func (h *assignment) stale(e *proto.Error) {
	forgotten := h.owned && (h.member.group.loose || h.member.group.forgotten > h.forgotten)
	if p := h.progress; p.highest <= h.epoch && !forgotten {
		p.fail("epoch %d is said to be stale, and nobody had a later one: %v", h.epoch, e)
	}
	h.drop()
}

func (h *assignment) drop() {
	h.dropped = true
	if i := slices.Index(h.member.assignments, h); i >= 0 {
		h.member.assignments = slices.Delete(h.member.assignments, i, i+1)
	}
}

func (h *assignment) fetch() {
	m, log := h.member, h.progress.log
	w := m.world
	h.fetching = true
	at, epoch := h.at, h.lastEpoch
	then := log.Guaranteed()
	m.conn.Request(&proto.FetchRequest{
		TopicID: h.topic, Partition: h.number, LeaderEpoch: -1, Offset: at, LastEpoch: epoch,
		MinBytes: 1, MaxWaitMs: uint32(w.Random.IntN(200)),
		MaxBytes: uint32([]int{0, 1, 1000, 100_000}[w.Random.IntN(4)]),
	}, func(response proto.Message, e *proto.Error) {
		switch {
		case response != nil:
			r := response.(*proto.FetchResponse)
			h.fetching = r.More
			log.Bounds(r.LogStartOffset, r.HighWatermark, then)
			before := at
			at, epoch = log.Observed(r.Batches, at, epoch, r.HighWatermark, nil)
			w.Note("member read", int64(m.group.number), log.Key(), before, at)
			if h.revoked || h.dropped {
				return // it is being revoked, so new records are not processed
			}
			h.progress.cover(before, at)
			h.at, h.lastEpoch = at, epoch
		case e != nil:
			h.fetching = false
			before := h.at
			h.at, h.lastEpoch = log.Reset(e, h.at, h.lastEpoch, then)
			if h.at > before {
				h.progress.excuse(before, h.at)
			} else if h.at < before { // the records read were lost, along with their commits
				h.from = min(h.from, h.at)
				h.sentUpTo, h.committed = 0, 0
			}
		}
	})
}

// commit commits the member's position.
func (h *assignment) commit(offset int64) {
	m, p := h.member, h.progress
	w := m.world
	t := try{h.epoch, offset}
	p.tries(t)
	fence := p.owner
	logs := p.log.Guaranteed()
	h.committing++
	h.sentUpTo = max(h.sentUpTo, offset)
	last := int32(-1)
	if offset == h.at {
		last = h.lastEpoch
	}
	wire := m.conn.Wire
	m.conn.Request(&proto.CommitOffsetRequest{Group: m.group.name, Deferrable: offset%2 == 1, Items: []proto.CommitOffsetItem{{
		TopicID: h.topic, Partition: h.number, OwnerEpoch: h.epoch, Offset: offset, LastEpoch: last,
		Metadata: fmt.Sprint(h.epoch),
	}}}, func(response proto.Message, e *proto.Error) {
		if wire == m.conn.Wire && h.committing > 0 {
			h.committing--
		}
		if response == nil {
			if e != nil && !client.IsTransient(e) {
				p.fail("a commit is told %v", e)
			}
			return
		}
		r := &response.(*proto.CommitOffsetResponse).Items[0]
		switch r.Error.Code {
		case proto.CodeNone:
			w.Count(client.CountCommits)
			w.Note("commit", int64(m.group.number), p.log.Key(), offset, h.epoch)
			if h.epoch < fence && !m.group.loose && fence <= p.owner {
				p.fail("epoch %d commits %d, and epoch %d had taken over before", h.epoch, offset,
					fence)
			}
			if r.Committed < offset {
				p.fail("a commit of %d is answered with %d", offset, r.Committed)
			}
			h.committed = max(h.committed, offset)
			p.learn(h.epoch, r.Committed, false)
		case proto.CodeStaleEpoch:
			w.Count(client.CountFenced)
			p.rejected(t)
			h.stale(&r.Error)
		case proto.CodeOffsetOutOfRange:
			p.rejected(t)
			if o := r.Error.Offsets; o == nil || offset >= o.Earliest && offset <= o.Latest {
				p.fail("a commit of %d is told %v", offset, &r.Error)
			} else {
				p.log.Bounds(o.Earliest, o.Latest, logs)
			}
			h.committed = max(h.committed, offset) // there is nothing to commit any more
		case proto.CodeUnknownTopic:
			p.rejected(t)
			if !p.log.Topic.Deleted {
				p.fail("a commit is told %v", &r.Error)
			}
		}
	})
}

// revoke begins to give the partition up.
func (h *assignment) revoke() {
	h.revoked = true
	h.run()
}

// end stops reading and committing, except for delayed commits.
func (h *assignment) end() {
	h.drop()
	h.commitLate()
}

// commitLate sends delayed commits under the hold's epoch, each for an offset that was read.
func (h *assignment) commitLate() {
	m := h.member
	w := m.world
	r := w.Random
	if h.progress == nil || !h.owned || r.IntN(2) == 0 {
		return
	}
	base, next := h.base(), h.at
	w.After(w.Between(1e6, 1500e6), func() {
		if !m.gone && m.conn.HasRoom(512) && next >= base && !h.progress.log.Topic.Deleted {
			h.commit(base + w.Random.Int64N(next-base+1))
		}
	})
}
