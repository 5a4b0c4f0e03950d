package archive

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Host is the partition's queue groups, as its archiver sees them.
type Host interface {
	// Archiver returns the partition's archiver, creating it if needed.
	Archiver() *Archiver
	// View returns the metadata, or nil if there is none yet.
	View() core.View
	GroupCount() int
	GroupAt(i int) Group
	// CheckRequeueRoom returns an error if appending a batch could make retention.bytes delete unfinished jobs.
	CheckRequeueRoom(batch proto.Batch) *proto.Error
}

// Group is a queue group in one partition.
type Group interface {
	Name() string
	State() *GroupState
	// Spans returns where the group's archived jobs are.
	Spans() window.ArchiveSpans
	// High returns the highest offset that the group's windows have reached.
	High() int64
	LevelCount() int
	LevelAt(i int) Level
	// MayNeed reports whether the group has a job at an offset, or has yet to reach it.
	MayNeed(offset int64) bool
	// HasRoom reports whether the group's windows may grow by some bytes.
	HasRoom(growth int) bool
	// StoreAtomically writes ops that add at most growth bytes to the windows, and calls done once they are applied.
	StoreAtomically(ops []window.Op, growth int, done func(*proto.Error))
}

// Level is one priority level of a Group.
type Level interface {
	Number() uint8
	State() *LevelState
	Window() *window.Window
	// Capacity returns how many more unfinished jobs the window may have.
	Capacity() int
	// Discard settles the dead jobs in [from, next).
	Discard(from, next int64)
}

// groups iterates over the host's groups.
func (a *Archiver) groups(yield func(Group) bool) {
	for i := range a.host.GroupCount() {
		if !yield(a.host.GroupAt(i)) {
			return
		}
	}
}

// findGroup returns the first group that matches, or nil.
func (a *Archiver) findGroup(matches func(Group) bool) Group {
	for q := range a.groups {
		if matches(q) {
			return q
		}
	}
	return nil
}
