package archive

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// recordsMax bounds the jobs that are moved or read at a time.
	recordsMax = 1024

	// readBytesMax bounds the bytes that are read at a time, unless the first batch is larger.
	readBytesMax = 256 << 10

	// batchBytesMax leaves room for the header of the response that returns the batch.
	batchBytesMax = core.BatchBytesMax - 64

	// spanBytesMax is about how much of the archive one span covers, and so how much is read to find a job.
	spanBytesMax = 8 << 20
)

// Watch is called after a level may have got dead jobs. It moves them now if they crowd the window.
func (a *Archiver) Watch(v Level) {
	if crowded(v) {
		a.advance()
	} else {
		a.checkAfter(checkInterval)
	}
}

// crowded reports whether the window's dead jobs take more room than is left for other jobs.
func crowded(v Level) bool { return v.Window().Requeueable() > v.Capacity() }

// fillsQueue reports whether the window's oldest job is halfway to the size at which the topic deletes it or
// rejects producers.
func (a *Archiver) fillsQueue(v Level) bool {
	p, c := a.partition, &a.partition.Topic.Config
	limited := c.KeepsUnfinished() && c.RetentionBytes != core.SizeUnlimited && c.Cleanup != core.CleanupCompact
	return (limited || c.RejectsProducers()) && p.Replica.TotalBytesFrom(
		max(core.Offset(v.Window().Start()), p.Replica.LogStartOffset())) >= int64(c.RetentionBytes)/2
}

// moveTask is a task that moves dead jobs from a window to the archive. The jobs stay dead, and can be
// requeued or discarded, until their copies are durable.
type moveTask struct {
	*Archiver
	group  Group
	level  Level
	jobs   []window.RecordInfo
	urgent bool // the jobs move even if they have not reached dueAge
	source segment.Read
}

// nextMove returns the move that is or may be due, or nil.
func (a *Archiver) nextMove(q Group, v Level) *moveTask {
	p, w, d := a.partition, v.Window(), v.State()
	c := &p.Topic.Config
	if !w.Sparse || c.Mirror || a.host.View() == nil {
		return nil
	}
	if p.Shard.Now >= d.stuckUntil {
		d.stuckBelow = 0
	}
	from, next := max(d.stuckBelow, int64(p.Replica.LogStartOffset())), w.High()
	keeps := c.RetentionUnfinished != core.UnfinishedDelete
	urgent := keeps && crowded(v) || a.fillsQueue(v)
	if !urgent {
		if !keeps || c.Cleanup == core.CleanupCompact || dueAge(c) == core.DurationUnlimited {
			return nil
		}
		if c.KeepsUnfinished() {
			next = w.Low() // retention can't reach the later jobs anyway
		}
		first := w.ListRequeueable(from, next, 1)
		if len(first) == 0 || d.appendTime != 0 && d.offset == first[0].Offset && a.overdue(v) < 0 {
			return nil
		}
	}
	if jobs := w.ListRequeueable(from, next, recordsMax); len(jobs) > 0 {
		return &moveTask{Archiver: a, group: q, level: v, jobs: jobs, urgent: urgent}
	}
	return nil
}

// dueAge returns the age at which a dead job moves to the archive. A job that is requeued from its window after the
// topic's TTL would be dropped.
func dueAge(c *core.TopicConfig) time.Duration {
	if c.AgesOutOnlyDroppedJobs() {
		return c.TTL()
	}
	return c.RetentionTime
}

// overdue returns how long ago the job at the offset in the level's state reached dueAge.
func (a *Archiver) overdue(v Level) time.Duration {
	p := a.partition
	return time.Duration(max(0, p.Shard.Age(v.State().appendTime))) - dueAge(&p.Topic.Config)
}

func (t *moveTask) begin() {
	p, first := t.partition, t.jobs[0].Offset
	if !p.Shard.HasReadMemory(readBytesMax) {
		t.finish(errBusy)
		return
	}
	p.Shard.Memory.Responses += readBytesMax
	t.source = segment.Read{Offset: core.Offset(first), Limit: p.StableOffset(), BytesMax: readBytesMax,
		RecordsMax: int(t.jobs[len(t.jobs)-1].Offset + 1 - first), Owner: t, Internal: true}
	p.Read(&t.source)
}

