package applications

import (
	"fmt"
	"slices"
	"sync"
)

// The checks that a case can fail.
const (
	lost        = "lost"         // a commit or an ack passed unfinished work, or a message was skipped
	falseCommit = "false-commit" // a commit succeeded, but didn't store what it covered
	repeated    = "repeated"     // finished work was done again without a good reason
	stalled     = "stalled"      // work didn't resume, or the program didn't exit, in time
	silent      = "silent"       // the program didn't report a fault
	exitStatus  = "exit-status"  // the program gave up, but exited with status 0
	smallBatch  = "small-batch"  // a backlog didn't arrive in batches
	notLive     = "not-live"     // a live-only reader got old messages
)

var allChecks = []string{lost, falseCommit, repeated, stalled, silent, exitStatus, smallBatch, notLive}

// violation is a failed check.
type violation struct{ check, text string }

func (v violation) Error() string { return v.check + ": " + v.text }

// messageID is a message's position. Its value has the same ID as text.
type messageID struct {
	partition uint32
	offset    int64
}

func (id messageID) String() string { return fmt.Sprintf("m%d-%d", id.partition, id.offset) }

// message records the work on one message. Work is finished when the sink has reported success,
// not when the message is delivered.
type message struct {
	id        messageID
	starts    int
	finishes  int
	lastStart *instance
	committed bool // a program's commit of it has succeeded
}

// ledger has every message of a case, and the first violation of each check.
type ledger struct {
	mu         sync.Mutex
	partitions [partitions][]*message
	batchMax   int
	violations []violation
}

// add records the next message of a partition, before it is sent.
func (l *ledger) add(partition uint32) messageID {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := messageID{partition, int64(len(l.partitions[partition]))}
	l.partitions[partition] = append(l.partitions[partition], &message{id: id})
	return id
}

func (l *ledger) has(id messageID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return id.partition < partitions && id.offset < int64(len(l.partitions[id.partition]))
}

func (l *ledger) start(by *instance, ids []messageID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batchMax = max(l.batchMax, len(ids))
	for _, id := range ids {
		m := l.partitions[id.partition][id.offset]
		if m.committed {
			l.violateLocked(falseCommit, "%s was delivered again after its commit had succeeded", id)
		}
		m.starts++
		m.lastStart = by
	}
}

func (l *ledger) finish(ids []messageID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		l.partitions[id.partition][id.offset].finishes++
	}
}

// commit records that a program's commit of some messages has succeeded.
func (l *ledger) commit(by *instance, ids []messageID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		m := l.partitions[id.partition][id.offset]
		m.committed = true
		if m.lastStart != by {
			l.violateLocked(falseCommit, "%s committed %s without an error, although %s had taken it over", by, id, m.lastStart)
		}
	}
}

// checkStored compares the ledger with an offset that the broker has stored. All work before that
// offset must be finished. The result says whether the offset is at the partition's end.
func (l *ledger) checkStored(partition uint32, offset int64) (atEnd bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	messages := l.partitions[partition]
	for _, m := range messages {
		if m.id.offset < offset && m.finishes == 0 {
			l.violateLocked(lost, "the group is at offset %d, but the work on %s is not finished", offset, m.id)
		}
	}
	return max(offset, 0) >= int64(len(messages))
}

// find returns the messages for which a condition is true.
func (l *ledger) find(condition func(*message) bool) (ids []messageID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, messages := range l.partitions {
		for _, m := range messages {
			if condition(m) {
				ids = append(ids, m.id)
			}
		}
	}
	return ids
}

func (l *ledger) largestBatch() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.batchMax
}

func (l *ledger) violate(check, format string, arguments ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.violateLocked(check, format, arguments...)
}

func (l *ledger) violateLocked(check, format string, arguments ...any) {
	if !slices.ContainsFunc(l.violations, func(v violation) bool { return v.check == check }) {
		l.violations = append(l.violations, violation{check, fmt.Sprintf(format, arguments...)})
	}
}

func (l *ledger) verdict() []violation {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.violations)
}
