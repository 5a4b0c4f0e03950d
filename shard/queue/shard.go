package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
)

// Shard is what a shard does for queue groups.
type Shard struct {
	*port.Shard

	Leasable          push.Turns // of groups with members that wait, and perhaps records
	deadLetterWriters deadLetterWriters

	body []byte // of one entry of a frame, used again

	partitions []*Partition        // in the order in which they began
	limiters   map[string]*limiter // of the groups with limits that this shard coordinates
	followed   uint64              // the epoch of the metadata that groups have their settings from
	level      core.Level          // and their feature level

	Counts      group.QueueCounts
	DeadLetters DeadLetters
}

// DeadLetters say what became of the records that queue groups gave up.
type DeadLetters struct {
	DeadLettersStored  uint64 `metric:"pulsemq_dead_letters_total Messages stored in dead-letter topics."`
	DeadLetterFailures uint64 `metric:"pulsemq_dead_letter_failures_total Failed attempts to write to a dead-letter topic. The broker retries them."`
}

// Partition is what a partition keeps for its queue groups.
type Partition struct {
	*port.Partition
	shard   *Shard
	Cursors *group.Cursors

	byName  map[string]*queueGroup
	peak    int
	list    []*queueGroup // the same
	dirty   []*queueGroup // with ops for the turn's frame
	settles int           // ranges of SETTLEs that wait
}

// NewPartition begins to keep something for the queue groups of a partition.
func (m *Shard) NewPartition(of *port.Partition, cursors *group.Cursors) *Partition {
	p := &Partition{Partition: of, shard: m, Cursors: cursors}
	cursors.Queues = p
	m.partitions = append(m.partitions, p)
	return p
}

// Busy says that there is something for the next turn.
func (m *Shard) Busy() bool { return m.Leasable.Len() > 0 || m.deadLetterWriters.ready() }

// Drop forgets what a deleted partition kept.
func (m *Shard) Drop(p *Partition) {
	if i := slices.Index(m.partitions, p); p != nil && i >= 0 {
		m.partitions = slices.Delete(m.partitions, i, i+1)
	}
}
