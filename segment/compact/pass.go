package compact

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Pass is a compaction pass, which keeps the newest record of each key. It is the only writer that
// re-encodes batches. It touches only sealed segments whose frames are below the points of the two
// newest .state files, so recovery never replays changed data.
//
// A pass preserves the offset range, term and order of the frames that it keeps, and every
// surviving record's bytes, offset, timestamp and leader epoch.
//
// A batch may lose records, which lowers its count. An empty batch is dropped unless it is its
// producer's last batch here. In that case its header stays with a count of 0, as in Kafka, so that
// the producer's sequence can still be recovered from the log. Clients see it as a batch with no
// records. A data frame that loses all its batches remains with an empty payload. Adjacent empty
// frames of the same term and generation merge into one frame with the last index and the combined
// span. Readers skip such frames.
//
// Frames that only change the partition's state, such as offset commits, are dropped unless
// TrimOnly is set: the .state files already contain their effect. Transactions
// describes what happens to transaction markers and aborted batches.
//
// Records without a key are kept. A tombstone (a null value) is kept until all older records of its
// key are gone and TombstoneRetention has passed since.
//
// Each job runs one pass. It collects as many keys as fit in MapBytes from the dirty part, which no
// pass has seen yet, and rewrites all segments up to that point. The next pass continues from
// there; see CleanNext.
//
// Outputs are segment files with new numbers and with names that recovery deletes. The job syncs
// and audits them. The engine then swaps them in one at a time, in order: Swap renames the file
// and syncs the directory, and the output then takes the place of the segments in Replaces, whose
// files are removed once no read uses them. After a crash, SupersededSegments identifies the
// obsolete files from the frame range in each output's header. Each range is thus valid exactly
// once: in the old files before the rename, and in the new file after it. Outputs must become
// durable in order, because a tombstone may be dropped only once all older outputs are in place. An
// output has a higher number than the segments after it, so segments are ordered by base index, not
// by number. The job writes the output's .index file. The .state files of the replaced segments
// become unusable, because their segments are gone.
type Pass struct {
	Files core.FS
	Clock core.Clock
	Dir   string // the partition's directory
	// Segments are all the sealed segments that may be rewritten, in log order from the first.
	Segments []Segment
	// IndexNext is the base index of the segment that follows Segments, or 0 if it is unknown.
	IndexNext core.Index
	// NumberNext is the first of len(Segments) segment numbers reserved for outputs.
	NumberNext core.SegmentNumber
	// Leftovers are the files of earlier outputs that were not swapped in. The pass first removes them durably.
	Leftovers []string
	// Salt seeds the outputs' salts. It must be random.
	Salt uint64
	// LogStart is the offset below which records are already deleted.
	LogStart core.Offset
	// SegmentBytes limits the total size of the segments that are merged into one output.
	SegmentBytes int64
	// MapBytes bounds the memory for keys.
	MapBytes int64
	// Decompress is the memory for decompressing a batch. A batch that doesn't fit is read as a stream. The
	// pass fails if there is no room for the stream's buffer either.
	Decompress *memory.Shared
	// TrimOnly removes only the records before LogStart, regardless of their keys.
	TrimOnly bool
	// TrimHistory is the whole log's CleanPoints, which the output of a TrimOnly pass carries on.
	TrimHistory format.CleanPoints
	// Transactions is nil if no transaction has used the partition.
	Transactions *Transactions
	// TombstoneRetention is in nanoseconds.
	TombstoneRetention int64
	// TooRecent, if not nil, reports whether a frame with this append time is too young to compact.
	// The pass ends before the first such frame.
	TooRecent func(appendTime int64) bool
	// Stopped, if not nil, is called between frames and reports whether to abort.
	Stopped func() bool
	// OnDone is called on the shard.
	OnDone func(*Pass)

	// Outputs must be swapped in, in order. It is empty if nothing had to change.
	Outputs []*Output
	// CleanNext is the offset up to which the log is compacted once the outputs are in place.
	CleanNext core.Offset
	// Skipped lists the segments that were not rewritten, because they are corrupt or contain
	// frames that later frames replaced, or batches whose marker may be lost. If any segment is
	// skipped, no tombstone is dropped, because an older record with the same key may remain in that
	// segment indefinitely.
	Skipped []core.SegmentNumber
	// AppendLast is the append time of the last frame of each input that is not skipped.
	AppendLast map[core.SegmentNumber]int64
	// StartedOver is set if the log was not as compacted as its history said, so the pass has discarded that history.
	StartedOver bool
	Stats       Stats
	Err         error
	// Unreadable is the input that Err is about, if that is a format.ErrUnreadable.
	Unreadable core.SegmentNumber

	keys      *keyTable
	droppable core.Offset // tombstones below this may be dropped
	producers map[int64]core.Offset
	torn      map[core.SegmentNumber]bool // accepted segments that end in a discarded frame
	outcomes  outcomes
	scanner   format.Scanner
	records   proto.RecordIterator
	filter    proto.BatchFilter
	payload   []byte
	streamed  int // counts the batches that were read as a stream
}

