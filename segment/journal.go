package segment

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

const (
	// journalGroupsMax is how many groups without an fsync may be in flight. A group with an fsync
	// runs alone, after its predecessors have completed.
	journalGroupsMax = 2

	// copyForwardBytesMax decides how a partition's frames are saved when their journal file is
	// recycled. If fewer bytes than this are not yet durable in a segment, they are copied to the
	// journal's head. Otherwise they are flushed to the segment.
	copyForwardBytesMax = 64 << 10

	// lingerBytesMax is the amount of pending data at which a group is written without waiting for
	// more frames.
	lingerBytesMax = 256 << 10

	// groupBytesNanos is the pause after which the sizes of earlier groups say nothing about the load.
	groupBytesNanos = 250e6
)

// journalFile is one file of the shard's journal.
type journalFile struct {
	number     uint32
	file       core.FileID
	path       string
	bytes      int64
	generation uint32
	salt       uint64
	zeroed     int64 // how far the file has been initialized since its creation

	first  uint64 // sequence of its first group, while live
	end    int64  // position after its last group, while live and not current
	usages []logUsage
	faulty bool // the scrubber has retired it; cleared once it has a new header

	replayBytes int64 // the memory that recovery needs for its groups and frames
}

// logUsage summarizes one log's data in a journal file.
type logUsage struct {
	log *Log
	// last is the log's highest frame index in the file. It is 0 if the file has no log entries for
	// this log, only generation records or checkpoints.
	last  core.Index
	bytes int64 // total size of the log's frames

	// The log's previous usage was at this position, unless that file has been recycled since.
	previousFile  *journalFile
	previousIndex int
}

// obsolete reports whether the log no longer needs these frames in the journal.
func (t logUsage) obsolete() bool { return t.log.state == logDropped || t.last <= t.log.sealed.Index }

// addUsage makes t the newest usage of its log.
func (f *journalFile) addUsage(t logUsage) {
	newest := &t.log.journal
	t.previousFile, t.previousIndex = newest.file, newest.usageIndex
	newest.file, newest.usageIndex = f, len(f.usages)
	f.usages = append(f.usages, t)
}

// groupPart is the range of a log's frames in a group. If first > last, the group has no log
// entries for this log, only generation records or checkpoints.
type groupPart struct {
	log         *Log
	first, last core.Index
}

// journalGroup is a group being filled or in flight.
type journalGroup struct {
	journal     *journal
	slab        *core.Slab
	used        int // end of the frames in the slab
	limit       int
	frames      int
	crc         uint32
	parts       []groupPart
	sequence    uint64
	sync        bool
	final       bool // the last group of a shutdown
	flags       format.GroupFlags
	write       core.DiskOp
	syncOp      core.DiskOp
	waiting     int          // operations in flight
	recycles    *journalFile // freed when this group is durable
	checkpoints []checkpointWrite
}

// journal writes a shard's groups.
//
// Invariants: a group with an fsync is the only group in flight; otherwise at most journalGroupsMax
// are. synced <= written <= sequence.
type journal struct {
	*environment
	logs  *logLists
	tails *tails

	live     []*journalFile // oldest first; the last one is written to
	free     []*journalFile
	current  *journalFile
	position int64 // position of the next group in current
	sequence uint64
	written  uint64 // every group up to here has been written
	synced   uint64

	issuedAt    int64  // monotonic time when the last group was issued
	issuedBytes uint64 // Stats.AppendBytes at that time
	load        groupLoad
	groupBytes  int   // a moving average; see measureGroup
	commitNanos int64 // the moving average of the time that a group with an fsync takes

	lastCommitNanos int64 // the time that the last group with an fsync took
	delayedUntil    int64 // monotonic, or 0 if nothing has delayed the next group; see Store.DelayCommit

	spareGroups    []*journalGroup // idle groups, for reuse
	inFlight       int
	inFlightGroups []*journalGroup // groups in flight, in sequence order
	syncing        bool            // an fsync is in flight, with or without a group

	standalone standaloneSync
	rollWanted bool
	stalled    *journalGroup       // issued, but the disk queue was full
	fillFinal  func(*journalGroup) // fills the last group of a clean shutdown
	closed     bool                // that group is durable

	unsyncedLogs []*Log // logs with journal writes that are not fsynced yet

	opening  int            // number of files being opened at startup
	retry    []*core.DiskOp // operations that did not fit in the disk queue
	recycler recycler
	pinned   bool // no file may be recycled; see holdLater and StartPartial

	entries  []byte // reusable buffer for checkpoint entries
	boot     uint64 // the boot number recorded in the journal
	preparer filePreparer

	err error
}

