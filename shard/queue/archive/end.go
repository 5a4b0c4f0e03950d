package archive

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// EndTask is a task that requeues or discards the archived jobs in one range of a SETTLE. It continues
// if the request times out.
type EndTask struct {
	*Archiver
	group   Group
	jobs    window.Range // original offsets
	requeue bool
	result  *proto.SettledResult

	keys    *keyCheck          // nil until jobs are requeued to a compacted topic
	skipped window.ArchiveSpan // a summary of the jobs that keys has kept dead

	span window.ArchiveSpan // the stored span that is being read
	kept window.ArchiveSpan // the part of span that has been read
}

// PlanEnd returns the task that requeues or discards a group's archived jobs in a range. The task adds their number
// to result.Settled.
func (a *Archiver) PlanEnd(q Group, r *proto.SettledRange, result *proto.SettledResult) *EndTask {
	return &EndTask{Archiver: a, group: q, result: result,
		jobs:    window.Range{Base: r.BaseOffset, Next: min(r.NextOffset, q.High())},
		requeue: r.Outcome == proto.SettlementRequeue}
}

// Run queues the task. After a CORRUPT_RECORD error, another Run continues with the next span.
func (t *EndTask) Run(done func(*proto.Error)) { t.add(t.group, t.nextSpan, done) }

// StoppedBy reports whether an error from Run means that the partition has stopped.
func (t *EndTask) StoppedBy(err *proto.Error) bool { return err != nil && err == t.stopped }

// Result returns the result that PlanEnd was given.
func (t *EndTask) Result() *proto.SettledResult { return t.result }

// FollowsRetention reports whether the topic's settings delete archived jobs with their messages.
func FollowsRetention(c *core.TopicConfig) bool {
	return c.RetentionUnfinished == core.UnfinishedDelete
}

// expiresJobs is like FollowsRetention, except that a mirror follows its source. Nothing expires until there is a view.
func (a *Archiver) expiresJobs() bool {
	c := &a.partition.Topic.Config
	return FollowsRetention(c) && !c.Mirror && a.host.View() != nil
}

// planExpiry returns the task that discards the archived jobs that retention has passed, or nil.
func (a *Archiver) planExpiry(q Group) *EndTask {
	if !a.expiresJobs() {
		return nil
	}
	passed := window.Range{Next: int64(a.partition.Replica.LogStartOffset())}
	if _, found := q.Spans().Find(passed.Base, passed.Next); !found {
		return nil
	}
	return &EndTask{Archiver: a, group: q, jobs: passed, result: new(proto.SettledResult)}
}

// nextSpan starts on the next span that may have some of the jobs.
func (t *EndTask) nextSpan() {
	span, found := t.group.Spans().From(t.span.To).Find(t.jobs.Base, t.jobs.Next)
	if !found {
		t.finish(t.skippedError())
		return
	}
	t.span, t.kept = span, window.ArchiveSpan{From: span.From, To: span.From}
	if !t.requeue && t.jobs.Base <= span.Base && span.Next <= t.jobs.Next {
		t.replace(nil, span, t.nextSpan)
	} else {
		t.nextPage()
	}
}

func (t *EndTask) nextPage() {
	page := &jobPage{group: t.group.Name(), from: t.kept.To, to: t.span.To}
	if t.requeue {
		page.requeue, page.hashes = t.jobs, t.partition.Topic.Config.Cleanup.Compacts()
	}
	t.read(page, func() {
		if page.hashes && page.batch != nil {
			t.checkKeys(page)
		} else {
			t.endPage(page, page.batch, -1)
		}
	})
}

// selects reports whether a job is in the task's range.
func (t *EndTask) selects(job *Job) bool {
	return t.jobs.Base <= job.Offset && job.Offset < t.jobs.Next
}

