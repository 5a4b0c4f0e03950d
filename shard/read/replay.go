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

// readerKind decides when a reader may skip such records.
type readerKind uint8

const (
	readerNative readerKind = iota // only before it has read a record
	readerKafka                    // also during a replay's grace period
	readerMirror                   // never, because it must report what it has missed
)

func readerOf(r *mail.Request) readerKind {
	switch {
	case r.Mirrored:
		return readerMirror
	case r.Gaps == mail.GapsShown:
		return readerNative
	}
	return readerKafka
}

// skipsMax limits replays.skips. A new entry then replaces the oldest.
const skipsMax = 64

// replays holds the recent skips of a partition's Kafka readers.
type replays struct {
	skips []skip // at most one for each connection
	// overtakenAt is where the last reader that retention overtook has continued. A fetch there begins no
	// grace period, so that a reader which is too slow can't extend its own.
	overtakenAt core.Offset
	loggedAt    core.Offset // the log start at the last warning
}

type skip struct {
	reactor uint8
	conn    mail.ConnRef
	from    core.Offset
}

func (p *Partition) maySkip(reader readerKind, offset core.Offset, lastEpoch core.LeaderEpoch) bool {
	if reader == readerKafka {
		return p.WasEarliest(offset) || p.InReplay(offset)
	}
	return reader == readerNative && lastEpoch < 0 && p.WasEarliest(offset)
}

// checkOffset is like CheckReadOffset, but accepts an offset from which the reader may skip to the log start.
func (p *Partition) checkOffset(reader readerKind, offset core.Offset, lastEpoch core.LeaderEpoch) *proto.Error {
	err := p.CheckReadOffset(offset, lastEpoch)
	if err != nil && p.maySkip(reader, offset, lastEpoch) {
		return nil
	}
	return err
}

// detectReplay begins a grace period if a Kafka fetch is the first of a replay.
func (p *Partition) detectReplay(r *mail.Request) {
	if r.Offset <= p.Replica.LogStartOffset() && readerOf(r) == readerKafka &&
		(r.Offset == 0 || r.Offset != p.replays.overtakenAt) {
		p.BeginReplay(r.Offset)
	}
}

// skipAgedOut turns a read before the log start into a gap if the reader may skip, and reports whether it did.
func (p *Partition) skipAgedOut(reader readerKind, r *segment.Read, lastEpoch core.LeaderEpoch) bool {
	if r.Err == nil || p.Retired {
		return false
	}
	if _, outside := errors.AsType[*segment.RangeError](r.Err); !outside || !p.maySkip(reader, r.Offset, lastEpoch) {
		return false
	}
	start := p.Replica.LogStartOffset()
	if p.WasEarliest(r.Offset) && (r.Offset == 0 || r.Offset != p.replays.overtakenAt) {
		p.RememberEarliest(start)
	} else {
		p.replays.overtakenAt = start
	}
	if !p.Topic.Config.RemovesOnlyExpired() && p.replays.loggedAt != start {
		p.replays.loggedAt = start
		p.Shard.Ports.Log.Warn("a replay skipped messages that retention had deleted",
			"topic", p.Topic.Name, "partition", p.Number, "first_offset", r.Offset, "last_offset", start-1)
	}
	expiry.SkipTo(r, start)
	return true
}

// rememberSkip stores a Kafka fetch's offset for earliestFor.
func (f *fetch) rememberSkip() {
	p, from := f.partition, f.requested
	if earlier, ok := p.takeSkip(f.reactor, f.conn); ok {
		from = min(from, earlier)
	}
	if len(p.replays.skips) == skipsMax {
		p.replays.skips = slices.Delete(p.replays.skips, 0, 1)
	}
	p.replays.skips = append(p.replays.skips, skip{f.reactor, f.conn, from})
}

// takeSkip removes a connection's skip. It returns the skip's offset if that is still valid.
func (p *Partition) takeSkip(reactor uint8, conn mail.ConnRef) (from core.Offset, ok bool) {
	for i, s := range p.replays.skips {
		if s.reactor == reactor && s.conn == conn {
			p.replays.skips = slices.Delete(p.replays.skips, i, i+1)
			return s.from, p.maySkip(readerKafka, s.from, -1)
		}
	}
	return 0, false
}

// earliestFor returns the log start, except for a connection's first lookup after a skip. Spark looks up the
// earliest offset after each fetch, and reports data loss if it is above the offset that it has fetched.
func (p *Partition) earliestFor(r *mail.Request) core.Offset {
	if from, ok := p.takeSkip(r.Reactor, r.Conn); ok {
		return from
	}
	return p.Replica.LogStartOffset()
}
