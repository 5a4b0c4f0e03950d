package group

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Shard is a shard's group state. It holds the offsets committed to the shard's partitions. It also
// holds the groups that the shard coordinates through its partitions of core.GroupsTopic.
type Shard struct {
	*port.Shard

	cursorDirty      []*Cursors // with entries for this turn's state frames
	cursorPartitions []*Cursors // partitions that groups read, in order of first use
	cursorPayload    []byte     // payload of one frame; reused

	groupsDirty []*Coordinator    // with records for this turn's frames
	deletions   []*cursorDeletion // that coordinators wait for

	claims   core.Queue[claim] // to be checked
	checking int

	Lag lagPass

	Counts Counters
}

// Counters counts a shard's group activity since startup.
type Counters struct {
	Commits      uint64 `metric:"pulsemq_offset_commits_total Offsets committed by groups."`
	CursorFrames uint64 `metric:"pulsemq_cursor_frames_total Log frames written to store offset commits and changes of partition ownership."`

	Rebalances     uint64 `metric:"pulsemq_group_rebalances_total Completed group rebalances."`
	RebalanceNanos int64  `metric:"pulsemq_group_rebalance_seconds_total Total time spent in group rebalances."`
}

// Busy reports whether there is work for the next turn.
func (m *Shard) Busy() bool { return m.claims.Len() > 0 && m.mayCheck() }

// Idle reports whether nothing is waiting to be appended.
func (m *Shard) Idle() bool { return len(m.groupsDirty)+len(m.cursorDirty) == 0 }
