package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Shard is what a shard does for groups: it keeps what they commit to its partitions, and those
// that its partitions of core.GroupsTopic coordinate.
type Shard struct {
	*port.Shard

	cursorDirty      []*Cursors // with entries for this turn's cursor frames
	cursorPartitions []*Cursors // that groups read, in the order in which they began
	cursorPayload    []byte     // of one frame, used again

	groupsDirty []*Coordinator    // with records for this turn's frames
	deletions   []*cursorDeletion // that coordinators wait for

	claims   core.Queue[claim] // to be checked
	checking int

	Lag lagPass

	Counts Counters
}

// Counters are what a shard has done for groups since its start.
type Counters struct {
	Commits      uint64 `metric:"pulsemq_offset_commits_total Offsets committed by groups."`
	CursorFrames uint64 `metric:"pulsemq_cursor_frames_total Log frames written to store offset commits and changes of partition ownership."`

	Rebalances     uint64 `metric:"pulsemq_group_rebalances_total Completed group rebalances."`
	RebalanceNanos int64  `metric:"pulsemq_group_rebalance_seconds_total Total time spent in group rebalances."`
}

// Busy says that there is something for the next turn.
func (m *Shard) Busy() bool { return m.claims.Len() > 0 && m.mayCheck() }

// Quiet says that nothing waits for the store to take it.
func (m *Shard) Quiet() bool { return len(m.groupsDirty)+len(m.cursorDirty) == 0 }

// Drop forgets what a deleted partition kept.
func (m *Shard) Drop(cs *Cursors) {
	if i := slices.Index(m.cursorPartitions, cs); cs != nil && i >= 0 {
		m.cursorPartitions = slices.Delete(m.cursorPartitions, i, i+1)
		m.Lag.dropped(i)
	}
}
