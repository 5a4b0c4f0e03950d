package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// Scheduler manages the scheduled messages in the partition of a schedule topic.
type Scheduler struct {
	Table     state.Table // the state as of the end of the log
	shared    *Shard
	partition *port.Partition
	engine    *engine // nil until Start; a follower has none
}

// NewScheduler returns a Scheduler for a schedule topic's partition, and nil for any other
// partition. It does not touch shared state.
func (s *Shard) NewScheduler(p *port.Partition) *Scheduler {
	if _, ok := proto.ScheduledFor(p.Topic.Name); !ok {
		return nil
	}
	return &Scheduler{shared: s, partition: p}
}

// Start starts the engine. All frames applied to the table must be committed.
func (s *Scheduler) Start() { s.engine = newEngine(s.shared, s.partition, &s.Table) }

// Admit validates a batch of scheduled messages before it is appended, and converts it to its
// stored form.
func (s *Scheduler) Admit(batch proto.Batch) *proto.Error {
	if !batch.HasAttributes() {
		return errScheduleTopic
	}
	batch.MarkStored()
	return s.engine.intake.admit(batch)
}

// Receive handles a request other than a produce or a read. If it returns an error, the caller must
// respond to the request.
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

// errScheduleTopic rejects requests that only ordinary topics accept.
var errScheduleTopic = &proto.Error{Code: proto.CodeInvalidRequest,
	Text: "this internal topic accepts only scheduled messages; it does not support other messages, groups or trimming"}

// Advance processes newly committed entries.
func (s *Scheduler) Advance() {
	if s.engine == nil {
		return
	}
	s.engine.commit(s.partition.Replica.CommittedIndex(core.DurabilitySync))
	s.engine.wake()
}

// RollBack restarts from the part of the log that survived a failed write on a single broker.
func (s *Scheduler) RollBack(err *proto.Error) {
	e, stopped := s.engine, s.engine.ended
	e.commit(s.partition.Replica.LastIndex())
	e.end(err)
	s.Table = *e.committed
	if s.Start(); stopped {
		s.End(err)
	}
}

// End stops the engine and fails its pending requests.
func (s *Scheduler) End(err *proto.Error) {
	if s.engine != nil {
		s.engine.end(err)
	}
}

// Stats returns metrics about the pending messages.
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
