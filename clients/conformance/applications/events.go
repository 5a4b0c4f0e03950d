package applications

import (
	"cmp"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// When a second member joins a consumer group, the broker gives it the last partition.
const (
	keptPartition  = 0
	movedPartition = 1
)

const (
	// shutdownTimeout is how long Kubernetes waits between SIGTERM and SIGKILL.
	shutdownTimeout = 30 * time.Second
	// rejectionTimeout is the 30 seconds for which an SDK retries a wrong password, plus time for its backoff.
	rejectionTimeout = 50 * time.Second
)

// timeouts are the settings of a program. An event shortens only those that it has to wait for.
type timeouts struct {
	session, rebalance time.Duration
	handler            time.Duration // a group's poll interval, or a worker's handle timeout
	lease              time.Duration
}

func (t timeouts) withDefaults() timeouts {
	return timeouts{cmp.Or(t.session, 30*time.Second), cmp.Or(t.rebalance, time.Minute),
		cmp.Or(t.handler, 5*time.Minute), cmp.Or(t.lease, 30*time.Second)}
}

// afterCrash lets a successor take over soon from a process that didn't leave its group.
var afterCrash = timeouts{session: 6 * time.Second, lease: 6 * time.Second}

// event is something that happens to a program in production.
type event struct {
	name     string
	play     func(*trial)
	timeouts timeouts
	applies  func(program) bool // if set, it selects the programs
	long     bool               // it waits for a timeout that can't be shortened, so it is not in the sample
}

var events = []event{
	{name: "failing", play: failingHandler, timeouts: afterCrash},
	{name: "slow", play: slowHandler, timeouts: timeouts{rebalance: 10 * time.Second, lease: 6 * time.Second}},
	{name: "hung", play: hungHandler, timeouts: timeouts{handler: 3 * time.Second, lease: 3 * time.Second}},
	{name: "sigterm", play: sigterm, timeouts: afterCrash},
	{name: "sigterm-hung", play: sigtermWhileHung, timeouts: afterCrash, applies: isGracefulWorker, long: true},
	{name: "sigkill", play: sigkill, timeouts: afterCrash},
	{name: "scale", play: scaleOut},
	{name: "broker-restart", play: brokerRestart, timeouts: afterCrash},
	{name: "early-restart", play: earlyRestart, timeouts: afterCrash},
	{name: "wrong-password", play: wrongPassword},
	{name: "rotation", play: passwordRotation, timeouts: afterCrash, long: true},
	{name: outdated, play: outdatedProgram, timeouts: timeouts{handler: 3 * time.Second}},
}

func (e event) appliesTo(p program) bool {
	if p.is(outdated) || e.name == outdated {
		return p.is(outdated) && e.name == outdated
	}
	if p.is(latest) || p.is(liveOnly) {
		return e.name == "early-restart"
	}
	return (e.applies == nil || e.applies(p)) && (p.events == nil || slices.Contains(p.events, e.name))
}

func isGracefulWorker(p program) bool { return p.is(queue) && p.is(graceful) }

// failingHandler fails one message in the middle of a batch. The program may retry it or exit.
func failingHandler(t *trial) {
	t.startWorking()
	failure := &trap{fails: true}
	t.send(keptPartition, 5, 5, failure, 2)
	t.awaitCaught(failure)
	t.checkResumes()
}

// slowHandler scales out while a program works through a backlog of single messages. Each message
// is quick, so nothing may repeat: a poll must fit the rebalance timeout, and leases must be renewed.
func slowHandler(t *trial) {
	const timePerMessage, batchMin = 20 * time.Millisecond, 10
	backlog := 30
	if t.program.is(batches) {
		backlog = 600 // more than fits the rebalance timeout
	}
	t.sink.timePerMessage.Store(int64(timePerMessage))
	first := newTrap()
	t.send(movedPartition, backlog, 1, first, 0)
	t.start()
	t.awaitCaught(first)
	t.start()
	if t.program.is(queue) {
		t.pause(t.timeouts.lease)
	}
	t.pause(commitPause)
	first.release()
	t.awaitHandover()
	t.sink.timePerMessage.Store(0)
	t.checkResumes()
	t.checkNoRepeats()
	if size := t.ledger.largestBatch(); t.err == nil && t.program.is(batches) && size < batchMin {
		t.ledger.violate(smallBatch, "the largest batch of a backlog had %d messages, want at least %d", size, batchMin)
	}
}

// hungHandler blocks a handler on a quiet topic. Another process must take over, and the first must
// say why. A program that keeps reading isn't stuck, so it only has to leave the message uncommitted.
// A worker must also cancel the handler if it can, or the job's retries would take all of its slots.
func hungHandler(t *trial) {
	first := t.startWorking()
	reports := first.reports.Load()
	hung := newTrap()
	t.send(keptPartition, 1, 1, hung, 0)
	t.awaitCaught(hung)
	if t.program.is(readsAhead) {
		t.pause(2*t.timeouts.handler + commitPause)
	} else {
		t.start()
		t.awaitFinished()
		t.checkReports(first, reports, "its message was redelivered")
	}
	if t.program.is(cancels) {
		t.await(resumeTimeout, "the hung handler to be canceled", hung.canceled.Load)
	}
	hung.release()
	t.checkResumes()
}

// sigterm stops a program in the middle of a batch.
func sigterm(t *trial) {
	first := t.startWorking()
	reports, work := first.reports.Load(), t.holdWork()
	t.signal("SIGTERM", first.terminate)
	t.pause(commitPause)
	work.release()
	t.await(shutdownTimeout, "the program to exit", first.hasExited)
	t.start()
	t.checkResumes()
	if t.program.is(graceful) && first.reports.Load() == reports {
		t.checkNoRepeats()
	}
}

// sigtermWhileHung stops a worker whose job never ends. It must exit before it would be killed.
func sigtermWhileHung(t *trial) {
	first := t.startWorking()
	t.holdWork()
	t.signal("SIGTERM", first.terminate)
	// The margin keeps a worker that waits exactly as long as Kubernetes from passing by chance.
	t.await(shutdownTimeout-time.Second, "the program to exit", first.hasExited)
	t.start()
	t.checkResumes()
}

// sigkill crashes a program in the middle of a batch.
func sigkill(t *trial) {
	first := t.startWorking()
	t.holdWork()
	t.pause(commitPause)
	t.signal("SIGKILL", first.kill)
	t.start()
	t.checkResumes()
}

// scaleOut starts a second process while the first is working on the partition that will move.
func scaleOut(t *trial) {
	first := t.startWorking()
	reports, work := first.reports.Load(), t.holdWork()
	t.start()
	t.pause(2 * commitPause)
	work.release()
	t.awaitHandover()
	t.checkResumes()
	if first.reports.Load() == reports {
		t.checkNoRepeats()
	}
}

// brokerRestart crashes the broker in the middle of a batch. The work finishes during the outage.
func brokerRestart(t *trial) {
	t.startWorking()
	work := t.holdWork()
	t.note("killing the broker")
	t.do(func() error { return t.broker.running.Kill() })
	work.release()
	t.pause(commitPause)
	t.do(t.broker.start)
	t.checkResumes()
}

// earlyRestart restarts a program before its first message, and sends messages in between.
func earlyRestart(t *trial) {
	first := t.start()
	t.pause(2 * commitPause)
	t.signal("SIGTERM", first.terminate)
	t.await(shutdownTimeout, "the program to exit", first.hasExited)
	t.sendToAll()
	missed := t.ledger.find(func(*message) bool { return true })
	t.start()
	if t.program.is(latest) || t.program.is(liveOnly) {
		t.sendUntilWorking()
	}
	if !t.program.is(liveOnly) {
		t.checkResumes()
		return
	}
	if old := t.ledger.find(func(m *message) bool { return m.starts > 0 && slices.Contains(missed, m.id) }); old != nil {
		t.ledger.violate(notLive, "the program got %s, which arrived while it was stopped", summarize(old))
	}
}

// wrongPassword starts a program with a wrong password. It must exit with an error.
func wrongPassword(t *trial) {
	release := t.starts.acquire()
	first := t.launchStep(pulsemq.NewSecret())
	t.waitFor(startTimeout, func() bool { return first.reports.Load() > 0 || first.hasExited() })
	release()
	t.await(resumeTimeout, "the program to exit", first.hasExited)
	t.checkReports(first, 0, "its password was rejected")
}

// passwordRotation replaces a password that the program got at startup. The program must exit with
// an error, so that its supervisor restarts it. A background worker only has to report the cause.
func passwordRotation(t *trial) {
	first := t.startWorking()
	reports, password := first.reports.Load(), pulsemq.NewSecret()
	t.password.Store(&password)
	t.note("rotating the password")
	t.do(func() error { return t.broker.client.Admin().RotateSecret(t.ctx, userName, password, 0) })
	if !t.program.is(background) {
		t.await(rejectionTimeout, "the program to exit", first.hasExited)
	}
	t.checkReports(first, reports, "its password was rejected")
	t.signal("SIGKILL", first.kill)
	t.start()
	t.checkResumes()
}

// outdatedProgram feeds a program that doesn't ack. It must report that, and may exit or continue.
// The work on its first message is slow, so that a program that reads ahead has time to lose it.
func outdatedProgram(t *trial) {
	t.start()
	if t.program.is(latest) || t.program.is(liveOnly) {
		t.pause(2 * commitPause)
	}
	slow := newTrap()
	t.send(keptPartition, 2, 2, slow, 0)
	t.pause(2 * commitPause)
	t.checkJobsKept()
	slow.release()
	reported := t.waitFor(resumeTimeout, func() bool {
		t.send(keptPartition, 1, 1, nil, 0)
		return t.reportedUnfinished.Load()
	})
	if t.err == nil && !reported {
		t.ledger.violate(silent, "the program printed no error with %q", unfinishedText)
	}
	t.pause(commitPause)
	t.checkJobsKept()
}
