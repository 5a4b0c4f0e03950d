package archive

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A trim frees only the start of an archive. After jobs have ended, a survey estimates the size of the remaining
// ones. If they take less than half of the archive, a rewrite copies them to its end (ADR 21).

const (
	// surveyDelay lets one survey follow several requests, and lets readers find a new leader.
	surveyDelay = 10 * time.Second

	// surveyPages is how many pages a survey reads.
	surveyPages = 16

	// wastedBytesMin is the least space that is worth a rewrite.
	wastedBytesMin = 1 << 20

	// rewriteRestPerByte delays the survey after a rewrite, which limits the cost of wrong estimates to 1 MB/s.
	rewriteRestPerByte = time.Microsecond

	// readerTimeout is how long a rewrite waits for a backup or a mirror to ask for its next page.
	readerTimeout = 30 * time.Second
	// readersWaitMax limits the whole wait, because an open console never gets past its first page.
	readersWaitMax = time.Hour

	// readersMax bounds the readers that are tracked. A new one replaces the one that was heard from least recently.
	readersMax = 64
)

// spaceSchedule schedules an archiver's surveys and rewrites. Its times are monotonic.
type spaceSchedule struct {
	surveyAt     int64 // 0 if no survey is needed
	restUntil    int64
	rewriteBelow int64 // the spans before this offset are being rewritten
	readers      []reader
	waitUntil    int64 // when this rewrite stops waiting for readers; 0 if it has not waited
}

// reader is a client that has not reached its last page. A rewrite would give it some jobs twice.
type reader struct{ next, until int64 }

// noteReader records that a client has asked for the jobs at an offset, and has got a page.
func (a *Archiver) noteReader(from int64, page *jobPage) {
	s := &a.space
	if i := slices.IndexFunc(s.readers, func(r reader) bool { return r.next == from }); i >= 0 {
		s.readers = slices.Delete(s.readers, i, i+1)
	}
	if page.batch != nil {
		s.readers = append(s.readers[max(0, len(s.readers)+1-readersMax):],
			reader{page.to, a.partition.Shard.Now + int64(readerTimeout)})
	}
}

// SurveyLater schedules a survey. It is called when archived jobs may have ended.
func (a *Archiver) SurveyLater() {
	a.space.surveyAt = cmp.Or(a.space.surveyAt, a.partition.Shard.Now+int64(surveyDelay))
	a.checkAfter(checkInterval)
}

func (a *Archiver) surveyDue() bool {
	s := &a.space
	if s.surveyAt == 0 {
		return false
	}
	a.checkAfter(checkInterval)
	return s.rewriteBelow == 0 && a.partition.Shard.Now >= max(s.surveyAt, s.restUntil)
}

// spaceTaskDone starts over with a later survey if a task has failed. Corrupt jobs must be discarded first.
func (a *Archiver) spaceTaskDone(err *proto.Error) {
	s := &a.space
	switch a.backOff(err); {
	case err == nil:
	case err == errBusy, err == progress.ErrLeasesEnded:
		a.SurveyLater()
	case err.Code == proto.CodeCorruptRecord:
		s.rewriteBelow = 0
	default:
		s.rewriteBelow, s.surveyAt = 0, a.partition.Shard.Now+int64(retryInterval)
	}
}

// surveyTask is a task that finds the obsolete records at the archive's end, and decides on a rewrite.
type surveyTask struct {
	*Archiver
	archiveSize
	jobs      int64
	liveBytes int64 // the estimated size of the jobs that the pages so far stand for
}

func (a *Archiver) survey() {
	p := a.partition
	// If entries were lost, the archive may have jobs that the spans lack until the replica is repaired.
	if a.space.surveyAt = 0; a.archiveID() == 0 || p.CorruptUntil != 0 {
		a.finish(nil)
		return
	}
	a.trim(a.trimmed, func(size archiveSize) { p.Confirm(0, &surveyTask{Archiver: a, archiveSize: size}) })
}

// Failed ends the task, because the partition has lost its leadership.
func (t *surveyTask) Failed(err *proto.Error) { t.continues(err) }

