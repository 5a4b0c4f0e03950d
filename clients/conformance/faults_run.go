package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/clients/conformance/proxy"
)

const (
	// resumeTimeout is the guarantee that the table tests.
	resumeTimeout = 30 * time.Second
	// faultDuration counts from the first rejection, and is long enough for several retries.
	faultDuration = 500 * time.Millisecond
	// optionalWait is how long a fault waits for a request that not every SDK sends. It exceeds the keepalive.
	optionalWait      = 4 * time.Second
	faultPollInterval = 200 * time.Millisecond
	// retriesPerSecondMax is several times what the shortest backoff allows.
	retriesPerSecondMax = 150
	// failuresOfEndedLoop is the number of errors in a row that show that a loop will not continue.
	failuresOfEndedLoop = 4
)

// The outcomes of a fault case that passes.
const (
	resumed = "resumed"
	ended   = "ended"
	notSent = "not sent"
)

// faultRun is a running fault case.
type faultRun struct {
	faultCase
	*faultKit
	id              string // also the name of its topic and its group
	proxy           *proxy.Proxy
	client, subject *object // of the tested SDK
	feeder          *object // the reference producer
	sent            int
	began           time.Time
	done            chan struct{}

	// Only the application uses these.
	handling     bool
	transactions int

	mu    sync.Mutex
	seen  progress
	notes []string // the distinct events
	log   []string // the same, with their times
}

func (r *faultRun) note(format string, arguments ...any) {
	text := fmt.Sprintf(format, arguments...)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
		r.log = append(r.log, fmt.Sprintf("    %4.1f s  %.300s\n", time.Since(r.began).Seconds(), text))
	}
}

// call sends a request to an adapter, and returns an error if the response has one.
func (r *faultRun) call(o *object, verb, fields string) (line.Fields, error) {
	f := line.Fields{"topic": r.id, "group": r.id, "client": r.client.name}
	maps.Copy(f, line.Parse(fields))
	got, err := o.call(verb, f)
	if err == nil && got.Has("error") {
		err = errors.New(got.String())
	}
	if err != nil && o != r.reference {
		r.note("%s: %v", verb, err)
	}
	return got, err
}

// changeTopic creates or deletes the case's topic.
func (r *faultRun) changeTopic(verb, fields string) error {
	r.changes <- struct{}{}
	defer func() { <-r.changes }()
	_, err := r.call(r.reference, verb, fields)
	return err
}

func (r *faultRun) run() (outcome string, err error) {
	if err := r.changeTopic("create_topic", "partitions=1"); err != nil {
		return "", err
	}
	defer r.changeTopic("delete_topic", "")
	if _, err := r.call(r.feeder, "producer", "client="+r.reference.name); err != nil {
		return "", err
	}
	defer r.call(r.feeder, "close", "")
	if _, err := r.call(r.client, "connect", "timeout=50000 token="+r.token+" brokers=mq://"+r.proxy.Address()); err != nil {
		return "", err
	}
	outcome, err = r.injectAndCheck()
	r.note("the case is over")
	close(r.done)
	_, hangs := r.client.call("close", line.Fields{"timeout": "100"})
	return outcome, errors.Join(err, hangs, r.checkCoverage())
}

func (r *faultRun) injectAndCheck() (outcome string, err error) {
	if err := r.reachPhase(); err != nil {
		return "", err
	}
	wait := stepTimeout
	if r.optional {
		wait = optionalWait
	}
	if !eventually(wait, func() bool { return !r.proxy.FaultsPending() }) && r.optional {
		return notSent, nil
	}
	if err := r.endFault(); err != nil {
		return "", err
	}
	if r.phase == closing {
		if !eventually(resumeTimeout, r.groupIsEmpty) {
			return "", errors.New("the closed member is still in its group")
		}
		return ended, nil
	}
	healed := time.Now()
	if err := r.feed(); err != nil {
		return "", err
	}
	var waiting error
	eventually(resumeTimeout, func() bool {
		if waiting = r.checkWork(healed); waiting == nil {
			outcome = resumed
		} else if r.mayEnd() && r.hasEnded() {
			outcome = ended
		}
		return outcome != ""
	})
	switch {
	case outcome != "":
		return outcome, nil
	case r.hasEnded():
		return "", errors.New("the client ended, but it must resume after this error")
	}
	return "", fmt.Errorf("the client has neither resumed nor ended with an error and left its group: %w", waiting)
}

