package segment

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
)

// catchUpNanos is how long compaction is postponed after a disk read for another replica.
const catchUpNanos = 5e9

// frameRead is a read of whole entries, for another replica.
type frameRead struct {
	reads      *reads
	log        *Log
	generation core.Generation // the log's generation when the read started
	next       core.Index      // the next entry to read
	bytesMax   int
	done       func([]byte, *core.Slab, error)

	slab *core.Slab
	used int // size of the entries at the start of the slab
	err  error

	segment  *segment
	acquired bool
	position int64       // file position of a frame at or before the next entry
	offset   core.Offset // at or before the first entry
	op       core.DiskOp
}

// ReadFrames reads consecutive entries of a replicated log into one buffer: the entry at from,
// whatever its size, and then as many as fit in bytesMax. A later Flush calls done, which takes
// over one reference to the slab. The slab is nil on error. ErrFramesUnavailable is permanent, and
// all other errors are retriable.
func (s *Store) ReadFrames(l *Log, from core.Index, bytesMax int,
	done func(frames []byte, slab *core.Slab, err error)) {
	r := &frameRead{reads: &s.reads, log: l, generation: l.generation, next: from,
		bytesMax: min(bytesMax, core.SlabClassBytesMax), done: done}
	s.reads.count++
	l.usedAt = s.mono
	switch i := l.chunks.findIndex(from); {
	case l.state == logDropped:
		r.finish(ErrLogDropped)
	case from > l.index || l.replica.paused || s.reads.count > readsMax:
		r.finish(ErrStoreBusy)
	case !l.knowsTermBefore(from):
		r.finish(ErrFramesUnavailable)
	case i < l.chunks.len() && l.chunks.at(i).firstIndex <= from:
		r.finish(r.fromMemory())
	default:
		s.tails.cache.recordRead(s.mono)
		l.readUntil = s.mono + idleCacheNanos
		s.logs.activate(l)
		// Compaction would remove the entries that this replica is about to request.
		l.postponeCompaction(s.mono + catchUpNanos)
		r.fromDisk()
	}
}

// knowsTermBefore reports whether the epoch table has the exact term of every entry from index-1
// onward.
func (l *Log) knowsTermBefore(index core.Index) bool {
	starts := l.epochs.Starts
	if len(starts) == format.EpochTableMax {
		starts = starts[1:] // the first entry merges several terms
	}
	return len(starts) > 0 && index > 0 && starts[0].Index <= max(index-1, 1)
}

// fromMemory copies the entries out of the chunks.
func (r *frameRead) fromMemory() error {
	bytes := 0
	r.eachInMemory(func(frame []byte) { bytes += len(frame) })
	if bytes == 0 {
		if r.next == r.log.index {
			return ErrStoreBusy // the frame is still collecting batches
		}
		return ErrFramesUnavailable
	}
	if r.slab = r.reads.slab(bytes); r.slab == nil {
		return ErrStoreBusy
	}
	r.eachInMemory(func(frame []byte) {
		r.used += copy(r.slab.Bytes[r.used:], frame)
	})
	if r.used == 0 {
		return ErrStoreBusy // its chunk was evicted to make room for the slab
	}
	return nil
}

func (r *frameRead) eachInMemory(each func(frame []byte)) {
	next, bytes := r.next, 0
	for f, frame := range r.log.framesFrom(next) {
		if f.index != next || bytes > 0 && bytes+len(frame) > r.bytesMax {
			return
		}
		each(frame)
		next, bytes = next+1, bytes+len(frame)
	}
}

// segmentFrom returns the first segment with entries at or after an index, or nil.
func (l *Log) segmentFrom(index core.Index) *segment {
	i := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].lastIndex >= index })
	if i == len(l.segments) {
		return nil
	}
	return l.segments[i]
}

func (r *frameRead) fromDisk() {
	g := r.log.segmentFrom(r.next)
	// Compacted segments are not served this way, because replaying a compacted frame would give
	// the follower a different state than replaying the original.
	if g == nil || g.header.BaseIndex > r.next || g.header.ReplacesNext != 0 {
		r.finish(ErrFramesUnavailable)
		return
	}
	r.segment = g
	g.readers++
	r.indexLoaded(nil)
}

// indexLoaded looks up the starting position in the index.
func (r *frameRead) indexLoaded(err error) {
	g := r.segment
	if errors.Is(err, format.ErrFileHeader) {
		err = fmt.Errorf("%w: %w", ErrFramesUnavailable, err)
	}
	if err != nil {
		r.finish(err)
		return
	}
	entry, found := format.IndexEntry{}, false
	if g.index != nil {
		entry, found = g.index.FindIndex(r.next)
	}
	switch {
	case found:
		g.indexUsed, r.position, r.offset = r.reads.mono, entry.Position, entry.Offset
		if r.reads.files.acquire(g, r) {
			r.fileReady(g, nil)
		}
	case g.indexComplete():
		r.finish(ErrFramesUnavailable)
	default:
		r.reads.indexes.await(g, r)
	}
}

