package archive

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// archiversMax bounds a shard's running tasks. Each holds a read buffer or a batch.
	archiversMax = 8

	// tasksMax bounds a partition's waiting tasks. Further ones are rejected.
	tasksMax = 64

	// checkInterval is how often a partition with dead jobs in its windows checks whether to move them.
	checkInterval = time.Second

	// busyPause is the retry delay when the shard or the archive is busy.
	busyPause = 50 * time.Millisecond

	// retryInterval is how often jobs that can't be copied are tried again, and failures are logged.
	retryInterval = time.Minute
)

var errBusy = port.Overloaded("too many requests for archived dead jobs are waiting")

// task is a sequence of asynchronous steps. Its last step calls Archiver.finish.
type task struct {
	group  Group // nil if the task is for the whole partition
	resets int   // the group's resets when the task was added
	run    func()
	done   func(*proto.Error)
}

// Archiver runs a partition's tasks one at a time, so a group's spans change only in its own task or by a
// reset.
type Archiver struct {
	partition *port.Partition
	offsets   *progress.Log
	host      Host
	shared    *Shard

	tasks    []task
	running  bool         // the first task has started, and counts in Shard.running
	stopped  *proto.Error // why the partition has stopped, or nil
	timer    port.Timer
	call     call
	download port.DownloadWait
	retryAt  int64 // background work waits until then after a failure; monotonic
	warnAt   int64 // monotonic
	appended int64 // Partition.AppendedBytes when LogAdvanced last checked
	turn     int   // selects the group whose background work is next

	heldReplays int // batches that wait for CheckReplayKeys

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
	space    spaceSchedule
}

// New returns the archiver of the partition that a progress log belongs to. It writes with the given producer ID, which
// no earlier archiver may have used.
func New(shared *Shard, offsets *progress.Log, host Host, producer core.ProducerID) *Archiver {
	a := &Archiver{partition: offsets.Partition, offsets: offsets, host: host, shared: shared, producer: producer}
	a.call.archiver = a
	return a
}

// add queues a task. The group is nil if the task is for the whole partition.
func (a *Archiver) add(q Group, run func(), done func(*proto.Error)) {
	switch {
	case a.stopped != nil:
		done(a.stopped)
	case len(a.tasks) == tasksMax:
		done(errBusy)
	default:
		t := task{group: q, run: run, done: done}
		if q != nil {
			t.resets = q.State().resets
		}
		a.tasks = append(a.tasks, t)
		a.advance()
	}
}

// CheckSoon makes the archiver look for work when the shard's timers next fire.
func (a *Archiver) CheckSoon() { a.checkAfter(0) }

// checkAfter makes sure that advance is called again.
func (a *Archiver) checkAfter(wait time.Duration) {
	if m := a.partition.Shard; !a.timer.Armed && a.stopped == nil && !a.partition.Retired && !m.Stopping {
		m.Wheel.Arm(&a.timer, a, m.Now+int64(wait))
	}
}

// Expire is the timer's callback.
func (a *Archiver) Expire() { a.advance() }

// LogAdvanced checks early during a burst, which could reach retention.bytes before the timer fires. It
// also looks for expired jobs, because the log start or the topic's settings may have changed.
func (a *Archiver) LogAdvanced() {
	if p := a.partition; p.AppendedBytes-a.appended > int64(p.Topic.Config.RetentionBytes)/8 && a.timer.Armed {
		a.appended = p.AppendedBytes
		a.advance()
	} else if a.expiresJobs() {
		a.checkAfter(checkInterval)
	}
}

// Downloaded retries the move that waited for a download.
func (a *Archiver) Downloaded() {
	a.retryAt = 0
	a.advance()
}

// advance starts the next task. Requests go before background work.
func (a *Archiver) advance() {
	m := a.partition.Shard
	if a.running || a.stopped != nil || a.partition.Retired || m.Stopping {
		return
	}
	if m.Wheel.Disarm(&a.timer); a.shared.running == archiversMax || a.host.View() == nil {
		a.checkAfter(busyPause)
		return
	}
	if len(a.tasks) == 0 && !a.plan() {
		return
	}
	a.running = true
	if a.shared.running++; a.continues(nil) {
		a.tasks[0].run()
	}
}

