package jobs

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// jobGroup is a queue group of a jobRun, with one worker at a time.
type jobGroup struct {
	*group
	run    *Run
	jobs   map[int]*jobState // by number
	parked []*jobState       // in the order in which their delays were confirmed
	work   []*jobDelivery    // not yet settled
}

// jobState is what a group has done with a job. A job is parked, by a long nack or snooze, at most
// once, so that a request that arrives late cannot be mistaken for a newer one.
type jobState struct {
	number int
	offset int64

	parkSent, parked, retrySent bool
	attempts                    uint32 // that it had used when it was parked
	lastError                   string
	ackSent, acked              bool
}

type jobDelivery struct {
	*jobState
	attempt uint32
}

func (j *Run) newGroup(name string) *jobGroup {
	g := &jobGroup{run: j, jobs: map[int]*jobState{}}
	g.group = newGroup(j.log, name, g.delivered, g.settle)
	return g
}

func (g *jobGroup) delivered(number int, offset int64, attempt uint32) {
	if g.jobs[number] == nil {
		g.jobs[number] = &jobState{number: number, offset: offset}
	}
	job := g.jobs[number]
	g.Count(client.CountLeased)
	g.Note(g.name+" leased", offset, int64(attempt))
	switch only := g.run.onlyFor[number]; {
	case only != "" && only != g.name:
		g.Fail("group %s gets job %d, which was replayed for group %s", g.name, offset, only)
	case job.acked:
		g.Fail("duplicate: group %s gets job %d again after it was acked", g.name, offset)
	case job.parked && !job.retrySent:
		g.Fail("group %s gets job %d before its delay is over", g.name, offset)
	case job.parked && attempt <= job.attempts:
		g.Fail("job %d comes as attempt %d after it had used %d", offset, attempt, job.attempts)
	}
	g.work = append(g.work, &jobDelivery{job, attempt})
}

// settle sends one outcome for each delivery.
func (g *jobGroup) settle() {
	for ; len(g.work) > 0; g.work = g.work[1:] {
		p, d := g.LeaderOf(g.run.log), g.work[0]
		if p == nil {
			return
		}
		r := proto.SettledRange{BaseOffset: d.offset, NextOffset: d.offset + 1, Attempt: d.attempt}
		if !g.Healed && !d.parkSent && !d.ackSent && g.Chance(4) {
			d.parkSent, d.attempts, r.DelayMs = true, d.attempt, jobParkedMillis
			if r.Outcome = proto.SettlementNack; g.Chance(2) {
				r.Outcome, d.attempts = proto.SettlementRelease, d.attempt-1
			} else {
				d.lastError = fmt.Sprint("error ", d.number)
			}
			r.Reason = d.lastError
		}
		d.ackSent = d.ackSent || r.Outcome == proto.SettlementAck
		p.Request(g.request(g.member.Join.MemberID, r), func(m proto.Message, _ *proto.Error) {
			response, ok := m.(*proto.SettleResponse)
			switch {
			case !ok:
				g.Refresh(g.run.log.Topic.Name)
			case response.Ranges[0].Error.Failed():
			case r.Outcome == proto.SettlementAck:
				g.Note(g.name+" acked", d.offset)
				g.Count(client.CountSettled)
				d.acked = true
			default:
				g.Note(g.name+" parked", d.offset)
				d.parked, g.parked = true, append(g.parked, d.jobState)
			}
		})
	}
}

// retrySome is an operator who retries a parked job now and then, while there are faults.
func (g *jobGroup) retrySome() bool {
	if p := g.Admin.LeaderOf(g.run.log); p != nil && len(g.parked) > 0 && !g.Healed {
		job := world.Pick(g.World, g.parked...)
		job.retrySent = true
		p.Request(g.request("", proto.SettledRange{BaseOffset: job.offset, NextOffset: job.offset + 1,
			Outcome: proto.SettlementRetry}), func(proto.Message, *proto.Error) {})
	}
	return !g.Healed
}

// retryAll also ends the delays that the broker stored but could not confirm.
func (g *jobGroup) retryAll() {
	for _, job := range g.parked {
		job.retrySent = true
	}
	g.awaitLeader("the operator retries all jobs", g.request("", proto.SettledRange{
		NextOffset: g.run.log.End + 1, Outcome: proto.SettlementRetry}),
		func(proto.Message) bool { return true })
}

// checkRetrying checks that each parked job is listed with its attempts and its last error.
func (g *jobGroup) checkRetrying() {
	var listed []proto.QueueBlocker
	for from, more := int64(0), true; more && g.Failed == nil; {
		g.describe("the retrying jobs are listed", from, func(q *proto.QueuePartition) bool {
			listed = append(listed, q.Retrying...)
			if more = len(q.Retrying) > 0; more {
				from = listed[len(listed)-1].Offset + 1
			}
			return true
		})
	}
	for _, job := range g.parked {
		i := slices.IndexFunc(listed, func(b proto.QueueBlocker) bool { return b.Offset == job.offset })
		if !job.retrySent &&
			(i < 0 || listed[i].Attempt != job.attempts || listed[i].Reason != job.lastError) {
			g.Fail("job %+v is not listed as it was parked: %+v", *job, listed[max(i, 0):i+1])
		}
	}
}

// notStarted names a job of the group that no worker has received.
func (g *jobGroup) notStarted() string {
	for number, only := range g.run.onlyFor {
		if (only == "" || only == g.name) && g.jobs[number] == nil {
			return fmt.Sprintf("lost: group %s has not received job number %d", g.name, number)
		}
	}
	return ""
}

// finish waits until the group has no jobs left, and checks that each job ended with an ack.
func (g *jobGroup) finish() {
	g.describe("group "+g.name+" finishes its jobs", 0, func(q *proto.QueuePartition) bool {
		return q.LowOffset >= g.run.log.End
	})
	if missing := g.notStarted(); missing != "" {
		g.Fail("%s", missing)
	}
	for number := range g.run.onlyFor {
		if job := g.jobs[number]; job != nil && !job.ackSent {
			g.Fail("lost: group %s has passed job %d without an ack", g.name, job.offset)
		}
	}
}
