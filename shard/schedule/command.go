package schedule

import (
	"bytes"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/cron"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// What clients change: CANCEL_SCHEDULED and ALTER_SCHEDULE.

var (
	errRequests = port.Overloaded("too many requests wait for the topic's scheduled messages")
	errCancels  = port.Overloaded("the messages of earlier cancels are still being removed")
	errEnded    = &proto.Error{Code: proto.CodeNotLeader,
		Text: "the leader of the schedule topic has changed; try again"}
)

func cancel(w *writer, r *mail.Request, matches []proto.ScheduledMatch) *proto.Error {
	size, empty := 0, len(matches) == 0
	for _, m := range matches {
		size, empty = size+len(m.Value), empty || len(m.Value) == 0
	}
	if empty || len(matches) > proto.CancelMatchesMax || size > proto.CancelBytesMax {
		return proto.CodeInvalidRequest.Errorf("%d keys and ids of %d bytes: allowed are 1 to %d, none empty, of %d bytes together",
			len(matches), size, proto.CancelMatchesMax, proto.CancelBytesMax)
	}
	if w.table.Cancels.Bytes+size+len(matches)*state.CancelBytesExtra > cancelBytesMax {
		return errCancels
	}
	var ops state.Ops
	for _, m := range matches {
		ops.Cancel(m, w.Replica.LogEndOffset())
	}
	return submit(w, r, ops, &proto.CancelScheduledResponse{})
}

func alter(w *writer, r mail.Request, body *proto.AlterScheduleRequest) *proto.Error {
	s := body.Schedule
	if len(s.Name) > scheduleNameBytesMax || core.TopicNameProblem(s.Name) != "" {
		return proto.CodeInvalidRequest.Errorf("schedule name %s: allowed is what a topic may be named, 1 to %d characters of A-Z a-z 0-9 . _ -",
			core.Quote(s.Name), scheduleNameBytesMax)
	}
	if body.Remove {
		var ops state.Ops
		ops.Set(proto.RecurringSchedule{Name: s.Name}, true)
		return submit(w, &r, ops,
			&proto.AlterScheduleResponse{Existed: w.table.Schedule(s.Name) != nil, NextDueMs: -1})
	}
	job := &parseJob{text: s.Cron, zone: s.TimeZone, done: func(e *cron.Expression, err error) {
		refused := errEnded
		if err != nil {
			refused = proto.CodeInvalidRequest.Errorf("%v", err)
		} else if !w.ended {
			refused = set(w, &r, s, e)
		}
		if refused != nil {
			w.Shard.Refuse(&r, refused)
		}
	}}
	if !w.Shard.Ports.Workers.Submit(job) {
		return errRequests
	}
	return nil
}

func set(w *writer, r *mail.Request, s proto.RecurringSchedule, e *cron.Expression) *proto.Error {
	if err := checkSchedule(&s, w.target()); err != nil {
		return err
	}
	old := w.table.Schedule(s.Name)
	s.Message.DueMs = e.Next(w.Shard.WallMillis())
	if old != nil && old.Cron == s.Cron && old.TimeZone == s.TimeZone {
		s.Message.DueMs = old.Message.DueMs
	}
	var ops state.Ops
	ops.Set(s, false)
	count, size := 1, len(ops)
	for _, other := range w.table.Schedules {
		if other != old {
			count, size = count+1, size+other.Bytes
		}
	}
	if count > schedulesMax || size > schedulesBytesMax {
		return proto.CodeInvalidRequest.Errorf("the topic would have %d recurring schedules of %d bytes; allowed are %d of %d together: delete some",
			count, size, schedulesMax, schedulesBytesMax)
	}
	return submit(w, r, ops,
		&proto.AlterScheduleResponse{Existed: old != nil, NextDueMs: s.Message.DueMs})
}

func checkSchedule(s *proto.RecurringSchedule, target *core.Topic) *proto.Error {
	if target == nil {
		return errEnded
	}
	if !s.CatchUp.Valid() {
		return proto.CodeInvalidRequest.Errorf("catch_up %d: allowed are 0 (latest), 1 (all) and 2 (none)",
			uint8(s.CatchUp))
	}
	for _, h := range s.Message.Headers {
		if bytes.HasPrefix(h.Key, []byte("mq-")) && string(h.Key) != proto.HeaderPriority {
			return proto.CodeInvalidRequest.Errorf("header %s: of the names that begin with mq- a schedule may have %s",
				core.Quote(string(h.Key)), proto.HeaderPriority)
		}
	}
	c := occurrence(s, 0)
	if _, err := proto.AttributesOf(c.Headers); err != nil {
		return proto.AsError(err)
	}
	return deliverable(c, target, scheduleBytesMax)
}

// submit writes ops, and has the request answered when they are committed.
func submit(w *writer, r *mail.Request, ops state.Ops, response proto.Message) *proto.Error {
	if w.frames.Len() >= requestsMax {
		return errRequests
	}
	waiting := &request{response: response}
	if err := w.appendOps(ops, waiting); err != nil {
		return port.StorageError(err)
	}
	w.Shard.Await(&waiting.RequestTimeout, r)
	return nil
}