// groupBytesMax returns the size limit of a group.
func (j *journal) groupBytesMax() int64 { return replay.GroupBytesMax(j.current.bytes) }

// frameBytesMax returns the size of the largest batch that fits in a group.
func (j *journal) frameBytesMax() int {
	return int(j.groupBytesMax()) - format.GroupHeaderBytes - 2*format.FrameHeaderBytes -
		format.FrameHeaderBytes
}

// reserveBytes returns how much space is reserved at the end of the journal when it is nearly full.
// Ordinary frames cannot use this space, so there is always room for checkpoints (which store
// election promises), changes of the log start, state frames and entries with Entry.Reserve.
func (j *journal) reserveBytes() int64 { return j.current.bytes / 4 &^ (core.DiskAlignment - 1) }

// flush continues recycling old journal files, and writes the frames that were appended in this
// iteration of the shard's event loop.
func (j *journal) flush() {
	j.recycleStep()
	j.issueDue()
}

// issueDue issues groups until there is nothing to write or no more may be in flight. It then
// starts a standalone fsync if one is still needed.
func (j *journal) issueDue() {
	if j.opening > 0 {
		return
	}
	if g := j.stalled; g != nil && !j.submit(g) {
		return
	}
	// Spacing is checked once, because frames that overflow a group must not wait again.
	spaced := j.mono < j.spacedUntil()
	for j.err == nil && !spaced && !j.busy() && !j.shouldLinger() {
		g := j.buildGroup()
		if g == nil {
			break
		}
		j.issue(g)
		if !j.submit(g) {
			return
		}
	}
	if j.err == nil && j.logs.journalSync && !j.syncing && j.inFlight == 0 && j.stalled == nil {
		if j.written == j.synced {
			j.logs.journalSync = false
			return
		}
		j.syncStandalone()
	}
}

// groupLoad counts the small batches that share a journal group.
type groupLoad struct {
	waiting  int // appended since the last group was issued
	previous int // in the last group
}

// shared reports whether requests arrive fast enough to share groups. It is also true for the first
// request after a shared group, because more are likely to follow.
func (g *groupLoad) shared() bool { return g.waiting > 1 || g.previous > 1 }

// spacedUntil returns the monotonic time before which the next group should not start, or 0 if it
// has no reason to wait.
func (j *journal) spacedUntil() int64 {
	if j.stopping || j.logs.journalSync || len(j.logs.checkpoints) > 0 ||
		j.stats.AppendBytes-j.issuedBytes >= lingerBytesMax {
		return 0
	}
	if !j.load.shared() {
		return j.delayedUntil
	}
	return max(j.delayedUntil, j.issuedAt+j.spacing())
}

// busy reports whether the next group has to wait for operations in flight.
func (j *journal) busy() bool {
	return j.syncing || j.inFlight >= journalGroupsMax || j.inFlight > 0 && j.needsSync()
}

// shouldLinger reports whether the next group should wait for more frames, because no ack or reader
// depends on it. With durability none, one write per message would cost more CPU than the message.
func (j *journal) shouldLinger() bool {
	if j.mono-j.issuedAt >= j.options.LingerNanos || j.fillFinal != nil ||
		j.mono < j.tails.cache.readUntil ||
		j.stats.AppendBytes-j.issuedBytes >= lingerBytesMax {
		return false
	}
	for _, l := range j.logs.placing {
		if l.options.Durability != core.DurabilityNone {
			return false
		}
	}
	return !j.needsSync()
}

