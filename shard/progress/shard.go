package progress

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Shard holds the progress logs of a shard's partitions.
type Shard struct {
	*port.Shard

	dirty     []*Log            // with entries for this turn's state frames
	logs      []*Log            // of the partitions that groups read, in order of first use
	payload   []byte            // payload of one frame; reused
	deletions []*offsetDeletion // that coordinators wait for

	deferral port.Deferral
	urgent   bool // a pending entry must not be deferred

	claims   core.Queue[claim] // to be checked
	checking int

	expiry expiry

	checkedEpoch uint64 // of the view for which FindAddedPartitions began its last pass
	unchecked    int    // logs that are left in that pass

	Lag    lagPass
	Counts CommitCounts
}

// CommitCounts counts a shard's offset commits since startup.
type CommitCounts struct {
	Commits      uint64 `metric:"pulsemq_offset_commits_total Offsets committed by groups."`
	OffsetFrames uint64 `metric:"pulsemq_cursor_frames_total Log frames written to store offset commits and changes of partition ownership."`
}

// Busy reports whether there is work for the next turn.
func (m *Shard) Busy() bool { return m.claims.Len() > 0 && m.mayCheck() }

// Idle reports whether nothing is waiting to be appended.
func (m *Shard) Idle() bool { return len(m.dirty) == 0 }