// Segment is one input.
type Segment struct {
	Header format.FileHeader // of its file
	End    format.SealedPoint
	// BadSectors make the pass skip the segment as corrupt. Any other unreadable block fails the pass.
	BadSectors format.BadSectors
}

func (s *Segment) empty() bool { return s.End.Index < s.Header.BaseIndex }

// Stats counts what a pass did.
type Stats struct {
	RecordsRead, RecordsKept int64
	BytesRead, BytesWritten  int64
	Keys                     int
}

var (
	// ErrStopped reports a job that was aborted. Nothing has changed.
	ErrStopped = errors.New("compaction: stopped")
	// ErrFrameTooLarge reports a frame that recompression made larger than a frame may be.
	ErrFrameTooLarge = errors.New("compaction: a recompressed log entry exceeds the maximum entry size")
	// errNotClean reports records below the clean point that compaction should have removed. The pass that moved
	// the point has then skipped a segment that was corrupt or unreadable at the time.
	errNotClean = errors.New("compaction: the log is not compacted up to its clean point")
	// errStopWalk ends a walk early.
	errStopWalk = errors.New("enough")
)

// CleanNext returns the offset up to which a log is compacted, according to its segment headers.
func CleanNext(segments []Segment) core.Offset {
	points := CleanPoints(segments)
	return points.Next()
}

// CleanPoints returns the history of compactions in the compacted segment that was written last. A
// segment from another replica has none, so compaction starts over after a repair. It also starts over if
// the history reaches beyond the given segments, because a later one may come from a repair.
func CleanPoints(segments []Segment) format.CleanPoints {
	var newest *format.FileHeader
	for i := range segments {
		if h := &segments[i].Header; h.ReplacesNext != 0 && (newest == nil || h.Segment > newest.Segment) {
			newest = h
		}
	}
	if newest == nil || newest.Clean.Next() > segments[len(segments)-1].End.NextOffset {
		return format.CleanPoints{}
	}
	return newest.Clean
}

// onlyState reports whether a segment holds only state changes, such as offset commits: it has
// never held a record and has not been compacted.
func (s *Segment) onlyState() bool {
	return s.Header.ReplacesNext == 0 && s.End.NextOffset == s.Header.BaseOffset &&
		s.End.Index >= s.Header.BaseIndex
}

// DirtyBytes returns the size of the uncompacted data and the total size, for scheduling.
func DirtyBytes(segments []Segment) (dirty, all int64) {
	clean := CleanNext(segments)
	for i := range segments {
		s := &segments[i]
		all += s.End.Position
		if s.End.NextOffset > clean || s.onlyState() {
			dirty += s.End.Position
		}
	}
	return dirty, all
}

// Run runs the pass. After an error, it removes the outputs.
func (c *Pass) Run() {
	if c.Err = c.removeLeftovers(); c.Err != nil {
		return
	}
	segments := c.Segments
	if c.Err = c.attempt(CleanPoints(segments)); errors.Is(c.Err, errNotClean) {
		c.Segments, c.StartedOver = segments, true
		c.Err = c.attempt(format.CleanPoints{})
	}
}

// attempt writes and audits the outputs, given the history of earlier passes.
func (c *Pass) attempt(points format.CleanPoints) error {
	c.Skipped, c.droppable, c.Stats.RecordsRead, c.Stats.RecordsKept = nil, 0, 0, 0
	err := c.writeOutputs(points)
	c.keys, c.producers, c.payload = nil, nil, nil
	if err == nil {
		err = c.audit(points)
	}
	if c.outcomes = (outcomes{}); err != nil {
		for _, o := range c.Outputs {
			o.discard(c.Files)
		}
		c.Outputs = nil
	}
	return err
}

// removeLeftovers keeps new outputs from overlapping one that only the next startup would swap in.
func (c *Pass) removeLeftovers() (err error) {
	for _, name := range c.Leftovers {
		err = errors.Join(err, format.RemoveIfExists(c.Files, name))
	}
	if len(c.Leftovers) > 0 && err == nil {
		err = c.Files.SyncDir(c.Dir)
	}
	if err != nil {
		return fmt.Errorf("compaction: cannot remove the output of an earlier pass: %w", err)
	}
	c.Leftovers = nil
	return nil
}

