package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// Scheduler is the port.Part that manages the messages in the partition of a schedule topic.
type Scheduler struct {
	Table     state.Table
	shared    *Shard
	partition *port.Partition
	engine    *engine // nil until Start; a follower has none
}

// NewScheduler returns the Scheduler of a schedule topic's partition.
func (s *Shard) NewScheduler(p *port.Partition) *Scheduler {
	return &Scheduler{shared: s, partition: p}
}

// Replay applies a frame's ops.
func (s *Scheduler) Replay(_ *format.FrameHeader, ops []byte) error { return s.Table.Apply(ops) }

// AppendState appends the ops that rebuild the table.
func (s *Scheduler) AppendState(b []byte) []byte { return s.Table.Snapshot(b) }

// Restore applies the output of AppendState.
func (s *Scheduler) Restore(state []byte) error { return s.Table.Apply(state) }

// Start starts the engine. All frames applied to the table must be committed.
func (s *Scheduler) Start() { s.engine = newEngine(s.shared, s.partition, &s.Table) }

// AdmitBatch validates a batch of scheduled messages before it is appended, and converts it to
// its stored form.
func (s *Scheduler) AdmitBatch(batch proto.Batch, _ *port.Batch) *proto.Error {
	if !batch.HasAttributes() {
		return ErrScheduleTopic
	}
	batch.MarkStored()
	return s.engine.intake.admit(batch)
}

// Receive handles a command about scheduled messages.
func (s *Scheduler) Receive(r mail.Request) {
	if err := s.receive(&r); err != nil {
		s.partition.Shard.Reject(&r, err)
	}
}

func (s *Scheduler) receive(r *mail.Request) *proto.Error {
	switch body := r.Body.(type) {
	case *proto.CancelScheduledRequest:
		if err := s.engine.importer.checkCancel(); err != nil {
			return err
		}
		if body.Deliver != nil || body.One != nil {
			return s.engine.lister.findEarly(r, body)
		}
		if body.All {
			return cancelAll(s.engine.writer, r, body.Matches)
		}
		return cancel(s.engine.writer, r, body.Matches)
	case *proto.AlterScheduleRequest:
		return alter(s.engine.writer, *r, body)
	case *proto.ExportScheduledRequest:
		return s.engine.lister.export(r, body)
	case *proto.ImportScheduledRequest:
		return s.receiveImport(r, body)
	case *proto.DescribeScheduledRequest:
		return s.engine.lister.describe(r, body)
	}
	return ErrScheduleTopic
}

func (s *Scheduler) receiveImport(r *mail.Request, body *proto.ImportScheduledRequest) *proto.Error {
	if body.SourceID != (core.TopicID{}) && (s.engine.importer.hasOwnMessages() || s.engine.importer.getsFirstSource(body.SourceID)) {
		if err := s.engine.importer.dropOwnMessages(body.SourceID); err != nil {
			return err
		}
		s.engine.end(errEnded)
		s.Start()
	}
	return s.engine.importer.receive(r, body)
}

// ErrScheduleTopic rejects requests that only ordinary topics accept.
var ErrScheduleTopic = &proto.Error{Code: proto.CodeInvalidRequest,
	Text: "this internal topic accepts only scheduled messages; it does not support other messages, groups or trimming"}

// LogAdvanced lets the engine process newly committed entries.
func (s *Scheduler) LogAdvanced() {
	if s.engine != nil { // a follower that serves reads has none
		s.engine.wake()
	}
}

// Stop stops the engine and fails its pending requests.
func (s *Scheduler) Stop(err *proto.Error) {
	if s.engine != nil {
		s.engine.end(err)
	}
}

// Undelivered returns an upper bound for the delayed messages that have not reached their topic. It leaves out the
// future runs of recurring schedules. known is false until the engine has read enough of the log.
func (s *Scheduler) Undelivered() (count int64, known bool) {
	e := s.engine
	if e == nil || !e.intake.recovered() {
		return 0, false
	}
	e.lister.dropCanceled()
	count, _ = e.lister.waiting()
	for _, staged := range s.Table.Outbox {
		count += staged.Count
	}
	return count, count > 0 || !e.intake.hasUnread(e.HighWatermark())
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
	if target := s.engine.target(); s.Table.Standby() || target != nil && target.Config.Mirror { // its messages are not late
		return stats
	}
	for _, schedule := range s.Table.Schedules {
		if schedule.Creator != "" {
			stats.Creators = append(stats.Creators, Creator{schedule.Name, schedule.Creator})
		}
	}
	if stats.Creators != nil {
		stats.Policy = access.Of(s.partition.Shard.Ports.View())
	}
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
