package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A bad controller or cable can return wrong bytes for data that is intact. A range that fails its checksum is
// therefore reported at once, but is unconfirmed until it has failed for as long as a bad sector must (ADR 6).
// Until then, nothing may be skipped or deleted because of it. A range that reads correctly again is forgotten.

const msgCorruptionGone = "messages that looked corrupt are intact; the disk has returned wrong bytes"

// mayBeMisread reports whether wrong bytes from the disk can explain why a range looks corrupt.
func mayBeMisread(cause error) bool {
	_, batch := errors.AsType[*proto.BatchError](cause) // the checksum of its frame was correct
	return !batch && !errors.Is(cause, format.ErrBatch) && !isDiskError(cause) && !errors.Is(cause, fs.ErrNotExist) && cause != errNoSegment
}

// recordSuspected is recordCorruption for the finding of a read or a scan. Shortly after a log's corruption was confirmed,
// further ranges need no confirmation. A reader would otherwise wait for each of them in turn.
func (s *environment) recordSuspected(l *Log, d CorruptRange, message string) (isNew bool) {
	if !mayBeMisread(d.Cause) {
		return s.recordCorruption(l, d, message)
	}
	if s.mono >= l.scrub.confirmedUntil {
		d.suspectedAt, s.readFailures.unconfirmed = max(s.mono, 1), true
	}
	if isNew = s.recordCorruption(l, d, message); isNew && d.suspectedAt == 0 {
		l.scrub.confirmedUntil = s.mono + format.BadSectorNanos
	}
	return isNew
}

func (d CorruptRange) unconfirmed() bool { return d.suspectedAt != 0 }

// awaitConfirmation returns ErrReadFailed if a range that overlaps or touches the offsets [first, next] is unconfirmed.
func (l *Log) awaitConfirmation(first, next core.Offset) error {
	for _, d := range l.corruptRanges {
		if d.unconfirmed() && d.Start <= next && first <= d.Next {
			return fmt.Errorf("%w offsets [%d, %d) correctly, and they are being checked: %v", ErrReadFailed, d.Start, d.Next, d.Cause)
		}
	}
	return nil
}

// confirmedOnly replaces a CorruptError with ErrReadFailed, if the reader needs a confirmation that is still missing.
func (r *Read) confirmedOnly(err error) error {
	corrupt, ok := err.(*CorruptError)
	if !ok || !r.ConfirmedOnly {
		return err
	}
	if corrupt.Cause == errMarkerLost { // the marker comes later
		return cmp.Or(r.Log.awaitConfirmation(corrupt.Start, r.Log.end), awaitRebuilds(r.Log.segments...), err)
	}
	return cmp.Or(r.Log.awaitConfirmation(corrupt.Start, corrupt.Next), err)
}

// awaitHeader is confirmedOnly for a segment whose index can't be built, usually because of its header. That is not a
// corrupt range, so the reader's own retries are the checks.
func (d *diskRead) awaitHeader(cause error) error {
	g, now := d.segment, d.reads.mono
	if !d.read.ConfirmedOnly || now < g.log.scrub.confirmedUntil {
		return nil
	}
	if g.headerSuspectedAt = cmp.Or(g.headerSuspectedAt, max(now, 1)); now-g.headerSuspectedAt >= format.BadSectorNanos {
		return nil
	}
	return d.reads.readFailed(g.path, cause)
}

// suspectIndex schedules another build of an index whose scan has found corruption. The index may lack timestamps and
// transaction markers that are intact, so only the last build saves it.
func (s *indexLoader) suspectIndex(g *segment) {
	g.indexSuspectedAt = cmp.Or(g.indexSuspectedAt, max(s.mono, 1))
	g.indexRebuildAt, s.readFailures.unconfirmed = cmp.Or(s.nextRebuild(g), s.mono), true
}

// nextRebuild returns when a suspect index is built again, or 0. The builds are about 1, 4 and 16 seconds after the first.
func (s *indexLoader) nextRebuild(g *segment) int64 {
	for age := int64(sectorCheckNanos); age < format.BadSectorNanos; age *= 4 {
		if at := g.indexSuspectedAt + age; at > s.mono {
			return at
		}
	}
	return 0
}

// awaitRebuilds returns ErrReadFailed if such a build is due or running for one of the segments.
func awaitRebuilds(segments ...*segment) error {
	for _, g := range segments {
		if g.indexRebuildAt != 0 && !g.removing || g.indexJob != nil && g.indexJob.rechecks {
			return fmt.Errorf("%w %s correctly, and its index is being checked", ErrReadFailed, g.path)
		}
	}
	return nil
}

