package main

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// killWorkingBroker kills the broker while a worker runs one job and has prefetched two more. The long backoff
// keeps those jobs listed as retrying, however slow the machine is.
func (b *batch) killWorkingBroker() *broker {
	const jobs = 3
	n := b.start(b.newBroker("source"))
	b.play(n, 0)
	b.each(n, func(a *application) {
		g := a.groups[0]
		a.setting(g.name, "queue.backoff.ms").set("1h")
		check(a.admin.AlterQueue(a.ctx, g.name, pulsemq.QueueChange{Set: map[string]string{"queue.backoff.ms": "1h"}}))
		for range jobs {
			a.produce(a.newMessage(random(0), false))
		}
		a.facts.protect()
		a.runJobs(g, func(*message) outcome {
			a.await("no prefetch", func() error {
				return process.Want(a.describeQueue(g)[0].Leased == jobs, "the worker doesn't have all jobs")
			})
			n.kill()
			return ack
		})
	})
	b.each(b.start(n), func(a *application) {
		a.await("no lost lease", func() error {
			p := a.describeQueue(a.groups[0])[0]
			return process.Want(p.Delayed > 0, "no job is waiting: %+v", p)
		})
	})
	return n
}

func TestAKillMayInterruptPrefetchedJobs(t *testing.T) {
	a := newApplication(history{route: "restart"}, 0)
	t.Setenv("TMPDIR", t.TempDir())
	b := &batch{options: &options{programs: processtest.Programs(t)}, ctx: t.Context(), applications: []*application{a}}
	if f := try(func() { b.run(&route{recover: (*batch).killWorkingBroker}) }); f != nil || !a.verified {
		t.Errorf("the batch failed with %v and its history with %v, want no failure", f, a.failure)
	}
}

func TestALostLeaseUsesOneAttemptAndEndsWithItsStep(t *testing.T) {
	a, g := newApplication(history{route: "restart"}, 0), &group{name: "g"}
	j := a.job(g, &message{})
	j.set(ready)
	j.leased = true
	if a.facts.protect(); j.leased {
		t.Error("a job may still be leased after its step was protected")
	}
	for attempt, allowed := range map[int]bool{2: true, 3: false} {
		if f := try(func() { a.checkLostLease(g, j, attempt) }); (f == nil) != allowed {
			t.Errorf("attempt %d of a job that the worker never saw: got the failure %v, want allowed = %v", attempt, f, allowed)
		}
	}
}
