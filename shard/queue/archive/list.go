package archive

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// listedBytesMax bounds how much of the archive is read to list a group's jobs.
	listedBytesMax = 32 << 20

	// ListedRangesMax bounds the ranges of jobs in a group's list.
	ListedRangesMax = 1000

	// listedRangeBytes is the memory of a listed range, without its reason.
	listedRangeBytes = 40
)

// jobList has a group's first archived jobs, so that DESCRIBE_QUEUE needs no I/O. Each leader reads it
// in the background.
type jobList struct {
	shown  []proto.QueuePlace // replaced by ranges when reading ends
	ranges []proto.QueuePlace
	next   int64 // the offset in the archive at which reading continues
	bytes  int   // read so far
	memory int
}

// listsMore reports whether the group's list lacks jobs that it has room for.
func listsMore(q Group) bool {
	l := &q.State().listed
	return len(l.ranges) < ListedRangesMax && l.bytes < listedBytesMax && len(q.Spans().From(l.next)) > 0
}

// list is a task that adds a page to a group's list.
func (a *Archiver) list(q Group) {
	l := &q.State().listed
	span := q.Spans().From(l.next)[0]
	page := &jobPage{group: q.Name(), from: max(l.next, span.From), to: span.To}
	a.read(page, func() {
		for i := range page.jobs {
			l.add(&page.jobs[i])
		}
		if l.next, l.bytes = page.to, l.bytes+page.bytes; !listsMore(q) || len(l.ranges) > len(l.shown) {
			l.shown = l.ranges
		}
		a.finish(nil)
	})
}

func (l *jobList) add(job *Job) {
	var last proto.QueuePlace
	n, reason := len(l.ranges), cmp.Or(job.Text, job.Reason)
	if n > 0 {
		last = l.ranges[n-1]
	}
	switch {
	case n > 0 && last.NextOffset == job.Offset && last.Attempt == job.Attempts && last.Reason == reason:
		l.ranges[n-1].NextOffset++
	case n < ListedRangesMax:
		if l.memory += listedRangeBytes; reason != last.Reason {
			last.Reason, l.memory = strings.Clone(reason), l.memory+len(reason) // frees the stack trace
		}
		l.ranges = append(l.ranges, proto.QueuePlace{BaseOffset: job.Offset, NextOffset: job.Offset + 1,
			Attempt: job.Attempts, Reason: last.Reason})
	}
}

// remove hides the jobs in [base, next), and has the list read again.
func (l *jobList) remove(base, next int64) {
	var shown []proto.QueuePlace
	for _, r := range l.shown {
		before, after := r, r
		before.NextOffset, after.BaseOffset = min(r.NextOffset, base), max(r.BaseOffset, next)
		shown = append(shown, before, after)
	}
	*l = jobList{shown: slices.DeleteFunc(shown, func(r proto.QueuePlace) bool { return r.BaseOffset >= r.NextOffset })}
}

// OldestJobs returns up to limit of a group's oldest archived jobs. The list starts with the very oldest, even if its
// attempts and error have not been read.
func OldestJobs(q Group, limit int) (list []proto.QueueBlocker) {
	if len(q.Spans()) == 0 {
		return nil
	}
	oldest := slices.MinFunc(q.Spans(), func(a, b window.ArchiveSpan) int { return cmp.Compare(a.Base, b.Base) })
	ranges := slices.SortedFunc(slices.Values(q.State().listed.shown), func(a, b proto.QueuePlace) int {
		return cmp.Compare(a.BaseOffset, b.BaseOffset)
	})
	// Once a span has been read, the list is better: after a partial requeue, Base is only a lower bound.
	unread := listsMore(q) || oldest.From >= q.State().listed.next
	if len(ranges) == 0 || unread && oldest.Base < ranges[0].BaseOffset {
		ranges = slices.Insert(ranges, 0, proto.QueuePlace{BaseOffset: oldest.Base, NextOffset: oldest.Base + 1, Reason: "archived"})
	}
	for _, r := range ranges {
		for offset := r.BaseOffset; offset < r.NextOffset && len(list) < limit; offset++ {
			list = append(list, proto.QueueBlocker{Offset: offset, Attempt: r.Attempt, UntilMs: -1,
				State: proto.QueueRecordStateDead, Reason: r.Reason})
		}
	}
	return list
}

// Find calls done with the archived job at an offset, or with nil if the group has none there.
func (a *Archiver) Find(q Group, offset int64, done func(*proto.JobStatus, *proto.Error)) {
	var job *proto.JobStatus
	a.add(q, func() {
		a.find(q, offset, 0, func(j *Job) {
			job = &proto.JobStatus{State: proto.JobStateDead, Partition: uint32(a.partition.Number), Offset: offset,
				UntilMs: -1, Attempts: j.Attempts, Reason: cmp.Or(j.Text, j.Reason), Stack: j.Stack}
		})
	}, func(err *proto.Error) { done(job, err) })
}

// find is a task that searches the archive for a job, starting at the archive offset from.
func (a *Archiver) find(q Group, offset, from int64, found func(*Job)) {
	span, more := q.Spans().From(from).Find(offset, offset+1)
	if !more {
		a.finish(nil)
		return
	}
	page := &jobPage{group: q.Name(), from: max(from, span.From), to: span.To}
	a.read(page, func() {
		if i := slices.IndexFunc(page.jobs, func(j Job) bool { return j.Offset == offset }); i >= 0 {
			found(&page.jobs[i])
			a.finish(nil)
		} else {
			a.find(q, offset, page.to, found)
		}
	})
}
