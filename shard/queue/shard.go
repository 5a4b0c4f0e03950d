package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/push"
)

// Shard holds a shard's state for queue groups.
type Shard struct {
	*port.Shard

	Leasable          push.RunQueue // groups with waiting workers, and possibly records
	deadLetterWriters deadLetterWriters
	ackWait           ackWait

	dirty         []*Partition           // that have dirty groups
	appended      []*Partition           // whose newest jobs have not been offered to their groups
	partitions    []*Partition           // that have had a group, in order of first use
	limiters      map[string]*limiter    // for the groups with limits that this shard coordinates
	turns         map[string]grantedTurn // for the groups that this shard coordinates
	settingsEpoch uint64                 // the metadata epoch of the groups' current settings
	level         core.Level             // the feature level at that epoch

	counters []*gapCounter // those of filtered groups that have more to read; the first is reading

	jobs      int // unfinished jobs in all windows
	archivers int // those that are running a task

	keyChecks []*keyCheck // those that continue in the next RunSenders; at most one for each archiver

	Counts      progress.QueueCounts
	DeadLetters DeadLetters
}

// DeadLetters counts writes to dead-letter topics.
type DeadLetters struct {
	DeadLettersStored  uint64 `metric:"pulsemq_dead_letters_total Messages stored in dead-letter topics."`
	DeadLetterFailures uint64 `metric:"pulsemq_dead_letter_failures_total Failed attempts to write to a dead-letter topic. The broker retries them."`
}

// RunSenders runs the work that sends messages to partitions.
func (m *Shard) RunSenders() {
	m.runKeyChecks()
	m.RunDeadLetterWriters()
}

// Busy reports whether there is work for the next turn.
func (m *Shard) Busy() bool { return m.Leasable.Len() > 0 || m.deadLetterWriters.ready() }

// Idle reports whether no ops are waiting to be written.
func (m *Shard) Idle() bool { return len(m.dirty) == 0 }
