package queue

import (
	"fmt"

	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
)

// Shard holds a shard's state for queue groups.
type Shard struct {
	*port.Shard

	Leasable          push.RunQueue // groups with waiting workers, and possibly records
	deadLetterWriters deadLetterWriters
	ackWait           ackWait
	deferral          port.Deferral // of acks that nobody waits for

	dirty         []*Partition           // that have dirty groups
	appended      []*Partition           // whose newest jobs have not been offered to their groups
	partitions    []*Partition           // that have had a group, in order of first use
	limiters      map[string]*limiter    // for the groups with limits that this shard coordinates
	turns         map[string]grantedTurn // for the groups that this shard coordinates
	settingsEpoch uint64                 // the metadata epoch that RefreshSettings last saw
	unrefreshed   int                    // the partitions that are left in refreshNext's pass, including the current one
	refreshDue    bool                   // another pass must follow

	counters []*gapCounter // those of filtered groups that have more to read; the first is reading

	jobs          int // unfinished jobs in all windows
	publishedJobs int // see PublishJobs

	archivers archive.Shard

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
	m.archivers.RunKeyScans()
	m.RunDeadLetterWriters()
}

// Check returns an error if a cached total is wrong. It is slow, and meant for tests.
func (m *Shard) Check() error {
	for _, p := range m.partitions {
		if err := p.Offsets.Table.CheckQueues(); err != nil {
			return err
		}
		memory := 0
		for _, q := range p.list {
			memory += q.notedMemory
		}
		if memory != p.notedMemory {
			return fmt.Errorf("partition %d counts %d bytes for its queue groups, want %d", p.ID, p.notedMemory, memory)
		}
	}
	return nil
}

// Busy reports whether there is work for the next turn.
func (m *Shard) Busy() bool { return m.Leasable.Len() > 0 || m.deadLetterWriters.ready() }

// Idle reports whether no ops are waiting to be written.
func (m *Shard) Idle() bool { return len(m.dirty) == 0 }