// Committed is called when it is certain that no later leader has jobs below t.end.
func (t *surveyTask) Committed() {
	if !t.continues(nil) {
		return
	}
	for q := range t.groups {
		t.jobs += q.Spans().Jobs()
	}
	dense := t.jobs >= t.end-t.trimmed && t.pinned < t.bytes
	// An archive that ends before its spans was restored to an earlier point.
	if t.spansEnd = max(t.spansEnd, t.end); t.end < t.spansEnd || t.jobs == 0 || dense {
		t.finish(nil)
		return
	}
	t.sample(0)
}

// sample reads the page that stands for the i-th part of the jobs, unless the outcome is clear.
func (t *surveyTask) sample(i int64) {
	pages := min(surveyPages, t.jobs)
	switch page := t.pageAt((2*i + 1) * t.jobs / (2 * pages)); {
	case t.pinned+t.bytes < 2*t.liveBytes+wastedBytesMin:
		t.finish(nil)
	case i == pages:
		t.space.rewriteBelow, t.clean.Base = t.end, t.clean.Next // the copies must not extend an old span
		t.SurveyLater()                                          // they may share a segment with the obsolete records
		t.finish(nil)
	case page == nil: // a group was reset, so another survey follows
		t.finish(nil)
	default:
		t.read(page, func() {
			t.liveBytes += int64(len(page.batch)/max(1, len(page.jobs))) * t.jobs / pages
			t.sample(i + 1)
		})
	}
}

// pageAt returns a page that begins near the n-th of all archived jobs, or nil if there are fewer.
func (t *surveyTask) pageAt(n int64) *jobPage {
	for q := range t.groups {
		for _, s := range q.Spans() {
			if n < s.Jobs {
				return &jobPage{group: q.Name(), from: s.From + n*(s.To-s.From)/s.Jobs, to: s.To, export: true, compress: true}
			}
			n -= s.Jobs
		}
	}
	return nil
}

// nextRewrite returns the group whose first span is to be rewritten now, or nil.
func (a *Archiver) nextRewrite() (oldest Group) {
	s, from := &a.space, a.space.rewriteBelow
	for q := range a.groups {
		if spans := q.Spans(); len(spans) > 0 && spans[0].From < from {
			oldest, from = q, spans[0].From
		}
	}
	if n := len(s.readers); oldest == nil {
		s.rewriteBelow, s.waitUntil = 0, 0
	} else if now := a.partition.Shard.Now; n > 0 && now < s.readers[n-1].until {
		s.waitUntil = cmp.Or(s.waitUntil, now+int64(readersWaitMax))
		if now < s.waitUntil {
			a.checkAfter(checkInterval)
			return nil
		}
	}
	return oldest
}

// rewrite is a task that copies a group's first page of jobs to the end of the archive. One entry then shortens
// the old span and adds the new one.
func (a *Archiver) rewrite(q Group) {
	old := q.Spans()[0]
	page := &jobPage{group: q.Name(), from: old.From, to: old.To, export: true, compress: true}
	a.read(page, func() {
		rest, lost, ended := window.ArchiveSpans{old}, int64(0), int64(0)
		if rest[0].From, rest[0].Jobs = page.to, old.Jobs-int64(len(page.jobs)); page.to == old.To || rest[0].Jobs <= 0 {
			if rest, lost = nil, rest[0].Jobs; lost > 0 {
				ended = old.Next
			}
		}
		ops := []window.Op{window.ReplaceSpans(old.From, old.To, ended, rest)}
		a.space.restUntil = max(a.space.restUntil, a.partition.Shard.Now) + int64(page.bytes)*int64(rewriteRestPerByte)
		switch q.State().listed = (jobList{shown: q.State().listed.shown}); {
		case page.batch == nil:
			a.store(q, ops, 0, func() {
				a.reportLost(q, lost)
				a.finish(nil)
			})
		case len(page.batch) > batchBytesMax:
			a.finish(proto.CodeCorruptRecord.Errorf("the archived job at offset %d is too large to copy", page.jobs[0].Offset))
		case a.hasRoom(q, len(rest)*window.ArchiveSpanBytes):
			a.append(page.batch, func(span window.ArchiveSpan) {
				for _, job := range page.jobs {
					span.Add(min(job.Offset, math.MaxInt64-1))
				}
				if a.hasRoom(q, len(rest)*window.ArchiveSpanBytes) {
					a.addSpan(q, span, ops, lost)
				}
			})
		}
	})
}