// LongRunning marks the pass as a job that can occupy a worker for minutes.
func (c *Pass) LongRunning() {}

// Done calls OnDone.
func (c *Pass) Done() { c.OnDone(c) }

func (c *Pass) writeOutputs(points format.CleanPoints) error {
	c.CleanNext = points.Next()
	c.producers = map[int64]core.Offset{}
	c.torn = map[core.SegmentNumber]bool{}
	c.AppendLast = map[core.SegmentNumber]int64{}
	c.outcomes = outcomes{bySegment: map[core.SegmentNumber]segmentOutcomes{}, flaggedFrom: math.MaxInt64}
	for i := range c.Segments {
		if h := &c.Segments[i].Header; i > 0 && h.BaseIndex > c.Segments[i-1].End.Index+1 {
			c.outcomes.noteLoss(c.outcomes.stable, h.BaseOffset)
		}
		if err := c.inspect(i); err != nil {
			return err
		}
	}
	if c.TrimOnly {
		if len(c.Skipped) > 0 {
			return nil
		}
		return c.rewrite(c.Segments, 0, func() format.CleanPoints { return cmp.Or(c.TrimHistory, points) })
	}
	applied := highestApplied(c.Segments)
	if c.excludeUndecided(); c.missedTransactions(points.Next()) {
		return errNotClean
	}
	if len(c.Skipped) == 0 && applied < points.Next() {
		return errNotClean // the outputs' bounds would cover keys that no pass has collected
	}
	if len(c.Skipped) == 0 {
		c.droppable = points.Droppable(c.Clock.Now(), c.TombstoneRetention)
	}
	if err := c.buildKeyMap(points.Next()); err != nil {
		return err
	}
	groups := c.groups()
	advanced := c.CleanNext > points.Next()
	for i, group := range groups {
		last := i == len(groups)-1
		changes := len(group) > 1 || last && advanced || group[0].onlyState()
		if !changes {
			var err error
			if changes, err = c.wouldChange(&group[0]); err != nil {
				return err
			}
		}
		if !changes {
			continue
		}
		if err := c.rewrite(group, core.SegmentNumber(i), func() format.CleanPoints {
			if last && advanced {
				return points.Add(c.CleanNext, c.Clock.Now(), c.TombstoneRetention)
			}
			return points
		}); err != nil {
			return err
		}
	}
	return nil
}

// open opens a segment's file and starts a scan of its entries. The caller must close the file.
func (c *Pass) open(scanner *format.Scanner, path string, s *Segment) (core.File, error) {
	f, size, err := format.OpenSized(c.Files, path)
	if err != nil {
		return nil, c.scanError(path, s, err)
	}
	if err := scanner.OpenKnown(f, min(size, format.AlignUp(s.End.Position)), &s.Header); err != nil {
		f.Close()
		return nil, c.scanError(path, s, err)
	}
	scanner.IndexLimit = s.End.Index + 1
	return f, nil
}

// scanError adds the file's name to an error, and notes a segment that can't be read.
func (c *Pass) scanError(path string, s *Segment, err error) error {
	if errors.Is(err, format.ErrUnreadable) {
		c.Unreadable = s.Header.Segment
	}
	return fmt.Errorf("compaction: %s: %w", path, err)
}

// walk calls each for the frames of a segment that are part of the log. It fails at an unreadable block.
func (c *Pass) walk(s *Segment, each func(h *format.FrameHeader, payload []byte) error) error {
	return c.walkAround(s, format.BadSectors{}, each)
}

// walkAround is like walk, but leaves holes for the given sectors.
func (c *Pass) walkAround(s *Segment, skip format.BadSectors, each func(h *format.FrameHeader, payload []byte) error) error {
	f, err := c.open(&c.scanner, s.path(c.Dir), s)
	if err != nil {
		return err
	}
	defer f.Close()
	c.scanner.Skip = skip
	err = c.scanner.Scan(func(h *format.FrameHeader, payload []byte) error {
		if c.Stopped != nil && c.Stopped() {
			return ErrStopped
		}
		c.Stats.BytesRead += format.FrameHeaderBytes + int64(h.Bytes)
		if !format.FrameIndexed(h.Kind) {
			return nil
		}
		return each(h, payload)
	})
	if errors.Is(err, format.ErrUnreadable) {
		return c.scanError(s.path(c.Dir), s, err)
	}
	return err
}

