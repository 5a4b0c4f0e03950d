package pulsemq

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// subscriber is the code shared by Consumer and QueueConsumer. It finds and connects to partition
// leaders, keeps one push subscription per leader, and backs off when a partition fails.
type subscriber struct {
	client    *Client
	group     string // empty for a plain consumer
	backoff   conn.Backoff
	scheduler *scheduler
	links     *links

	goroutines sync.WaitGroup
	over       context.Context // ends when all subscriptions must stop

	// guards the consumer, its partitions and its subscriptions
	mu            sync.Mutex
	subscriptions map[uint32]*subscription // by node ID; only those that accept partitions
	warnedAt      time.Time                // of a storage error
}

// storageWarningInterval is the shortest time between a consumer's warnings of storage errors.
const storageWarningInterval = time.Minute

// readPartition is a partition that a consumer reads. Its step asks the leader for records.
type readPartition interface {
	task
	base() *partitionBase

	// onRejected handles a broker's refusal to serve the partition.
	onRejected(err error)

	// unknown is called when the cached metadata does not include the partition.
	unknown(now time.Time)
}

// partitionBase is the partition state common to both consumers. The consumer's lock guards it.
type partitionBase struct {
	taskState

	topic  string
	number uint32
	id     [16]byte // of the topic

	subscription *subscription // that pushes it; nil when none does
	serial       uint32        // incremented each time a subscription adds it
	checking     bool          // a broker query about it is in progress
	stopped      bool          // by a permanent error
	interruption interruption
	wait         waitState
	failures     int
	notBefore    time.Time
	tried        cluster.Partition // the leader of the last attempt
}

func (b *partitionBase) base() *partitionBase { return b }

func (b *partitionBase) key() partKey { return partKey{b.topic, b.number} }

func (b *partitionBase) topicPartition() proto.TopicPartition {
	return proto.TopicPartition{TopicID: b.id, Partition: b.number}
}

// open initializes the subscriber's running components. It must be called first.
func (r *subscriber) open(c *Client, group string, backoff conn.Backoff, over context.Context) {
	r.client, r.group, r.backoff, r.over = c, group, backoff, over
	r.subscriptions = map[uint32]*subscription{}
	r.scheduler = newScheduler()
	r.links = newLinks(c.cluster, cluster.RoleConsume, r.connected)
}

// connected is called with the result of a partition's connection attempt.
func (r *subscriber) connected(t task, err error) {
	if err != nil {
		if errors.Is(err, ErrClosed) {
			return
		}
		b := t.(readPartition).base()
		r.mu.Lock()
		if p, ok := t.(*part); ok {
			p.leaveFollower()
			p.stopIfLockedOut(err)
		}
		r.client.waits.retrying(&b.wait, r.consuming(b.topic), err, false)
		r.mu.Unlock()
		r.client.cluster.RefreshLater(b.topic)
	}
	r.scheduler.look(t)
}

// leader returns the connection to a partition's leader. If there is none yet, it returns nil, and
// the partition is rescheduled when one may be available.
func (r *subscriber) leader(p readPartition, now time.Time) (*conn.Conn, cluster.Partition) {
	b := p.base()
	b.tried = cluster.Partition{}
	t := r.client.cluster.Cached(b.topic)
	if t == nil || t.ID != b.id || int(b.number) >= len(t.Partitions) {
		p.unknown(now)
		return nil, cluster.Partition{}
	}
	leader := t.Partitions[b.number]
	if leader.Leader == 0 {
		r.client.cluster.RefreshLater(b.topic)
		r.retryLater(p, now, ErrPartitionUnavailable.Errorf("partition %d has no leader", b.number))
		return nil, leader
	}
	b.tried = leader
	return r.links.get(leader.Leader, p), leader
}

// backsOff reports whether a partition must wait before its next attempt. A newer leader ends the wait.
func (r *subscriber) backsOff(b *partitionBase, now time.Time) bool {
	if now.Before(b.notBefore) && b.tried.Leader != 0 && r.client.hasNewerLeader(b.key(), b.tried.LeaderEpoch) {
		b.notBefore, b.tried = time.Time{}, cluster.Partition{}
	}
	return now.Before(b.notBefore)
}

// wakeBackoffs reschedules a topic's partitions that are backing off, because they may have a new leader.
func wakeBackoffs[P readPartition](r *subscriber, parts map[partKey]P, t *cluster.Topic) {
	now := time.Now()
	for n := range t.Partitions {
		if p, ok := parts[partKey{t.Name, uint32(n)}]; ok && now.Before(p.base().notBefore) {
			r.scheduler.look(p)
		}
	}
}

// retryLater backs off a partition. The delay grows with each failure, and is at least the delay
// that an overloaded broker requested.
func (r *subscriber) retryLater(p readPartition, now time.Time, err error) {
	b := p.base()
	b.failures++
	b.notBefore = now.Add(retryWait(r.backoff, b.failures, err))
	if !errors.Is(err, ErrStorageError) { // tryAgain logs that
		r.client.waits.retrying(&b.wait, r.consuming(b.topic), err, r.backoff.AtMax(b.failures))
	}
	r.scheduler.look(p)
}

func (r *subscriber) consuming(topic string) activity { return activity{"consuming", r.group, topic} }

// interrupt backs off a partition after a temporary error. It returns whether to report the error.
func (r *subscriber) interrupt(p readPartition, err error) (report bool) {
	if r.client.awaitsCredentials(err) {
		r.retryLater(p, time.Now(), err)
		return false
	}
	b := p.base()
	b.notBefore, report = b.interruption.fail(err)
	r.client.waits.failed(&b.wait, r.consuming(b.topic), err)
	r.scheduler.look(p)
	return report
}

// accepted records that a broker has accepted a request for the partition.
func (r *subscriber) accepted(b *partitionBase) {
	if b.interruption.active() {
		b.interruption.accepted = time.Now()
	}
	r.client.waits.resumed(&b.wait)
}

// delivered records that the partition works, because records have arrived.
func (r *subscriber) delivered(b *partitionBase) {
	b.interruption = interruption{}
	r.client.waits.resumed(&b.wait)
}

// warnStopped logs an error that has stopped a partition permanently.
func (r *subscriber) warnStopped(e *PartitionError) {
	r.client.config.warn("pulsemq: a partition has stopped", append(r.consuming(e.Topic).attributes(), "error", e)...)
}

// tryAgain handles a retriable error. If the leader has changed, it retries immediately when the
// error names the new leader, and otherwise after a metadata refresh.
func (r *subscriber) tryAgain(p readPartition, err error, rejection *proto.Error) {
	b, now := p.base(), time.Now()
	r.retryLater(p, now, err)
	// A storage error, such as a missing object, may last until an operator fixes it.
	if rejection.Code == ErrStorageError && now.Sub(r.warnedAt) >= storageWarningInterval {
		r.warnedAt = now
		r.client.config.warn("the broker cannot read a partition from its storage; retrying",
			"topic", b.topic, "partition", b.number, "error", err)
	}
	if r.client.reroute(b.key(), b.id, err) {
		b.notBefore = time.Time{}
	}
}