// plan adds a background task, and reports whether there is one.
func (a *Archiver) plan() bool {
	p := a.partition
	if wait := a.retryAt - p.Shard.Now; wait > 0 {
		a.checkAfter(time.Duration(wait))
		return false
	}
	before := a.obsoleteEnd()
	held := before > max(a.trimmed, p.ArchiveHold) && p.Tiered()
	if held { // a restore would still need those jobs
		before = p.ArchiveHold
		a.checkAfter(checkInterval)
	}
	if before > a.trimmed {
		a.tasks = append(a.tasks, task{run: func() { a.trim(before, func(archiveSize) { a.finish(nil) }) },
			done: a.backOff})
		return true
	}
	// Ordinary moves wait for a rewrite, so that the jobs stay in order.
	rewriting := a.nextRewrite()
	for range a.host.GroupCount() {
		a.turn++
		q := a.host.GroupAt(a.turn % a.host.GroupCount())
		if run, done := a.workFor(q, rewriting != nil); run != nil {
			a.tasks = append(a.tasks, task{q, q.State().resets, run, done})
			return true
		}
	}
	if q := rewriting; q != nil {
		a.tasks = append(a.tasks, task{q, q.State().resets, func() { a.rewrite(q) }, a.spaceTaskDone})
	} else if !held && a.surveyDue() {
		a.tasks = append(a.tasks, task{run: a.survey, done: a.spaceTaskDone})
	}
	return len(a.tasks) > 0
}

// workFor returns a group's next background task, or nil.
func (a *Archiver) workFor(q Group, onlyUrgent bool) (run func(), done func(*proto.Error)) {
	for i := range q.LevelCount() {
		v := q.LevelAt(i)
		if v.Window().Requeueable() == 0 {
			continue
		}
		a.checkAfter(checkInterval)
		if move := a.nextMove(q, v); move != nil && (move.urgent || !onlyUrgent) {
			return move.begin, a.backOff
		}
	}
	if onlyUrgent {
		return nil, nil
	}
	if expiry := a.planExpiry(q); expiry != nil {
		return expiry.nextSpan, a.backOff
	}
	if !listsMore(q) {
		return nil, nil
	}
	return func() { a.list(q) }, func(err *proto.Error) {
		if a.backOff(err); err != nil && err.Code == proto.CodeCorruptRecord {
			q.State().listed.bytes = listedBytesMax // the list ends here
		}
	}
}

// obsoleteEnd returns the offset below which the archive has no dead jobs.
func (a *Archiver) obsoleteEnd() int64 {
	var starts []int64
	for q := range a.groups {
		if spans := q.Spans(); len(spans) > 0 {
			starts, a.spansEnd = append(starts, spans[0].From), max(a.spansEnd, spans[len(spans)-1].To)
		}
	}
	return slices.Min(append(starts, a.spansEnd))
}

// backOff delays the background work if a task has failed.
func (a *Archiver) backOff(err *proto.Error) {
	switch m := a.partition.Shard; {
	case err == nil, a.stopped != nil:
	case err == errBusy, err == progress.ErrLeasesEnded:
		a.retryAt = m.Now + int64(busyPause)
	default:
		a.retryAt = m.Now + int64(checkInterval)
		a.warn(err)
	}
}

func (a *Archiver) warn(err error) {
	if p := a.partition; p.Shard.Now >= a.warnAt {
		a.warnAt = p.Shard.Now + int64(retryInterval)
		p.Shard.Ports.Log.Warn("dead jobs could not be archived or listed", "topic", p.Topic.Name,
			"partition", p.Number, "error", err.Error())
	}
}

// continues is called with the outcome of a step, and reports whether the task may take the next one. If
// not, the task has ended.
func (a *Archiver) continues(err *proto.Error) bool {
	if a.stopped != nil {
		return false
	}
	if t := &a.tasks[0]; err == nil && t.group != nil && t.group.State().resets != t.resets {
		err = progress.ErrLeasesEnded
	}
	if err != nil {
		a.finish(err)
	}
	return err == nil
}

// finish ends the running task.
func (a *Archiver) finish(err *proto.Error) {
	resume := a.onCorrupt
	if a.onCorrupt = nil; resume != nil && err != nil && err.Code == proto.CodeCorruptRecord {
		resume()
		return
	}
	m, done := a.partition.Shard, a.tasks[0].done
	a.tasks, a.running = slices.Delete(a.tasks, 0, 1), false
	a.shared.running--
	if done(err); a.shared.running == archiversMax-1 { // other partitions may be waiting
		m.Wheel.Arm(&a.timer, a, m.Now+int64(2*busyPause))
	} else {
		a.advance()
	}
}

// Stop fails all tasks.
func (a *Archiver) Stop(why *proto.Error) {
	m, tasks := a.partition.Shard, a.tasks
	if a.running {
		a.shared.running--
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
func (a *Archiver) hasRoom(q Group, growth int) bool {
	return q.HasRoom(growth) || a.continues(proto.CodeGroupFull.Errorf(
		"partition %d of topic %s has no room to track more ranges of dead jobs: requeue or discard all of them, or finish waiting jobs",
		a.partition.Number, a.partition.Topic.Name))
}

// store is a step that applies ops, which add the given number of spans.
func (a *Archiver) store(q Group, ops []window.Op, spans int, next func()) {
	q.State().storing = true
	q.StoreAtomically(ops, spans*window.ArchiveSpanBytes, func(err *proto.Error) {
		if q.State().storing = false; a.continues(err) {
			next()
		}
	})
}
