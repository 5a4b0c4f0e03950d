package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
)

// When writeback falls behind, the pressure rises and it gets more of the disk. If that is not enough,
// the disk is overloaded, and the logs with the most unwritten data stop accepting appends first.

// overloadPressure is the pressure from which producers are slowed.
const overloadPressure = 0.5

// backlogPressure lets most backlogs go to the disk in one piece, like the commits that they replace.
const backlogPressure = 0.25

// pressure returns how close the shard is to stalling for lack of journal space or memory.
func (s *Store) pressure() background.Pressure {
	if s.stopping || s.full {
		return 1
	}
	j, cache := s.journal, s.options.CacheBytes
	p := background.Ramp(s.tails.cache.budgeted(), cache, 2*cache)
	// Full groups mean that the disk is saturated. Small pieces would then only cost throughput.
	p = max(p, overloadPressure*background.Ramp(int64(j.groupBytes), directBytesMin, core.JournalGroupBytesMax/2))
	if w := &s.logs.writeback; w.waiting.Len() > 0 {
		// A backlog alone stalls nobody. It raises the pressure early, so that little is needed.
		lag := int64(s.stats.JournalBytes - (*w.waiting.Front()).writing.queuedAt)
		p = max(p, overloadPressure*background.Ramp(lag, 0, j.current.bytes*int64(j.dataDir.JournalFiles)/8))
	}
	if j.recycler.file != nil {
		p = max(p, j.spacePressure(), background.Ramp(j.replayBytes(), j.replayBytesMax()/4*3, j.replayBytesMax()))
	}
	return p
}

// spacePressure rises while the journal uses up its last two files.
func (j *journal) spacePressure() background.Pressure {
	file := j.current.bytes
	room := int64(len(j.free)+1)*file - j.position - j.reserveBytes()
	return 1 - background.Ramp(room, j.groupBytesMax(), 2*file-j.reserveBytes())
}

// logPressure returns how close a log is to its own limit of unwritten small batches.
func (s *environment) logPressure(l *Log) background.Pressure {
	if c := l.chunks.last(); c == nil || c.direct {
		return 0
	}
	if l.writesBacklog() {
		return backlogPressure
	}
	return background.Ramp(l.dirtyBytes, min(2*s.options.FlushBytes, logDirtyBytesMax/2), logDirtyBytesMax/4*3)
}

// overloads reports whether a log must wait for its segment writes, to leave the rest of the journal
// and the cache to lighter producers. Its limit falls as the pressure rises.
func (s *Store) overloads(l *Log) bool {
	if s.queue.Pressure <= overloadPressure || !s.paced() {
		return false
	}
	if s.full || l.writing.createFailed || l.writing.retryAt != 0 { // waiting wouldn't help
		return false
	}
	if p := s.pressure(); float64(l.dirtyBytes) < logDirtyBytesMax/min(4*(p-overloadPressure), 1).Scale() {
		return false
	}
	s.logs.requestFlush(l, l.index)
	return true
}