// release frees the read, and then works like Archiver.continues.
func (t *moveTask) release(err *proto.Error) bool {
	t.source.Release()
	t.partition.Shard.Memory.Responses -= readBytesMax
	return t.continues(err)
}

// ReadDone copies the jobs that are due.
func (t *moveTask) ReadDone(r *segment.Read) {
	switch d := port.PendingDownload(r.Err); {
	case t.stopped != nil, r.Err == nil && r.Next <= r.Offset:
		t.release(errBusy)
	case d != nil:
		t.download.Await(d, t.Archiver)
		t.release(errBusy)
	case r.Err != nil:
		t.partition.GiveUpCorrupt(r)
		if err := t.partition.ReadError(r); err.Damage == nil {
			t.release(err)
		} else if t.release(nil) {
			t.leave(err.Damage.NextOffset, err)
		}
	case t.urgent || r.FirstAppendTime == 0 || t.keepOverdue():
		t.compose()
	case t.release(nil):
		t.finish(nil)
	}
}

// keepOverdue drops the jobs that are younger than dueAge, and reports whether any are left. A read
// has only its first batch's append time, so the timestamps say how much younger the others are.
func (t *moveTask) keepOverdue() bool {
	v, d := t.level, t.level.State()
	if d.offset, d.appendTime = t.jobs[0].Offset, t.source.FirstAppendTime; t.overdue(v) < 0 {
		return false
	}
	newest, end := proto.Batch(t.source.Slices[0]).MaxTimestamp()+t.overdue(v).Milliseconds(), int64(math.MaxInt64)
	for b := range expiry.Batches(&t.source) {
		if b.MaxTimestamp() > newest && b.BaseOffset() > d.offset {
			end = min(end, b.BaseOffset())
		}
	}
	t.jobs = slices.DeleteFunc(t.jobs, func(job window.RecordInfo) bool { return job.Offset >= end })
	return true
}

// compose builds the copies on a worker goroutine.
func (t *moveTask) compose() {
	p := t.partition
	origin := deadletter.Origin{Topic: p.Topic.Name, Partition: uint32(p.Number), Group: t.group.Name()}
	now := p.Shard.WallMillis()
	var made deadletter.Result
	if !p.Shard.Ports.Workers.Submit(&port.WorkerStep{Work: func() { made = t.copies(origin, now) }, Then: func() {
		switch first := t.jobs[0].Offset; {
		case !t.release(nil):
		case made.Obstacle == deadletter.NoObstacle:
			if t.jobs = t.jobs[:made.Count]; t.fits() {
				t.append(made.Batch, t.commit)
			}
		case made.Obstacle == deadletter.Compacted, made.Obstacle == deadletter.NotRead:
			t.level.Discard(first, first+1) // the message no longer exists
			t.finish(nil)
		default:
			t.leave(first+1, made.Err)
		}
	}}) {
		t.release(errBusy)
	}
}

// fits is Archiver.hasRoom for a span that replaces the jobs.
func (t *moveTask) fits() bool {
	return t.hasRoom(t.group, window.ArchiveSpanBytes-len(t.jobs)*window.EntryBytes)
}

var errTooLargeToRequeue = errors.New("a dead job exceeds 16 MiB without compression")

func (t *moveTask) copies(origin deadletter.Origin, now int64) deadletter.Result {
	failures := make([]deadletter.Failure, len(t.jobs))
	for i, job := range t.jobs {
		failures[i] = deadletter.Failure{Offset: job.Offset, Attempts: uint32(job.Attempts),
			Reason: job.Reason.String(), Text: job.Text}
	}
	made := new(deadletter.Composer).Compose(t.source.Slices, origin, failures, now, batchBytesMax)
	if made.Count == 1 && made.Batch.Codec() != proto.CodecNone {
		trial := jobPage{group: origin.Group, to: math.MaxInt64, requeue: window.Range{Next: math.MaxInt64}}
		if trial.decode(made.Batch) != nil || len(trial.batch) > batchBytesMax {
			return deadletter.Result{Obstacle: deadletter.TooLarge, Err: errTooLargeToRequeue}
		}
	}
	return made
}

