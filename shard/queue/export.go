package queue

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Backups and mirrors copy the states of a group's jobs with EXPORT_JOBS and IMPORT_JOBS (ADR 25).

const (
	// copyJobsMax limits the unfinished jobs that one request reads or changes.
	copyJobsMax = 8192
	// exportBytesMax limits a response, in which a range takes about exportRangeBytes besides its text.
	exportBytesMax   = 128 << 10
	exportRangeBytes = 40
)

func (p *Partition) copyJobs(r *mail.Request) {
	switch m := r.Body.(type) {
	case *proto.ExportJobsRequest:
		if page := p.exportJobs(m); !m.Archive || page.ArchivedJobs == 0 {
			p.shard.Reply(r, page)
		} else if m.View == proto.ArchiveViewSpans {
			p.byName[m.Group].exportSpans(m.FromOffset, page)
			p.shard.Reply(r, page)
		} else {
			p.byName[m.Group].exportArchived(r, m, page)
		}
	case *proto.ImportJobsRequest:
		if err := p.importJobs(r, m); err != nil {
			p.shard.Reject(r, err)
		}
	}
}

func (p *Partition) exportJobs(m *proto.ExportJobsRequest) *proto.ExportJobsResponse {
	page := new(proto.ExportJobsResponse)
	if p.Offsets.Table.Window(m.Group) == nil {
		return page
	}
	q := p.queueFor(m.Group)
	page.Identity, page.OwnerEpoch, page.Layout = q.levels[0].window.Identity(), q.header().Owner, q.layout()
	if page.ArchivedJobs = q.spans().Jobs(); m.Archive || int(m.Level) >= len(q.levels) {
		return page
	}
	w := q.levels[m.Level].window
	end, bytes := min(w.High(), int64(p.HighWatermark())), 0
	var following window.Unfinished // the record that would extend the last range
	page.NextOffset = w.Export(m.FromOffset, end, copyJobsMax, func(u window.Unfinished) bool {
		if u == following {
			page.Ranges[len(page.Ranges)-1].NextOffset = u.Next
		} else {
			page.Ranges = append(page.Ranges, q.jobRange(m.Level, u))
			bytes += exportRangeBytes + len(u.Text)
		}
		following = u
		following.Base, following.Next = u.Next, u.Next+1
		return bytes < exportBytesMax
	})
	page.More = page.NextOffset < end
	return page
}

func (q *queueGroup) exportSpans(from int64, page *proto.ExportJobsResponse) {
	spans := q.spans().From(from)
	for _, s := range spans[:min(len(spans), exportBytesMax/exportRangeBytes)] {
		page.Spans = append(page.Spans, proto.ArchiveRange{BasePosition: s.From, NextPosition: s.To})
		page.NextOffset, page.More = s.To, true
	}
}

func (q *queueGroup) exportArchived(r *mail.Request, m *proto.ExportJobsRequest, page *proto.ExportJobsResponse) {
	waiting := new(port.RequestTimeout)
	q.shard().StartTimeout(waiting, r)
	q.partition.Archiver().Export(archiveGroup{q}, m.FromOffset, func(batch proto.Batch, jobs []archive.Job, next int64, err *proto.Error) {
		page.Archived, page.NextOffset, page.More, page.ArchivedJobs = batch, next, batch != nil, q.spans().Jobs()
		if m.View == proto.ArchiveViewEntries {
			page.Archived = nil
			for _, job := range jobs {
				page.Entries = append(page.Entries, proto.ArchiveEntry{Position: job.Position, Offset: job.Offset})
			}
		}
		waiting.Respond(page, err)
	})
}

func (q *queueGroup) layout() (l proto.JobLayout) {
	for _, v := range q.levels {
		l.Levels = append(l.Levels, v.window.Since)
	}
	for _, f := range q.filter.history.list {
		l.Filters = append(l.Filters, proto.JobFilter{Text: f.Text, FromOffset: f.From, UntilOffset: f.Until})
	}
	return l
}

func (q *queueGroup) jobRange(level uint8, u window.Unfinished) proto.JobRange {
	r := proto.JobRange{Level: level, BaseOffset: u.Base, NextOffset: u.Next, Attempts: u.Attempts,
		Reason: uint8(u.Reason), Text: []byte(u.Text)}
	if u.Dead {
		r.State = proto.JobRangeStateDead
	} else if u.Delay != 0 {
		r.UntilMs = max(0, q.shard().WallMillis()+u.Delay-q.delayTime())
	}
	return r
}
