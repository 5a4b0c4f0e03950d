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
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// Log messages that describe how corruption was found.
const (
	msgCorruptLog     = "recovery found corrupt or missing data in a partition"
	msgCorruptSegment = "a segment file is corrupt"
	msgCorruptRead    = "a read found corrupt data"
	msgScrubOutage    = "the scrubber cannot read part of a segment; will retry"
	msgMissingRecords = "stored records are missing"
	msgCorruptHeader  = "a segment's header was corrupt; rewriting it"
	msgCorruptIndex   = "rebuilding a corrupt index file; nothing is lost"
	msgCorruptState   = "ignoring a corrupt state file; nothing is lost"
)

// harmlessCorruptionsMax limits how many harmless corruptions (those that lost no records) a log
// remembers. It remembers them so that it reports each only once. Beyond the limit, the oldest are
// forgotten and may be reported again.
const harmlessCorruptionsMax = 64

// CorruptRanges returns the ranges below the durable point that recovery, a read or the scrubber
// found missing, in ascending order and without overlap. The caller must not modify the result.
func (l *Log) CorruptRanges() []CorruptRange { return l.corruptRanges }

// HasSeenCorruption reports whether any log has had a corrupt range since startup.
func (s *Store) HasSeenCorruption() bool { return s.logs.sawCorruption }

// recordCorruption records a corrupt range and logs it once, with the given message. A known range
// is ignored, and overlapping ranges are merged. It reports whether the range is entirely new.
// A range without a proof becomes a suspect.
func (s *environment) recordCorruption(l *Log, d CorruptRange, message string) (isNew bool) {
	if isFinal(d.Cause) {
		d.proof = suspect.Declare()
	}
	isNew, rereads := true, !isReadError(d.Cause)
	if rereads {
		l.cutFromUnreadable(d)
	}
	for i := 0; i < len(l.corruptRanges); i++ {
		known := &l.corruptRanges[i]
		if known.Start <= d.Start && known.Next >= d.Next &&
			(d.Start < d.Next || known.IndexFirst <= d.IndexFirst &&
				known.IndexNext >= d.IndexNext) {
			if !known.outage || d.outage {
				return false
			}
			known.outage = false
			return s.reportCorruption(l, d, message, true)
		}
		if known.Start < d.Next && d.Start < known.Next {
			d.Start, d.Next = min(d.Start, known.Start), max(d.Next, known.Next)
			switch {
			case d.IndexNext == 0:
				d.IndexFirst, d.IndexNext = known.IndexFirst, known.IndexNext
			case known.IndexNext != 0:
				d.IndexFirst, d.IndexNext = min(d.IndexFirst, known.IndexFirst),
					max(d.IndexNext, known.IndexNext)
			}
			isNew, d.outage = isNew && known.outage && !d.outage, d.outage && known.outage
			if rereads = rereads || known.unconfirmed(); !known.proof.Proven() {
				d.proof = suspect.Loss{}
			}
			l.corruptRanges = slices.Delete(l.corruptRanges, i, i+1)
			i--
		}
	}
	if d.FoundAt, s.sawCorruption = s.wall, true; rereads && !d.proof.Proven() {
		s.beginRereads(l, &d)
	}
	at, _ := slices.BinarySearchFunc(l.corruptRanges, d.Start,
		func(k CorruptRange, start core.Offset) int { return cmp.Compare(k.Start, start) })
	l.corruptRanges = slices.Insert(l.corruptRanges, at, d)
	return s.reportCorruption(l, d, message, isNew && !d.outage)
}

// cutFromUnreadable removes a finding's offsets from the ranges that have only had read errors. Such a range would cover
// the finding, and then nothing would reread it. A confirmed bad sector still covers its offsets.
func (l *Log) cutFromUnreadable(d CorruptRange) {
	overlaps := func(known CorruptRange) bool {
		return max(known.Start, d.Start) < min(known.Next, d.Next) && known.onlyUnreadable()
	}
	if !slices.ContainsFunc(l.corruptRanges, overlaps) || l.LostOffsets().Contains(d.offsets()) {
		return
	}
	var kept []CorruptRange
	for _, known := range l.corruptRanges {
		if !overlaps(known) {
			kept = append(kept, known)
			continue
		}
		for _, rest := range OffsetsIn(known.Start, known.Next).Without(OffsetsIn(d.Start, d.Next)) {
			known.Start, known.Next = rest.First, rest.Next
			kept = append(kept, known)
		}
	}
	l.corruptRanges = kept
}

// isFinal reports whether a range is lost for a reason that neither wrong bytes nor a read error can explain.
func isFinal(cause error) bool {
	_, batch := errors.AsType[*proto.BatchError](cause) // the checksum of its frame was correct
	truncated := errors.Is(cause, format.ErrUnreadable) && !isReadError(cause)
	return batch || truncated || errors.Is(cause, format.ErrBatch) || errors.Is(cause, fs.ErrNotExist) || cause == errNoSegment
}

// reportCorruption logs a range, and counts it if it is new.
func (s *environment) reportCorruption(l *Log, d CorruptRange, message string, isNew bool) bool {
	if isNew {
		s.stats.Corruptions++
	}
	s.log.Error(message, append(l.logAttrs(), "offsets", fmt.Sprintf("[%d, %d)", d.Start, d.Next),
		"file", d.File, "error", d.Cause)...)
	return isNew
}