// needsSync reports whether the next group needs an fsync. The fsync must cover earlier groups, so
// the group has to wait for them.
func (j *journal) needsSync() bool {
	if j.logs.journalSync || j.recycler.ready || len(j.logs.checkpoints) > 0 {
		return true
	}
	for _, l := range j.logs.placing {
		if l.placeSync {
			return true
		}
	}
	return false
}

// buildGroup fills the next group from four sources: the journal file being recycled, the queued
// checkpoints, each log's new frames (those after Log.placed), and the marks that are due. It returns nil
// if there is nothing to write or no room for it.
func (j *journal) buildGroup() *journalGroup {
	if len(j.logs.placing) == 0 && !j.recycler.ready && j.fillFinal == nil && !j.rollWanted &&
		len(j.logs.checkpoints) == 0 && !j.marksOverdue() {
		return nil
	}
	whole := j.groupBytesMax()
	rest := j.current.bytes - j.position
	room := rest
	if len(j.free) == 0 {
		room -= j.reserveBytes()
	}
	if (room < min(whole, core.DiskAlignment) || j.current.replayBytes > j.replayBytesMax()/4 && !j.pinned) && len(j.free) > 0 {
		j.rollWanted = true
	}
	if j.rollWanted {
		if !j.roll() {
			return nil
		}
		return j.buildGroup()
	}
	if rest < core.DiskAlignment {
		return nil
	}
	g := j.allocGroup()
	if g == nil {
		return nil
	}
	if j.fillFinal != nil {
		j.fillFinal(g)
		j.fillFinal = nil
		return g
	}
	g.limit = int(min(whole, rest))
	j.addRecycled(g)
	ordinary, reserve := int(min(whole, room)), int(min(whole, rest))
	if len(j.free) == 0 {
		reserve = int(min(whole, rest-j.reserveBytes()/2)) // the other half is for checkpoints
		g.limit = int(min(whole, rest-j.reserveBytes()/4)) // the last quarter is kept for recycling
	}
	j.addCheckpoints(g)
	limit := ordinary
	if j.awaitsRecycling() {
		limit = 0
	}
	left := j.addLogs(g, limit, reserve)
	j.addDueMarks(g, limit)
	g.limit = ordinary
	if g.used == format.GroupHeaderBytes {
		j.spareGroups = append(j.spareGroups, g)
		if (left > 0 || j.recycler.ready) && len(j.free) > 0 && g.limit < int(whole) {
			// The next frame does not fit the rest of the file.
			j.rollWanted = true
			return j.buildGroup()
		}
		return nil
	}
	return g
}

// allocGroup returns an empty group with a slab, or nil if memory has run out.
func (j *journal) allocGroup() *journalGroup {
	if len(j.spareGroups) == 0 {
		j.spareGroups = append(j.spareGroups, &journalGroup{journal: j, parts: make([]groupPart, 0, 256)})
	}
	g := j.spareGroups[len(j.spareGroups)-1]
	if g.slab == nil {
		if g.slab = j.ports.Slabs.Get(int(j.groupBytesMax())); g.slab == nil {
			j.tails.evict(j.groupBytesMax())
			return nil
		}
	}
	j.spareGroups = j.spareGroups[:len(j.spareGroups)-1]
	g.used, g.crc, g.sync, g.final, g.flags, g.recycles = format.GroupHeaderBytes, 0, false, false,
		0, nil
	g.parts, g.frames = g.parts[:0], 0
	return g
}

// addLogs copies each log's frames into the group while there is room, and returns the number of
// logs with frames left. The ordinary argument limits the group's size for most frames. The reserve
// argument is the limit for frames that may use the journal's reserved space.
func (j *journal) addLogs(g *journalGroup, ordinary, reserve int) int {
	if j.tails.cache.burst.bytes > 0 { // a burst would fill every group, so the others go first
		g.limit = ordinary
		for _, l := range j.logs.placing {
			if l.state == logServing && !j.diskLagging(l) {
				j.addLog(g, l)
			}
		}
	}
	kept := j.logs.placing[:0]
	for i, l := range j.logs.placing {
		if l.state != logServing {
			l.listed.placing = false
			continue
		}
		if g.limit = ordinary; l.placed < l.reserveIndex {
			g.limit = reserve
		}
		if !j.addLog(g, l) {
			kept = append(kept, j.logs.placing[i])
			continue
		}
		l.listed.placing = false
	}
	clear(j.logs.placing[len(kept):])
	j.logs.placing = kept
	return len(kept)
}

