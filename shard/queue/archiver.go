package queue

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A dead job that would hold back retention or other jobs moves to its partition's archive, which is the
// partition with the same number in a core.ArchiveTopic (ADR 21). The archive only stores records. The
// groups' window.ArchiveSpans say which of them are dead jobs.
//
//	archive_move.go    moves jobs from a window to the archive
//	archive_end.go     requeues and discards archived jobs
//	archive_keys.go    keeps a requeue from replacing newer values in a compacted topic
//	key_scan.go        reads the log for that check, and for the one in replay.go
//	archive_list.go    lists and finds them
//	archive_copy.go    copies them to and from other clusters
//	archive_space.go   frees the space between the remaining jobs
//	archive_page.go    decodes them
//	archive_call.go    sends the requests that archive_serve.go handles

const (
	// archiversMax bounds a shard's running tasks. Each holds a read buffer or a batch.
	archiversMax = 8

	// archiveTasksMax bounds a partition's waiting tasks. Further ones are rejected.
	archiveTasksMax = 64

	// archiveCheckInterval is how often a partition with dead jobs in its windows checks whether to move them.
	archiveCheckInterval = time.Second

	// archivePause is the retry delay when the shard or the archive is busy.
	archivePause = 50 * time.Millisecond

	// archiveRetryInterval is how often jobs that can't be copied are tried again, and failures are logged.
	archiveRetryInterval = time.Minute
)

var errArchiveBusy = port.Overloaded("too many requests for archived dead jobs are waiting")

// archiveTask is a sequence of asynchronous steps. Its last step calls archiver.finish.
type archiveTask struct {
	queue  *queueGroup // nil if the task is for the whole partition
	resets int         // queue.resets when the task was added
	run    func()
	done   func(*proto.Error)
}

// archiver runs a partition's tasks one at a time, so a group's spans change only in its own task or by a
// reset.
type archiver struct {
	partition *Partition
	tasks     []archiveTask
	running   bool         // the first task has started, and counts in Shard.archivers
	stopped   *proto.Error // why the partition has stopped, or nil
	timer     port.Timer
	call      archiveCall
	download  port.DownloadWait
	retryAt   int64 // background work waits until then after a failure; monotonic
	warnAt    int64 // monotonic
	appended  int64 // Partition.AppendedBytes when logAdvanced last checked
	turn      int   // selects the group whose background work is next

	onCorrupt func() // if it is set, a corrupt page continues the task there instead of failing it

	producer core.ProducerID
	sequence uint32

	// All of the archive's records in clean are dead jobs, so a span that ends there may grow to its end.
	clean      window.Range
	cleanBytes int

	// spansEnd is the highest end that a stored span has had. It comes from the archive only if a quorum has
	// confirmed this leader since, because a deposed leader would trim its successor's jobs.
	spansEnd int64
	trimmed  int64
	space    archiveSpace
}

// archive returns the partition's archiver, creating it if needed.
func (p *Partition) archive() *archiver {
	if p.archiver == nil {
		p.archiver = &archiver{partition: p, producer: deadLetterProducer(p.ID, "", p.queueIdentity(""))}
		p.archiver.call.archiver = p.archiver
	}
	return p.archiver
}

// HasArchive reports whether a partition's topic is known to have an archive.
func (m *Shard) HasArchive(topic *core.Topic) bool {
	view := m.view()
	return view != nil && view.TopicByName(core.ArchiveTopic(topic.ID)) != nil
}

// spans returns where the group's archived jobs are.
func (q *queueGroup) spans() window.ArchiveSpans {
	if !q.started() {
		return nil
	}
	return q.levels[0].window.Spans
}

// forgetArchived is called after the group's windows have been reset or deleted.
func (q *queueGroup) forgetArchived() {
	q.resets++
	q.listed = archiveList{}
	if a := q.partition.archiver; a != nil {
		a.surveyLater()
	}
}

