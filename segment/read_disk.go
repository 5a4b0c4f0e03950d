package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// readDepth is how many reads of one request are in flight at a time.
	readDepth    = 4
	readBytesMin = 64 << 10
	// followUpReadBytes is how much to read next when the previous disk read did not reveal the
	// size of the requested frame.
	followUpReadBytes = 2 << 20
	readsMax          = 1024
)

// reads tracks the reads that cannot be served from memory.
type reads struct {
	*environment
	tails     *tails
	files     *fileCache
	positions *positionCache
	removals  *removals
	indexes   *indexLoader
	count     int // in progress
	pool      freeList[diskRead]
	oldPool   freeList[oldRead]
	finished  []*frameRead // finished; the next Flush calls their callbacks
}

// diskRead serves a Read from a segment file. The index gives the starting position, up to
// readDepth aligned reads fill one slab, and every frame's checksum is verified.
type diskRead struct {
	reads              *reads
	read               *Read
	limit              core.Offset
	segment            *segment
	slab               *core.Slab
	start              int64      // file position of the slab's first byte, aligned
	frame              int64      // file position of the frame to begin with
	indexLimit         core.Index // the first index that is not valid in the segment
	fromCachedPosition bool       // or from the segment's start, not from the index
	nextPosition       int64      // file position after the last fully consumed frame, or 0
	length             int
	ops                [readDepth]core.DiskOp
	waiting            int
	err                error
	acquired           bool
	timed              bool // it has started diskTimes.reads
	inline             bool // still inside Store.Read
	done               bool
}

// begin starts a disk read and reports whether it finished immediately.
func (s *reads) begin(r *Read, limit core.Offset) bool {
	if s.count >= readsMax {
		r.Err = ErrStoreBusy
		return true
	}
	g := r.Log.segmentAt(r.Offset)
	if g == nil {
		r.Err = s.recordMissing(r.Log, r.Offset, r.Log.offsetAfterGap(r.Offset), errNoSegment)
		return true
	}
	d := s.pool.get()
	s.count++
	*d = diskRead{reads: s, read: r, limit: limit, segment: g, indexLimit: g.indexLimit(), inline: true}
	g.readers++ // the segment stays until the read has ended
	d.locate()
	d.inline = false
	if d.done {
		d.free()
		return true
	}
	return false
}

var (
	errNoSegment = errors.New("no segment contains the offset")
	errNoFrame   = errors.New("the log entry that contained the offset is missing")
)

// locate finds the starting position, from where an earlier read ended or from the index.
func (d *diskRead) locate() {
	g := d.segment
	if position, ok := d.reads.positions.get(g, d.read.Offset); ok {
		d.frame, d.fromCachedPosition = position, true
		d.fetch(d.untilLastRecord(initialReadBytes(d.read.BytesMax)))
		return
	}
	d.seekByIndex()
}

// initialReadBytes returns how many bytes to read when starting at the first requested batch.
func initialReadBytes(bytesMax int) int {
	return max(readBytesMin, min(bytesMax, core.ResponseChunkBytesMax)+2*core.DiskAlignment)
}

// ReadMemory returns the size of the slab that a Read from disk needs, unless its first batch exceeds bytesMax.
func ReadMemory(bytesMax int) int64 {
	return int64(core.SlabClassBytes(initialReadBytes(bytesMax) + core.IndexIntervalBytes))
}

// untilLastRecord shortens a read of n bytes if the index shows that the requested records end sooner. A queue's
// delivery often wants only a few. In a compacted segment, offsets say too little about the number of records.
func (d *diskRead) untilLastRecord(n int) int {
	g, r := d.segment, d.read
	if r.RecordsMax <= 0 || g.header.ReplacesNext != 0 || !g.indexed(r.Offset) {
		return n
	}
	g.indexUsed = d.reads.mono
	end, ok := g.index.FindAbove(r.Offset + core.Offset(r.RecordsMax) - 1)
	if !ok || end.Position <= d.frame {
		return n
	}
	return int(min(int64(n), end.Position-(d.frame&^(core.DiskAlignment-1))))
}