// addLog copies a log's frames after Log.placed into the group and reports whether all of them fit.
func (j *journal) addLog(g *journalGroup, l *Log) bool {
	if l.placed >= l.index {
		return true
	}
	if l.replica != nil && l.replica.queuedCheckpoints > 0 || l.writesBacklog() {
		return false
	}
	if l.recordNeeded {
		if g.used+2*format.FrameHeaderBytes > g.limit {
			return false
		}
		j.addRecord(g, l, format.FrameGeneration, l.generationStart, nil)
		l.recordNeeded = false
		g.sync = true
	}
	first := l.placed + 1
	for i := l.chunks.findIndex(first); i < l.chunks.len(); i++ {
		c := l.chunks.at(i)
		at := c.seek(first)
		for at < c.used {
			f := readFrameFields(c.slab.Bytes[at:])
			n := format.FrameHeaderBytes + f.bytes
			if g.used+n > g.limit {
				c.placedAt = at
				j.recordFrames(g, l, first)
				return false
			}
			g.add(c.slab.Bytes[at : at+n])
			at += n
			l.placed = f.index
			if c.direct {
				l.largeBytes -= f.bytes
			}
		}
		c.placedAt = at
	}
	j.recordFrames(g, l, first)
	g.sync = g.sync || l.placeSync
	if l.placed < l.index {
		return false
	}
	l.placeSync = false
	return true
}

// recordFrames notes that the group contains the log's frames from first to l.placed, inclusive.
func (j *journal) recordFrames(g *journalGroup, l *Log, first core.Index) {
	if l.placed < first {
		return
	}
	bytes := int64(0)
	for i := first; i <= l.placed; i++ {
		if l.pending.has(i) {
			bytes += int64(l.pending.at(i).bytes)
		}
	}
	j.recordUsage(l, l.placed, bytes)
	j.logs.writeback.add(l)
	l.journal.groups++
	g.parts = append(g.parts, groupPart{log: l, first: first, last: l.placed})
	g.sync = g.sync || l.placeSync
}

// recordUsage records that the current file contains frames of a log.
func (j *journal) recordUsage(l *Log, last core.Index, bytes int64) {
	f := j.current
	if l.journal.file != f {
		f.addUsage(logUsage{log: l})
	}
	t := &f.usages[l.journal.usageIndex]
	t.last = max(t.last, last)
	t.bytes += bytes
}

// addRecord adds a frame that is never replicated: a generation record, a checkpoint or a write mark.
func (j *journal) addRecord(g *journalGroup, l *Log, kind format.FrameKind, index core.Index,
	payload []byte) {
	h := format.FrameHeader{
		Kind: kind, PayloadCRC: proto.CRC(payload), Index: index, Bytes: uint32(len(payload)),
		AppendTime: j.wall,
	}
	if l != nil {
		h.Partition, h.Term, h.Generation, h.BaseOffset = l.id.Partition, l.term, l.generation,
			l.durable
		j.recordUsage(l, 0, 0)
	}
	b := g.slab.Bytes[g.used:]
	h.Put(b)
	copy(b[format.FrameHeaderBytes:], payload)
	g.updateCRC(b[:format.FrameHeaderBytes+len(payload)], h.PayloadCRC)
}

// add copies a whole frame into the group.
func (g *journalGroup) add(frame []byte) {
	b := g.slab.Bytes[g.used : g.used+len(frame)]
	copy(b, frame)
	g.frames++
	g.updateCRC(b, framePayloadCRC(b))
}

// updateCRC extends the body checksum over the frame at g.used. For a large frame it reuses the
// payload's checksum.
func (g *journalGroup) updateCRC(b []byte, payload uint32) {
	if len(b) < core.CombineBytesMin {
		g.crc = proto.CRCUpdate(g.crc, b)
	} else {
		g.crc = proto.CRCUpdate(g.crc, b[:format.FrameHeaderBytes])
		g.crc = proto.CRCCombine(g.crc, payload, len(b)-format.FrameHeaderBytes)
	}
	g.used += len(b)
}