// add queues a task. The group is nil if the task is for the whole partition.
func (a *archiver) add(q *queueGroup, run func(), done func(*proto.Error)) {
	switch {
	case a.stopped != nil:
		done(a.stopped)
	case len(a.tasks) == archiveTasksMax:
		done(errArchiveBusy)
	default:
		task := archiveTask{queue: q, run: run, done: done}
		if q != nil {
			task.resets = q.resets
		}
		a.tasks = append(a.tasks, task)
		a.advance()
	}
}

// checkAfter makes sure that advance is called again.
func (a *archiver) checkAfter(wait time.Duration) {
	if m := a.partition.shard; !a.timer.Armed && a.stopped == nil && !a.partition.Retired && !m.Stopping {
		m.Wheel.Arm(&a.timer, a, m.Now+int64(wait))
	}
}

// Expire is the timer's callback.
func (a *archiver) Expire() { a.advance() }

// logAdvanced checks early during a burst, which could reach retention.bytes before the timer fires. It
// also looks for expired jobs, because the log start or the topic's settings may have changed.
func (a *archiver) logAdvanced() {
	if p := a.partition; p.AppendedBytes-a.appended > int64(p.Topic.Config.RetentionBytes)/8 && a.timer.Armed {
		a.appended = p.AppendedBytes
		a.advance()
	} else if p.expiresArchived() {
		a.checkAfter(archiveCheckInterval)
	}
}

// Downloaded retries the move that waited for a download.
func (a *archiver) Downloaded() {
	a.retryAt = 0
	a.advance()
}

// advance starts the next task. Requests go before background work.
func (a *archiver) advance() {
	m := a.partition.shard
	if a.running || a.stopped != nil || a.partition.Retired || m.Stopping {
		return
	}
	if m.Wheel.Disarm(&a.timer); m.archivers == archiversMax || m.view() == nil {
		a.checkAfter(archivePause)
		return
	}
	if len(a.tasks) == 0 && !a.plan() {
		return
	}
	a.running = true
	if m.archivers++; a.continues(nil) {
		a.tasks[0].run()
	}
}

// plan adds a background task, and reports whether there is one.
func (a *archiver) plan() bool {
	p := a.partition
	if wait := a.retryAt - p.shard.Now; wait > 0 {
		a.checkAfter(time.Duration(wait))
		return false
	}
	before := a.obsoleteEnd()
	held := before > max(a.trimmed, p.ArchiveHold) && p.Tiered()
	if held { // a restore would still need those jobs
		before = p.ArchiveHold
		a.checkAfter(archiveCheckInterval)
	}
	if before > a.trimmed {
		a.tasks = append(a.tasks, archiveTask{run: func() { a.trim(before, func(archiveSize) { a.finish(nil) }) },
			done: a.backOff})
		return true
	}
	// Ordinary moves wait for a rewrite, so that the jobs stay in order.
	rewriting := a.nextRewrite()
	for range p.list {
		a.turn++
		q := p.list[a.turn%len(p.list)]
		if run, done := a.workFor(q, rewriting != nil); run != nil {
			a.tasks = append(a.tasks, archiveTask{q, q.resets, run, done})
			return true
		}
	}
	if q := rewriting; q != nil {
		a.tasks = append(a.tasks, archiveTask{q, q.resets, func() { a.rewrite(q) }, a.spaceTaskDone})
	} else if !held && a.surveyDue() {
		a.tasks = append(a.tasks, archiveTask{run: a.survey, done: a.spaceTaskDone})
	}
	return len(a.tasks) > 0
}

// workFor returns a group's next background task, or nil.
func (a *archiver) workFor(q *queueGroup, onlyUrgent bool) (run func(), done func(*proto.Error)) {
	for _, v := range q.levels {
		if v.window.Requeueable() == 0 {
			continue
		}
		a.checkAfter(archiveCheckInterval)
		if move := v.nextMove(); move != nil && (move.urgent || !onlyUrgent) {
			return move.begin, a.backOff
		}
	}
	if onlyUrgent {
		return nil, nil
	}
	if expiry := q.planExpiry(); expiry != nil {
		return expiry.nextSpan, a.backOff
	}
	if !q.listsMore() {
		return nil, nil
	}
	return func() { a.list(q) }, func(err *proto.Error) {
		if a.backOff(err); err != nil && err.Code == proto.CodeCorruptRecord {
			q.listed.bytes = listedBytesMax // the list ends here
		}
	}
}

