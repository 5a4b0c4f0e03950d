package archive

import (
	"math"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Export calls done with a batch of the group's archived jobs for a backup or a mirror, and with the
// value of from for the next call. The batch is nil at the end.
func (a *Archiver) Export(q Group, from int64, done func(batch proto.Batch, jobs []Job, next int64, err *proto.Error)) {
	page := &jobPage{to: from}
	var step func()
	step = func() {
		spans := q.Spans().From(page.to)
		if page.batch != nil || len(spans) == 0 {
			a.finish(nil)
			return
		}
		*page = jobPage{group: q.Name(), from: max(page.to, spans[0].From), to: spans[0].To, export: true}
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

// Import adds a batch from Export to the group's archived jobs. It keeps the batch until it
// calls done.
func (a *Archiver) Import(q Group, batch proto.Batch, done func(*proto.Error)) {
	page := &jobPage{group: q.Name(), to: math.MaxInt64, export: true}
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
			if page.batch == nil || len(page.jobs) != int(batch.Count()) || len(page.batch) > batchBytesMax {
				a.finish(proto.CodeInvalidRequest.Errorf("the archived jobs are invalid: send one batch as it was exported for this group"))
			} else if a.hasRoom(q, window.ArchiveSpanBytes) {
				a.append(page.batch, commit)
			}
		})
	}, done)
}
