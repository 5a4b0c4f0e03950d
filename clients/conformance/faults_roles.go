package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// The application of a fault case logs each error and carries on. It never creates an object twice, and it
// seeks only where the specification requires that.

// progress is what the application has seen so far.
type progress struct {
	succeeded time.Time       // when the last successful round began
	received  map[string]bool // the values of the messages
	failures  int             // the rounds that have failed in a row since the fault ended
	reported  bool            // it got an error that says more than that its loop has ended
	stopped   bool            // its partition was reported as stopped, and it has not sought yet
}

// errLoopEnded is the result of a loop that has ended without giving a cause.
var errLoopEnded = errors.New("the loop has ended")

// application creates the role's object, and does one round of work after another until the case ends.
func (r *faultRun) application() {
	for verb, fields, _ := strings.Cut(r.role.object, " "); verb != ""; {
		if _, err := r.call(r.subject, verb, fields); err == nil {
			break
		}
		if !r.pause() {
			return
		}
	}
	for {
		began := time.Now()
		err := r.role.work(r)
		r.mu.Lock()
		if err == nil {
			r.seen.succeeded, r.seen.failures = began, 0
		} else {
			r.seen.failures++
			r.seen.reported = r.seen.reported || !errors.Is(err, errLoopEnded)
		}
		r.mu.Unlock()
		if !r.pause() {
			return
		}
	}
}

// pause waits between two rounds, and returns false if the case has ended.
func (r *faultRun) pause() bool {
	select {
	case <-r.done:
		return false
	case <-time.After(faultPollInterval):
		return true
	}
}

func (r *faultRun) produce() error { return r.send(r.subject, 1) }

func (r *faultRun) consume() error {
	r.mu.Lock()
	seek := r.seen.stopped && r.mayNeedSeek()
	r.seen.stopped = false
	r.mu.Unlock()
	if seek {
		// The seek fails if the member has ended or lost the partition. The next poll shows which.
		r.call(r.subject, "seek", "partition=0 offset=0")
	}
	got, err := r.call(r.subject, "next", "")
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen.stopped = got["stopped"] == "true"
	if got["error"] == "CLOSED" {
		return errLoopEnded
	}
	if err == nil {
		r.seen.received[got["value"]] = true
	}
	return err
}

// handle starts the SDK's handler loop in the first round, and checks on it in the later ones.
func (r *faultRun) handle() error {
	if !r.handling {
		r.handling = true
		_, err := r.call(r.subject, "handle", "")
		return err
	}
	got, err := r.call(r.subject, "handling", "")
	if err != nil || got["running"] == "true" {
		return err
	}
	r.note("the handler loop ended with %s", got["ended"])
	if got["ended"] == "NONE" {
		return errLoopEnded
	}
	return errors.New(got["ended"])
}

func (r *faultRun) request() error {
	_, err := r.call(r.client, "request", fmt.Sprintf("topic=%s reply_to=%s value=1 timeout=8000", requestTopic, replyTopic))
	return err
}

func (r *faultRun) transact() error {
	return r.inTransaction("submit", "values="+line.Encode([]byte("1")))
}

// process acknowledges the next message in a transaction.
func (r *faultRun) process() error {
	if err := r.consume(); err != nil {
		return err
	}
	return r.inTransaction("ack", "from="+r.subject.name)
}

func (r *faultRun) inTransaction(verb, fields string) error {
	r.transactions++
	t := &object{name: fmt.Sprintf("t%d_%s", r.transactions, r.id), adapter: r.client.adapter}
	if _, err := r.call(t, "transaction", ""); err != nil {
		return err
	}
	if _, err := r.call(t, verb, fields); err != nil {
		return err
	}
	got, err := r.call(t, "commit", "")
	if err == nil && got["outcome"] != "committed" {
		r.note("commit: %v", got)
		return errors.New(got["outcome"])
	}
	return err
}

// send sends a number, and waits for the result.
func (r *faultRun) send(producer *object, value int) error {
	got, err := producer.send(line.Fields{"topic": r.id}, fmt.Sprint(value))
	if err == nil && got.Has("error") {
		r.note("send: %s", got["error"])
		return errors.New(got["error"])
	}
	return err
}