func (r *frameRead) fileReady(g *segment, err error) {
	if isDiskError(err) {
		err = r.reads.readFailed(g.path, err)
	}
	if r.acquired = err == nil; err != nil {
		r.finish(err)
		return
	}
	r.fetch(max(r.bytesMax, 2*core.IndexIntervalBytes))
}

// fetch reads n bytes, from the beginning of the block that holds the position.
func (r *frameRead) fetch(n int) {
	start := r.position &^ (core.DiskAlignment - 1)
	n = int(min(format.AlignUp(int64(n)), r.segment.position-start, core.SlabBytesMax))
	releaseSlab(&r.slab)
	if n <= 0 {
		r.finish(ErrFramesUnavailable)
		return
	}
	if r.slab = r.reads.slab(n); r.slab != nil {
		r.op = core.DiskOp{Kind: core.DiskRead, File: r.segment.file, Buf: r.slab.Bytes[:n],
			Offset: start, Owner: r}
		if r.reads.queue.Submit(background.Read, 0, &r.op) {
			return
		}
	}
	r.finish(ErrStoreBusy)
}

// Complete handles the finished disk read.
func (r *frameRead) Complete(op *core.DiskOp) {
	r.reads.stats.ReadBytes += uint64(op.N)
	if op.Err != nil {
		r.finish(r.readError(op))
		return
	}
	w := frameWalk{b: op.Buf[:op.N], at: int(r.position - op.Offset), wanted: readBytesMin}
	err := r.collectFrames(&w)
	switch {
	case r.used > 0:
		r.finish(nil)
	case err != nil:
		r.finish(fmt.Errorf("%w: %s: %w", ErrFramesUnavailable, r.segment.path, err))
	case op.N < len(op.Buf) || op.Offset+int64(op.N) >= r.segment.position:
		r.finish(fmt.Errorf("%w: %s: %w", ErrFramesUnavailable, r.segment.path, format.ErrFrameShort))
	default:
		r.position = op.Offset + int64(w.at)
		r.fetch(w.wanted)
	}
}

// readError returns the error for a failed disk read. The entries count as unavailable only if the read has met a
// confirmed bad sector. Otherwise it starts the check for one.
func (r *frameRead) readError(op *core.DiskOp) error {
	g, end := r.segment, op.Offset+int64(len(op.Buf))
	if slices.ContainsFunc(g.badSectors.Holes(), func(h format.Hole) bool { return h.Start < end && op.Offset < h.End }) {
		return fmt.Errorf("%w: %s: %w", ErrFramesUnavailable, g.path, op.Err)
	}
	r.reads.suspectRange(g, r.offset, end)
	return r.reads.readFailed(g.path, op.Err)
}

// collectFrames moves the requested entries to the start of the buffer.
func (r *frameRead) collectFrames(w *frameWalk) error {
	last := min(r.segment.lastIndex, r.log.sealed.Index)
	for w.at < len(w.b) && r.next <= last {
		if w.skipPadding() {
			continue
		}
		if w.at+format.FrameHeaderBytes > len(w.b) {
			return nil
		}
		h, err := format.ParseFrameHeader(w.b[w.at:])
		n := format.FrameHeaderBytes + int(h.Bytes)
		switch {
		case err != nil:
			return err
		case !format.FrameIndexed(h.Kind) || h.Index < r.next:
			w.at += n
			continue
		case h.Index > r.next || n > core.SlabBytesMax-core.DiskAlignment:
			return errNoFrame
		case w.at+n > len(w.b) || r.used > 0 && r.used+n > r.bytesMax:
			w.wanted = w.at%core.DiskAlignment + n
			return nil
		case proto.CRC(w.b[w.at+format.FrameHeaderBytes:w.at+n]) != h.PayloadCRC:
			return format.ErrFramePayload
		}
		r.used += copy(w.b[r.used:], w.b[w.at:w.at+n])
		r.next++
		w.at += n
	}
	if r.next > last {
		return errNoFrame
	}
	return nil
}

// finish releases the segment and queues the result for the next Flush.
func (r *frameRead) finish(err error) {
	if g := r.segment; g != nil {
		if r.acquired {
			r.reads.files.release(g)
		}
		if err != nil && !errors.Is(err, ErrStoreBusy) && !errors.Is(err, ErrReadFailed) &&
			slices.ContainsFunc(r.log.corruptRanges, func(d CorruptRange) bool {
				return d.File == g.path
			}) {
			// The segment is known to be corrupt. A log copy (see Copy) can skip the bad range.
			err = errors.Join(ErrFramesUnavailable, err)
		}
		r.reads.removals.unpin(g)
	}
	r.err = err
	r.reads.finished = append(r.reads.finished, r)
}

// notifyFrameReads calls the callbacks of finished reads. Reads that those callbacks start wait for
// the next call.
func (s *reads) notifyFrameReads() {
	ended := s.finished
	s.finished = nil
	for _, r := range ended {
		s.count--
		if r.log.state == logDropped {
			r.err = ErrLogDropped
		} else if r.log.generation != r.generation {
			r.err = ErrStoreBusy // the entries may have been replaced since
		}
		if r.err != nil {
			releaseSlab(&r.slab)
			r.done(nil, nil, r.err)
		} else {
			r.done(r.slab.Bytes[:r.used], r.slab, nil)
		}
	}
}