// issue assigns a group its file position and sequence, and builds its disk operations.
func (j *journal) issue(g *journalGroup) {
	g.sync = g.sync || j.logs.journalSync
	core.Assert(!g.sync || j.inFlight == 0, "a journal write with an fsync must wait for earlier writes to complete")
	j.sequence++
	if j.mono-j.issuedAt > groupBytesNanos {
		j.groupBytes = 0
	}
	j.measureGroup(int(format.AlignUp(int64(g.used))))
	j.issuedAt, j.issuedBytes = j.mono, j.stats.AppendBytes
	j.load, j.delayedUntil = groupLoad{previous: j.load.waiting}, 0
	g.sequence = j.sequence
	end := int(format.AlignUp(int64(g.used)))
	clear(g.slab.Bytes[g.used:end])
	h := format.GroupHeader{
		Flags: g.flags, Shard: j.shard, Layout: j.dataDir.Layout(),
		FileGeneration: j.current.generation,
		Sequence:       g.sequence, Synced: j.synced,
		Bytes:   uint32(g.used - format.GroupHeaderBytes),
		BodyCRC: g.crc, Salt: j.current.salt,
	}
	h.Put(g.slab.Bytes)
	if j.current.first == 0 {
		j.current.first = g.sequence
	}
	g.write = core.DiskOp{Kind: core.DiskWrite, File: j.current.file, Buf: g.slab.Bytes[:end],
		Offset: j.position, Lane: core.LaneJournal, Owner: g}
	g.waiting = 1
	if g.sync && j.written == j.synced { // a synchronous write covers no earlier group
		g.write.Sync = true
	} else if g.sync {
		g.syncOp = core.DiskOp{Kind: core.DiskSync, File: j.current.file, Owner: g}
		g.write.Next = &g.syncOp
		g.waiting = 2
	}
	j.position += int64(end)
	replayBytes := journalGroupCost + int64(g.frames)*journalFrameCost
	j.current.replayBytes += replayBytes
	j.paceWriteback(g, int64(end), replayBytes)
	j.protectSmall(g)
	j.stats.JournalGroups++
	j.stats.JournalBytes += uint64(end)
}

// smallGroupBytesMax is the size of the largest journal group whose producers all count as light. A
// journal with larger groups is a bulk writer itself.
const smallGroupBytesMax = 128 << 10

// protectSmall limits the node's background work if small producers are waiting for a group. A journal
// on its own drive needs no protection.
func (j *journal) protectSmall(g *journalGroup) {
	if !g.sync || !j.smallWaiting || j.dataDir.JournalDir() != "" && !j.options.JournalSharesDrive {
		return
	}
	// Under a heavy, even load, every log has backlogs now and then. If those had to wait for the
	// others' commits, a saturated disk would write more of its data twice.
	var heavy background.Classes
	if j.quietWaiting {
		heavy = background.Producers
	} else if j.lightWaiting && g.used <= smallGroupBytesMax {
		heavy = 1 << background.Produce
	}
	j.ports.Scheduler.Protect(j.mono, heavy)
	j.smallWaiting, j.lightWaiting, j.quietWaiting = false, false, false
}

// submit passes an issued group to the disk, or holds it if the disk queue is full.
func (j *journal) submit(g *journalGroup) bool {
	if !j.ports.Disk.Submit(&g.write) {
		j.stalled = g
		return false
	}
	j.stalled = nil
	j.inFlight++
	j.inFlightGroups = append(j.inFlightGroups, g)
	if g.sync {
		j.queue.CommitStarted(int64(len(g.write.Buf)))
		j.times.commits.start(j.mono)
		j.syncing = true
		j.logs.journalSync = false
		j.stats.JournalSyncs++
	}
	return true
}

