package segment

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// This file keeps recovery within Options.RecoveryBytes. Recovery lists every frame that it replays, so
// its memory depends on the number of frames, not on their size. Half of the memory is for the journal,
// which is recycled early if it has many small frames. The other half is for the logs that are being
// opened, each of which writes a state file early. See ADR 10.

// These estimate the heap that recovery needs, including the spare capacity of slices.
const (
	journalFrameCost = 128
	journalGroupCost = 640
	logFrameCost     = 256
)

// replayBytesMax returns the memory for replaying the journal.
func (j *journal) replayBytesMax() int64 { return j.options.RecoveryBytes / 2 }

// replayBytes returns the memory that a replay of the journal would need now.
func (j *journal) replayBytes() (bytes int64) {
	for _, f := range j.live {
		bytes += f.replayBytes
	}
	return bytes
}

// awaitsRecycling reports whether new frames must wait until the oldest file has been recycled.
func (j *journal) awaitsRecycling() bool {
	return j.recycler.file != nil && j.replayBytes() > j.replayBytesMax()
}

// framesDue reports whether a log has so many frames after its newest state file that they would take half
// of the memory for opening logs.
func (s *snapshots) framesDue(l *Log) bool {
	return l.index > l.states.index && int64(l.index-l.states.index) >= s.options.RecoveryBytes/4/logFrameCost
}

// scanBudget is the memory that is left for the logs that are being opened together. Their scans run
// concurrently.
type scanBudget struct{ left atomic.Int64 }

// take reports whether there is room for a log's frames. A nil budget always has room.
func (b *scanBudget) take(bytes int) bool {
	if b == nil || b.left.Add(-int64(bytes)) >= 0 {
		return true
	}
	b.left.Add(int64(bytes))
	return false
}

// expectedFrames estimates how many frames the scan of the log's segments will find. Their list then doesn't
// have to grow, and a log that doesn't fit in memory is postponed before it is read.
func (r *recovery) expectedFrames() int {
	last := r.durable
	if n := len(r.journal.Frames); n > 0 {
		last = max(last, r.journal.Frames[n-1].Index)
	}
	if last <= r.log.index || len(r.log.segments) == 0 {
		return 0
	}
	return int(min(last-r.log.index, core.Index(r.store.options.RecoveryBytes/4/logFrameCost)))
}

// charge reports whether there is room for one more scanned frame.
func (r *recovery) charge(f *recoveredFrame) bool {
	if len(r.frames) < r.reserved {
		return r.budget.take(len(f.excerpt))
	}
	return r.budget.take(logFrameCost + len(f.excerpt))
}
