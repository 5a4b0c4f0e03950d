package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
)

// Writeback moves data that the journal has made durable to its segment. Evenly loaded logs would all
// reach Options.FlushBytes together, and all need a flush when a journal file is recycled. The store
// therefore writes them back ahead of time, round-robin, at the pace at which the journal fills.

const (
	// writebackVisitsMax limits the logs that the rotation visits in one turn.
	writebackVisitsMax = 64

	// Fewer logs than rotationLogsMin can't cause a burst, so they wait for Options.FlushBytes.
	rotationLogsMin = 4

	// writebacksMax limits the logs that are written back at the same time.
	writebacksMax = 128

	// writebackOpensMax limits how many of them open their segment at a time.
	writebackOpensMax = 4
)

// writeback decides when each log is written back.
type writeback struct {
	rotation core.Queue[*Log] // logs with frames in the journal, by their last visit
	drops    int              // logs in the rotation that were dropped since the last purge
	visits   float64          // that the rotation owes

	waiting core.Queue[*Log] // have a write due, and wait for their turn
	running int
}

// add puts a log into the rotation.
func (w *writeback) add(l *Log) {
	if !l.writing.rotating {
		l.writing.rotating = true
		w.rotation.Push(l)
	}
}

// dropped is called for a log that is gone. The rotation advances only with the journal, so it is purged when dropped
// logs make up a quarter of it.
func (w *writeback) dropped(l *Log) {
	if !l.writing.rotating {
		return
	}
	if w.drops++; w.drops < w.rotation.Len()/4 {
		return
	}
	for range w.rotation.Len() {
		if l := w.rotation.Pop(); l.state != logDropped {
			w.rotation.Push(l)
		}
	}
	w.drops, w.visits = 0, min(w.visits, float64(w.rotation.Len()))
}

// paceWriteback advances the rotation for a group that takes some bytes of the journal. A round ends
// before the logs reach Options.FlushBytes, and before the journal or the cache needs their space.
func (j *journal) paceWriteback(g *journalGroup, bytes, replayBytes int64) {
	w := &j.logs.writeback
	logs := float64(w.rotation.Len())
	rounds := max(float64(bytes)/float64(j.current.bytes*int64(j.dataDir.JournalFiles)/2),
		float64(replayBytes)/float64(j.replayBytesMax()/2+1),
		float64(g.used)/float64(j.options.CacheBytes))
	w.visits = min(w.visits+max(rounds*logs, float64(g.used)/float64(j.options.FlushBytes)), logs)
}

// rotateWriteback makes the visits that the rotation owes. It skips a log with so little data that
// recycling can copy it forward for less than an fsync.
func (s *Store) rotateWriteback() {
	w := &s.logs.writeback
	for n := 0; w.visits >= 1 && n < writebackVisitsMax; n++ {
		little := min(copyForwardBytesMax, s.journal.current.bytes/8/int64(w.rotation.Len()))
		l := w.rotation.Pop()
		w.visits--
		if l.state != logServing || l.placed <= l.sealed.Index {
			l.writing.rotating = false
			continue
		}
		w.rotation.Push(l)
		if s.full || w.rotation.Len() < rotationLogsMin || !s.paced() {
			continue
		}
		if bytes, _ := l.unsealedBytes(l.placed); bytes >= little {
			s.logs.requestFlush(l, l.placed)
		}
	}
}

// writeClass returns Writeback, unless a log has frames that depend on their segment write.
func (l *Log) writeClass() background.Class {
	if l.writesBacklog() {
		return background.Backlog
	}
	if c := l.chunks.last(); max(l.writing.bypassIndex, l.writing.awaitedIndex) > l.sealed.Index ||
		c != nil && c.direct && c.lastIndex > l.placed {
		return background.Produce
	}
	return background.Writeback
}

// mayWriteBack reports whether another log may start its writeback. Logs wait here, not in the disk
// queue, so that they hold no open file and their writes include whatever arrives meanwhile.
func (s *writers) mayWriteBack(p background.Pressure) bool {
	running := s.logs.writeback.running
	if p = max(p, s.queue.Pressure); p >= 1 {
		return true
	}
	if s.paced() {
		return running < writebacksMax && (p > s.queue.Pressure ||
			s.queue.Waiting(background.Writeback) == 0 && s.opening < writebackOpensMax)
	}
	return running < int(p.Scale())
}

// admitWriteback reports whether a log may start its writeback now, and queues it otherwise.
func (s *writers) admitWriteback(l *Log) bool {
	w := &s.logs.writeback
	if s.mayWriteBack(s.logPressure(l)) {
		w.running++
		l.writing.writingBack = true
		return true
	}
	if !l.writing.queued {
		l.writing.queued, l.writing.queuedAt = true, s.stats.JournalBytes
		w.waiting.Push(l)
	}
	return false
}

// startWritebacks starts the logs that have waited longest.
func (s *writers) startWritebacks() {
	for w := &s.logs.writeback; w.waiting.Len() > 0 && s.mayWriteBack(0); {
		l := w.waiting.Pop()
		l.writing.queued = false
		s.startOne(l)
	}
}

// done ends a log's writeback, if it had one.
func (w *writeback) done(l *Log) {
	if l.writing.writingBack {
		l.writing.writingBack = false
		w.running--
	}
}

// journaledChunks returns how many of a log's next n chunks a writeback may include. A segment write
// takes a chunk's remaining frames away from the journal, and their acks would then wait for the disk
// scheduler. Such a chunk is left for a later turn, unless the journal may have no room for it.
func (s *writers) journaledChunks(l *Log, n int) int {
	if s.queue.Pressure >= 1 || l.writeClass() != background.Writeback ||
		!s.paced() {
		return n
	}
	for i := range n {
		c := l.chunks.at(l.issued + i)
		if c.lastIndex <= l.placed || c.level == core.DurabilityNone {
			continue
		}
		if c.state == chunkOpen && c.firstIndex <= l.writing.flushIndex {
			s.tails.closeChunk(c) // or it might always have a new frame
		}
		if i == 0 && c.state != chunkOpen {
			s.logs.kick(l)
		}
		return i
	}
	return n
}
