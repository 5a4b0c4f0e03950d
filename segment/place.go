package segment

import "github.com/pulsemq/pulsemq/segment/background"

const (
	// directFilesMax is how many partitions may write large batches directly to their segments in
	// one iteration of the shard's event loop. With more partitions, the batches go to the journal
	// instead, because one journal fsync is cheaper than one per segment file. They are copied to
	// their segments later, without an fsync for each batch.
	directFilesMax = 8

	// directBytesMin is a threshold on the bytes of one partition that wait for the journal, in
	// batches of any size. At or above it, they go directly to the segment regardless of
	// directFilesMax. Writing them to the journal as well would cost more than the extra fsync, and
	// the fsyncs of different files run in parallel. More bytes wait when the disk is slow, so a
	// saturated disk gets most data only once.
	directBytesMin = 192 << 10

	// heavyNanos is how long a log counts as a heavy producer after it has bypassed the journal. Its
	// occasional small batches then don't slow other heavy producers, or itself.
	heavyNanos = 1e9
)

// hasDirectBacklog reports whether so much of a log waits for the journal that it should go directly
// to the segment. That never applies while the segment may be unwritable, or to frames that may use
// the journal's reserved space, because the journal works even on a full disk.
func (s *Store) hasDirectBacklog(l *Log) bool {
	if l.unsynced < directBytesMin || l.state != logServing || s.full || l.placed < l.reserveIndex ||
		l.writing.createFailed || l.writing.retryAt != 0 {
		return false
	}
	// The acks would also wait for the writeback of all earlier data. Unless the journal is busy all the
	// time, a backlog must therefore be most of what the log has to write.
	bytes, least := 0, directBytesMin
	if !s.journal.saturated() && s.paced() {
		unsealed, _ := l.unsealedBytes(l.index)
		least = max(least, int(unsealed/4*3))
	}
	for i := l.placed + 1; l.pending.has(i) && bytes < least; i++ {
		bytes += int(l.pending.at(i).bytes)
	}
	return bytes >= least
}

// placeDirect decides whether pending batches go to the journal or directly to their segments. For
// large batches, the choice depends on how many segment files the direct writes would have to fsync.
func (s *Store) placeDirect() {
	files := 0
	for _, l := range s.logs.placing {
		if l.largeBytes > 0 || s.hasDirectBacklog(l) {
			files++
		}
	}
	if files == 0 {
		return
	}
	kept := s.logs.placing[:0]
	for _, l := range s.logs.placing {
		backlog := s.hasDirectBacklog(l)
		if l.largeBytes == 0 && (!backlog || l.writesBacklog()) {
			kept = append(kept, l)
			continue
		}
		tooLarge := l.largeBytes > s.journal.frameBytesMax()
		// A backlog waits for its segment if it would otherwise fill the groups of light producers.
		ready := l.segmentReady() || s.diskLagging(l) || backlog && s.ports.Scheduler.Limited(background.Produce, s.mono)
		if !ready { // start creating the segment, and use the journal until it exists
			l.writing.flushIndex = max(l.writing.flushIndex, l.index)
			s.logs.kick(l)
		}
		if l.opening != 0 || !tooLarge && (!ready || files > directFilesMax && !backlog) {
			kept = append(kept, l)
			continue
		}
		s.tails.closeOpenChunk(l)
		s.stats.DirectFrames += uint64(l.index - l.placed)
		for i := l.chunks.findIndex(l.placed + 1); i < l.chunks.len(); i++ {
			l.chunks.at(i).bypass = true
		}
		if l.largeBytes == 0 {
			l.backlogIndex = l.index
		}
		l.placed, l.largeBytes, l.placeSync = l.index, 0, false
		l.writing.flushIndex = max(l.writing.flushIndex, l.index)
		l.writing.bypassIndex, l.writing.heavyUntil = l.index, s.mono+heavyNanos
		l.listed.placing = false
		s.logs.kick(l)
	}
	clear(s.logs.placing[len(kept):])
	s.logs.placing = kept
}
