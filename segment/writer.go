package segment

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// writerChunksMax limits the chunks in one chain, a sequence of writes submitted together.
	writerChunksMax = 8
	// writerBytesMax limits the size of a chain, although a single chunk may exceed it.
	writerBytesMax = 8 << 20
	// earlySyncBytes is how much data with durability batch triggers an early fsync. An fsync
	// flushes the device's cache for all files, and stalls writes for as long as that takes.
	earlySyncBytes = 2 << 20
	// filesRetryNanos is how long a log waits before retrying when file descriptors have run out.
	filesRetryNanos = 20e6
)

// writers writes the logs' buffered chunks to their segments.
type writers struct {
	*environment
	logs         *logLists
	tails        *tails
	files        *fileCache
	positions    *positionCache
	removals     *removals
	preallocator *preallocator
	finalizer    *finalizer
	snapshots    *snapshots
	pool         freeList[writer]
	opening      int   // writers that wait for their file
	writtenAt    int64 // monotonic time of the last successful chain
	unsynced     int64 // bytes written with durability batch since the last fsync of any segment
}

type writerStep uint8

const (
	writerIdle writerStep = iota
	writerOpening
	writerCreating     // directory and file
	writerInitializing // header, extent, syncs
	writerWriting
)

// writer writes one log's chunks to its segment, one chain of operations at a time: preallocate,
// write, write, ..., fdatasync. Chunks that arrive meanwhile form the next chain, so one fsync
// covers many batches.
type writer struct {
	writers *writers
	log     *Log
	step    writerStep
	segment *segment
	chunks  []*chunk // of the chain in flight
	sync    bool
	ops     [writerChunksMax + 4]core.DiskOp
	n       int // operations in the chain
	waiting int // operations not yet completed
	failed  *core.DiskOp
	header  *core.Slab
	stalled bool // the chain did not fit in the disk queue

	submittedAt int64              // monotonic
	before      format.SealedPoint // where the segment ended before the chain
	allocated   int64              // end of the preallocated space after the chain completes
}

// start runs startOne once for each log that logLists.kick has scheduled. If the disk queue is
// full, the log is scheduled again for the next turn, because the queue cannot drain during this
// turn.
func (s *writers) start() {
	kicked := len(s.logs.kicked)
	s.startWritebacks()
	for i := range kicked {
		l := s.logs.kicked[i]
		l.listed.kicked = false
		s.startOne(l)
	}
	s.logs.kicked = slices.Delete(s.logs.kicked, 0, kicked)
}

// writableChunks returns how many unissued chunks may go to the segment in the next chain.
func (l *Log) writableChunks() int {
	n := min(l.chunks.len()-l.issued, writerChunksMax)
	for i := 0; i < n; i++ {
		c := l.chunks.at(l.issued + i)
		if c.frameOpen || c.empty() || l.opening != 0 && c.lastIndex >= l.opening {
			return i
		}
	}
	return n
}

// startOne starts a log's next chain if a write or fsync is due.
func (s *writers) startOne(l *Log) {
	if w := l.writing.writer; w != nil || l.state != logServing || l.writing.retryAt > s.mono {
		if w != nil && w.stalled {
			s.submitChain(w)
		} else if w != nil && l.writing.writingBack && l.writeClass() != background.Writeback {
			s.logs.writeback.done(l)
			s.queue.Promote(w, l.writeClass())
			s.queue.Flush()
		}
		return
	}
	if g := l.active(); g != nil && g.releasingExtent {
		return // kicked again once the space is released
	}
	s.tails.closeOpenFrame(l) // or its chunk could not be written, and nothing would kick the log again
	n := s.journaledChunks(l, l.writableChunks())
	wanted := false
	if n > 0 {
		first := l.chunks.at(l.issued)
		wanted = first.firstIndex <= l.writing.flushIndex || l.dirtyBytes >= s.options.FlushBytes ||
			first.state == chunkOpen && int64(first.used-first.start) >= s.options.FlushBytes
	}
	g := l.active()
	syncOnly := !wanted && l.writing.syncIndex > l.sealed.Index && g != nil && !g.empty() &&
		l.lastIssuedIndex() > l.sealed.Index
	if !wanted && !syncOnly || l.writeClass() == background.Writeback && !s.admitWriteback(l) {
		return
	}
	w := s.acquire(l)
	if syncOnly {
		w.segment, w.sync = g, true
		s.openSegment(w)
		return
	}
	first := l.chunks.at(l.issued)
	if first.state == chunkOpen {
		s.tails.closeChunk(first)
	}
	if g != nil && !g.ended && l.rollsBefore(g, first) {
		if l.lastIssuedIndex() > l.sealed.Index {
			// The segment must be durable before the next one is created.
			w.segment, w.sync = g, true
			s.openSegment(w)
			return
		}
		s.finalizer.finalize(l, g) // ends g
	}
	if g == nil || g.ended {
		s.createSegment(w, first)
		return
	}
	w.segment = g
	s.openSegment(w)
}

