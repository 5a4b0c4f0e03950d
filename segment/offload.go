package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Offloading removes a tiered log's oldest segments once their records are in the bucket (ADR 24).
// Every replica does that on its own. The log start doesn't move, and no frame records the removal.

// offload removes the uploaded segments that this replica should no longer keep.
func (s *Store) offload(l *Log) {
	if l.options.Tiered && l.following && l.HasMissingRecords() {
		s.reportMissingRecords(l)
	}
	if len(l.segments) == 0 || !l.MayOffload() || s.compactor.target == l {
		return
	}
	wanted := s.listedSegments(l, s.unwantedSegments(l))
	saved := l.savedSegments()
	n := s.retention.unusedSegments(l, min(wanted, saved))
	for _, g := range l.segments[:n] {
		s.space.shortfall -= g.bytes()
		s.stats.OffloadedBytes += uint64(g.bytes())
	}
	if n < min(wanted, saved) {
		s.scrubber.detach(l.segments[n])
	}
	last := len(l.segments) - 1
	if n > 0 {
		s.keepUnreadable(l, l.segments[:n])
		s.retention.removeFirst(l, n)
	}
	if wanted > last {
		s.rollNow(l)
	}
	if min(wanted, last) > saved {
		s.saveState(l)
	}
}

// reportMissingRecords logs once why a follower offloads nothing. A leader uploads the records instead.
func (s *Store) reportMissingRecords(l *Log) {
	if next := l.manifest().MissingNext; next != l.retention.missingNext {
		l.retention.missingNext = next
		s.log.Error("a follower offloads nothing, because it has records that are missing from the bucket",
			"log", l.id.String(), "local_start", l.LocalStart(), "missing_end", next)
	}
}

// unwantedSegments returns how many of the oldest segments are uploaded and should go: because they
// exceed the local retention, because one of them is corrupt, or because the disk is about to fill.
// The count includes the active segment if that should roll.
func (s *Store) unwantedSegments(l *Log) (n int) {
	limit, o := l.offloadLimit(), &l.options
	size, shortfall := l.SizeBytes(), s.space.shortfall
	corrupt := l.lastCorruptSegment(limit)
	for i, g := range l.segments {
		if g.next > limit {
			break
		}
		size -= g.bytes()
		unwanted := i <= corrupt || o.LocalRetentionBytes >= 0 && size >= o.LocalRetentionBytes
		if g == l.active() {
			unwanted = g.next > g.header.BaseOffset && (unwanted ||
				shortfall > 0 && g.bytes() >= rollTrimmedBytesMin ||
				o.LocalRetentionNanos >= 0 && g.rollAt != 0 && s.mono >= g.rollAt)
		} else {
			unwanted = unwanted || shortfall > 0 || s.exceedsLocalAge(g)
		}
		if !unwanted {
			break
		}
		n, shortfall = i+1, shortfall-g.bytes()
	}
	return n
}

// listedSegments returns how many of the oldest n segments have all their offsets in the manifest's objects. The
// remote end alone doesn't prove that. It logs once why it stops at a segment.
func (s *Store) listedSegments(l *Log, n int) int {
	if n == 0 {
		return 0
	}
	unlisted := OffsetsIn(l.LocalStart(), l.segments[n-1].next).Without(OffsetsOf(l.manifest().Entries))
	if len(unlisted) == 0 {
		return n
	}
	if first := unlisted[0]; first.Next != l.retention.missingNext {
		l.retention.missingNext = first.Next
		s.log.Error("a replica keeps a segment, because no object in the bucket has some of its records",
			append(l.logAttrs(), "offsets", unlisted.String())...)
	}
	return slices.IndexFunc(l.segments, func(g *segment) bool { return g.next > unlisted[0].First })
}

// lastCorruptSegment returns the position of the newest segment below an offset that has lost
// entries, or -1.
func (l *Log) lastCorruptSegment(limit core.Offset) int {
	if len(l.corruptRanges) == 0 {
		return -1
	}
	for i, g := range slices.Backward(l.segments) {
		if g.next <= limit && slices.ContainsFunc(l.corruptRanges, func(d CorruptRange) bool {
			return d.Next > l.start &&
				(d.File == g.path || d.Start < g.next && d.Next > g.header.BaseOffset)
		}) {
			return i
		}
	}
	return -1
}

// exceedsLocalAge reports whether a segment that has ended is older than the local retention. After
// a restart or a copy, only its index knows its age, so the first call loads that.
func (s *Store) exceedsLocalAge(g *segment) bool {
	ageMax := g.log.options.LocalRetentionNanos
	if ageMax < 0 {
		return false
	}
	if g.appendLast == 0 {
		if g.indexJob == nil {
			s.indexes.load(g, ageWaiter{&s.logs, g})
		}
		return false
	}
	return s.age(g.appendLast) > ageMax
}

// ageWaiter takes a segment's age from its index.
type ageWaiter struct {
	logs    *logLists
	segment *segment
}

func (w ageWaiter) indexLoaded(err error) {
	g := w.segment
	if g.appendLast = w.logs.wall; err == nil && g.index.AppendTimeLast != 0 {
		g.appendLast = g.index.AppendTimeLast // otherwise the segment counts as new
	}
	if l := g.log; l.state != logDropped {
		l.retention.swept = false
		w.logs.visitSoon(l)
	}
}

// savedSegments returns how many of the oldest segments recovery can do without. A later segment
// must have a verified state file whose own manifest covers them. An older state would do for
// recovery itself, but then the bucket's records would be reachable only through one frame, which
// may become corrupt, or may not be known as committed after a crash.
func (l *Log) savedSegments() (n int) {
	for i, g := range slices.Backward(l.segments) {
		if g.hasVerifiedState() {
			for n < i && l.segments[n].next <= g.stateOffloadLimit {
				n++
			}
			break
		}
	}
	return n
}

// saveState starts writing a state file. A log that has had no append since startup can't take a
// snapshot, so its leader first appends a frame that repeats the log start.
func (s *Store) saveState(l *Log) {
	if l.states.busy || l.states.retryAt > s.mono {
		return
	}
	s.snapshots.take(l)
	if !l.states.busy && !l.following && l.pending.count == 0 {
		_ = s.ports.Replicas.Retain(s, l, l.start) // the next retention check tries again
	}
}

// awaitsTiering reports whether an idle log needs Tick because of its manifest: to offload segments,
// or because retention by size may be waiting for a page.
func (l *Log) awaitsTiering() bool {
	limit := l.offloadLimit()
	return limit > l.start &&
		(l.options.Tiered && l.firstStored() < limit || l.options.RetentionBytes >= 0)
}
