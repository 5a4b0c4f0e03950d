package archive

import "github.com/pulsemq/pulsemq/proto"

// The host keeps these types in its shards, groups and levels. Their zero values are ready to use.

// Shard is the state that a shard's archivers share.
type Shard struct {
	running  int        // archivers that are running a task
	keyScans []*keyScan // those that continue in the next RunKeyScans; at most one for each archiver
}

// GroupState is the archiver's state for a Group.
type GroupState struct {
	resets  int  // how often its windows have been reset or deleted
	storing bool // ops in flight change its spans
	listed  jobList
}

// Reset is called after the group's windows have been reset or deleted. The group's tasks fail at their next step.
func (s *GroupState) Reset() {
	s.resets++
	s.listed = jobList{}
}

// Storing reports whether ops in flight change the group's spans.
func (s *GroupState) Storing() bool { return s.storing }

// Listed returns the first ranges of the group's archived jobs, as far as they have been read.
func (s *GroupState) Listed() []proto.QueuePlace { return s.listed.shown }

// MemoryBytes returns the memory that the list of jobs uses.
func (s *GroupState) MemoryBytes() int { return s.listed.memory }

// LevelState is what the archiver has learned about the dead jobs in a Level's window.
type LevelState struct {
	appendTime int64 // of the job at offset; 0 if it is unknown
	offset     int64
	stuckBelow int64 // earlier jobs could not be copied
	stuckUntil int64 // when to try them again; monotonic
}