func (s *writers) acquire(l *Log) *writer {
	w := s.pool.get()
	w.writers, w.log, l.writing.writer = s, l, w
	w.sync, w.failed, w.n, w.waiting, w.stalled = false, nil, 0, 0, false
	w.chunks = slices.Grow(w.chunks[:0], writerChunksMax)
	return w
}

// release returns the writer to the pool and kicks the log, in case it has more to write.
func (w *writer) release() {
	l := w.log
	w.step, w.segment = writerIdle, nil
	l.writing.writer = nil
	w.writers.logs.writeback.done(l)
	w.log = nil
	w.writers.pool = append(w.writers.pool, w)
	w.writers.logs.kick(l)
}

// postpone postpones a write that has not started. If file descriptors have run out it waits
// briefly, because retrying every turn would fail the same way.
func (w *writer) postpone(err error) {
	if errors.Is(err, core.ErrTooManyFiles) {
		w.log.writing.retryAt = w.writers.mono + filesRetryNanos
	}
	w.release()
}

// createSegment creates the next segment's directories, file, header and first extent. All of them
// are fsynced before the first frame is written.
func (s *writers) createSegment(w *writer, first *chunk) {
	l := w.log
	g := s.newSegment(l, l.nextSegment, first.base, first.firstIndex, s.nextSalt())
	l.nextSegment++
	w.segment, w.step = g, writerCreating
	if len(l.segments) == 0 {
		w.add(core.DiskOp{Kind: core.DiskMakeDir, Path: l.id.dir()})
		w.add(core.DiskOp{Kind: core.DiskSyncDir, Path: path.Dir(l.id.dir())})
		w.add(core.DiskOp{Kind: core.DiskSyncDir, Path: format.TopicsDir})
	}
	w.add(core.DiskOp{Kind: core.DiskCreate, Path: g.path})
	s.submitChain(w)
}

func (s *writers) initSegment(w *writer) {
	g := w.segment
	if w.header == nil {
		if w.header = s.ports.Slabs.Get(format.FileHeaderBytes); w.header == nil {
			// This is rare and small, so use the heap instead of retrying.
			w.header = core.HeapSlabs{}.Get(format.FileHeaderBytes)
		}
	}
	g.header.Put(w.header.Bytes)
	w.step, w.n = writerInitializing, 0
	g.allocated = min(s.preallocator.limitExtent(core.SegmentExtentIdleBytes), format.AlignUp(w.log.options.SegmentBytes))
	if s.full { // this segment is created only so that the previous one can be removed
		g.allocated = format.FileHeaderBytes
	}
	w.add(core.DiskOp{Kind: core.DiskAllocate, File: g.file, Offset: 0, Length: g.allocated})
	w.add(core.DiskOp{Kind: core.DiskWrite, File: g.file,
		Buf: w.header.Bytes[:format.FileHeaderBytes]})
	w.add(core.DiskOp{Kind: core.DiskSync, File: g.file})
	w.add(core.DiskOp{Kind: core.DiskSyncDir, Path: g.dir()})
	s.submitChain(w)
}

// openSegment makes sure that the segment's file is open, then writes.
func (s *writers) openSegment(w *writer) {
	w.step = writerOpening
	s.opening++
	if s.files.acquire(w.segment, w) {
		s.opening--
		s.writeChunks(w)
	}
}

func (w *writer) fileReady(_ *segment, err error) {
	s := w.writers
	s.opening--
	switch {
	case err == nil:
		s.writeChunks(w)
	case errors.Is(err, ErrStoreBusy):
		w.postpone(err)
	default:
		s.stats.Failures++
		s.logs.fail(w.log, err)
		w.release()
	}
}

