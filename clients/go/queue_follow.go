package pulsemq

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// A worker that is closing, or has lost a partition to another worker, never subscribes at the partition's
// new leader. It still sends that leader the outcomes of its jobs, which would otherwise run twice. A closing worker
// also waits for a broker that is restarting.

const (
	// followTimeout is how long a new leader waits for the outcomes of leased jobs.
	followTimeout = time.Second

	// followInterval is how often such a worker extends its running jobs. No push tells it that their
	// leader has moved, but a rejected extension does. A closing worker tries to reach a leader this often.
	followInterval = 200 * time.Millisecond
)

// extendUnsubscribed schedules an extension for each running job whose partition has no subscription, and
// reports whether there are any. The caller must hold the lock.
func (q *QueueConsumer) extendUnsubscribed(now time.Time) (found bool) {
	for l := range q.all {
		for m := range l.held {
			if m.begun.IsZero() || m.abandoned || m.handedOff || now.Sub(m.begun)+followTimeout >= q.config.handleMax ||
				l.parts[l.partitionOf(m)] != nil {
				continue
			}
			if found = true; m.until.Sub(now) <= m.AckTimeout { // never shorten a lease
				m.extendAt = now
			}
		}
	}
	return found
}

// leaderMoved applies an error's hint, and reports whether another broker now leads the partition.
func (l *leasing) leaderMoved(tp proto.TopicPartition, err error) bool {
	c, key := l.consumer.client, partKey{l.names[tp], tp.Partition}
	c.reroute(key, tp.TopicID, err)
	leader := c.cachedLeader(key).Leader
	return errors.Is(err, ErrNotLeader) && leader != 0 && leader != l.node
}

// follow sends a partition's leftovers to its leader, without leasing from it. The caller must hold the lock.
func (q *QueueConsumer) follow(tp proto.TopicPartition) { q.followAfter(0, tp) }

// followAll is follow for every partition that has leftovers.
func (q *QueueConsumer) followAll() {
	for tp := range q.adrift {
		q.follow(tp)
	}
}

// followAfter is like follow, but pauses first.
func (q *QueueConsumer) followAfter(pause time.Duration, tp proto.TopicPartition) {
	if len(q.adrift[tp]) == 0 {
		return
	}
	key := partKey{q.adrift[tp][0].message.Topic, tp.Partition}
	q.following++
	go func() {
		sleep(q.over, pause)
		live := q.connectToLeader(key)
		for live == nil && q.keepsFollowing(tp) {
			sleep(q.over, followInterval)
			live = q.connectToLeader(key)
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		q.following--
		q.some.fire()
		if live != nil && (q.joined || q.closed) && q.over.Err() == nil && len(q.adrift[tp]) > 0 {
			l := q.leasingAt(live.Hello.NodeID, live)
			l.names[tp], l.ids[key] = key.topic, tp.TopicID
			l.resume(tp)
		}
		if q.closed && q.following == 0 {
			q.failUnsent()
		}
	}()
}

// keepsFollowing reports whether to try a partition's leader again. Only a closing worker does, while its handlers
// run, and then while Close has time to wait for their outcomes.
func (q *QueueConsumer) keepsFollowing(tp proto.TopicPartition) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed || q.over.Err() != nil || !q.mayResend() {
		return false
	}
	handling := q.followsUntil.IsZero()
	return slices.ContainsFunc(q.adrift[tp], func(s *QueueOutcome) bool { return !s.over && (handling || !s.resumes) })
}

// limitFollowing is called when Close has stopped waiting for handlers. Outcomes are retried until the deadline
// of ctx, or for closeRetries if it has none.
func (q *QueueConsumer) limitFollowing(ctx context.Context) {
	q.mu.Lock()
	defer q.mu.Unlock()
	deadline, limited := ctx.Deadline()
	if q.followsUntil = deadline; !limited {
		q.followsUntil = time.Now().Add(closeRetries)
	}
}

// mayResend reports whether outcomes may be resent, which is true until Close runs out of time.
// The caller must hold the lock.
func (q *QueueConsumer) mayResend() bool {
	return q.followsUntil.IsZero() || time.Now().Before(q.followsUntil)
}

// connectToLeader connects to a partition's leader. It returns nil if that takes longer than followTimeout.
func (q *QueueConsumer) connectToLeader(key partKey) (leader *conn.Conn) {
	ctx, cancel := context.WithTimeout(q.over, followTimeout)
	defer cancel()
	to := leaderOf(key)
	to.role = cluster.RoleConsume
	_ = q.client.do(ctx, q.client.usualCall(to), func(live *conn.Conn, _ *cluster.Topic) error {
		leader = live
		return nil
	})
	return leader
}

// failUnsent ends Close's wait for the outcomes that found no leader. Running jobs continue until their
// leases end.
func (q *QueueConsumer) failUnsent() {
	for _, list := range q.adrift {
		for _, s := range list {
			if s.resumes {
				s.supersede()
			} else {
				s.finish(ErrLeaseLost.Errorf("the worker is closing, and could not reach the partition's leader"))
			}
		}
	}
}
