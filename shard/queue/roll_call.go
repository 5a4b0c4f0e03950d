package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// After a restart or a leader change, the log shows which jobs may be running, but not on which workers. The new
// leader holds those jobs, and asks the group's coordinator who its workers are. Once all of them have subscribed
// again, they have failoverGrace to claim their jobs. Jobs that were never leased don't wait.

const (
	// workerReturnMax bounds the wait for a worker that doesn't subscribe again. It covers a connection attempt
	// that times out, and the SDKs' longest backoffs for connecting and for leasing.
	workerReturnMax = 10 * time.Second

	// rollCallInterval is how often the coordinator is asked, because a missing worker may leave the group.
	rollCallInterval = time.Second
)

// rollCall is a group's wait for the previous leader's workers. Its times are monotonic.
type rollCall struct {
	queue        *queueGroup
	began, until int64

	listed  bool     // the coordinator has responded
	workers []string // the members that are assigned the partition
	others  bool     // other members may have jobs too

	rpc   port.RPC
	timer port.Timer
}

// recoverLeases holds the jobs whose latest delivery has no outcome.
func (q *queueGroup) recoverLeases() {
	q.dropRollCall()
	m := q.shard()
	var hold time.Duration
	if m.groupsTopic() != nil {
		// A worker gives up a job when its lease ends, but it may have asked for a longer lease than the topic's.
		hold = min(max(q.config().AckTimeout, disconnectGrace), workerReturnMax)
	}
	held := 0
	for _, v := range q.levels {
		v.window.RecoverHandOffs(m.Now, q.delayTime())
		held += v.window.Recover(m.Now, q.delayTime(), q.attemptsMax(), int64(finalAttemptGrace), func(attempts uint16) int64 {
			return max(q.recoveryBackoff(attempts), int64(hold))
		})
		v.shortenBackoffs(0, v.window.High())
	}
	if held == 0 || hold == 0 {
		return
	}
	q.rollCall = &rollCall{queue: q, began: m.Now, until: m.Now + int64(hold)}
	q.rollCall.holdMovedLeases(q.rollCall.until)
	q.rollCall.ask()
}

// holdMovedLeases keeps the jobs of a planned move from being redelivered before until. A handover cuts their
// leases to failoverGrace, so one that ends sooner has really expired.
func (c *rollCall) holdMovedLeases(until int64) {
	for _, v := range c.queue.levels {
		v.window.HoldUnclaimed(c.began+int64(failoverGrace), until)
	}
}

// recoveryBackoff returns how long a recovered job waits if no worker is missing, in nanoseconds.
func (q *queueGroup) recoveryBackoff(attempts uint16) int64 {
	if q.shard().Options.Cluster != nil {
		return max(q.backoff(attempts), int64(failoverGrace))
	}
	return q.backoff(attempts)
}

// ask asks the coordinator for the partition's workers. It replaces a request that is in flight.
func (c *rollCall) ask() {
	q, m := c.queue, c.queue.shard()
	c.rpc.Cancel()
	groups := m.view().TopicByName(core.GroupsTopic)
	if groups == nil || !m.CanSendRPC() {
		m.Wheel.Arm(&c.timer, c, m.Now+int64(stallDuration))
		return
	}
	coordinator := groups.Partitions[proto.PartitionForKey([]byte(q.name), uint32(len(groups.Partitions)))]
	m.SendRPC(&c.rpc, c, &mail.Message{Kind: mail.MessageListWorkers, Partition: coordinator.ID, Group: q.name,
		Body: mail.AppendWorkersRequest(nil, q.partition.Topic.ID, q.partition.Number)})
	m.Wheel.Arm(&c.timer, c, m.Now+int64(rollCallInterval))
}

// Expire asks again, until the held jobs are due anyway.
func (c *rollCall) Expire() {
	if m := c.queue.shard(); m.Now >= c.until || m.Stopping {
		c.queue.dropRollCall()
		return
	}
	c.ask()
}

// OnResponse accepts the list of workers. After an error, the timer asks again.
func (c *rollCall) OnResponse(response *mail.Message) {
	if workers, ok := mail.ParseWorkers(response.Body); ok && response.Code == proto.CodeNone {
		c.listed, c.workers, c.others = true, workers, response.Records > 0
		c.check()
	}
}

// workerSubscribed is called when a consumer has started; c may be nil.
func (c *rollCall) workerSubscribed() {
	switch {
	case c == nil:
	case c.listed:
		c.check()
	case len(c.queue.workers.consumers) == 1: // the first request may have gone to the node that failed
		c.ask()
	}
}

// check ends the wait if every worker is back.
func (c *rollCall) check() {
	q, now := c.queue, c.queue.shard().Now
	var receivedEnd int64
	exact := !c.others && len(c.workers) > 0
	for _, member := range c.workers {
		s := q.workers.members[member]
		if s == nil || !s.started || s.gone() {
			return
		}
		receivedEnd, exact = max(receivedEnd, s.receivedEnd), exact && s.receivedEnd > 0
	}
	claimsEnd := now
	if len(c.workers) > 0 || c.others {
		claimsEnd += int64(failoverGrace)
	}
	c.holdMovedLeases(min(claimsEnd, c.until))
	for _, v := range q.levels {
		v.window.ShortenRecovery(now, q.attemptsMax(), func(offset int64, attempts uint16) int64 {
			// The previous leader failed before this job reached a worker. After a later attempt, the job may
			// instead have crashed a worker that has since been removed, so it keeps its backoff.
			if exact && offset >= receivedEnd && attempts == 1 {
				return now
			}
			return max(claimsEnd, c.began+q.recoveryBackoff(attempts))
		})
	}
	q.dropRollCall()
	q.arm()
	q.enqueue()
}

// dropRollCall stops the roll call, if there is one. The jobs keep their deadlines.
func (q *queueGroup) dropRollCall() {
	c := q.rollCall
	if c == nil {
		return
	}
	q.rollCall = nil
	c.rpc.Cancel()
	q.shard().Wheel.Disarm(&c.timer)
}