// writeChunks builds the chain: one aligned write for each chunk, its write mark filled in, and an
// fsync if one is due.
func (s *writers) writeChunks(w *writer) {
	l, g := w.log, w.segment
	w.step, w.n = writerWriting, 0
	w.chunks = w.chunks[:0]
	if w.sync { // only an fsync of earlier writes
		w.add(core.DiskOp{Kind: core.DiskSync, File: g.file})
		s.submitChain(w)
		return
	}
	total, ranges := int64(0), 0
	n := s.journaledChunks(l, l.writableChunks())
	for i := 0; i < n; i++ {
		c := l.chunks.at(l.issued + i)
		if c.state == chunkOpen {
			if c.firstIndex > l.writing.flushIndex && i > 0 {
				break
			}
			s.tails.closeChunk(c)
		}
		b := int64(c.bytes())
		if i > 0 && (total+b > writerBytesMax || g.position+total+b > l.options.SegmentBytes) {
			break
		}
		if ranges += c.ranges; i > 0 && !g.hasRoomForRanges(ranges) {
			break
		}
		total += b
		w.chunks = append(w.chunks, c)
	}
	if len(w.chunks) == 0 {
		s.files.release(g)
		w.release()
		return
	}
	w.before, w.allocated = g.end(), g.allocated
	if end := g.position + total; end > g.allocated {
		length := format.AlignUp(end-g.allocated) + s.preallocator.nextExtentBytes(g)
		if limit := format.AlignUp(l.options.SegmentBytes); g.allocated+length > limit {
			length = max(limit, format.AlignUp(end)) - g.allocated
		}
		w.add(core.DiskOp{Kind: core.DiskAllocate, File: g.file, Offset: g.allocated,
			Length: length})
		w.allocated += length
	}
	for _, c := range w.chunks {
		c.segment, c.position, c.state = g, g.position, chunkIssued
		mark := format.WriteMark{
			Partition: l.id.Partition, Durable: l.durableIndex, Next: l.durable, Term: l.term,
			Generation: l.generation,
			Salt:       g.header.Salt, Position: c.position,
		}
		mark.Put(c.slab.Bytes[c.start:])
		g.indexChunk(c)
		w.add(core.DiskOp{Kind: core.DiskWrite, File: g.file,
			Buf: c.slab.Bytes[c.start : c.start+c.bytes()], Offset: c.position})
		g.position += int64(c.bytes())
		g.lastIndex, g.next = c.lastIndex, c.next
		l.dirtyBytes -= int64(c.bytes())
		s.tails.cache.burst.issue(c)
		l.issued++
		l.bypassJournal(c)
		w.sync = w.sync || c.level == core.DurabilitySync && c.bypass
		if c.level == core.DurabilityBatch {
			s.unsynced += int64(c.bytes())
		}
		s.stats.SegmentWrites++
		s.stats.SegmentBytes += uint64(c.bytes())
	}
	if w.sync {
		s.ports.Scheduler.ProtectLarge(s.mono)
	}
	// Attach any requested fsync to this chain, because the writes may never pause.
	asked := l.writing.syncIndex > l.sealed.Index && !s.defersSync(l)
	// A limited chain has to flush the disk's cache anyway.
	asked = asked || s.ports.Scheduler.Limited(l.writeClass(), s.mono)
	if w.sync || asked || s.unsynced >= earlySyncBytes {
		w.sync, s.unsynced = true, 0
		w.add(core.DiskOp{Kind: core.DiskSync, File: g.file})
	}
	s.submitChain(w)
}

// defersSync reports whether a log postpones its fsync to a later chain of writes. It does so
// during a burst, when appends outpace the disk and more chains are certain to follow. The cache
// requests fsyncs constantly during a burst, and those fsyncs would take most of the disk's time.
func (s *writers) defersSync(l *Log) bool {
	share := s.options.CacheBytes / 4 / int64(max(len(s.logs.unsynced), 1))
	return s.diskLagging(l) && s.unsyncedBytes(l) < min(l.options.FlushBytes, share)
}

// bypassJournal is called for a chunk that is being written to its segment. If any of its entries
// are not in the journal yet, it marks them so that they are never written there.
func (l *Log) bypassJournal(c *chunk) {
	if c.lastIndex <= l.placed {
		return
	}
	c.bypass = true
	l.placed, l.writing.bypassIndex = c.lastIndex, c.lastIndex
	if c.direct {
		l.largeBytes -= c.used - c.start - 2*format.FrameHeaderBytes
	}
	if l.placed == l.index {
		l.placeSync = false
	}
}

func (w *writer) add(op core.DiskOp) {
	op.Owner = w
	w.ops[w.n] = op
	if w.n > 0 {
		w.ops[w.n-1].Next = &w.ops[w.n]
	}
	w.n++
}