// endPage removes a page's jobs from the span. The batch of requeued jobs is stored in the topic first, so
// that a crash loses none. It must get the offset at, unless that is -1.
func (t *EndTask) endPage(page *jobPage, batch proto.Batch, at int64) {
	kept, skipped := t.kept, t.skipped
	parts, ended := t.split(page)
	rest := t.span
	rest.From, rest.Jobs = t.kept.From, t.span.Jobs-ended.Jobs-parts.Jobs()
	next := func() {
		t.span = rest
		t.nextPage()
	}
	if page.to == t.span.To || rest.Jobs <= t.kept.Jobs {
		lost := rest.Jobs - t.kept.Jobs
		if lost > 0 {
			ended.Next = t.span.Next
		}
		rest, next = t.kept, func() {
			t.reportLost(t.group, lost)
			t.nextSpan()
		}
	}
	if rest.Jobs > 0 {
		parts = append(parts, rest)
	}
	switch p := t.partition; {
	case rest == t.span:
		next()
	case !t.hasRoom(t.group, (len(parts)-1)*window.ArchiveSpanBytes):
	case batch == nil:
		t.replace(parts, ended, next)
	case t.continues(t.host.CheckRequeueRoom(batch)):
		t.planRequeue(t.number(batch), parts, ended)
		request := mail.Message{Kind: mail.MessageRequeue, To: p.Shard.Address(), Partition: p.ID, Batch: batch}
		request.SetExpectedLogEnd(core.Offset(at))
		t.call.send(request, func(response *mail.Message) {
			if response.Records == 0 { // other messages came first
				t.kept, t.skipped = kept, skipped
				t.keys.schedule()
				return
			}
			if at >= 0 {
				t.keys.stored(batch)
			}
			t.replace(parts, ended, next)
		})
	}
}

// planRequeue logs what replace will do once a numbered batch is stored, so that a crash between the two leaves no job
// both requeued and dead. Nothing waits for the entry, because the batch commits after it.
func (t *EndTask) planRequeue(batch proto.Batch, parts window.ArchiveSpans, ended window.ArchiveSpan) {
	op, header := window.ReplaceSpans(t.span.From, t.span.To, ended.Next, parts), port.HeaderOf(batch)
	t.group.StoreAtomically([]window.Op{op.OnceStored(header.Producer, header.Sequence)}, 0, func(*proto.Error) {})
}

// skippedError reports the jobs that were not requeued because of their keys. It returns nil if there are none.
func (t *EndTask) skippedError() *proto.Error {
	if t.skipped.Jobs == 0 {
		return nil
	}
	return proto.CodeInvalidRequest.Errorf("skipped %d of the dead jobs in partition %d of the compacted topic %s, starting at offset %d, because each would replace a newer value or an unfinished job with its key: discard them, or try again when that job has finished",
		t.skipped.Jobs, t.partition.Number, t.partition.Topic.Name, t.skipped.Base)
}

// split moves t.kept through a page. It returns the parts that are left before the jobs that end, and a
// summary of those jobs.
func (t *EndTask) split(page *jobPage) (parts window.ArchiveSpans, ended window.ArchiveSpan) {
	for _, job := range page.jobs {
		if job.superseded {
			t.skipped.Add(job.Offset)
		}
		if job.superseded || !t.selects(&job) {
			t.kept.Add(job.Offset)
			continue
		}
		if t.kept.To = job.Position; t.kept.Jobs > 0 {
			parts = append(parts, t.kept)
		}
		t.kept = window.ArchiveSpan{From: job.Position + 1}
		ended.Add(job.Offset)
	}
	t.kept.To = page.to
	return parts, ended
}

// replace is a step that replaces t.span with what is left of it.
func (t *EndTask) replace(parts window.ArchiveSpans, ended window.ArchiveSpan, next func()) {
	t.clean.Base, t.spansEnd = t.clean.Next, max(t.spansEnd, t.span.To)
	op := window.ReplaceSpans(t.span.From, t.span.To, ended.Next, parts)
	t.store(t.group, []window.Op{op}, len(parts)-1, func() {
		t.result.Settled = uint32(min(int64(t.result.Settled)+ended.Jobs, math.MaxUint32))
		if t.SurveyLater(); ended.Next > 0 {
			t.group.State().listed.remove(ended.Base, ended.Next)
		}
		next()
	})
}
