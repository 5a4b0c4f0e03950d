package queue

import (
	"math"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// readArchived calls done with a batch of the group's archived jobs for a backup or a mirror, and with the
// value of from for the next call. The batch is nil at the end.
func (q *queueGroup) readArchived(from int64, done func(batch proto.Batch, jobs []archivedJob, next int64, err *proto.Error)) {
	a, page := q.partition.archive(), &archivePage{to: from}
	var step func()
	step = func() {
		spans := q.spans().From(page.to)
		if page.batch != nil || len(spans) == 0 {
			a.finish(nil)
			return
		}
		*page = archivePage{group: q.name, from: max(page.to, spans[0].From), to: spans[0].To, export: true}
		a.read(page, step)
	}
	a.add(q, step, func(err *proto.Error) {
		if err != nil { // a worker goroutine may still have the page
			done(nil, nil, from, err)
		} else {
			a.noteReader(from, page)
			done(page.batch, page.jobs, page.to, nil)
		}
	})
}

// writeArchived adds a batch from readArchived to the group's archived jobs. It keeps the batch until it
// calls done.
func (q *queueGroup) writeArchived(batch proto.Batch, done func(*proto.Error)) {
	a, page := q.partition.archive(), &archivePage{group: q.name, to: math.MaxInt64, export: true}
	commit := func(span window.ArchiveSpan) {
		for _, job := range page.jobs {
			span.Add(min(job.Offset, math.MaxInt64-1))
		}
		if a.hasRoom(q, window.ArchiveSpanBytes) {
			a.addSpan(q, span, nil, 0)
		}
	}
	a.add(q, func() {
		a.decode(page, batch, func() {
			if page.batch == nil || len(page.jobs) != int(batch.Count()) || len(page.batch) > archiveBatchBytesMax {
				a.finish(proto.CodeInvalidRequest.Errorf("the archived jobs are invalid: send one batch as it was exported for this group"))
			} else if a.hasRoom(q, window.ArchiveSpanBytes) {
				a.append(page.batch, commit)
			}
		})
	}, done)
}
