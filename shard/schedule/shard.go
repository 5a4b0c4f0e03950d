package schedule

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Totals are a shard's counters since startup.
type Totals struct {
	ScheduledDelivered   uint64 `metric:"pulsemq_scheduled_delivered_total Scheduled and recurring messages delivered to their topics."`
	ScheduledRewritten   uint64 `metric:"pulsemq_scheduled_rewritten_bytes_total Bytes of pending scheduled messages that were rewritten to sort them or to free space."`
	ScheduledCorruptions uint64 `metric:"pulsemq_scheduled_damages_total Reads of pending scheduled messages that found corruption that no replica could repair."`
}

// Stats describes the pending messages in a schedule topic.
type Stats struct {
	Topic     string // the destination topic
	Messages  int64  `topic:"pulsemq_scheduled_messages Scheduled messages waiting for their delivery time. Canceled messages count until they are removed."`
	Bytes     int64  `topic:"pulsemq_scheduled_bytes Approximate size of the pending scheduled messages."`
	LateNanos int64  `topic:"pulsemq_scheduled_late_seconds How long the oldest undelivered scheduled message is overdue."`
	Cancels   int    `topic:"pulsemq_scheduled_cancels_pending Canceled keys and IDs whose messages have not been removed yet."`
	Schedules int    `topic:"pulsemq_schedules Recurring schedules."`

	MemoryBytes int64 `topic:"pulsemq_scheduled_memory_bytes Memory used to sort and read pending scheduled messages."`

	// Creators and Policy let another thread check the permissions behind the running schedules.
	Creators []Creator
	Policy   *access.Policy
}

// Creator is a cron schedule's name, and the identity that access.Policy.Creator encoded for it.
type Creator struct{ Schedule, Identity string }

// Shard is the state shared by a shard's schedulers.
type Shard struct {
	*port.Shard
	Counts        Totals
	runnable      core.Queue[*task]
	memtableBytes int64
	blocks        blockCount
	shortUntil    int64 // until this monotonic time, a delivery is waiting for memory
}

// blockCount is a number of cursors and the memory that they hold.
type blockCount struct{ cursors, bytes int64 }

// Run gives each scheduler that has something to do one step. If the time slice ends first, the others
// are first in the next turn.
func (s *Shard) Run() {
	if !s.Busy() {
		return
	}
	slice := s.BeginSlice(port.ForegroundSlice)
	for n := s.runnable.Len(); n > 0; n-- {
		t := s.runnable.Pop()
		if t.runnable = false; !t.ended {
			t.step()
		}
		if slice.Over() {
			return
		}
	}
}

// Busy reports whether any scheduler is waiting to run.
func (s *Shard) Busy() bool { return s.runnable.Len() > 0 }

// task is a scheduler's entry in its shard's run queue.
type task struct {
	shared          *Shard
	step            func()
	runnable, ended bool
}

// wake schedules a step.
func (t *task) wake() {
	if !t.runnable && !t.ended {
		t.runnable = true
		t.shared.runnable.Push(t)
	}
}

// Expire schedules a step when the timer fires.
func (t *task) Expire() { t.wake() }
