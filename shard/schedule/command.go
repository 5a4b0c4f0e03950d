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

// This file handles the CANCEL_SCHEDULED and ALTER_SCHEDULE requests.

var (
	errRequests = port.Overloaded("too many requests about this topic's scheduled messages are waiting")
	errCancels  = port.Overloaded("earlier cancellations are still being processed")
	errEnded    = &proto.Error{Code: proto.CodeNotLeader,
		Text: "the leader for this topic's scheduled messages has changed; try again"}
)

func cancel(w *writer, r *mail.Request, matches []proto.ScheduledMatch) *proto.Error {
	size, empty := 0, len(matches) == 0
	for _, m := range matches {
		size, empty = size+len(m.Value), empty || len(m.Value) == 0
	}
	if empty || len(matches) > proto.CancelMatchesMax || size > proto.CancelBytesMax {
		return proto.CodeInvalidRequest.Errorf("the cancel request lists %d keys and IDs totaling %d bytes, but it must list 1 to %d non-empty values totaling at most %d bytes",
			len(matches), size, proto.CancelMatchesMax, proto.CancelBytesMax)
	}
	if w.table.Cancels.Bytes+size+len(matches)*state.CancelBytesExtra > cancelBytesMax {
		return errCancels
	}
	if err := w.reserve(len(matches)*cancelMemoryBytes + 2*size); err != nil {
		return err
	}
	var ops state.Ops
	for _, m := range matches {
		ops.Cancel(m, w.Replica.LogEndOffset())
	}
	return submit(w, r, ops, &proto.CancelScheduledResponse{})
}

func cancelAll(w *writer, r *mail.Request, matches []proto.ScheduledMatch) *proto.Error {
	if len(matches) > 0 {
		return proto.CodeInvalidRequest.Errorf("a request to cancel all messages cannot also list keys or IDs (%d given)",
			len(matches))
	}
	if w.table.Cancels.Bytes+state.CancelBytesExtra > cancelBytesMax {
		return errCancels
	}
	var ops state.Ops
	ops.CancelAll(w.Replica.LogEndOffset())
	return submit(w, r, ops, &proto.CancelScheduledResponse{})
}

func alter(w *writer, r mail.Request, body *proto.AlterScheduleRequest) *proto.Error {
	s := body.Schedule
	if len(s.Name) > scheduleNameBytesMax || core.TopicNameProblem(s.Name) != "" {
		return proto.CodeInvalidRequest.Errorf("invalid schedule name %s: use 1 to %d characters from A-Z a-z 0-9 . _ -",
			core.Quote(s.Name), scheduleNameBytesMax)
	}
	if body.Remove {
		var ops state.Ops
		ops.Set(proto.RecurringSchedule{Name: s.Name}, true)
		return submit(w, &r, ops,
			&proto.AlterScheduleResponse{Existed: w.table.Schedule(s.Name) != nil, NextDueMs: -1})
	}
	job := &parseJob{text: s.Cron, zone: s.TimeZone, parse: parserFor(&s, w.table.Schedule(s.Name))}
	job.done = func(e *cron.Expression, err error) {
		rejected := errEnded
		if err != nil {
			rejected = proto.CodeInvalidRequest.Errorf("%v", err)
		} else if !w.ended {
			rejected = set(w, &r, s, e)
		}
		if rejected != nil {
			w.Shard.Reject(&r, rejected)
		}
	}
	if !w.Shard.Ports.Workers.Submit(job) {
		return errRequests
	}
	return nil
}

// parserFor returns the parser for a schedule's cron expression. An unchanged expression skips the
// stricter checks for new ones, because applications set their schedules again at every startup.
func parserFor(s *proto.RecurringSchedule,
	old *state.Recurring) func(text, zone string) (*cron.Expression, error) {
	if sameTimes(s, old) {
		return cron.Parse
	}
	return cron.ParseNew
}

// sameTimes reports whether old exists and has the expression and time zone of s.
func sameTimes(s *proto.RecurringSchedule, old *state.Recurring) bool {
	return old != nil && old.Cron == s.Cron && old.TimeZone == s.TimeZone
}

func set(w *writer, r *mail.Request, s proto.RecurringSchedule, e *cron.Expression) *proto.Error {
	if err := checkSchedule(&s, w.target()); err != nil {
		return err
	}
	old := w.table.Schedule(s.Name)
	s.Message.DueMs = e.Next(w.Shard.WallMillis())
	if sameTimes(&s, old) {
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
		return proto.CodeInvalidRequest.Errorf("the topic would have %d recurring schedules totaling %d bytes, but the limits are %d schedules and %d bytes: delete some first",
			count, size, schedulesMax, schedulesBytesMax)
	}
	if old == nil || len(ops) > old.Bytes {
		if err := w.reserve(scheduleMemoryBytes + 2*len(ops)); err != nil {
			return err
		}
	}
	return submit(w, r, ops,
		&proto.AlterScheduleResponse{Existed: old != nil, NextDueMs: s.Message.DueMs})
}

func checkSchedule(s *proto.RecurringSchedule, target *core.Topic) *proto.Error {
	if target == nil {
		return errEnded
	}
	if !s.CatchUp.Valid() {
		return proto.CodeInvalidRequest.Errorf("invalid catch_up %d: must be 0 (latest), 1 (all) or 2 (none)",
			uint8(s.CatchUp))
	}
	for _, h := range s.Message.Headers {
		if bytes.HasPrefix(h.Key, []byte("mq-")) && string(h.Key) != proto.HeaderPriority {
			return proto.CodeInvalidRequest.Errorf("a recurring schedule cannot have header %s: the only mq- header allowed is %s (for a TTL, set message.ttl.ms on the topic)",
				core.Quote(string(h.Key)), proto.HeaderPriority)
		}
	}
	c := occurrence(s, 0)
	if _, err := proto.AttributesOf(c.Headers); err != nil {
		return proto.AsError(err)
	}
	return checkDeliverable(c, target, scheduleBytesMax)
}

// submit appends ops, and responds to the request once they are committed.
func submit(w *writer, r *mail.Request, ops state.Ops, response proto.Message) *proto.Error {
	if w.Commits.Len() >= requestsMax {
		return errRequests
	}
	waiting := &request{response: response}
	if err := w.appendOps(ops, waiting); err != nil {
		return port.StorageError(err)
	}
	w.Shard.StartTimeout(&waiting.RequestTimeout, r)
	return nil
}