// reachPhase starts the application, and begins the fault at the case's phase.
func (r *faultRun) reachPhase() error {
	if r.phase == starting {
		err := errors.Join(r.feed(), r.beginFault())
		go r.application()
		return err
	}
	if err := r.feed(); err != nil {
		return err
	}
	go r.application()
	if !eventually(stepTimeout, func() bool { return r.checkWork(r.began) == nil }) {
		return fmt.Errorf("the client doesn't work without a fault: %w", r.checkWork(r.began))
	}
	err := r.beginFault()
	switch r.phase {
	case closing:
		_, hangs := r.subject.call("close", line.Fields{"timeout": "5000"})
		return errors.Join(err, hangs)
	case rejoining:
		err = errors.Join(err, r.proxy.Fault(line.Parse("command=HEARTBEAT do=refuse code=UNKNOWN_MEMBER")))
	case reconnecting:
		r.proxy.Cut()
	}
	return errors.Join(err, r.feed())
}

func (r *faultRun) beginFault() error {
	r.note("the fault begins")
	return r.proxy.Fault(line.Fields{"command": r.command(), "do": r.effect(), "code": r.code.Name,
		"times": "always", "earliest": "0", "latest": "0", "end": "0"})
}

// endFault lets the fault last a little longer, and checks that it happened and that the client backed off.
func (r *faultRun) endFault() error {
	began, before := time.Now(), r.proxy.Hits()
	time.Sleep(faultDuration)
	retries, elapsed := r.proxy.Hits()-before, time.Since(began)
	if err := r.proxy.Heal(); err != nil {
		return err
	}
	r.note("the fault ends after %d rejections", before+retries)
	r.mu.Lock()
	r.seen.failures = 0
	r.mu.Unlock()
	if float64(retries) > retriesPerSecondMax*elapsed.Seconds() {
		return fmt.Errorf("the client retried %d times in %v, without a backoff", retries, elapsed)
	}
	return nil
}

// feed gives a reader its next message.
func (r *faultRun) feed() error {
	if !r.role.reads() {
		return nil
	}
	r.sent++
	return r.send(r.feeder, r.sent)
}

// checkWork returns nil if a reader has finished every message, or if any other client has completed a call
// that began after the given time.
func (r *faultRun) checkWork(since time.Time) error {
	r.mu.Lock()
	received, succeeded := len(r.seen.received), r.seen.succeeded
	r.mu.Unlock()
	switch {
	case !r.role.reads() && succeeded.Before(since):
		return errors.New("no call has succeeded")
	case r.role.name != "handler" && received < r.sent:
		return fmt.Errorf("it received %d of %d messages", received, r.sent)
	case r.role.kind() == "group":
		return r.expect("group_offsets", fmt.Sprintf("offsets=%d", r.sent))
	case r.role.kind() == "queue":
		if settles, _ := r.proxy.Seen("SETTLE"); settles.Int("requests") == 0 {
			return errors.New("it has finished no job")
		}
		return r.expect("describe_queue", "available=0 leased=0 delayed=0 dead=0")
	}
	return nil
}

// expect checks the broker's view through the reference client.
func (r *faultRun) expect(verb, want string) error {
	got, err := r.call(r.reference, verb, "")
	if err != nil {
		return err
	}
	return check(got, line.Parse(want))
}

// hasEnded reports whether a reader's loop has ended with an error, and it has left its group.
func (r *faultRun) hasEnded() bool {
	r.mu.Lock()
	failing := r.seen.reported && r.seen.failures >= failuresOfEndedLoop
	r.mu.Unlock()
	return failing && r.role.reads() && r.groupIsEmpty()
}

func (r *faultRun) groupIsEmpty() bool {
	got, _ := r.call(r.reference, "describe_group", "")
	return got["members"] == "0" || got["error"] == "UNKNOWN_GROUP"
}

// checkCoverage fails if the client has sent a request that no case fails.
func (r *faultRun) checkCoverage() error {
	for _, command := range r.uncovered {
		if seen, _ := r.proxy.Seen(command); seen.Int("requests") > 0 {
			return fmt.Errorf("the client sent %s; add it to the role's requests in faults_table.go", command)
		}
	}
	return nil
}

// eventually reports whether a condition became true within the timeout.
func eventually(timeout time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(timeout); !condition(); time.Sleep(faultPollInterval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}