// restartFromIndex restarts the read from the index. A read that started from a cached position
// must do this before it reports a problem, because only the index knows how far a gap extends. It
// returns false if the read already started from the index.
func (d *diskRead) restartFromIndex() bool {
	if !d.fromCachedPosition {
		return false
	}
	d.fromCachedPosition = false
	releaseSlab(&d.slab)
	d.seekByIndex()
	return true
}

// seekByIndex looks up the starting position in the index.
func (d *diskRead) seekByIndex() {
	g := d.segment
	if !g.indexed(d.read.Offset) {
		d.reads.indexes.await(g, d)
		return
	}
	g.indexUsed = d.reads.mono
	entry, ok := g.index.Find(d.read.Offset)
	if !ok {
		entry.Position = format.FileHeaderBytes
	}
	d.frame = entry.Position
	d.fetch(d.untilLastRecord(initialReadBytes(d.read.BytesMax) + core.IndexIntervalBytes)) // the entry may be one interval before the frame
}

// indexLoaded resumes the read once the segment's index is loaded.
func (d *diskRead) indexLoaded(err error) {
	if errors.Is(err, format.ErrSegmentUnreadable) {
		if !d.read.rereads {
			if wait := d.reads.awaitHeader(d.segment, err); wait != nil {
				d.finish(wait)
				return
			}
		}
		// The segment is unreadable and retrying would not help. Report it as corrupt, so that the
		// reader can skip ahead.
		d.reads.log.Error("a segment's index could not be built", "file", d.segment.path, "error",
			err)
		d.finish(&CorruptError{Start: d.read.Offset, Next: d.offsetAfter(0), Cause: err})
		return
	}
	if err != nil {
		d.finish(indexError(d.segment, err))
		return
	}
	d.seekByIndex()
}

// fetch reads n bytes starting at d.frame.
func (d *diskRead) fetch(n int) {
	end := d.avoidUnreadable()
	d.start = d.frame &^ (core.DiskAlignment - 1)
	n = int(min(format.AlignUp(int64(n)), end-d.start, core.SlabBytesMax))
	if n <= 0 { // the file ends before the expected frames
		if !d.restartFromIndex() {
			d.finish(d.missingTailError())
		}
		return
	}
	if d.slab = d.reads.slab(n); d.slab == nil {
		d.finish(ErrStoreBusy)
		return
	}
	d.length = n
	if d.acquired || d.reads.files.acquire(d.segment, d) {
		d.acquired = true
		d.submit()
	}
}

// slab returns a buffer for a read, or nil. It first tries the pool that reads share with appends
// and the cache, and only then the pool reserved for reads. This keeps the reserved pool available
// for times when a producer takes all shared memory as soon as it becomes free.
func (s *reads) slab(n int) *core.Slab {
	if slab := s.ports.Slabs.Get(n); slab != nil {
		return slab
	}
	if s.ports.ReadSlabs != nil {
		if slab := s.ports.ReadSlabs.Get(n); slab != nil {
			return slab
		}
	}
	s.tails.evict(int64(n))
	if slab := s.ports.Slabs.Get(n); slab != nil {
		return slab
	}
	s.tails.evict(evictBatchBytes) // the free memory may all be in blocks for other sizes
	return s.ports.Slabs.Get(n)
}

func (d *diskRead) fileReady(g *segment, err error) {
	if isDiskError(err) {
		err = d.reads.readFailed(g.path, err)
	}
	if err != nil {
		d.finish(err)
		return
	}
	d.acquired = true
	d.submit()
}

