package segment

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Append adds a batch to the log. On success the store takes over one reference to the entry's
// slab. After ErrStoreBusy, core.ErrDiskFull or ErrLogFailed nothing has changed, and the call may
// be retried.
func (s *Store) Append(l *Log, e *Entry) error {
	control := e.Bytes == proto.BatchHeaderBytes // such as the empty batch that precedes a Kafka marker
	if err := s.checkAppend(l, control); err != nil && !(e.Reserve && err == core.ErrDiskFull) {
		return err
	}
	core.Assert(e.BaseOffset == l.end, "a batch is appended at the end")
	core.Assert(e.Span > 0, "a batch must span at least one offset")
	if l.openNeeded {
		if err := s.openTerm(l); err != nil {
			return err
		}
	}
	var err error
	if !control && (s.lowOnMemory(l, e) || !e.Reserve && s.overloads(l)) {
		err = ErrStoreBusy
	} else if int(e.Bytes) >= core.DirectWriteBytesMin {
		err = s.appendDirect(l, e)
	} else if err = s.appendTail(l, e); err == nil {
		e.Slab.Release()
		s.journal.load.waiting++
	}
	if err != nil {
		s.stats.Busy++
		return err
	}
	if e.Reserve {
		l.reserveIndex = l.index
	}
	s.noteBatch(l, e.Level, int(e.Bytes))
	s.stats.AppendBytes += uint64(e.Bytes)
	s.accountAppend(l, e.Level, int64(e.Bytes))
	return nil
}

// AppendControl appends a log entry (frame) without records, such as a new log start offset, a
// state frame or a no-op. If the reserve argument is true, the entry may use the journal's reserved
// space, and is accepted even on a full disk.
func (s *Store) AppendControl(l *Log, kind format.FrameKind, payload []byte, level core.Durability,
	reserve bool) error {
	if err := s.checkAppend(l, true); err != nil && !(reserve && err == core.ErrDiskFull) {
		return err
	}
	if l.openNeeded {
		if err := s.openTerm(l); err != nil {
			return err
		}
	}
	if err := s.appendFrame(l, kind, payload, level, 0); err != nil {
		s.stats.Busy++
		return err
	}
	if reserve {
		l.reserveIndex = l.index
	}
	s.accountAppend(l, level, int64(len(payload)))
	return nil
}

// checkAppend returns an error if the log cannot accept a local append right now.
func (s *Store) checkAppend(l *Log, control bool) error {
	if err := s.checkWritable(l); err != nil {
		return err
	}
	switch {
	case l.following:
		return ErrNotLeader
	case l.replica != nil && s.logs.overApplyLimit(l, control):
		s.stats.Busy++
		return ErrStoreBusy
	case s.full:
		return core.ErrDiskFull
	}
	return s.checkCapacity(l, control)
}

// checkWritable returns an error if the log accepts no frames of any kind right now.
func (s *Store) checkWritable(l *Log) error {
	switch {
	case l.state == logDropped:
		return ErrLogDropped
	case l.state == logFailing:
		return ErrLogFailed
	case s.stopping:
		return ErrStoreStopping
	case l.replica != nil && l.replica.paused:
		return ErrStoreBusy
	}
	return nil
}

// checkCapacity returns ErrStoreBusy if the log may not buffer more data right now. control is set
// for a leader's entry without records, which may use the headroom.
func (s *Store) checkCapacity(l *Log, control bool) error {
	k := &s.tails.cache
	switch {
	case s.unsyncedFrames(l) >= pendingFramesMax:
		s.logs.requestSync(l) // only an fsync frees room
		s.stats.Busy++
		return ErrStoreBusy
	case l.dirtyHeadroom.rejects(s.tails.needsBurst(l) && !k.burst.admits(s.environment, l), control) ||
		k.headroom.rejects(k.overLimit(s.options.CacheBytes), control) ||
		s.journal.err != nil:
		s.stats.Busy++
		return ErrStoreBusy
	}
	return nil
}

// needsBurst reports whether a log has reached its normal limits, so that further data must use the
// extra buffer for write bursts (see burst). Data outside that buffer counts against the cache, and
// must not fill the cache so far that all logs stall.
func (s *tails) needsBurst(l *Log) bool {
	k := &s.cache
	return l.dirtyBytes >= logDirtyBytesMax ||
		k.burst.total() > 0 && s.diskLagging(l) && k.budgeted() > s.options.CacheBytes/4*5
}

// lowOnMemory reports whether an append must wait until the log's buffered data is written, because
// the memory that would hold the entry is running low. The remaining memory is kept for incoming
// batches.
func (s *Store) lowOnMemory(l *Log, e *Entry) bool {
	slab := l.tail.slab
	if int(e.Bytes) >= core.DirectWriteBytesMin {
		slab = e.Slab
	}
	return l.dirtyBytes > s.options.FlushBytes && slab != nil && slab.Scarce()
}

