package schedule

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// This file serves EXPORT_SCHEDULED, with which a mirror reads a schedule topic (ADR 25).

const exportPositionsMax = 8192

var errUnwritten = port.Overloaded("this topic's scheduled messages are waiting for the disk")

// export makes a page collect the messages that a mirror has selected.
type export struct {
	*proto.ExportScheduledRequest
	response proto.ExportScheduledResponse
	block    blockBuilder
	checked  int
}

func positionOf(p proto.ScheduledPosition) state.Position {
	return state.Position{Due: p.DueMs, Offset: core.Offset(p.Offset)}
}

func wirePosition(p state.Position) proto.ScheduledPosition {
	return proto.ScheduledPosition{DueMs: p.Due, Offset: int64(p.Offset)}
}

func selects(s *proto.ScheduledSelection, offset core.Offset) bool {
	return s.FromOffset <= int64(offset) && int64(offset) < s.BelowOffset
}

func (l *lister) export(r *mail.Request, body *proto.ExportScheduledRequest) *proto.Error {
	if s := body.Selection; s.BelowOffset != 0 {
		e := &export{ExportScheduledRequest: body}
		// A block is always after its messages in the log, so the earlier blocks need not be read.
		return l.push(r, &page{messagesMax: 1, export: e, check: e.check,
			runs: cursors{writer: l.writer, after: positionOf(s.After), from: core.Offset(s.FromOffset)}})
	}
	stopped := map[string]bool{} // by creator
	for _, s := range l.table.Schedules {
		if s.Creator != "" {
			stopped[s.Creator] = false
		}
	}
	if len(stopped) == 0 {
		l.exportSummary(r, nil)
		return nil
	}
	topic, _ := proto.ScheduledFor(l.Topic.Name)
	asked, policy, needsPermission := *r, access.Of(l.Shard.Ports.View()), l.Shard.Options.StopSchedules
	check := func() { // it may wait for an index of the ACLs
		for creator := range stopped {
			stopped[creator] = policy.HasDenies() && policy.DeniesCreator(creator, topic) ||
				needsPermission && !mayProduce(policy, creator, topic)
		}
	}
	if !l.Shard.Ports.Workers.Submit(&port.WorkerStep{Work: check, Then: func() { l.exportSummary(&asked, stopped) }}) {
		return errRequests
	}
	return nil
}

// exportSummary responds with the summary, in which it marks the creators whose schedules don't run.
func (w *writer) exportSummary(r *mail.Request, stopped map[string]bool) {
	if w.ended {
		w.Shard.Reject(r, errEnded)
		return
	}
	summary := w.summary()
	for i := range summary.Schedules {
		if s := &summary.Schedules[i]; stopped[s.Creator] {
			s.Creator = access.StoppedCreator(s.Creator)
		}
	}
	waiting := &request{response: summary}
	w.Shard.StartTimeout(&waiting.RequestTimeout, r)
	w.respondCommitted(waiting)
}

// check examines a message, and reports whether the page continues.
func (e *export) check(m message) bool {
	page, selected := &e.response, selects(&e.Selection, m.Offset)
	switch {
	case e.checked == searchMessagesMax, len(page.Positions) == exportPositionsMax,
		selected && e.block.Count > 0 && len(e.block.bytes)+len(m.body) > pageBytesMax:
		page.More = true
		return false
	case selected && e.PositionsOnly:
		page.Positions = append(page.Positions, wirePosition(m.Position))
	case selected:
		e.block.add(m)
	}
	e.checked++
	page.Block, page.Last = e.block.bytes, wirePosition(m.Position)
	return true
}

func (w *writer) summary() *proto.ExportScheduledResponse {
	t, end := w.table, int64(w.Replica.LogEndOffset())
	s := &proto.ExportScheduledResponse{EndOffset: int64(w.HighWatermark()), CancelVersion: w.cancelVersion,
		TransitFrom: end, TransitEnd: end, Copy: t.Copy.Next}
	if t.Standby() {
		s.EndOffset = t.Copy.Next.FromOffset
	}
	if len(t.Outbox) > 0 {
		s.TransitFrom = int64(t.Outbox[0].Offset)
	}
	for _, m := range t.Released {
		s.Released = append(s.Released, proto.ScheduledMark{BelowOffset: int64(m.Below), UpTo: wirePosition(m.UpTo)})
	}
	for _, r := range t.Schedules {
		s.Schedules = append(s.Schedules, r.RecurringSchedule)
	}
	return s
}

// respondCommitted responds once the table's current state is committed. Otherwise, a mirror could drop a
// message that is pending again after a failover.
func (w *writer) respondCommitted(r *request) {
	switch {
	case w.change.stages || w.Commits.Len() >= requestsMax:
		r.respond(errUnwritten)
	case w.appendedBytes == w.committedBytes:
		r.respond(nil)
	default:
		var unchanged state.Ops
		unchanged.Sequence(w.table.Sequence)
		if err := w.appendOps(unchanged, r); err != nil {
			r.respond(port.StorageError(err))
		}
	}
}