func (d *diskRead) submit() {
	part := int(format.AlignUp(int64((d.length + readDepth - 1) / readDepth)))
	part = max(part, 64<<10)
	d.err = nil
	for i, at := 0, 0; at < d.length; i, at = i+1, at+part {
		n := min(part, d.length-at)
		d.ops[i] = core.DiskOp{Kind: core.DiskRead, File: d.segment.file,
			Buf: d.slab.Bytes[at : at+n], Offset: d.start + int64(at), Owner: d}
		if !d.reads.queue.Submit(background.Read, 0, &d.ops[i]) {
			d.err = ErrStoreBusy
			break
		}
		d.waiting++
	}
	if d.waiting == 0 {
		d.parse()
	} else if s := d.reads; !s.times.reads.running {
		d.timed = true
		s.times.reads.start(s.mono)
	}
}

// Complete handles a finished disk read.
func (d *diskRead) Complete(op *core.DiskOp) {
	d.waiting--
	d.reads.stats.ReadBytes += uint64(op.N)
	if op.Err != nil && d.err == nil {
		d.err = op.Err
	}
	if op.Err == nil && op.N < len(op.Buf) {
		clear(op.Buf[op.N:]) // past the end of the file
	}
	if d.timed {
		d.timed = false
		d.reads.times.reads.stop(d.reads.ports.Clock.Monotonic())
	}
	if d.waiting == 0 {
		d.parse()
	}
}

// frameWalk tracks the progress of parsing a read buffer.
type frameWalk struct {
	b         []byte
	at        int
	wanted    int  // size of the next read, if this one is too short
	collected bool // batches were taken, so the next read reports any corruption after them
	retained  bool // the result holds a reference to the slab
}

// parse extracts the batches from the buffer, or reads more if it has none.
func (d *diskRead) parse() {
	if d.err != nil {
		d.fail()
		return
	}
	w := frameWalk{b: d.slab.Bytes[:d.length], at: int(d.frame - d.start), wanted: followUpReadBytes}
	if d.collectFrames(&w) {
		return
	}
	if d.read.Bytes > 0 {
		d.finish(nil)
		return
	}
	d.continueAt(d.start+int64(w.at), w.wanted)
}

// fail ends a read after a disk error.
func (d *diskRead) fail() {
	g, r := d.segment, d.read
	switch h := holeAt(g.badSectors.Holes(), r.Next); {
	case errors.Is(d.err, ErrStoreBusy):
		d.finish(d.err)
	case r.Next > r.Offset: // it has passed compacted offsets
		d.finish(nil)
	case h != nil:
		d.finish(&CorruptError{Start: h.OffsetFirst, Next: h.OffsetNext, Cause: h.Cause})
	case !g.indexed(r.Next) && d.restartFromIndex(): // without an index, the check would read the whole segment
	default:
		if holeAt(g.suspectHoles, r.Next) == nil {
			d.reads.suspectRange(g, r.Next, d.start+int64(d.length))
		}
		d.finish(d.reads.readFailed(g.path, d.err))
	}
}

// collectFrames collects the requested batches from the buffer's frames. It returns true if the
// read has ended or restarted.
func (d *diskRead) collectFrames(w *frameWalk) bool {
	for w.at < len(w.b) {
		if w.skipPadding() {
			continue
		}
		if w.at+format.FrameHeaderBytes > len(w.b) {
			return false
		}
		h, err := format.ParseFrameHeader(w.b[w.at:])
		if err != nil {
			if to := d.skipCorruptHeader(w.b, w.at); to > w.at {
				w.at = to
				continue
			}
			return d.handleCorruptFrame(w, nil, err)
		}
		n := format.FrameHeaderBytes + int(h.Bytes)
		switch {
		case format.FrameIndexed(h.Kind) && h.Index >= d.indexLimit:
			// This frame was discarded, and the frame that reused its index is in the next segment.
			d.finishAtGap(d.segment.next)
			return true
		case h.Kind != format.FrameData || h.Next() <= d.read.Next:
			w.at += n
			continue
		case h.BaseOffset > d.read.Next:
			d.finishAtGap(h.BaseOffset)
			return true
		case w.at+n > len(w.b): // incomplete
			w.wanted = w.at%core.DiskAlignment + n
			return false
		}
		payload := w.b[w.at+format.FrameHeaderBytes : w.at+n]
		if proto.CRC(payload) != h.PayloadCRC {
			return d.handleCorruptFrame(w, &h, format.ErrFramePayload)
		}
		if !d.collectFrame(w, &h, payload) {
			d.finish(nil)
			return true
		}
	}
	return false
}

