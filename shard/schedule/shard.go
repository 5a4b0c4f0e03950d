package schedule

import "github.com/pulsemq/pulsemq/core"

// Totals are those of a shard since its start.
type Totals struct {
	ScheduledDelivered uint64 `metric:"pulsemq_scheduled_delivered_total Scheduled and recurring messages that have reached their topics."`
	ScheduledRewritten uint64 `metric:"pulsemq_scheduled_rewritten_bytes_total Bytes of waiting messages that were written again, to sort them or to free space."`
	ScheduledDamages   uint64 `metric:"pulsemq_scheduled_damages_total Reads of waiting messages that met damage which no replica could replace."`
}

// Stats say what waits in a schedule topic.
type Stats struct {
	Topic     string // that it waits for
	Messages  int64  `topic:"pulsemq_scheduled_messages Messages that wait for their times; cancelled ones count until they are removed."`
	Bytes     int64  `topic:"pulsemq_scheduled_bytes About what the messages take that wait for their times."`
	LateNanos int64  `topic:"pulsemq_scheduled_late_seconds For how long the oldest message has been due that is not in its topic yet."`
	Cancels   int    `topic:"pulsemq_scheduled_cancels_pending Cancelled keys and ids whose messages are not yet removed."`
	Schedules int    `topic:"pulsemq_schedules Recurring schedules."`

	MemoryBytes int64 `topic:"pulsemq_scheduled_memory_bytes Memory that waiting messages take while they are sorted or read."`
}

// Shard is what the schedulers of a shard share.
type Shard struct {
	Counts        Totals
	runnable      core.Queue[*task]
	memtableBytes int64
	blocks        blockCount
}

// blockCount is how many cursors there are, and what they hold.
type blockCount struct{ cursors, bytes int64 }

// Run gives each scheduler that has something to do one step.
func (s *Shard) Run() {
	for n := s.runnable.Len(); n > 0; n-- {
		t := s.runnable.Pop()
		if t.runnable = false; !t.ended {
			t.step()
		}
	}
}

// Busy says whether one waits for its step.
func (s *Shard) Busy() bool { return s.runnable.Len() > 0 }

// task is a scheduler's place in the turns of its shard.
type task struct {
	shared          *Shard
	step            func()
	runnable, ended bool
}

// wake asks for a step.
func (t *task) wake() {
	if !t.runnable && !t.ended {
		t.runnable = true
		t.shared.runnable.Push(t)
	}
}

// Expire is the end of a wait.
func (t *task) Expire() { t.wake() }