// rebuildSuspect starts that build, if it is due. A scan would miss the writes that are in flight.
func (s *indexLoader) rebuildSuspect(g *segment) {
	if g.indexRebuildAt == 0 || g.removing || g.log.state == logDropped {
		return
	}
	s.readFailures.unconfirmed = true
	if s.mono >= g.indexRebuildAt && g.indexJob == nil && g.log.state == logServing && !g.log.swapping() && !s.stopping &&
		g.log.writtenEnd(g) == g.position {
		s.drop(g)
		g.statsKnown, g.indexRebuildAt, g.indexJob = false, 0, s.newJob(g, indexRebuildWaiter{g})
		g.indexJob.rechecks = true
		s.jobs.submit(g.indexJob)
	}
}

// corruptionCheck reads a shard's unconfirmed ranges again, one at a time, in the way that a consumer would.
type corruptionCheck struct {
	store   *Store
	left    []checkedRange // the first is being read
	read    Read
	roundAt int64 // monotonic
}

type checkedRange struct {
	log         *Log
	start, next core.Offset
}

// checkCorruption starts a round of checks, if one is due.
func (s *Store) checkCorruption() {
	f := &s.readFailures
	k := &f.corruption
	if !f.unconfirmed || len(k.left) > 0 || s.mono < k.roundAt {
		return
	}
	f.unconfirmed = false
	for _, id := range s.scrubber.ids {
		if l := s.logs.byID[id]; l != nil {
			for _, d := range l.corruptRanges {
				if d.unconfirmed() {
					k.left = append(k.left, checkedRange{l, d.Start, d.Next})
				}
			}
			for _, g := range l.segments {
				s.reads.indexes.rebuildSuspect(g)
			}
		}
	}
	k.store, k.roundAt, f.unconfirmed = s, s.mono+sectorCheckNanos, f.unconfirmed || len(k.left) > 0
	k.advance(0)
}

// advance checks ranges until it has to wait for the disk. The first range is intact below from.
func (k *corruptionCheck) advance(from core.Offset) {
	for s := k.store; len(k.left) > 0; {
		c := k.left[0]
		switch l := c.log; {
		case s.stopping || l.state == logDropped || l.swapping():
			from = k.conclude(ErrStoreBusy)
		case c.start == c.next || c.next <= l.LocalStart(): // a read can't verify entries without offsets, or deleted ones
			from = k.conclude(&CorruptError{})
		case from >= c.next:
			from = k.conclude(nil)
		default:
			from = max(from, c.start, l.LocalStart())
			k.read = Read{Log: l, Offset: from, Next: from, Limit: c.next, BytesMax: readBytesMin, Owner: k, Internal: true}
			if !s.reads.begin(&k.read, c.next) {
				return
			}
			from = k.readEnded()
		}
	}
	k.left, k.read = nil, Read{}
}

// ReadDone continues the round.
func (k *corruptionCheck) ReadDone(*Read) { k.advance(k.readEnded()) }

// readEnded releases the read, and returns the argument for advance.
func (k *corruptionCheck) readEnded() core.Offset {
	r := &k.read
	defer r.Release()
	switch {
	case r.Err != nil:
		return k.conclude(r.Err)
	case r.Next == r.Offset: // a batch crosses the end of the range
		return k.conclude(&CorruptError{})
	}
	return r.Next
}

// conclude ends the check of a range, which is intact if err is nil. It returns the argument for advance.
func (k *corruptionCheck) conclude(err error) core.Offset {
	s, c, l := k.store, k.left[0], k.left[0].log
	k.left = k.left[1:]
	i := slices.IndexFunc(l.corruptRanges, func(d CorruptRange) bool {
		return d.unconfirmed() && d.Start == c.start && d.Next == c.next
	})
	if i < 0 || l.state == logDropped {
		return 0
	}
	_, corrupt := errors.AsType[*CorruptError](err)
	switch d := &l.corruptRanges[i]; {
	case err == nil:
		s.log.Warn(msgCorruptionGone, append(l.logAttrs(), "offsets", fmt.Sprintf("[%d, %d)", d.Start, d.Next), "file", d.File)...)
		l.corruptRanges = slices.Delete(l.corruptRanges, i, i+1)
		s.scrubber.requestLog(l) // this also evicts them from the page cache
	case (corrupt || errors.Is(err, fs.ErrNotExist)) && s.mono-d.suspectedAt >= format.BadSectorNanos:
		if d.suspectedAt = 0; max(d.Start, l.LocalStart()) < d.Next {
			l.scrub.confirmedUntil = s.mono + format.BadSectorNanos
		}
	}
	return 0
}
