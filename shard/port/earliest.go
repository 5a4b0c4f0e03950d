package port

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Retention by age moves the log start every minute, so an earliest offset is often outdated before its
// client uses it. A leader therefore remembers the earliest offsets that it has given out. See ADR 158.

const (
	earliestOffsetsMax = 64 // enough for earliestKeepMin at the default retention interval
	earliestKeepMin    = int64(time.Hour)
	earliestKeepMax    = int64(24 * time.Hour)

	// replayGrace is the time that a replay has to get ahead of retention.
	replayGrace = int64(time.Hour)

	// resumeTime is the time that a consumer has to fetch from the committed offset that it was given.
	resumeTime  = int64(time.Minute)
	resumingMax = 16 // a new entry then replaces the oldest
)

// earliestOffsets holds the offsets that clients were given as the earliest. When the list is full, a new
// offset replaces an entry that is older than earliestKeepMin, or else widens the last entry.
type earliestOffsets struct {
	list     []earliestOffset // ascending
	trimmed  core.Offset      // a client has deleted the records below it
	resuming []resumingGroup
}

// resumingGroup is a Kafka group that fell behind retention, and whose consumer is about to fetch.
type resumingGroup struct {
	offset core.Offset
	until  int64 // monotonic
}

type earliestOffset struct {
	base, next  core.Offset // one offset, unless the entry was widened
	firstGiven  int64       // see Shard.StampMillis
	givenAt     int64       // monotonic
	replayUntil int64       // monotonic
	replayEnd   core.Offset // the high watermark when the last replay began here
	native      bool        // a native client was given it
}

// RememberEarliest records that a client was given an offset as the earliest. It ignores the end of an
// empty partition, because a reader there has the whole retention time to start.
func (p *Partition) RememberEarliest(offset core.Offset, to mail.Reader) {
	if offset >= p.HighWatermark() {
		return
	}
	e := p.findEarliest(offset)
	if e == nil {
		e = p.earliest.add(offset, p.Shard.Now)
		e.firstGiven = cmp.Or(e.firstGiven, p.Shard.StampMillis())
	}
	e.givenAt, e.native = p.Shard.Now, e.native || to == mail.ReaderNative
}

func (o *earliestOffsets) add(offset core.Offset, now int64) *earliestOffset {
	if len(o.list) == earliestOffsetsMax {
		i := slices.IndexFunc(o.list, func(e earliestOffset) bool {
			return now-e.givenAt > earliestKeepMin && now >= e.replayUntil
		})
		if last := &o.list[len(o.list)-1]; i < 0 && offset >= last.next {
			last.next = offset + 1
			return last
		}
		i = max(i, 0)
		o.list = slices.Delete(o.list, i, i+1)
	}
	i, _ := slices.BinarySearchFunc(o.list, offset, func(e earliestOffset, at core.Offset) int { return cmp.Compare(e.base, at) })
	o.list = slices.Insert(o.list, i, earliestOffset{base: offset, next: offset + 1})
	return &o.list[i]
}

func (p *Partition) findEarliest(offset core.Offset) *earliestOffset {
	for i := range p.earliest.list {
		if e := &p.earliest.list[i]; e.base <= offset && offset < e.next && p.Shard.Now-e.givenAt <= earliestKeepMax {
			return e
		}
	}
	return nil
}

// RememberTrim records that a client has deleted the records below an offset. It ignores a mirror's trims,
// which stand in for retention.
func (p *Partition) RememberTrim(before core.Offset) {
	if !p.Topic.Config.Mirror {
		p.earliest.trimmed = max(p.earliest.trimmed, before)
	}
}

// AgedOut reports whether an offset is before the log start, and this leader has removed no record since
// that offset for any reason other than age.
func (p *Partition) AgedOut(offset core.Offset) bool {
	return offset < p.Replica.LogStartOffset() && offset >= max(p.earliest.trimmed, p.Replica.StartBySize())
}

// WasEarliest reports whether an offset has aged out since a client was given it as the earliest.
// For a native reader, Kafka clients such as lag exporters don't count.
func (p *Partition) WasEarliest(offset core.Offset, reader mail.Reader) bool {
	e := p.findEarliest(offset)
	return e != nil && p.AgedOut(offset) && (e.native || reader == mail.ReaderKafka)
}

// BeginReplay begins a grace period if a reader's offset was given out as the earliest. A log whose
// start has never moved is younger than its retention, and gets none.
func (p *Partition) BeginReplay(offset core.Offset) {
	if e := p.findEarliest(offset); e != nil && p.Replica.LogStartOffset() > 0 {
		e.replayUntil, e.replayEnd = p.Shard.Now+replayGrace, p.HighWatermark()
	}
}

// InReplay reports whether an offset has aged out during the grace period of a replay that includes it.
func (p *Partition) InReplay(offset core.Offset) bool {
	return p.AgedOut(offset) && slices.ContainsFunc(p.earliest.list, func(e earliestOffset) bool {
		return e.base <= offset && offset < e.replayEnd && p.Shard.Now < e.replayUntil
	})
}

// RememberResume records that a Kafka consumer was given its group's committed offset. If the group committed it
// before any replay could have reached it, the group fell behind retention, and its consumer must be told.
func (p *Partition) RememberResume(offset core.Offset, committedMillis int64) {
	o := &p.earliest
	if !p.AgedOut(offset) || slices.ContainsFunc(o.list, func(e earliestOffset) bool {
		return e.firstGiven <= committedMillis && e.base <= offset && (offset < e.next || p.Shard.Now < e.replayUntil)
	}) {
		return
	}
	o.resuming = slices.DeleteFunc(o.resuming, func(g resumingGroup) bool { return g.offset == offset })
	if len(o.resuming) == resumingMax {
		o.resuming = slices.Delete(o.resuming, 0, 1)
	}
	o.resuming = append(o.resuming, resumingGroup{offset, p.Shard.Now + resumeTime})
}

// FellBehind reports whether a Kafka group that fell behind retention is resuming at an offset.
func (p *Partition) FellBehind(offset core.Offset) bool {
	return slices.ContainsFunc(p.earliest.resuming, func(g resumingGroup) bool { return g.offset == offset && p.Shard.Now < g.until })
}

// EarliestMemory returns the bytes that the remembered offsets use.
func (p *Partition) EarliestMemory() int {
	const offsetBytes, groupBytes = 56, 16
	return cap(p.earliest.list)*offsetBytes + cap(p.earliest.resuming)*groupBytes
}

// LogSkipped logs that a replay has missed the offsets [from, next).
func (p *Partition) LogSkipped(from, next core.Offset) {
	p.Shard.Ports.Log.Warn("a replay skipped messages that retention had deleted",
		"topic", p.Topic.Name, "partition", p.Number, "first_offset", from, "last_offset", next-1)
}