// recordHoles records the holes that a segment scan found. It returns the number of new holes, and
// how many of them contained records or may have contained a transaction marker.
func (s *environment) recordHoles(l *Log, file string, holes []format.Hole, message string) (added,
	records int) {
	for i := range holes {
		h := &holes[i]
		if h.OffsetFirst >= h.OffsetNext && (h.IndexFirst >= h.IndexNext || !l.transactional()) {
			if s.recordHarmlessCorruption(l, file, h.Start, h.Cause, message) {
				added++
			}
			continue
		}
		if s.recordCorruption(l, CorruptRange{
			Start: h.OffsetFirst, Next: h.OffsetNext, IndexFirst: h.IndexFirst,
			IndexNext: h.IndexNext, File: file, Cause: h.Cause,
		}, message) {
			added++
			records++
		}
	}
	return added, records
}

// recordOutage records the holes of a scan that may be an outage.
func (s *environment) recordOutage(l *Log, file string, holes []format.Hole) {
	for _, h := range holes {
		if h.OffsetFirst < h.OffsetNext || h.IndexFirst < h.IndexNext && l.transactional() {
			s.recordCorruption(l, CorruptRange{Start: h.OffsetFirst, Next: h.OffsetNext, IndexFirst: h.IndexFirst,
				IndexNext: h.IndexNext, File: file, Cause: h.Cause, outage: true}, msgScrubOutage)
		}
		_ = s.readFailed(file, h.Cause)
	}
}

// recordLostMarker records that entries are missing before an offset, unless a corrupt range already
// covers it. After a restart, only the segment's index file knows about such a loss.
func (s *environment) recordLostMarker(l *Log, at core.Offset) {
	if !slices.ContainsFunc(l.corruptRanges, func(d CorruptRange) bool { return d.Start <= at && at <= d.Next }) {
		s.recordCorruption(l, CorruptRange{Start: at, Next: at, Cause: errEntriesLost, proof: suspect.Declare()}, msgCorruptRead)
	}
}

var errEntriesLost = errors.New("log entries are missing, which may include a transaction marker")

// RecordLostState records that the owner's state lacks the effect of some entries, although no record
// may be missing. If the log has other replicas, it then counts as corrupt, so that one of them takes
// over and repairs it.
func (s *Store) RecordLostState(l *Log) {
	if l.replica != nil && !l.options.OnlyReplica {
		l.stateLost = true
		s.recordCorruption(l, CorruptRange{Start: l.start, Next: l.start, Cause: errStateLost, proof: suspect.Declare()}, msgCorruptLog)
	}
}

// HasLostState reports whether RecordLostState has marked the log, and no copy has repaired it since.
// A mark that is made before Start survives restarts.
func (l *Log) HasLostState() bool { return l.stateLost }

var errStateLost = errors.New("the state of its groups or transactions could not be fully recovered")

// clearUnreadable drops the read errors recorded for indexes [first, next) of a file, after that
// range was read successfully.
func (l *Log) clearUnreadable(file string, first, next core.Index) {
	l.corruptRanges = slices.DeleteFunc(l.corruptRanges, func(d CorruptRange) bool {
		return d.File == file && d.IndexFirst >= first && d.IndexNext <= next && d.IndexNext > 0 &&
			errors.Is(d.Cause, format.ErrUnreadable)
	})
}

// recordHarmlessCorruption logs corruption that lost no records, once.
func (s *environment) recordHarmlessCorruption(l *Log, file string, start int64, cause error,
	message string) (isNew bool) {
	b := harmlessCorruption{file, start}
	if slices.Contains(l.harmlessCorruptions, b) {
		return false
	}
	if len(l.harmlessCorruptions) == harmlessCorruptionsMax {
		l.harmlessCorruptions = slices.Delete(l.harmlessCorruptions, 0, 1)
	}
	l.harmlessCorruptions = append(l.harmlessCorruptions, b)
	s.log.Error(message, append(l.logAttrs(), "offsets", "none", "file", file, "position", start,
		"error", cause)...)
	return true
}

// clearHarmlessCorruption clears the corruption recorded for a file that was rewritten.
func (l *Log) clearHarmlessCorruption(file string) {
	l.harmlessCorruptions = slices.DeleteFunc(l.harmlessCorruptions, func(b harmlessCorruption) bool {
		return b.file == file
	})
}

// pruneCorruptRanges drops the corrupt ranges below the log start, which can no longer be read, and
// those in offloaded segments. It keeps the one from RecordLostState, because deleting entries does
// not repair the state.
func (l *Log) pruneCorruptRanges() {
	first := &l.segments[0].header
	offloaded := min(first.BaseOffset, l.offloadLimit())
	l.corruptRanges = slices.DeleteFunc(l.corruptRanges, func(d CorruptRange) bool {
		return d.Cause != errStateLost &&
			(d.Next <= l.start || d.Next <= offloaded && d.IndexFirst < first.BaseIndex)
	})
}

// logAttrs returns the slog attributes that identify the log.
func (l *Log) logAttrs() []any {
	if l.id.Name != "" {
		return []any{"topic", l.id.Name, "partition", l.id.Number, "topic_id", l.id.Topic.String(),
			"partition_id", l.id.Partition}
	}
	return []any{"partition", l.id.Number, "topic_id", l.id.Topic.String(), "partition_id",
		l.id.Partition}
}

// recordMissing records a range of offsets that no frame contains as corrupt. Frames are contiguous
// even after compaction, so such a gap is corruption that an earlier recovery skipped. The last
// recovery did not see the gap if its scan started at a later position.
func (s *environment) recordMissing(l *Log, start, next core.Offset, cause error) error {
	if next = max(next, start+1); next > l.start {
		s.recordCorruption(l, CorruptRange{Start: start, Next: next, Cause: cause}, msgMissingRecords)
	}
	return &CorruptError{Start: start, Next: next, Cause: cause}
}
