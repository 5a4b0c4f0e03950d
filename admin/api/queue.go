package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Bounds for each caller.
const (
	queueMembersMax = 64
	heldJobsMax     = 10_000

	// memberIdleTime is how long a member without jobs and requests stays in its group.
	memberIdleTime = 30 * time.Second

	// lateSettleTime is how long a receipt stays valid after its lease has expired. As for an SDK
	// worker, a late outcome counts unless another worker has received the job.
	lateSettleTime = time.Minute
)

// queues joins queue groups on behalf of HTTP workers, which have no connection of their own. It
// leases jobs only while a request is waiting, and renews each lease for as long as the worker
// asked.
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
}

type heldJob struct {
	member  *queueMember
	message *pulsemq.QueueMessage
	lease   time.Duration
	expiry  *time.Timer
	expired bool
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
	consumer, err := c.NewQueueConsumer(key.group, pulsemq.QueueTopics(key.topic),
		pulsemq.QueueOnDemand(), pulsemq.QueueHandleTimeout(7*24*time.Hour),
		pulsemq.QueueOnError(func(*pulsemq.QueueMessage, error) {})) // reported when settling
	if err != nil {
		return nil, operate.Inputf("%w", err)
	}
	c.retain()
	m = &queueMember{queueKey: key, caller: c, consumer: consumer, users: 1}
	m.idle = time.AfterFunc(memberIdleTime, m.leave)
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

// hold keeps a message until it is settled or its lease is over, and returns its receipt.
func (m *queueMember) hold(message *pulsemq.QueueMessage, lease time.Duration) string {
	q, receipt := &m.caller.queues, rand.Text()
	q.mu.Lock()
	defer q.mu.Unlock()
	m.users++
	q.held[receipt] = &heldJob{member: m, message: message, lease: lease,
		expiry: time.AfterFunc(lease, func() { q.expire(receipt) })}
	return receipt
}

// expire ends a job's lease, and forgets its receipt lateSettleTime later.
func (q *queues) expire(receipt string) {
	q.mu.Lock()
	job := q.held[receipt]
	forget := job != nil && job.expired
	if forget {
		delete(q.held, receipt)
	} else if job != nil {
		job.expired = true
		job.expiry.Reset(lateSettleTime)
		job.message.Abandon()
	}
	q.mu.Unlock()
	if forget {
		job.member.release()
	}
}

// settle starts sending an outcome. It returns nil if the receipt does not match a held job.
func (q *queues) settle(group string, o Outcome) *pulsemq.QueueOutcome {
	seconds := time.Duration(o.Seconds) * time.Second
	q.mu.Lock()
	job := q.held[o.Receipt]
	if job == nil || job.member.group != group {
		q.mu.Unlock()
		return nil
	}
	if o.Outcome == "extend" {
		defer q.mu.Unlock()
		if job.expired || !job.expiry.Stop() {
			return nil
		}
		job.lease = cmp.Or(seconds, job.lease)
		job.expiry.Reset(job.lease)
		return job.message.Extend(0)
	}
	job.expiry.Stop()
	delete(q.held, o.Receipt)
	q.mu.Unlock()
	defer job.member.release()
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