// Complete handles a finished operation of the group.
func (g *journalGroup) Complete(op *core.DiskOp) {
	j := g.journal
	g.waiting--
	if op.Err != nil && j.err == nil {
		j.err = fmt.Errorf("%w: %s at byte %d of %s (journal write %d): %w", ErrJournalFailed, op.Kind,
			g.write.Offset, j.current.path, g.sequence, op.Err)
		j.log.Error("a journal write or fsync failed, so the broker is exiting", "error", j.err)
	}
	// A group counts as written only after all earlier groups are. Replay stops at the first gap,
	// so a group that overtook the others would be lost with them.
	for len(j.inFlightGroups) > 0 && j.inFlightGroups[0].waiting == 0 {
		first := j.inFlightGroups[0]
		j.inFlightGroups = slices.Delete(j.inFlightGroups, 0, 1)
		first.finish()
	}
}

// finish records that the group and all earlier groups have completed.
func (g *journalGroup) finish() {
	j := g.journal
	j.inFlight--
	if g.sync {
		j.syncing = false
	}
	if j.err != nil {
		return // the process will exit, and nothing more is acked
	}
	flags := frameWritten | frameJournaled
	if g.sync {
		flags |= frameDurable
	}
	for i := range g.parts {
		p := &g.parts[i]
		l := p.log
		l.journal.groups--
		l.pending.mark(p.first, p.last, flags)
		if !g.sync && !l.journal.unsynced {
			l.journal.unsynced = true
			j.unsyncedLogs = append(j.unsyncedLogs, l)
		}
	}
	core.Assert(g.sequence > j.written, "journal writes must complete in order")
	j.written = g.sequence
	if g.sync {
		j.measureCommit()
		j.syncedTo(g.sequence)
	}
	for i := range g.parts {
		j.logs.advance(g.parts[i].log)
		g.parts[i].log = nil
	}
	if g.recycles != nil {
		j.recycled(g.recycles)
	}
	g.notifyCheckpoints()
	if g.final {
		j.closed = true
	}
	j.spareGroups = append(j.spareGroups, g)
}

// syncedTo records that every group up to a sequence is durable.
func (j *journal) syncedTo(sequence uint64) {
	j.synced = max(j.synced, sequence)
	for i, l := range j.unsyncedLogs {
		l.pending.markJournalSynced()
		l.journal.unsynced = false
		j.logs.advance(l)
		j.unsyncedLogs[i] = nil
	}
	j.unsyncedLogs = j.unsyncedLogs[:0]
}

// standaloneSync is an fsync of the current file without a group.
type standaloneSync struct {
	journal *journal
	op      core.DiskOp
	upTo    uint64
	began   int64 // monotonic
}

func (j *journal) syncStandalone() {
	b := &j.standalone
	b.journal, b.upTo, b.began = j, j.written, j.mono
	b.op = core.DiskOp{Kind: core.DiskSync, File: j.current.file, Lane: core.LaneJournal, Owner: b}
	if !j.ports.Disk.Submit(&b.op) {
		return
	}
	j.logs.journalSync, j.syncing = false, true
	j.times.commits.start(j.mono)
	j.stats.JournalSyncs++
}

// Complete handles the finished fsync.
func (b *standaloneSync) Complete(op *core.DiskOp) {
	j := b.journal
	j.syncing = false
	if op.Err != nil {
		j.err = cmp.Or(j.err, fmt.Errorf("%w: sync of %s: %w", ErrJournalFailed, j.current.path, op.Err))
		return
	}
	j.observeSync(true, b.began)
	j.syncedTo(b.upTo)
}

// roll switches to a free file once the full one is fsynced, because a group in the next file must
// not become durable before those in this one. It returns false if it has to wait.
func (j *journal) roll() bool {
	if j.inFlight > 0 || j.syncing || len(j.free) == 0 {
		return false
	}
	if j.written > j.synced {
		j.logs.journalSync = true
		return false
	}
	f := j.free[0]
	j.free = append(j.free[:0], j.free[1:]...)
	j.live = append(j.live, f)
	j.current.end = j.position
	j.current, j.position, f.first = f, format.FileHeaderBytes, 0
	j.rollWanted = false
	// With durability none, data written directly to a segment becomes durable by the next journal
	// rotation at the latest.
	for _, l := range j.logs.unsynced {
		j.logs.requestSync(l)
	}
	return true
}

func framePayloadCRC(frame []byte) uint32 { return binary.BigEndian.Uint32(frame[12:]) }