// leave passes over the jobs below an offset, which are corrupt or too large to copy.
func (t *moveTask) leave(next int64, why error) {
	d := t.level.State()
	d.stuckBelow, d.stuckUntil = max(next, t.jobs[0].Offset+1), t.partition.Shard.Now+int64(retryInterval)
	t.warn(why)
	t.finish(errBusy)
}

// append is a step that stores a batch in the archive. It calls next with a span that has no jobs yet.
func (a *Archiver) append(batch proto.Batch, next func(window.ArchiveSpan)) {
	a.ask(mail.Message{Kind: mail.MessageAppendInternal, Batch: a.number(batch)}, func(response *mail.Message) {
		end := int64(response.NextOffset())
		if end == 0 { // the first response was lost, and with it the offsets
			a.finish(errBusy)
			return
		}
		span := window.ArchiveSpan{From: end - int64(batch.Count()), To: end}
		if a.cleanBytes += len(batch); span.From != a.clean.Next || a.cleanBytes > spanBytesMax {
			a.clean, a.cleanBytes = window.Range{Base: span.From, Next: span.From}, len(batch)
		}
		next(span)
	})
}

var errCopiesIncomplete = errors.New("the archived batch does not have one copy of each dead job")

// commit replaces the jobs with their copies. If an operator has ended one of them meanwhile, all of the
// copies are obsolete.
func (t *moveTask) commit(span window.ArchiveSpan) {
	v := t.level
	if slices.ContainsFunc(t.jobs, func(job window.RecordInfo) bool { return !v.Window().IsRequeueable(job.Offset) }) {
		t.finish(nil)
		return
	}
	if span.To-span.From != int64(len(t.jobs)) {
		t.leave(t.jobs[0].Offset+1, errCopiesIncomplete)
		return
	}
	if !t.fits() {
		return
	}
	var ops []window.Op
	for _, job := range t.jobs {
		base, next := v.Window().TakeRequeueable(job.Offset, job.Offset+1)
		ops = window.Add(ops, window.Op{Kind: window.Archive, Level: v.Number(), Base: base, Next: next})
		span.Add(job.Offset)
	}
	t.addSpan(t.group, span, ops, 0)
}

// addSpan is a task's last step. It stores the span of the batch that was just appended, together with ops. It
// then reports the lost jobs that ops remove, which a deposed leader must not do.
func (a *Archiver) addSpan(q Group, span window.ArchiveSpan, ops []window.Op, lost int64) {
	spans, with := q.Spans(), window.ArchiveSpans{span}
	var ended int64
	if stale := spans.From(span.From); len(stale) > 0 { // the archive was restored to an earlier point
		a.space.rewriteBelow = 0
		if s := stale[0]; s.From < span.From {
			s.To, s.Jobs = span.From, min(s.Jobs, span.From-s.From)
			with = window.ArchiveSpans{s, span}
		}
		lost += stale.Jobs() + span.Jobs - with.Jobs()
		q.State().listed, ended = jobList{}, q.High()
	} else if n := len(spans); n > 0 && spans[n-1].To > a.clean.Base {
		last := spans[n-1]
		with[0] = window.ArchiveSpan{From: last.From, To: span.To, Jobs: last.Jobs + span.Jobs,
			Base: min(last.Base, span.Base), Next: max(last.Next, span.Next)}
	}
	a.store(q, append(ops, window.ReplaceSpans(with[0].From, math.MaxInt64, ended, with)), 1, func() {
		a.reportLost(q, lost)
		a.clean.Next, a.spansEnd, a.trimmed = span.To, span.To, min(a.trimmed, span.From)
		a.finish(nil)
	})
}

// reportLost raises an alert for jobs that should be in the archive, but are not.
func (a *Archiver) reportLost(q Group, jobs int64) {
	if jobs > 0 {
		a.partition.Shard.ReportLoss(port.LossOfJobs, q.Name(), uint64(jobs))
	}
}
