package read

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
)

// A replay from the earliest offset skips the records that retention has removed for their age since then.
// Other readers get OFFSET_OUT_OF_RANGE. See ADR 158.

// skipsMax limits replays.skips. A new entry then replaces the oldest.
const skipsMax = 64

// replays holds the recent skips of a partition's Kafka readers.
type replays struct {
	skips    []skip      // at most one for each connection
	loggedAt core.Offset // the log start at the last warning
}

type skip struct {
	reactor  uint8
	conn     mail.ConnRef
	from     core.Offset
	lookedUp bool
}

func (p *Partition) maySkip(reader mail.Reader, offset core.Offset, lastEpoch core.LeaderEpoch) bool {
	if reader == mail.ReaderKafka {
		return (p.WasEarliest(offset, reader) || p.InReplay(offset)) && !p.FellBehind(offset)
	}
	return reader == mail.ReaderNative && lastEpoch < 0 && p.WasEarliest(offset, reader)
}

// checkOffset is like CheckReadOffset, but accepts an offset from which the reader may skip to the log start.
func (p *Partition) checkOffset(reader mail.Reader, offset core.Offset, lastEpoch core.LeaderEpoch) *proto.Error {
	err := p.CheckReadOffset(offset, lastEpoch)
	if err != nil && p.maySkip(reader, offset, lastEpoch) {
		return nil
	}
	return err
}

// detectReplay begins a grace period if a Kafka fetch is the first of a replay.
func (p *Partition) detectReplay(r *mail.Request) {
	if r.Reader == mail.ReaderKafka && r.Offset <= p.Replica.LogStartOffset() && r.Offset < p.HighWatermark() {
		p.BeginReplay(r.Offset)
	}
}

// skipAgedOut turns a read before the log start into a gap if the reader may skip, and reports whether it did.
func (p *Partition) skipAgedOut(reader mail.Reader, r *segment.Read, lastEpoch core.LeaderEpoch) bool {
	if r.Err == nil || p.Retired {
		return false
	}
	if _, outside := errors.AsType[*segment.RangeError](r.Err); !outside || !p.maySkip(reader, r.Offset, lastEpoch) {
		return false
	}
	start := p.Replica.LogStartOffset()
	if reader == mail.ReaderNative { // it still has not read a record
		p.RememberEarliest(start, reader)
	}
	if !p.Topic.Config.RemovesOnlyExpired() && p.replays.loggedAt != start {
		p.replays.loggedAt = start
		p.LogSkipped(r.Offset, start)
	}
	expiry.SkipTo(r, start)
	return true
}

// rememberSkip stores a Kafka fetch's offset for earliestFor.
func (f *fetch) rememberSkip() {
	p, from := f.partition, f.requested
	if earlier, ok := p.takeSkip(f.reactor, f.conn); ok {
		from = min(from, earlier.from)
	}
	if len(p.replays.skips) == skipsMax {
		p.replays.skips = slices.Delete(p.replays.skips, 0, 1)
	}
	p.replays.skips = append(p.replays.skips, skip{reactor: f.reactor, conn: f.conn, from: from})
}

// takeSkip removes a connection's skip, and reports whether it is still valid.
func (p *Partition) takeSkip(reactor uint8, conn mail.ConnRef) (skip, bool) {
	for i, s := range p.replays.skips {
		if s.reactor == reactor && s.conn == conn {
			p.replays.skips = slices.Delete(p.replays.skips, i, i+1)
			return s, p.maySkip(mail.ReaderKafka, s.from, -1)
		}
	}
	return skip{}, false
}

// earliestFor returns the log start, except for a connection's first two lookups after a skip. Spark looks up the
// earliest offset after each fetch, and reports data loss if it is above the offset that it has fetched.
// If its client has prefetched, the first lookup belongs to the previous fetch.
func (p *Partition) earliestFor(r *mail.Request) core.Offset {
	if s, ok := p.takeSkip(r.Reactor, r.Conn); ok {
		if !s.lookedUp {
			s.lookedUp = true
			p.replays.skips = append(p.replays.skips, s)
		}
		return s.from
	}
	return p.Replica.LogStartOffset()
}