func (s *Segment) path(dir string) string { return s.Header.Stem(dir) + format.LogExtension }

// inspect adds segment i to Skipped if it must not be rewritten, and records each producer's last
// batch and the outcomes of transactions.
func (c *Pass) inspect(i int) error {
	s := &c.Segments[i]
	index, next := s.Header.BaseIndex-1, s.Header.BaseOffset
	regular, appended := true, int64(0)
	found, stable := segmentOutcomes{}, c.outcomes.stable
	err := c.walkAround(s, s.BadSectors, func(h *format.FrameHeader, payload []byte) error {
		if h.Index <= index || h.BaseOffset != next {
			regular = false
		}
		if h.Index > index+1 && s.Header.ReplacesNext == 0 && c.Transactions != nil {
			regular = false // an output would no longer show that a marker may be missing
		}
		index, next, appended = h.Index, h.Next(), h.AppendTime
		if h.Flags&format.FrameTransactional != 0 {
			found.flaggedNext = cmp.Or(found.flaggedNext, h.Next())
			c.outcomes.flaggedFrom = min(c.outcomes.flaggedFrom, h.BaseOffset)
		}
		if h.Kind == format.FrameMarker {
			return c.outcomes.addMarker(&found, h.Index, payload, c.CleanNext)
		}
		if h.Kind != format.FrameData {
			return nil
		}
		return format.EachBatch(payload, func(_ int, b proto.Batch) error {
			if id := b.ProducerID(); id != proto.ProducerIDNone {
				found.addBatch(b)
				c.producers[id] = core.Offset(b.BaseOffset())
				c.limitProducers()
			}
			return nil
		})
	})
	switch block, unreadable := errors.AsType[*format.BlockError](err); {
	case unreadable && s.BadSectors.Covers(block.Position): // too many to scan
		regular = false
	case errors.Is(err, format.ErrFrameUnknown), errors.Is(err, format.ErrBatch),
		errors.Is(err, format.ErrFileHeader), errors.Is(err, format.ErrMarker):
		regular = false
	case err != nil:
		return err
	}
	if !regular || len(c.scanner.Holes) > 0 || index != s.End.Index || next != s.End.NextOffset ||
		c.scanner.Torn && !c.mayDropTail(i, stable) {
		c.Skipped = append(c.Skipped, s.Header.Segment)
		c.outcomes.noteLoss(stable, s.End.NextOffset)
	} else {
		c.AppendLast[s.Header.Segment] = appended
		c.torn[s.Header.Segment] = c.scanner.Torn
	}
	c.outcomes.bySegment[s.Header.Segment] = found
	return nil
}

// mayDropTail reports whether segment i, which was just scanned, may be rewritten without its torn
// tail. The stable argument is the stable offset at the start of the segment.
func (c *Pass) mayDropTail(i int, stable core.Offset) bool {
	s, indexNext := &c.Segments[i], c.IndexNext
	if i+1 < len(c.Segments) {
		indexNext = c.Segments[i+1].Header.BaseIndex
	}
	// Recovery also ends a segment before a corrupt last entry, but then it doesn't reuse the index.
	if indexNext != s.End.Index+1 {
		return false
	}
	// An earlier release may have skipped the segment and moved the clean point past it without
	// collecting its keys. Dropping tombstones would then bring back older values.
	clean := max(c.CleanNext, c.TrimHistory.Next())
	if s.Header.BaseOffset < clean {
		return false
	}
	// The same applies to the segments that excludeUndecided may have skipped because of this one.
	for j := 0; c.Transactions != nil && c.Segments[j].Header.BaseOffset < clean; j++ {
		if old := c.evictedBatches(c.Segments[j].Header.Segment); old.Overlaps(stable, s.End.NextOffset) {
			return false
		}
	}
	end := c.scanner.Position + format.FrameHeaderBytes + int64(c.scanner.Frame.Bytes)
	return c.scanner.EndsInDiscardedFrame(end, s.End.Index)
}

// limitProducers bounds the number of producers that the pass tracks. When there are twice as many
// as a partition remembers, it forgets the least recently seen ones.
func (c *Pass) limitProducers() {
	if len(c.producers) < 2*core.ProducersPerPartitionMax {
		return
	}
	seen := slices.Sorted(maps.Values(c.producers))
	oldest := seen[len(seen)-core.ProducersPerPartitionMax]
	maps.DeleteFunc(c.producers, func(_ int64, o core.Offset) bool { return o < oldest })
}