// skipPadding skips zeros up to the next alignment boundary and reports whether it did.
func (w *frameWalk) skipPadding() bool {
	next := int(format.AlignUp(int64(w.at)))
	if next == w.at || !format.AllZero(w.b[w.at:min(len(w.b), next)]) {
		return false
	}
	w.at = next
	return true
}

// handleCorruptFrame handles a corrupt frame. If batches were already taken, it leaves the frame
// for the next read, which starts there.
func (d *diskRead) handleCorruptFrame(w *frameWalk, h *format.FrameHeader, cause error) (ended bool) {
	if w.collected {
		return false
	}
	d.failCorrupt(d.start+int64(w.at), h, cause)
	return true
}

// finishAtGap ends a read that has hit missing offsets, which extend up to next. If the read has
// collected records, it returns them, and the following read starts in the gap. A read that starts
// in the gap fails with the missing range, once the index has confirmed that range.
func (d *diskRead) finishAtGap(next core.Offset) {
	if d.read.Next > d.read.Offset {
		d.finish(nil)
	} else if !d.restartFromIndex() {
		d.finish(d.reads.recordMissing(d.read.Log, d.read.Next, next, errNoFrame))
	}
}

// collectFrame collects the requested batches from a frame and reports whether the read wants more.
func (d *diskRead) collectFrame(w *frameWalk, h *format.FrameHeader, payload []byte) (more bool) {
	r := d.read
	f := frameFields{kind: h.Kind, index: h.Index, term: h.Term, base: h.BaseOffset, span: h.Span,
		bytes: int(h.Bytes)}
	run, more := r.collect(&f, payload, d.limit)
	if len(run) > 0 {
		d.reads.recordAppendTime(r, h.AppendTime)
	}
	if len(run) > 0 && !d.reads.copySmall(r, run, len(w.b)-w.at) {
		r.Slices = append(r.Slices, run)
		if !w.retained { // a run before this one may have been copied out of the slab
			d.slab.Retain()
			r.Slabs = append(r.Slabs, d.slab)
			w.retained = true
		}
	}
	w.collected = w.collected || len(run) > 0
	n := format.FrameHeaderBytes + len(payload)
	if d.nextPosition = d.start + int64(w.at); r.Next >= h.Next() {
		d.nextPosition += int64(n)
	}
	w.at += n
	return more
}

// continueAt issues another disk read, starting at a frame that did not fit in the current buffer
// or lies beyond it.
func (d *diskRead) continueAt(frame int64, wanted int) {
	g, r := d.segment, d.read
	if frame >= g.position {
		if r.Next > r.Offset && r.Next >= g.next {
			d.finish(nil) // compaction emptied the rest of the segment; the reader continues after it
		} else if !d.restartFromIndex() {
			d.finish(d.missingTailError())
		}
		return
	}
	if frame == d.frame && d.length >= int(min(int64(wanted), core.SlabBytesMax,
		g.position-d.start)) {
		// Another read would return no more data.
		d.failCorrupt(frame, nil, format.ErrFrameShort)
		return
	}
	releaseSlab(&d.slab)
	d.frame = frame
	d.fetch(wanted)
}

// skipCorruptHeader returns where to continue after a corrupt header, provided that no requested
// record is lost: either only the write mark is corrupt, or the lost records precede the requested
// offset. Otherwise it returns 0.
func (d *diskRead) skipCorruptHeader(b []byte, at int) int {
	if (d.start+int64(at))%core.DiskAlignment == 0 {
		if base, ok := d.frameBase(b, at+format.FrameHeaderBytes); ok && base <= d.read.Next {
			return at + format.FrameHeaderBytes
		}
	}
	if i, base := d.nextMark(b, at+1); i > 0 && base <= d.read.Next {
		return i
	}
	return 0
}

