package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// Scheduler lives on the partition of a schedule topic.
type Scheduler struct {
	Table     state.Table // at the log's end
	shared    *Shard
	partition *port.Partition
	engine    *engine // nil until Start; a follower has none
}

// NewScheduler returns nil for a partition of any other topic. It touches nothing that is shared.
func (s *Shard) NewScheduler(p *port.Partition) *Scheduler {
	if _, ok := proto.ScheduledFor(p.Topic.Name); !ok {
		return nil
	}
	return &Scheduler{shared: s, partition: p}
}

// Start begins to serve, from a table whose frames are all committed.
func (s *Scheduler) Start() { s.engine = newEngine(s.shared, s.partition, &s.Table) }

// Admit checks a batch of scheduled messages that is about to be appended, and gives it its stored
// form.
func (s *Scheduler) Admit(batch proto.Batch) *proto.Error {
	if !batch.HasAttributes() {
		return errScheduleTopic
	}
	batch.MarkStored()
	return s.engine.intake.admit(batch)
}

// Receive takes a request that is neither a produce nor a read. After an error it is still the
// caller's.
func (s *Scheduler) Receive(r *mail.Request) *proto.Error {
	switch body := r.Body.(type) {
	case *proto.CancelScheduledRequest:
		if body.All {
			return cancelAll(s.engine.writer, r, body.Matches)
		}
		return cancel(s.engine.writer, r, body.Matches)
	case *proto.AlterScheduleRequest:
		return alter(s.engine.writer, *r, body)
	case *proto.DescribeScheduledRequest:
		return s.engine.lister.describe(r, body)
	}
	return errScheduleTopic
}

// errScheduleTopic refuses what only other topics take.
var errScheduleTopic = &proto.Error{Code: proto.CodeInvalidRequest,
	Text: "this internal topic accepts only scheduled messages; it does not support other messages, groups or trimming"}

// Advance goes on with what the log has committed.
func (s *Scheduler) Advance() {
	if s.engine == nil {
		return
	}
	s.engine.commit(s.partition.Replica.CommittedIndex(core.DurabilitySync))
	s.engine.wake()
}

// RollBack starts again from what a single broker's failed write has left of the log.
func (s *Scheduler) RollBack(err *proto.Error) {
	e, stopped := s.engine, s.engine.ended
	e.commit(s.partition.Replica.LastIndex())
	e.end(err)
	s.Table = *e.committed
	if s.Start(); stopped {
		s.End(err)
	}
}

// End serves no more.
func (s *Scheduler) End(err *proto.Error) {
	if s.engine != nil {
		s.engine.end(err)
	}
}

// Stats says what waits.
func (s *Scheduler) Stats() Stats {
	stats := Stats{Cancels: s.Table.Cancels.Len(), Schedules: len(s.Table.Schedules)}
	stats.Topic, _ = proto.ScheduledFor(s.partition.Topic.Name)
	if s.engine == nil {
		return stats
	}
	stats.Messages, stats.Bytes = s.engine.lister.waiting()
	stats.MemoryBytes = s.engine.intake.memtable.bytes + s.engine.blocks.held.bytes
	now := s.partition.Shard.WallMillis()
	oldest := min(now, s.engine.releaser.next)
	for _, staged := range s.Table.Outbox {
		oldest = min(oldest, staged.Due)
	}
	for _, recurring := range s.Table.Schedules {
		oldest = min(oldest, recurring.Message.DueMs)
	}
	stats.LateNanos = (now - oldest) * int64(time.Millisecond)
	return stats
}
