package compact

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Transactions is a copy of a partition's aborted.Table. It tells a pass about the markers that come
// after its segments. Every transaction in those segments must be decided.
//
// A pass drops aborted batches without learning their keys. The others are committed, so it clears
// format.FrameTransactional, and a replay needs no marker for them. It keeps two kinds of markers:
//
//   - Those that abort a run, until an earlier pass has dropped the batches and TombstoneRetention has
//     passed. A read, or a replica that is copying the log, may already have the batches.
//   - The last one of each output. Its stable offset ends a reader's search for aborted ranges.
type Transactions struct {
	Aborted      []format.AbortedRange
	CompleteFrom core.Offset
	// KeepAborts keeps all markers that abort a run.
	KeepAborts bool
}

// outcomes is what a pass has learned about transactions from its segments.
type outcomes struct {
	aborted format.RangeSet
	stable  core.Offset // after the last marker
	// flaggedFrom is the offset of the first frame with format.FrameTransactional, or math.MaxInt64.
	flaggedFrom core.Offset
	// unknown has the offsets whose markers may have been lost to corruption.
	unknown   []format.OffsetRange
	bySegment map[core.SegmentNumber]segmentOutcomes
}

type segmentOutcomes struct {
	batches     format.OffsetRange // from the first transactional batch to the end of the last one
	ranges      int                // aborted by its markers
	lastMarker  core.Index         // 0 if there is none
	flaggedNext core.Offset        // after its first frame with format.FrameTransactional, or 0
}

func (s *segmentOutcomes) addBatch(b proto.Batch) {
	if !aborted.Transactional(b) {
		return
	}
	if s.batches.Next == 0 {
		s.batches.First = core.Offset(b.BaseOffset())
	}
	s.batches.Next = core.Offset(b.NextOffset())
}

// addMarker learns a marker's outcome. It ignores the ranges below clean, whose batches an earlier
// pass has dropped, so that memory does not grow with the age of the log.
func (o *outcomes) addMarker(s *segmentOutcomes, index core.Index, payload []byte, clean core.Offset) error {
	stable, ranges, err := format.ParseMarkerOutcome(payload)
	if err != nil {
		return err
	}
	o.stable, s.lastMarker = max(o.stable, stable), index
	for ; len(ranges) > 0; ranges = ranges[format.AbortedRangeBytes:] {
		s.ranges++
		if r := format.ParseAbortedRange(ranges); r.Next > clean {
			o.aborted.Add(r)
		}
	}
	return nil
}

// noteLoss records that the markers of the batches in [first, next) may have been lost.
func (o *outcomes) noteLoss(first, next core.Offset) {
	o.unknown = append(o.unknown, format.OffsetRange{First: first, Next: next})
}

// excludeUndecided keeps the pass away from the segments with a batch whose outcome it cannot know.
// That can happen only if the table has evicted the batch's range. If its marker may be lost, the
// segment is skipped. If its marker comes after the pass's segments, the segment is left to a later pass.
func (c *Pass) excludeUndecided() {
	t, o := c.Transactions, &c.outcomes
	if t == nil {
		return
	}
	o.aborted.Add(t.Aborted...)
	for i := range c.Segments {
		number := c.Segments[i].Header.Segment
		old := c.evictedBatches(number)
		switch {
		case slices.Contains(c.Skipped, number):
		case slices.ContainsFunc(o.unknown, func(u format.OffsetRange) bool { return old.Overlaps(u.First, u.Next) }):
			c.Skipped = append(c.Skipped, number)
		case old.Overlaps(o.stable, t.CompleteFrom):
			c.Segments = c.Segments[:i]
			return
		}
	}
}

// missedTransactions reports whether the pass would rewrite transactional batches below the clean point that no pass
// has rewritten. It has ignored their markers, and would take the aborted ones for committed.
func (c *Pass) missedTransactions(clean core.Offset) bool {
	return slices.ContainsFunc(c.Segments, func(s Segment) bool {
		next := c.outcomes.bySegment[s.Header.Segment].flaggedNext
		return next != 0 && next <= clean && !slices.Contains(c.Skipped, s.Header.Segment)
	})
}

// evictedBatches returns the offsets of a segment's transactional batches that the table no longer covers.
func (c *Pass) evictedBatches(number core.SegmentNumber) format.OffsetRange {
	old := c.outcomes.bySegment[number].batches
	old.Next = min(old.Next, c.Transactions.CompleteFrom)
	return old
}

// isAborted reports whether the pass drops a batch because its transaction was aborted.
func (c *Pass) isAborted(b proto.Batch) bool {
	return !c.TrimOnly && aborted.Filter{&c.outcomes.aborted}.Hides(b)
}

// needsMarker reports whether a marker aborts a run that somebody may still find.
func (c *Pass) needsMarker(payload []byte) bool {
	_, ranges, _ := format.ParseMarkerOutcome(payload)
	for ; len(ranges) > 0; ranges = ranges[format.AbortedRangeBytes:] {
		if c.Transactions == nil || c.Transactions.KeepAborts ||
			format.ParseAbortedRange(ranges).Next > min(c.droppable, c.outcomes.flaggedFrom) {
			return true
		}
	}
	return false
}

// lastMarker returns the index of the last marker in the segments, or 0.
func (c *Pass) lastMarker(segments ...Segment) (last core.Index) {
	for i := range segments {
		last = max(last, c.outcomes.bySegment[segments[i].Header.Segment].lastMarker)
	}
	return last
}
