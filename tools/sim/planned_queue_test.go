package main

import (
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// This file adds queue groups with limits and retries to a flow.

// timerSlack is how late a queue group's timer may fire.
const timerSlack = 10e6

// shortLeaseMs is the lease timeout of the group whose worker lets leases expire.
const shortLeaseMs = 100

// timedGroup is a queue group whose deliveries are each due at a known time.
type timedGroup struct {
	*flow
	name       string
	route      *route
	deliveries []timedDelivery
	waiting    map[int64]wait // by key, or by offset for retries
}

// wait is the time before a job may be delivered.
type wait struct {
	earliest, due int64
	epochs        int // the result of timedGroup.epochs when it began
}

type timedDelivery struct {
	wait
	offset, at int64
	moves      int // during the wait
}

type jobHandler func(g *timedGroup, job proto.LeasedRange, key byte)

func (f *flow) startGroup(name string, leaseMs uint32, settings []proto.TopicConfig, handle jobHandler) {
	g := &timedGroup{flow: f, name: name, waiting: map[int64]wait{}}
	owner := f.join(name)[f.number]
	f.call(f.Nodes[0], &proto.AlterQueueRequest{Group: name, Set: settings, AllowDataLoss: true})
	f.groups = append(f.groups, g)
	g.route = f.newRoute()
	f.lease(g.route, name, owner, leaseMs, func(job proto.LeasedRange, key byte) { handle(g, job, key) })
}

func (g *timedGroup) report(job proto.LeasedRange, outcome proto.Settlement, delayMs uint32) {
	g.settle(g.route, g.name, job, outcome, delayMs, nil)
}

// epochs rises with each move of the group's partition or coordinator.
func (g *timedGroup) epochs() int {
	view := g.NewestView()
	return int(view.TopicByName(g.topic.Name).Partitions[g.number].LeaderEpoch +
		view.TopicByName(core.GroupsTopic).Partitions[g.coordinatorOf(g.name)].LeaderEpoch)
}

// expect records that the next delivery for id is due after a delay, and may be early by at most slack.
func (g *timedGroup) expect(id, delay, slack int64) {
	due := g.Clock.Elapsed + delay
	g.waiting[id] = wait{earliest: due - slack, due: due, epochs: g.epochs()}
}

func (g *timedGroup) delivered(id, offset int64) {
	if w, ok := g.waiting[id]; ok {
		g.deliveries = append(g.deliveries, timedDelivery{w, offset, g.Clock.Elapsed, g.epochs() - w.epochs})
		delete(g.waiting, id)
	}
}

// check allows a delay of plannedDelayMax for each move during a wait.
func (g *timedGroup) check() {
	if len(g.deliveries) == 0 {
		g.t.Errorf("group %s got no job that had to wait", g.name)
	}
	for _, w := range g.waiting { // the backlogs outlast a run, and every retry is due before it ends
		if g.Clock.Elapsed > w.due+int64(timerSlack+plannedDelayMax)*int64(1+g.epochs()-w.epochs) {
			g.t.Errorf("group %s is still waiting for a job that was due at %v", g.name, time.Duration(w.due))
		}
	}
	for _, d := range g.deliveries {
		late := time.Duration(d.at - max(d.due, g.sentAt[d.offset]))
		if d.at < d.earliest || late > timerSlack+plannedDelayMax*time.Duration(max(1, d.moves)) {
			g.t.Errorf("group %s got offset %d at %v, which is %v after it was due; moves during its wait: %d",
				g.name, d.offset, time.Duration(d.at), late, d.moves)
			return
		}
	}
}

// startLimitedGroups starts a group for each kind of limit. The rates are below the producer's.
func (f *flow) startLimitedGroups() {
	paced := func(interval, keys int64) jobHandler {
		return func(g *timedGroup, job proto.LeasedRange, jobKey byte) {
			key := int64(jobKey) % keys
			g.delivered(key, job.BaseOffset)
			g.expect(key, interval, int64(limit.Burst+plannedDelayMax))
			g.report(job, proto.SettlementAck, 0)
		}
	}
	f.startGroup("rate", 0, []proto.TopicConfig{{Key: "max.rate", Value: "5"}}, paced(200e6, 1))
	f.startGroup("key-rate", 0, []proto.TopicConfig{{Key: "key.max.rate", Value: "40/m"}}, paced(1500e6, plannedKeys))

	running := false
	f.startGroup("in-flight", 0, []proto.TopicConfig{{Key: "max.in.flight", Value: "1"}},
		func(g *timedGroup, job proto.LeasedRange, _ byte) {
			if g.delivered(0, job.BaseOffset); running {
				f.Fail("offset %d was delivered while another job was running", job.BaseOffset)
			}
			running = true
			f.After(10*jobTime, func() {
				running = false
				g.expect(0, 0, 0)
				g.report(job, proto.SettlementAck, 0)
			})
		})
}

// startRetryingGroups starts groups that fail the first attempts of some jobs.
func (f *flow) startRetryingGroups() {
	failing := func(fail jobHandler) jobHandler {
		return func(g *timedGroup, job proto.LeasedRange, _ byte) {
			if g.delivered(job.BaseOffset, job.BaseOffset); job.Attempt == 1 && job.BaseOffset%2 == 0 {
				fail(g, job, 0)
			} else {
				g.report(job, proto.SettlementAck, 0)
			}
		}
	}
	backoff := func(ms int) []proto.TopicConfig {
		return []proto.TopicConfig{{Key: "queue.backoff.ms", Value: fmt.Sprint(ms)}, {Key: "queue.backoff.jitter.percent", Value: "0"}}
	}
	f.startGroup("nacks", 0, backoff(0), failing(func(g *timedGroup, job proto.LeasedRange, _ byte) {
		delay := job.BaseOffset % 4 * 20 // none, or 40 ms
		g.expect(job.BaseOffset, delay*1e6, 0)
		g.report(job, proto.SettlementNack, uint32(delay))
	}))
	f.startGroup("timeouts", shortLeaseMs, backoff(200), failing(func(g *timedGroup, job proto.LeasedRange, _ byte) {
		// Both the lease and the backoff have a timer. The lease began before the job arrived.
		g.expect(job.BaseOffset, (shortLeaseMs+200)*1e6+timerSlack, 2*timerSlack)
	}))
}
