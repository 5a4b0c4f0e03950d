package main

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// jobGroup is a queue group of a jobRun, with one worker at a time.
type jobGroup struct {
	*client
	run    *jobRun
	name   string
	jobs   map[int]*jobState // by number
	parked []*jobState       // in the order in which their delays were confirmed
	work   []*jobDelivery    // not yet settled

	workers int          // workers started so far
	member  *groupMember // nil without a worker
	owner   int64
	on      *peer // nil without a subscription
	started bool  // the worker's LEASE was answered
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

func (j *jobRun) newGroup(name string) *jobGroup {
	g := &jobGroup{client: j.newClient(name), run: j, name: name, jobs: map[int]*jobState{}}
	g.leased = g.take
	return g
}

func (g *jobGroup) startWorker() {
	g.workers++
	t := g.run.log.topic
	m := &groupMember{client: g.newClient("member"), topic: t, version: -1,
		assigned: func(epochs []int64) { g.owner = epochs[0] },
		join: proto.JoinGroupRequest{Group: g.name, Kind: proto.GroupKindQueue,
			MemberID: fmt.Sprint("m", g.workers), SessionTimeoutMs: jobSessionMillis,
			RebalanceTimeoutMs: jobSessionMillis, Topics: []string{t.name}}}
	g.member, g.owner, g.started = m, 0, false
	g.every(60e6, func() bool {
		if g.member == m {
			m.beat()
			g.settle()
			g.lease()
		}
		return g.member == m
	})
	g.await(clusterHealTime, func() string {
		if !g.started {
			return fmt.Sprintf("group %s leases nothing; last error: %v", g.name, g.run.log.lastError)
		}
		return ""
	})
}

// stopWorker leaves the group, which starts the time after which an empty group may expire.
func (g *jobGroup) stopWorker() {
	m, left, asking := g.member, false, false
	if g.member, g.work = nil, nil; g.on != nil {
		g.on.abandon()
	}
	g.await(clusterHealTime, func() string {
		if left {
			return ""
		}
		if p := m.coordinator(g.name); p != nil && !asking && !m.busy {
			asking = true
			p.ask(&proto.LeaveGroupRequest{Group: g.name, MemberID: m.join.MemberID,
				MemberEpoch: m.epoch}, func(answer proto.Message, e *proto.Error) {
				asking, left = false, answer != nil || e != nil && e.Code == proto.CodeUnknownMember
				m.refresh(groupsTopic)
			})
		}
		return "the worker of group " + g.name + " does not leave"
	})
}

// lease subscribes from offset 0. A group that was forgotten would therefore rerun its jobs, or be
// told that they are gone.
func (g *jobGroup) lease() {
	if g.on != nil || g.owner == 0 {
		return
	}
	p := g.leaderOf(g.run.log)
	if p == nil {
		return
	}
	g.on, p.gone = p, func() { p.gone, g.on = nil, nil }
	p.ask(&proto.LeaseRequest{Group: g.name, MemberID: g.member.join.MemberID, CreditRecords: 1 << 20,
		Add: []proto.LeasePartition{{TopicID: g.run.log.topic.id, LeaderEpoch: -1,
			OwnerEpoch: g.owner}}}, func(m proto.Message, e *proto.Error) {
		if r, ok := m.(*proto.LeaseResponse); !ok {
			g.unsubscribe(e)
		} else if len(r.Errors) > 0 {
			g.unsubscribe(&r.Errors[0].Error)
		} else {
			g.started = true
		}
	})
}

func (g *jobGroup) unsubscribe(e *proto.Error) {
	if g.on != nil {
		g.missed(g.run.log, "a worker of group "+g.name, e)
		g.on.abandon()
	}
}

func (g *jobGroup) take(_ *peer, _ uint64, m *proto.LeasedPush) {
	if m.Error != nil {
		g.unsubscribe(m.Error)
		return
	}
	log := g.run.log
	log.eachBatch(m.Batches, func(b proto.Batch) {
		log.eachRecord(b, func(r *proto.Record) {
			for _, lease := range m.Leases {
				if lease.BaseOffset <= r.Offset && r.Offset < lease.NextOffset {
					g.delivered(int(binary.BigEndian.Uint64(r.Value)), r.Offset, lease.Attempt)
				}
			}
		})
	})
}

func (g *jobGroup) delivered(number int, offset int64, attempt uint32) {
	if g.jobs[number] == nil {
		g.jobs[number] = &jobState{number: number, offset: offset}
	}
	job := g.jobs[number]
	g.counts.leased++
	g.note(g.name+" leased", offset, int64(attempt))
	switch only := g.run.onlyFor[number]; {
	case only != "" && only != g.name:
		g.fail("group %s gets job %d, which was replayed for group %s", g.name, offset, only)
	case job.acked:
		g.fail("duplicate: group %s gets job %d again after it was acked", g.name, offset)
	case job.parked && !job.retrySent:
		g.fail("group %s gets job %d before its delay is over", g.name, offset)
	case job.parked && attempt <= job.attempts:
		g.fail("job %d comes as attempt %d after it had used %d", offset, attempt, job.attempts)
	}
	g.work = append(g.work, &jobDelivery{job, attempt})
}

// settle sends one outcome for each delivery.
func (g *jobGroup) settle() {
	for ; len(g.work) > 0; g.work = g.work[1:] {
		p, d := g.leaderOf(g.run.log), g.work[0]
		if p == nil {
			return
		}
		r := proto.SettledRange{BaseOffset: d.offset, NextOffset: d.offset + 1, Attempt: d.attempt}
		if !g.healed && !d.parkSent && !d.ackSent && g.chance(4) {
			d.parkSent, d.attempts, r.DelayMs = true, d.attempt, jobParkedMillis
			if r.Outcome = proto.SettlementNack; g.chance(2) {
				r.Outcome, d.attempts = proto.SettlementRelease, d.attempt-1
			} else {
				d.lastError = fmt.Sprint("error ", d.number)
			}
			r.Reason = d.lastError
		}
		d.ackSent = d.ackSent || r.Outcome == proto.SettlementAck
		p.ask(g.request(g.member.join.MemberID, r), func(m proto.Message, _ *proto.Error) {
			answer, ok := m.(*proto.SettleResponse)
			switch {
			case !ok:
				g.refresh(g.run.log.topic.name)
			case answer.Ranges[0].Error.Failed():
			case r.Outcome == proto.SettlementAck:
				g.note(g.name+" acked", d.offset)
				g.counts.settled++
				d.acked = true
			default:
				g.note(g.name+" parked", d.offset)
				d.parked, g.parked = true, append(g.parked, d.jobState)
			}
		})
	}
}

func (g *jobGroup) request(member string, r proto.SettledRange) *proto.SettleRequest {
	return &proto.SettleRequest{Group: g.name, MemberID: member, TopicID: g.run.log.topic.id,
		Ranges: []proto.SettledRange{r}}
}

// retrySome is an operator who retries a parked job now and then, while there are faults.
func (g *jobGroup) retrySome() bool {
	if p := g.admin.leaderOf(g.run.log); p != nil && len(g.parked) > 0 && !g.healed {
		job := pick(g.world, g.parked...)
		job.retrySent = true
		p.ask(g.request("", proto.SettledRange{BaseOffset: job.offset, NextOffset: job.offset + 1,
			Outcome: proto.SettlementRetry}), func(proto.Message, *proto.Error) {})
	}
	return !g.healed
}

// retryAll also ends the delays that the broker stored but could not confirm.
func (g *jobGroup) retryAll() {
	for _, job := range g.parked {
		job.retrySent = true
	}
	g.run.askLeader("the operator retries all jobs", g.request("", proto.SettledRange{
		NextOffset: g.run.log.end + 1, Outcome: proto.SettlementRetry}),
		func(proto.Message) bool { return true })
}

// describe asks for the group's state until accept returns true.
func (g *jobGroup) describe(what string, from int64, accept func(*proto.QueuePartition) bool) {
	g.run.askLeader(what, &proto.DescribeQueueRequest{Group: g.name, RetryingFrom: from,
		RetryingMax: 100, Items: []proto.TopicPartition{{TopicID: g.run.log.topic.id}}},
		func(m proto.Message) bool {
			q := &m.(*proto.DescribeQueueResponse).Items[0]
			if q.Error.Failed() {
				g.admin.missed(g.run.log, what, &q.Error)
			}
			return !q.Error.Failed() && accept(q)
		})
}

// checkRetrying checks that each parked job is listed with its attempts and its last error.
func (g *jobGroup) checkRetrying() {
	var listed []proto.QueueBlocker
	for from, more := int64(0), true; more && g.failed == nil; {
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
			g.fail("job %+v is not listed as it was parked: %+v", *job, listed[max(i, 0):i+1])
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
		return q.LowOffset >= g.run.log.end
	})
	if missing := g.notStarted(); missing != "" {
		g.fail("%s", missing)
	}
	for number := range g.run.onlyFor {
		if job := g.jobs[number]; job != nil && !job.ackSent {
			g.fail("lost: group %s has passed job %d without an ack", g.name, job.offset)
		}
	}
}