func (s *writers) submitChain(w *writer) {
	if w.log.writeClass() != background.Writeback {
		for i := range w.n { // the scheduler may split the chain anywhere
			w.ops[i].Lane = core.LaneDirect
		}
	}
	w.waiting, w.submittedAt = w.n, s.mono
	w.stalled = !s.queue.Submit(w.log.writeClass(), s.logPressure(w.log), &w.ops[0])
	if w.stalled {
		s.logs.kick(w.log)
	}
}

// Complete handles a finished operation of the chain.
func (w *writer) Complete(op *core.DiskOp) {
	w.waiting--
	if op.Err != nil && w.failed == nil {
		w.failed = op
	}
	if w.waiting > 0 {
		return
	}
	s, l, g := w.writers, w.log, w.segment
	if w.failed != nil {
		s.chainFailed(w)
		return
	}
	switch w.step {
	case writerCreating:
		s.files.created(g, w.ops[w.n-1].File)
		s.initSegment(w)
	case writerInitializing:
		releaseSlab(&w.header)
		l.segments = append(l.segments, g)
		l.writing.rollWanted, l.writing.createFailed = false, false
		s.writeChunks(w)
	case writerWriting:
		s.chainWritten(w)
	}
}

// chainWritten records the chunks that reached the segment.
func (s *writers) chainWritten(w *writer) {
	l, g := w.log, w.segment
	if len(w.chunks) > 0 {
		g.allocated = w.allocated
	}
	s.writtenAt = s.mono
	flags := frameWritten
	if w.sync {
		flags |= frameDurable
		s.stats.SegmentSyncs++
		s.observeSync(false, w.submittedAt)
	}
	for _, c := range w.chunks {
		c.state = chunkWritten
		if c.bypass {
			s.times.storedDirectlyAt = s.mono
		}
		l.pending.mark(c.firstIndex, c.lastIndex, flags)
	}
	if w.sync {
		for i := l.issued - 1; i >= 0; i-- {
			c := l.chunks.at(i)
			if c.state != chunkWritten {
				break
			}
			c.state = chunkSealed
			s.tails.cache.seal(c)
			l.pending.mark(c.firstIndex, c.lastIndex, frameWritten|frameDurable)
		}
		l.sealed = g.end()
		// Do this before notifying the owner, whose appends may evict these chunks.
		s.snapshots.writeIfSealed(l)
	}
	if w.sync && len(w.chunks) > 0 && w.chunks[0].direct {
		s.tails.evictUnread(l, len(w.chunks))
	}
	s.files.release(g)
	w.release()
	s.logs.advance(l)
}

// preallocationFailed keeps a log from retrying the same preallocation forever. At the file size
// limit (RLIMIT_FSIZE), the log stops preallocating beyond what it writes, and rolls the segment if
// even that does not fit. A full disk changes nothing: it is temporary, and a new file would not
// help.
func (s *writers) preallocationFailed(l *Log, failed *core.DiskOp, needed int64) {
	switch {
	case errors.Is(failed.Err, core.ErrDiskFull):
	case errors.Is(failed.Err, syscall.EFBIG) && failed.Offset+failed.Length > needed:
		l.writing.minimalExtent = true
	default:
		l.writing.rollWanted = true
	}
}

// chainFailed cleans up after a failed chain and starts rolling the log back. If a segment could
// not be created for lack of file descriptors, it only schedules a retry.
func (s *writers) chainFailed(w *writer) {
	l, g, failed := w.log, w.segment, w.failed
	err := fmt.Errorf("%s %s: %w", failed.Kind, g.path, failed.Err)
	releaseSlab(&w.header)
	if w.step == writerCreating && errors.Is(err, core.ErrTooManyFiles) {
		s.files.shrinkLimit()
		w.postpone(err) // no file was made
		return
	}
	if !errors.Is(err, core.ErrDiskFull) { // a full disk is not failing
		s.stats.Failures++
	}
	switch w.step {
	case writerCreating, writerInitializing:
		l.writing.createFailed = true
		if g.file != 0 {
			g.removing = true
			s.files.release(g)
		}
		s.removals.removeLogFiles(l, "", g.path) // its number is never used again
	case writerWriting:
		s.files.release(g)
		if failed.Kind == core.DiskAllocate {
			// Nothing in the chain was written, so the segment is unchanged except for its index,
			// which is rebuilt on demand.
			s.preallocationFailed(l, failed, format.AlignUp(g.position))
			g.position, g.lastIndex, g.next = w.before.Position, w.before.Index, w.before.NextOffset
			g.index, g.indexFrom = nil, 0
			s.positions.invalidate(g)
		}
	}
	s.logs.fail(l, err)
	w.release()
}