// obsoleteEnd returns the offset below which the archive has no dead jobs.
func (a *archiver) obsoleteEnd() int64 {
	var starts []int64
	for _, q := range a.partition.list {
		if spans := q.spans(); len(spans) > 0 {
			starts, a.spansEnd = append(starts, spans[0].From), max(a.spansEnd, spans[len(spans)-1].To)
		}
	}
	return slices.Min(append(starts, a.spansEnd))
}

// backOff delays the background work if a task has failed.
func (a *archiver) backOff(err *proto.Error) {
	switch m := a.partition.shard; {
	case err == nil, a.stopped != nil:
	case err == errArchiveBusy, err == progress.ErrLeasesEnded:
		a.retryAt = m.Now + int64(archivePause)
	default:
		a.retryAt = m.Now + int64(archiveCheckInterval)
		a.warn(err)
	}
}

func (a *archiver) warn(err error) {
	if p := a.partition; p.shard.Now >= a.warnAt {
		a.warnAt = p.shard.Now + int64(archiveRetryInterval)
		p.shard.Ports.Log.Warn("dead jobs could not be archived or listed", "topic", p.Topic.Name,
			"partition", p.Number, "error", err.Error())
	}
}

// continues is called with the outcome of a step, and reports whether the task may take the next one. If
// not, the task has ended.
func (a *archiver) continues(err *proto.Error) bool {
	if a.stopped != nil {
		return false
	}
	if t := &a.tasks[0]; err == nil && t.queue != nil && t.queue.resets != t.resets {
		err = progress.ErrLeasesEnded
	}
	if err != nil {
		a.finish(err)
	}
	return err == nil
}

// finish ends the running task.
func (a *archiver) finish(err *proto.Error) {
	resume := a.onCorrupt
	if a.onCorrupt = nil; resume != nil && err != nil && err.Code == proto.CodeCorruptRecord {
		resume()
		return
	}
	m, done := a.partition.shard, a.tasks[0].done
	a.tasks, a.running = slices.Delete(a.tasks, 0, 1), false
	m.archivers--
	if done(err); m.archivers == archiversMax-1 { // other partitions may be waiting
		m.Wheel.Arm(&a.timer, a, m.Now+int64(2*archivePause))
	} else {
		a.advance()
	}
}

// stop fails all tasks.
func (a *archiver) stop(why *proto.Error) {
	m, tasks := a.partition.shard, a.tasks
	if a.running {
		m.archivers--
	}
	a.stopped, a.tasks, a.running = why, nil, false
	m.Wheel.Disarm(&a.timer)
	a.call.cancel()
	a.download.Cancel()
	for _, t := range tasks {
		t.done(why)
	}
}

// hasRoom reports whether a group's windows can grow by some bytes, and fails the task if not.
func (a *archiver) hasRoom(q *queueGroup, growth int) bool {
	return q.hasRoom(growth) || a.continues(proto.CodeGroupFull.Errorf(
		"partition %d of topic %s has no room to track more ranges of dead jobs: requeue or discard all of them, or finish waiting jobs",
		a.partition.Number, a.partition.Topic.Name))
}

// store is a step that applies ops, which add the given number of spans.
func (a *archiver) store(q *queueGroup, ops []window.Op, spans int, next func()) {
	q.archiving = true
	q.storeAtomically(ops, spans*window.ArchiveSpanBytes, func(err *proto.Error) {
		if q.archiving = false; a.continues(err) {
			next()
		}
	})
}

// workerStep is a step that runs on a worker goroutine.
type workerStep struct{ run, done func() }

// Run must not touch the shard.
func (s *workerStep) Run() { s.run() }

// Done is called on the shard after Run.
func (s *workerStep) Done() { s.done() }