// frameBase returns the base offset of the log's frame at a buffer position, if there is one.
func (d *diskRead) frameBase(b []byte, at int) (core.Offset, bool) {
	if at+format.FrameHeaderBytes > len(b) {
		return 0, false
	}
	h, err := format.ParseFrameHeader(b[at:])
	return h.BaseOffset, err == nil && format.FrameIndexed(h.Kind) &&
		h.Partition == d.read.Log.id.Partition
}

// nextMark finds the next write mark and the base offset of the frame after it.
func (d *diskRead) nextMark(b []byte, from int) (at int, base core.Offset) {
	for from < len(b) {
		i := format.FindMark(&d.segment.header, b[from:], d.start+int64(from))
		if i < 0 {
			return 0, 0
		}
		from += i
		if base, ok := d.frameBase(b, from+format.FrameHeaderBytes); ok {
			return from, base
		}
		from++
	}
	return 0, 0
}

// missingTailError returns the error for a read that reached the end of its segment without a
// batch: the offsets up to the next segment are missing.
func (d *diskRead) missingTailError() error {
	return d.reads.recordMissing(d.read.Log, d.read.Next, d.segment.next, errNoFrame)
}

// failCorrupt records a corrupt frame and ends the read with the affected offset range.
func (d *diskRead) failCorrupt(position int64, h *format.FrameHeader, cause error) {
	if d.restartFromIndex() {
		return
	}
	r, l := d.read, d.read.Log
	start, next := r.Next, core.Offset(0)
	if h != nil {
		start, next = h.BaseOffset, h.Next()
	} else {
		next = d.offsetAfter(position + 1)
		if i, base := d.nextMark(d.slab.Bytes[:d.length], int(position+1-d.start)); i > 0 {
			next = min(next, base)
		}
	}
	next = max(next, start+1)
	if next > l.start { // expired records are neither reported nor repaired
		d.reads.recordCorruption(l, CorruptRange{Start: start, Next: next, File: d.segment.path, Cause: cause},
			msgCorruptRead)
	}
	if start > r.Offset {
		// The earlier records are intact. The next read hits the corrupt range.
		d.limit = start
		d.finish(nil)
		return
	}
	d.finish(&CorruptError{Start: start, Next: next, Cause: cause})
}

// offsetAfter returns the base offset of the first indexed frame at or after a file position.
func (d *diskRead) offsetAfter(position int64) core.Offset {
	if d.segment.index == nil {
		return max(d.segment.next, d.read.Next+1)
	}
	for _, e := range d.segment.index.Entries {
		if e.Position >= position && e.Offset > d.read.Offset {
			return e.Offset
		}
	}
	return d.segment.next
}

func (d *diskRead) finish(err error) {
	r := d.read
	r.Err = d.reads.confirmedOnly(r, err)
	if err == nil && d.nextPosition > 0 {
		d.reads.positions.put(d.segment, r.Next, d.nextPosition)
	}
	releaseSlab(&d.slab)
	if d.acquired {
		d.reads.files.release(d.segment)
	}
	d.acquired, d.done = false, true
	d.reads.count--
	d.reads.removals.unpin(d.segment)
	if d.inline {
		return
	}
	s := d.reads
	d.free()
	if r.Aborted == nil || s.hideAborted(r) {
		r.Owner.ReadDone(r)
	}
}

func (d *diskRead) free() {
	s := d.reads
	d.read, d.segment, d.reads = nil, nil, nil
	s.pool = append(s.pool, d)
}

// releaseSlab releases the slab in a field, if there is one, and clears the field.
func releaseSlab(slab **core.Slab) {
	if *slab != nil {
		(*slab).Release()
		*slab = nil
	}
}
