package api

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core/memory"
)

// Bounds for each caller.
const (
	queueMembersMax = 64
	heldJobsMax     = 10_000

	// memberIdleTime is how long a member without jobs and requests stays in its group.
	memberIdleTime = 30 * time.Second
)

// These estimate the heap of a member and of a held job, whose contents have been dropped.
const (
	queueMemberBytes = 32 << 10
	heldJobBytes     = 1 << 10
)

var errNoLeaseMemory = pulsemq.ErrOverloaded.Errorf(
	"the broker has no memory for more jobs that are leased over HTTP: ack or nack some, or raise memory.limit")

// queues joins queue groups on behalf of HTTP workers, which have no connection of their own. It
// leases jobs only while a request is waiting. It holds each job until its lease ends, because a
// lease that the broker could not store lasts only as long as its member.
type queues struct {
	mu      sync.Mutex
	members map[queueKey]*queueMember
	held    map[string]*heldJob // by receipt
}

type queueKey struct{ group, topic string }

type queueMember struct {
	queueKey
	caller   *caller
	consumer *pulsemq.QueueConsumer
	users    int // requests and held jobs; -1 once it has left
	idle     *time.Timer
	memory   memory.Claim                     // guarded by queues.mu
	receipts map[*pulsemq.QueueMessage]string // of its held jobs
	tooLarge atomic.Pointer[error]            // why a job was passed over; nil once a worker has been told

	// failed ends when the broker rejects the member. The consumer reports that to only one waiting request.
	failed context.Context
	fail   context.CancelCauseFunc
}

type heldJob struct {
	member  *queueMember
	message *pulsemq.QueueMessage
	lease   time.Duration
	until   time.Time // when the lease ends, unless it was extended through another node
}

// joinQueue returns the caller's member of a group. The member must be released.
func (c *caller) joinQueue(ctx context.Context, key queueKey) (*queueMember, error) {
	// Without this check, a consumer would wait forever for a misspelled topic.
	if _, err := c.Admin().ListOffsets(ctx, key.topic, pulsemq.OffsetLatest(), 0); err != nil {
		return nil, err
	}
	q := &c.queues
	q.mu.Lock()
	defer q.mu.Unlock()
	m := q.members[key]
	switch {
	case len(q.held) >= heldJobsMax:
		return nil, pulsemq.ErrOverloaded.Errorf(
			"you already have %d jobs leased: ack or nack some before leasing more", len(q.held))
	case m != nil:
		m.users++
		return m, nil
	case len(q.members) >= queueMembersMax:
		return nil, pulsemq.ErrOverloaded.Errorf(
			"a user can lease jobs from at most %d group/topic pairs at a time", queueMembersMax)
	case q.members == nil:
		q.members, q.held = map[queueKey]*queueMember{}, map[string]*heldJob{}
	}
	m = &queueMember{queueKey: key, caller: c, users: 1, receipts: map[*pulsemq.QueueMessage]string{}}
	if m.memory = c.pool.leaseMemory.Claim(c.principal, nil); !m.memory.Reserve(queueMemberBytes) {
		return nil, errNoLeaseMemory
	}
	consumer, err := c.NewQueueConsumer(key.group, pulsemq.QueueTopics(key.topic),
		pulsemq.QueueOnDemand(),
		pulsemq.QueueOnError(m.onError))
	if err != nil {
		m.memory.Release()
		return nil, operate.Inputf("%w", err)
	}
	c.retain()
	m.failed, m.fail = context.WithCancelCause(context.Background())
	m.consumer, m.idle = consumer, time.AfterFunc(memberIdleTime, m.leave)
	q.members[key] = m
	return m, nil
}

func (m *queueMember) release() {
	q := &m.caller.queues
	q.mu.Lock()
	defer q.mu.Unlock()
	switch m.users--; {
	case m.users > 0:
	case q.members[m.queueKey] == m:
		m.idle.Reset(memberIdleTime)
	default:
		m.idle.Reset(0)
	}
}

// retire makes the next request join the group again, after an error that may be permanent.
func (m *queueMember) retire() {
	q := &m.caller.queues
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.members, func(_ queueKey, other *queueMember) bool { return other == m })
}

// leave removes an unused member from its group.
func (m *queueMember) leave() {
	q := &m.caller.queues
	q.mu.Lock()
	unused := m.users == 0
	if unused {
		m.users = -1
		m.memory.Release()
		maps.DeleteFunc(q.members, func(_ queueKey, other *queueMember) bool { return other == m })
	}
	q.mu.Unlock()
	if unused {
		ctx, cancel := context.WithTimeout(context.Background(), requestTime)
		defer cancel()
		_ = m.consumer.Close(ctx) // on failure, its session times out
		m.caller.release()
	}
}

// hold keeps a message until it is settled or its lease is over, and returns its receipt. It returns ""
// if there is no memory.
func (m *queueMember) hold(message *pulsemq.QueueMessage, lease time.Duration) string {
	q, receipt := &m.caller.queues, formatReceipt(m.caller.principal, message.Receipt(), lease)
	q.mu.Lock()
	if !m.memory.Reserve(heldJobBytes) {
		q.mu.Unlock()
		return ""
	}
	m.users++
	q.held[receipt], m.receipts[message] = &heldJob{m, message, lease, time.Now().Add(lease)}, receipt
	q.mu.Unlock()
	m.dropIfLost(message) // the loss may have been reported already
	return receipt
}

func (m *queueMember) onError(message *pulsemq.QueueMessage, err error) {
	if message == nil && errors.Is(err, pulsemq.ErrBatchTooLarge) {
		m.tooLarge.Store(&err)
	}
	m.dropIfLost(message)
}

func (m *queueMember) dropIfLost(message *pulsemq.QueueMessage) {
	if message != nil && message.Lost() != nil {
		m.drop(message)
	}
}

// drop stops holding a message.
func (m *queueMember) drop(message *pulsemq.QueueMessage) {
	q := &m.caller.queues
	q.mu.Lock()
	receipt, held := m.receipts[message]
	delete(m.receipts, message)
	if delete(q.held, receipt); held {
		m.memory.Keep(m.memory.Bytes() - heldJobBytes)
	}
	q.mu.Unlock()
	if held {
		m.release()
	}
}

// settle starts sending an outcome. It returns nil if the job is not held, or its lease may have ended.
func (q *queues) settle(o Outcome) *pulsemq.QueueOutcome {
	seconds := time.Duration(o.Seconds) * time.Second
	q.mu.Lock()
	job := q.held[o.Receipt]
	if job == nil || job.message.Lost() != nil || time.Now().After(job.until) {
		q.mu.Unlock()
		return nil
	}
	if o.Outcome == "extend" {
		defer q.mu.Unlock()
		job.lease = cmp.Or(seconds, job.lease)
		job.until = time.Now().Add(job.lease)
		return job.message.HandOff(job.lease)
	}
	q.mu.Unlock()
	defer job.member.drop(job.message)
	switch o.Outcome {
	case "ack":
		return job.message.Ack()
	case "reject":
		return job.message.Reject(o.Reason)
	case "release":
		if seconds > 0 {
			return job.message.Snooze(seconds)
		}
		return job.message.Release()
	}
	return job.message.Nack(seconds, o.Reason)
}
