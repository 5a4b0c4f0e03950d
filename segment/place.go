package segment

const (
	// directFilesMax is how many partitions of one turn may write large batches to
	// their segments. Above it one sync of the journal is cheaper than one of each
	// file, and the batches reach their segments later without a sync of their own.
	directFilesMax = 8

	// directBytesMin is from how much of one partition and turn on its batches go to
	// the segment however many files that syncs: writing them twice costs more than
	// the sync, and the syncs of many files run side by side.
	directBytesMin = 192 << 10
)

// placeDirect decides for this turn's large batches between the journal and
// their segments, by how many files a direct write would sync.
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
		ready := l.largeBytes == 0 || l.segmentReady() || s.behind(l)
		if !ready { // its file is begun, and until it is there the journal takes what comes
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
