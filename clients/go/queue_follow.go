package pulsemq

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// A worker that is closing, or has lost a partition to another worker, never subscribes at the partition's
// new leader. It still sends that leader the outcomes of its jobs, which would otherwise run twice.

const (
	// followTimeout is how long a new leader waits for those outcomes.
	followTimeout = time.Second

	// followInterval is how often such a worker extends its running jobs. No push tells it that their
	// leader has moved, but a rejected extension does.
	followInterval = 200 * time.Millisecond
)

// extendUnsubscribed makes the extensions of those jobs due, and reports whether there are any. The caller
// must hold the lock.
func (q *QueueConsumer) extendUnsubscribed(now time.Time) (found bool) {
	if !q.client.cluster.Several() {
		return false
	}
	for l := range q.all {
		for m := range l.held {
			if m.begun.IsZero() || m.abandoned || m.handedOff || now.Sub(m.begun)+followTimeout >= q.config.handleMax ||
				l.parts[proto.TopicPartition{TopicID: l.topic(m), Partition: m.Partition}] != nil {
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
	return l.consumer.client.movedFrom(l.node, partKey{l.names[tp], tp.Partition}, err)
}

// follow sends a partition's leftovers to its leader, without leasing from it. The caller must hold the lock.
func (q *QueueConsumer) follow(tp proto.TopicPartition) {
	if len(q.adrift[tp]) == 0 {
		return
	}
	key := partKey{q.adrift[tp][0].message.Topic, tp.Partition}
	node := q.client.cachedLeader(key).Leader
	if node == 0 {
		return
	}
	q.following++
	go func() {
		ctx, cancel := context.WithTimeout(q.over, followTimeout)
		defer cancel()
		live, err := q.client.cluster.Link(cluster.RoleConsume, node).Probe(ctx)
		q.mu.Lock()
		defer q.mu.Unlock()
		q.following--
		q.signal()
		if err == nil && q.joined && q.over.Err() == nil && len(q.adrift[tp]) > 0 {
			l := q.leasingAt(node, live)
			l.names[tp], l.ids[key] = key.topic, tp.TopicID
			l.resume(tp)
		}
		if q.closed && q.following == 0 {
			q.forgetAdrift(time.Time{}, true)
		}
	}()
}