// buildKeyMap fills the table with as many keys of the dirty part as fit.
func (c *Pass) buildKeyMap(clean core.Offset) error {
	c.keys = newKeyTable(c.MapBytes)
	start := clean
	for i := range c.Segments {
		s := &c.Segments[i]
		if s.End.NextOffset <= start {
			continue
		}
		if slices.Contains(c.Skipped, s.Header.Segment) {
			c.CleanNext = s.End.NextOffset
			continue
		}
		err := c.walk(s, func(h *format.FrameHeader, payload []byte) error {
			if h.Next() <= start {
				return nil
			}
			if c.TooRecent != nil && c.TooRecent(h.AppendTime) {
				return errStopWalk
			}
			// If a frame's keys do not fit in the table, the frame is left for the next pass. The
			// first frame is added even if it exceeds the budget, or no pass would make progress.
			first := c.CleanNext <= start
			if h.Kind == format.FrameData {
				if err := c.addKeys(payload, first); err != nil {
					return err
				}
			}
			c.CleanNext = h.Next()
			return nil
		})
		if errors.Is(err, errStopWalk) {
			break
		}
		if err != nil {
			return err
		}
	}
	c.Stats.Keys = c.keys.used
	return nil
}

// addKeys adds a frame's keys to the table, and returns errStopWalk if they don't fit.
func (c *Pass) addKeys(payload []byte, grow bool) (err error) {
	_ = format.EachBatch(payload, func(_ int, b proto.Batch) error {
		if !c.isAborted(b) {
			err = c.eachRecord(b, func(r *proto.Record) bool {
				return r.Key == nil || c.keys.add(hashKey(r.Key), core.Offset(r.Offset), grow)
			})
		}
		return err
	})
	return err
}

// eachRecord calls each for a batch's records, and returns errStopWalk as soon as it returns false. It
// skips an unreadable batch, which stays as it is.
func (c *Pass) eachRecord(b proto.Batch, each func(*proto.Record) bool) error {
	err := format.WithinBudget(c.Decompress, b, func(bytesMax int) error {
		err := c.records.Reset(b, bytesMax)
		for err == nil && c.records.Next() {
			if !each(c.records.Record()) {
				return errStopWalk
			}
		}
		return err
	}, c.releaseBuffers)
	if err == format.ErrNoMemory {
		more := true
		err = c.stream(b, func(s proto.BatchStream) error {
			return s.Each(func(r *proto.Record) { more = more && each(r) })
		})
		if !more {
			return errStopWalk
		}
	}
	if err == errStopWalk || err == format.ErrNoMemory {
		return err
	}
	return nil
}

// stream calls read with a growing buffer, for a batch whose records don't fit in memory. Skipping the batch
// instead would bring back deleted keys once their tombstones are gone.
func (c *Pass) stream(b proto.Batch, read func(proto.BatchStream) error) error {
	c.streamed++
	err := format.WithinBudget(c.Decompress, b, func(bytesMax int) error {
		return read(proto.BatchStream{Batch: b, BufferBytesMax: bytesMax, RecordBytesMax: format.RecordBytesMax})
	}, func() {})
	if errors.Is(err, proto.CodeBatchTooLarge) { // a zstd window can be larger than any buffer, even in a valid batch
		return format.ErrNoMemory
	}
	return err
}

func (c *Pass) releaseBuffers() { c.records, c.filter = proto.RecordIterator{}, proto.BatchFilter{} }

// groups splits the segments that this pass compacts (those below CleanNext) into runs. Each run is
// merged into one output segment.
func (c *Pass) groups() [][]Segment {
	var groups [][]Segment
	open, size, ranges := false, int64(0), 0
	for i := range c.Segments {
		s := &c.Segments[i]
		// Segments that are not contiguous are not merged.
		open = open && s.Header.BaseIndex == c.Segments[i-1].End.Index+1 &&
			s.Header.BaseOffset == c.Segments[i-1].End.NextOffset
		unseen := s.Header.BaseOffset >= c.CleanNext && s.End.NextOffset > c.CleanNext
		if unseen || slices.Contains(c.Skipped, s.Header.Segment) || s.empty() {
			open = false
			continue
		}
		own := c.outcomes.bySegment[s.Header.Segment].ranges
		ranges += own
		if size += s.End.Position; !open || size > c.SegmentBytes || ranges > format.SegmentRangesMax {
			groups = append(groups, nil)
			open, size, ranges = true, s.End.Position, own
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], *s)
	}
	return groups
}
