package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// some returns all of a list, its first element or the others.
func some[T any](r *rand.Rand, list []T) []T {
	if len(list) < 2 {
		return list
	}
	return pick(r, list, list[:1], list[1:])
}

// deadJobs returns a partition's dead jobs in the order of their offsets.
func (g *group) deadJobs(partition uint32) []*job {
	jobs := slices.DeleteFunc(slices.Clone(g.jobs), func(j *job) bool { return !j.may(dead) || j.message.partition != partition })
	slices.SortFunc(jobs, func(a, b *job) int { return cmp.Compare(a.offset, b.offset) })
	return jobs
}

// requeue runs some of a group's failed jobs again.
func (a *application) requeue(r *rand.Rand) (found bool) {
	g := pick(r, a.groups...)
	if g.failed == deadLettered {
		return a.replay(g, r)
	}
	if a.broker.release == release05 && (a.nearLimit() || a.compacts) { // release 0.5 may delete other messages
		return false
	}
	for partition := range a.partitions {
		jobs := some(r, g.deadJobs(partition))
		if len(jobs) == 0 {
			continue
		}
		for _, j := range jobs {
			j.add(ready)
			j.message.copy()
		}
		if found = true; a.nearLimit() {
			a.expire()
		}
		if n, _ := a.requeueRange(g, partition, jobs[0].offset, jobs[len(jobs)-1].offset+1); n == len(jobs) {
			for _, j := range jobs {
				j.replace(dead, ready)
			}
		}
	}
	if found && a.nearLimit() { // the jobs may fill the queue
		a.finishAll(ack)
	}
	return found
}

// requeueRange returns the number of requeued jobs. The broker may refuse those that would displace other messages.
func (a *application) requeueRange(g *group, partition uint32, base, next int64) (requeued int, full bool) {
	n, err := a.admin.RequeueDead(a.ctx, g.name, a.name, partition, base, next)
	full = a.nearLimit() && errors.Is(err, pulsemq.ErrStorageFull)
	if superseded := a.compacts && errors.Is(err, pulsemq.ErrInvalidRequest); !full && !superseded {
		check(err)
	}
	if a.nearLimit() {
		time.Sleep(2 * backgroundInterval) // the worker is slower than retention
	}
	return n, full
}

// discard drops some of a group's failed jobs.
func (a *application) discard(r *rand.Rand) (found bool) {
	g := pick(r, a.groups...)
	for _, letter := range some(r, a.deadLetters(g)) {
		letter.job.set(absent)
		found = must(a.admin.DiscardDeadLetter(a.ctx, letter.topic, 0, letter.offset))
	}
	for partition := range a.partitions {
		if jobs := some(r, g.deadJobs(partition)); len(jobs) > 0 {
			for _, j := range jobs {
				j.replace(dead, absent)
			}
			must(a.admin.DiscardDead(a.ctx, g.name, a.name, partition, jobs[0].offset, jobs[len(jobs)-1].offset+1))
			found = true
		}
	}
	return found
}

type deadLetter struct {
	job    *job
	topic  string
	offset int64
}

// deadLetters returns a group's waiting dead letters, sorted by message.
func (a *application) deadLetters(g *group) (waiting []deadLetter) {
	for _, topic := range a.deadLetterTopics {
		states := must(a.admin.DescribeDeadLetters(a.ctx, topic, 0))
		if states.Waiting == 0 {
			continue
		}
		for _, r := range a.read(topic) {
			if header(r.Headers, "mq-group") == g.name && states.State(r.Offset) == pulsemq.DeadLetterWaiting {
				waiting = append(waiting, deadLetter{a.job(g, a.identify(r.Key, r.Value, r.Headers)), topic, r.Offset})
			}
		}
	}
	slices.SortFunc(waiting, func(a, b deadLetter) int { return a.job.message.number - b.job.message.number })
	return waiting
}

// replay sends one dead letter back to its group.
func (a *application) replay(g *group, r *rand.Rand) bool {
	waiting := a.deadLetters(g)
	if len(waiting) == 0 {
		return false
	}
	letter := pick(r, waiting...)
	m := letter.job.message
	if a.nearLimit() {
		a.makeRoom()
	}
	if m.copy(); a.compacts {
		a.supersede(m.key)
		a.facts.get("key " + m.key).set(m.tableValue())
	}
	letter.job.set(ready)
	_, err := a.admin.ReplayDeadLetter(a.ctx, letter.topic, 0, letter.offset, false)
	if errors.Is(err, pulsemq.ErrInvalidRequest) && (a.compacts || a.nearLimit()) {
		err = a.forceReplay(letter)
	}
	check(err)
	a.awaitVisible()
	return true
}

// forceReplay sends a dead letter that the broker has rejected, because it can delete other messages.
func (a *application) forceReplay(letter deadLetter) error {
	only := must(operate.NewDeadLetterFilter("message", fmt.Sprintf("0@%d", letter.offset)))
	_, err := must(operate.NewReplay(a.ctx, a.client, operate.ReplayOptions{Topic: letter.topic, Execute: true, Force: true,
		Filters: []operate.DeadLetterFilter{only}, Timeout: time.Minute})).Run(a.ctx)
	return err
}