// accountAppend updates the accounting after a frame was added to a log.
func (s *Store) accountAppend(l *Log, level core.Durability, bytes int64) {
	if l.unsyncedSince == 0 {
		l.unsyncedSince = s.mono
	}
	l.dirtyHeadroom.charge(format.FrameHeaderBytes + int(bytes))
	l.uncommittedHeadroom.charge(format.FrameHeaderBytes + int(bytes))
	l.states.bytes += bytes
	l.states.evictedEnd = format.SealedPoint{}
	s.snapshots.charge(l, l.states.bytes)
	l.usedAt = s.mono
	s.logs.activate(l)
	if s.snapshots.due(l) {
		s.logs.visitSoon(l)
	}
	if !l.listed.placing {
		l.listed.placing = true
		s.logs.placing = append(s.logs.placing, l)
	}
	l.placeSync = l.placeSync || level == core.DurabilitySync
	if level == core.DurabilitySync {
		if l.listed.unsynced {
			s.logs.requestSyncAll(l) // by the prefix rule, the frame waits for all earlier ones
		}
		return
	}
	if !l.listed.unsynced {
		l.listed.unsynced = true
		s.logs.unsynced = append(s.logs.unsynced, l)
	}
	s.logs.unsyncedCheckAt = min(s.logs.unsyncedCheckAt, l.flushDeadline())
	if s.unsyncedBytes(l) >= l.options.FlushBytes || s.unsyncedFrames(l) >= pendingFramesMax/2 {
		s.logs.requestSync(l)
	}
}

// noteBatch records whether a batch that was just appended comes from a small producer that waits
// for an fsync. The broker's own metadata doesn't count.
func (s *environment) noteBatch(l *Log, level core.Durability, bytes int) {
	if level == core.DurabilitySync && bytes < core.DirectWriteBytesMin &&
		l.id.Partition != core.MetadataPartition {
		s.smallWaiting = true
		if s.mono >= l.writing.heavyUntil {
			s.lightWaiting = true
			s.quietWaiting = s.quietWaiting || l.unsynced < core.DiskAlignment
		}
	}
}

// SetTerm sets the term of future frames in a log that is not replicated. The next append is
// preceded by a no-op, the term's first entry. Nothing in the term is acked or visible until that
// no-op is durable.
func (s *Store) SetTerm(l *Log, term core.Term) {
	core.Assert(term >= max(l.term, 1) && term <= core.TermMax,
		"a term must never decrease and must fit in a leader epoch")
	core.Assert(l.replica == nil, "a replicated log must become the leader through OpenEpoch")
	l.term = term
	l.opening, l.openNeeded, l.recordNeeded = 0, true, false
}

// openTerm writes two things before the first log entry of a term: a generation record, which makes
// recovery discard older entries from this index on, and a no-op. Both go through the journal and
// are fsynced at every durability level.
func (s *Store) openTerm(l *Log) error {
	s.tails.closeOpenChunk(l) // later frames must not be written together with earlier ones
	if err := s.appendFrame(l, format.FrameNoop, nil, core.DurabilitySync,
		frameOpening); err != nil {
		return err
	}
	l.openNeeded = false
	l.recordNeeded = true
	l.opening = l.index
	s.accountAppend(l, core.DurabilitySync, 0)
	return nil
}

// appendFrame adds one complete frame without records to the tail.
func (s *Store) appendFrame(l *Log, kind format.FrameKind, payload []byte, level core.Durability,
	flags uint8) error {
	s.tails.closeOpenFrame(l)
	c := s.tails.chunk(l, format.FrameHeaderBytes+len(payload))
	if c == nil {
		return ErrStoreBusy
	}
	at := c.used
	copy(c.slab.Bytes[at+format.FrameHeaderBytes:], payload)
	h := format.FrameHeader{
		Kind: kind, PayloadCRC: proto.CRC(payload), Partition: l.id.Partition, Index: l.index + 1,
		Term:       l.term,
		Generation: l.generation, BaseOffset: l.end, Bytes: uint32(len(payload)),
		AppendTime: s.wall,
	}
	h.Put(c.slab.Bytes[at:])
	c.ranges += format.CountAborted(kind, payload)
	s.frameAdded(l, c, at, format.FrameHeaderBytes+len(payload), level, l.end, flags)
	return nil
}

// frameAdded records a complete frame at the end of a chunk.
func (s *Store) frameAdded(l *Log, c *chunk, at, bytes int, level core.Durability, next core.Offset,
	flags uint8) {
	l.beginFrame(c, at)
	c.used = at + bytes
	c.next = next
	c.level = max(c.level, level)
	l.end = next
	l.pending.push(l.index, pendingFrame{next: next, at: s.mono, bytes: uint32(bytes),
		flags: flags})
	l.unsynced += int64(bytes)
	s.stats.Frames++
	if l.applier != nil {
		s.logs.frameClosed(c, at)
	}
}

