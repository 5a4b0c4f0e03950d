package segment

const (
	// directFilesMax is how many partitions may write large batches directly to their segments in
	// one iteration of the shard's event loop. With more partitions, the batches go to the journal
	// instead, because one journal fsync is cheaper than one per segment file. They are copied to
	// their segments later, without an fsync for each batch.
	directFilesMax = 8

	// directBytesMin is a threshold on the bytes that one partition appends in one iteration of the
	// shard's event loop. At or above it, batches go directly to the segment regardless of
	// directFilesMax. Writing them to the journal as well would cost more than the extra fsync, and
	// the fsyncs of different files run in parallel.
	directBytesMin = 192 << 10
)

// placeDirect decides whether the pending large batches go to the journal or directly to their
// segments. The choice depends on how many segment files the direct writes would have to fsync.
func (s *Store) placeDirect() {
	large, files := 0, 0
	for _, l := range s.logs.placing {
		if l.largeBytes > 0 {
			large++
			files++
		}
	}
	if large == 0 {
		return
	}
	kept := s.logs.placing[:0]
	for _, l := range s.logs.placing {
		tooLarge := l.largeBytes > s.journal.frameBytesMax()
		ready := l.largeBytes == 0 || l.segmentReady() || s.diskLagging(l)
		if !ready { // start creating the segment, and use the journal until it exists
			l.writing.flushIndex = max(l.writing.flushIndex, l.index)
			s.logs.kick(l)
		}
		if l.largeBytes == 0 || l.opening != 0 ||
			!tooLarge && (!ready || files > directFilesMax && l.largeBytes < directBytesMin) {
			kept = append(kept, l)
			continue
		}
		if c := l.chunks.last(); c.state == chunkOpen {
			s.tails.closeChunk(c)
		}
		s.stats.DirectFrames += uint64(l.index - l.placed)
		for i := l.chunks.findIndex(l.placed + 1); i < l.chunks.len(); i++ {
			l.chunks.at(i).bypass = true
		}
		l.placed, l.largeBytes, l.placeSync = l.index, 0, false
		l.writing.flushIndex = max(l.writing.flushIndex, l.index)
		l.writing.bypassIndex = l.index
		l.listed.placing = false
		s.logs.kick(l)
	}
	clear(s.logs.placing[len(kept):])
	s.logs.placing = kept
}
