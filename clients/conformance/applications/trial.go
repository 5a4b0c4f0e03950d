package applications

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	startTimeout  = 90 * time.Second // for a runtime to start on a busy machine
	resumeTimeout = 30 * time.Second // the specification's limit for resuming after a fault
	checkInterval = 200 * time.Millisecond
	// commitPause outlasts the SDKs' commit interval of a second, so that a premature commit has time to happen.
	commitPause = 1500 * time.Millisecond
	// transcriptEnds is how many lines of a long transcript are printed from each end.
	transcriptEnds = 30
)

// startLimit bounds how many processes of all cases are starting, because that takes most of their CPU time.
type startLimit chan struct{}

func (l startLimit) acquire() (release func()) {
	l <- struct{}{}
	return func() { <-l }
}

// trial is one run of a case. It has a broker of its own.
//
// Its steps do nothing once one of them has failed, so an event reads as a plain list of steps.
type trial struct {
	ctx      context.Context
	project  *project
	program  program
	timeouts timeouts
	starts   startLimit
	broker   broker
	ledger   ledger
	sink     sink
	password atomic.Pointer[string]
	err      error // of the step that failed

	reportedUnfinished atomic.Bool // a process has printed the error UNFINISHED

	mu        sync.Mutex
	instances []*instance

	noting     sync.Mutex
	began      time.Time
	transcript []string
}

// run plays an event, and returns the violations. An error means that the case could not be played.
func (t *trial) run(ctx context.Context, e event) ([]violation, error) {
	ctx, cancel := context.WithCancel(ctx)
	t.ctx, t.began, t.sink.trial, t.timeouts = ctx, time.Now(), t, e.timeouts.withDefaults()
	password := pulsemq.NewSecret()
	t.password.Store(&password)
	defer t.broker.close()
	defer t.killAll()
	defer cancel()
	release := t.starts.acquire()
	t.do(func() error { return t.broker.open(ctx) })
	t.do(func() error { return t.broker.prepare(ctx, password, t.program.is(queue), t.timeouts.lease) })
	release()
	e.play(t)
	if v, isViolation := t.err.(violation); isViolation {
		t.ledger.violate(v.check, "%s", v.text)
		t.err = nil
	}
	return t.ledger.verdict(), t.err
}

func (t *trial) killAll() {
	for _, i := range t.allInstances() {
		i.kill()
	}
}

func (t *trial) allInstances() []*instance {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.instances)
}

// do runs a step, unless an earlier one has failed.
func (t *trial) do(step func() error) {
	if t.err == nil {
		t.err = step()
	}
}

// waitFor returns whether a condition became true in time. Meanwhile, it checks the group's commits.
func (t *trial) waitFor(limit time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(limit); t.err == nil; t.err = t.ctx.Err() {
		t.checkCommits()
		if met := condition(); met || time.Now().After(deadline) {
			return met
		}
		time.Sleep(checkInterval)
	}
	return false
}

// await fails the case unless a condition becomes true in time.
func (t *trial) await(limit time.Duration, expectation string, condition func() bool) {
	if !t.waitFor(limit, condition) && t.err == nil {
		t.err = violation{stalled, fmt.Sprintf("waited %v for %s", limit, expectation)}
	}
}

// pause gives a program time to do something wrong.
func (t *trial) pause(d time.Duration) { t.waitFor(d, func() bool { return false }) }

// checkCommits returns whether a consumer group has committed every message.
func (t *trial) checkCommits() bool {
	if t.program.is(queue) {
		return false
	}
	stored, err := t.broker.offsets(t.ctx)
	complete := err == nil
	for partition, offset := range stored {
		complete = t.ledger.checkStored(uint32(partition), offset) && complete
	}
	return complete
}

// start starts a process, and returns when it has joined the group.
func (t *trial) start() *instance {
	defer t.starts.acquire()()
	var before []pulsemq.GroupMember
	if t.err == nil {
		before = t.broker.members(t.ctx)
	}
	i := t.launchStep(*t.password.Load())
	t.await(startTimeout, "the program to join its group", func() bool {
		return i.hasExited() || slices.ContainsFunc(t.broker.members(t.ctx), func(m pulsemq.GroupMember) bool {
			return !slices.ContainsFunc(before, func(old pulsemq.GroupMember) bool { return old.ID == m.ID })
		})
	})
	if t.err == nil && i.hasExited() {
		t.err = fmt.Errorf("%s exited at startup", i)
	}
	return i
}

// launchStep starts a process. If it can't, it returns an instance that the skipped steps can refer to.
func (t *trial) launchStep(password string) *instance {
	var i *instance
	t.do(func() (err error) {
		i, err = t.launch(password)
		return err
	})
	return cmp.Or(i, new(instance))
}

// send stores messages in a partition, in batches of up to batchSize. If there is a trap, it
// catches the message with the index trapped.
func (t *trial) send(partition uint32, count, batchSize int, trap *trap, trapped int) {
	t.do(func() error {
		var messages []*pulsemq.Message
		for n := range count {
			id := t.ledger.add(partition)
			if trap != nil && n == trapped {
				t.sink.traps.Store(id, trap)
			}
			messages = append(messages, t.program.message.build(id))
		}
		t.note("sending %d messages to partition %d", count, partition)
		return t.broker.send(t.ctx, messages, batchSize)
	})
}

// signal sends SIGTERM or SIGKILL with one of an instance's methods.
func (t *trial) signal(name string, send func()) {
	t.do(func() error {
		t.note("sending %s", name)
		send()
		return nil
	})
}

// settle waits until the group has committed or acked every message. All work must be finished by then.
func (t *trial) settle() {
	t.await(resumeTimeout, "every message to be committed or acked", t.isSettled)
	if unfinished := t.unfinished(); t.err == nil && unfinished != nil {
		t.ledger.violate(lost, "the group has passed %s, whose work is not finished", summarize(unfinished))
	}
}

func (t *trial) isSettled() bool {
	return t.checkCommits() || t.program.is(queue) && t.broker.queueIsIdle(t.ctx)
}

func (t *trial) unfinished() []messageID {
	return t.ledger.find(func(m *message) bool { return m.finishes == 0 })
}

func (t *trial) note(format string, arguments ...any) {
	t.noting.Lock()
	defer t.noting.Unlock()
	t.transcript = append(t.transcript,
		fmt.Sprintf("    %5.1f s  %s\n", time.Since(t.began).Seconds(), fmt.Sprintf(format, arguments...)))
}

func (t *trial) report() string {
	t.noting.Lock()
	defer t.noting.Unlock()
	lines := t.transcript
	if len(lines) > 2*transcriptEnds {
		lines = slices.Concat(lines[:transcriptEnds], []string{"    ...\n"}, lines[len(lines)-transcriptEnds:])
	}
	return strings.Join(lines, "")
}