// beginFrame gives the next index to the frame at a chunk position. The first frame of a term also starts an epoch.
func (l *Log) beginFrame(c *chunk, at int) {
	l.index++
	if last, ok := l.epochs.Last(); !ok || last.Term < l.term {
		l.epochs.Add(l.term, l.index, l.end)
	}
	if c.lastIndex < c.firstIndex || c.empty() {
		c.firstIndex, c.base = l.index, l.end
	}
	c.addPoint(l.end, at)
	c.lastIndex = l.index
}

// appendTail copies a small batch to the partition's tail, its in-memory write buffer. The small
// batches of one journal group are collected in one log entry (frame). The frame gets the append
// time of its last batch, so that no batch expires early. It gets the flags of its first batch, so
// that they never apply to an earlier one.
func (s *Store) appendTail(l *Log, e *Entry) error {
	batch := e.batch()
	c := l.chunks.last()
	if c != nil && c.frameOpen && (c.frameUsed+len(batch) > c.limit ||
		c.frameUsed-c.used-format.FrameHeaderBytes+len(batch) > core.GatherFrameBytesMax ||
		l.end-c.frameBase+core.Offset(e.Span) > math.MaxUint32 || // a mirror's gaps can be this large
		l.options.Tiered && e.Flags != c.frameFlags || // an upload skips whole frames if a marker is lost
		e.Flags&^c.frameFlags != 0 || e.AppendTime < c.frameTime || e.AppendTime-c.frameTime > core.CommitWaitMax) {
		s.tails.closeFrame(c)
	}
	if c == nil || !c.frameOpen {
		if c = s.tails.chunk(l, format.FrameHeaderBytes+len(batch)); c == nil {
			return ErrStoreBusy
		}
		c.frameOpen, c.frameUsed, c.frameCRC = true, c.used+format.FrameHeaderBytes, 0
		c.frameSummed, c.frameBase, c.frameFlags = c.frameUsed, l.end, e.Flags
		l.beginFrame(c, c.used)
		l.pending.push(l.index, pendingFrame{at: s.mono, bytes: format.FrameHeaderBytes})
		l.unsynced += format.FrameHeaderBytes
		s.stats.Frames++
	}
	copy(c.slab.Bytes[c.frameUsed:], batch)
	batch = c.slab.Bytes[c.frameUsed : c.frameUsed+len(batch)]
	switch {
	case len(batch) < core.CombineBytesMin: // left to openFrameCRC
	case c.frameUsed == c.used+format.FrameHeaderBytes:
		c.frameCRC, c.frameSummed = e.crc(batch), c.frameUsed+len(batch)
	default:
		c.frameCRC = proto.CRCCombine(c.openFrameCRC(), e.crc(batch), len(batch))
		c.frameSummed = c.frameUsed + len(batch)
	}
	c.frameUsed += len(batch)
	c.frameTime = e.AppendTime
	c.maxTimestamp = max(c.maxTimestamp, e.MaxTimestamp)
	c.level = max(c.level, e.Level)
	l.end += core.Offset(e.Span)
	c.next = l.end
	f := l.pending.at(l.index)
	f.next = l.end
	f.bytes += uint32(len(batch))
	l.unsynced += int64(len(batch))
	return nil
}

// appendDirect appends a large batch without copying it, as its own frame and chunk.
func (s *Store) appendDirect(l *Log, e *Entry) error {
	end := int(format.AlignUp(int64(e.Start + e.Bytes)))
	if e.Start != core.BatchRoomBytes || end > len(e.Slab.Bytes) {
		return ErrEntryTooLarge
	}
	s.tails.closeOpenChunk(l)
	c := s.tails.newChunk(l, e.Slab, 0, end)
	c.direct, c.maxTimestamp = true, e.MaxTimestamp
	batch := e.batch()
	h := format.FrameHeader{
		Kind: format.FrameData, Flags: e.Flags, PayloadCRC: e.crc(batch), Partition: l.id.Partition,
		Index: l.index + 1, Term: l.term,
		Generation: l.generation, BaseOffset: l.end, Span: e.Span, Bytes: e.Bytes,
		AppendTime: e.AppendTime,
	}
	h.Put(e.Slab.Bytes[format.FrameHeaderBytes:])
	s.frameAdded(l, c, format.FrameHeaderBytes, format.FrameHeaderBytes+len(batch), e.Level,
		l.end+core.Offset(e.Span), 0)
	s.tails.closeChunk(c)
	l.largeBytes += len(batch)
	return nil
}
