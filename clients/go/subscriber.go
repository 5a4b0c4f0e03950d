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

// subscriber is what a Consumer and a QueueConsumer have in common: it finds the leaders of
// partitions and connections to them, keeps one subscription at each leader that pushes, and waits
// longer with each failure of a partition.
type subscriber struct {
	client    *Client
	backoff   conn.Backoff
	scheduler *scheduler
	links     *links

	goroutines sync.WaitGroup
	over       context.Context // ends when no subscription is to live any longer

	// guards the consumer, its partitions and its subscriptions
	mu            sync.Mutex
	subscriptions map[uint32]*subscription // by the broker's node, those that take partitions
}

// readPartition is a partition that a consumer reads. Its step asks the leader for records.
type readPartition interface {
	task
	base() *partitionBase

	// refused decides what becomes of the partition when a broker does not serve it.
	refused(err error)

	// unknown is called when what is known of the topic does not have the partition.
	unknown(now time.Time)
}

// partitionBase is what either consumer knows of a partition. It is guarded by the consumer's lock.
type partitionBase struct {
	taskPlace

	topic  string
	number uint32
	id     [16]byte // of the topic

	subscription *subscription // that pushes it; nil when none does
	serial       uint32        // rises with each subscription that takes it up
	checking     bool          // something about it is asked of a broker
	stopped      bool
	failures     int
	notBefore    time.Time
}

func (b *partitionBase) base() *partitionBase { return b }

func (b *partitionBase) key() partKey { return partKey{b.topic, b.number} }

func (b *partitionBase) topicPartition() proto.TopicPartition {
	return proto.TopicPartition{TopicID: b.id, Partition: b.number}
}

// open makes the parts that run. Its consumer calls it before anything else.
func (r *subscriber) open(c *Client, backoff conn.Backoff, over context.Context) {
	r.client, r.backoff, r.over = c, backoff, over
	r.subscriptions = map[uint32]*subscription{}
	r.scheduler = newScheduler()
	r.links = newLinks(c.cluster, cluster.RoleConsume, r.connected)
}

// connected is told how an attempt to connect for a partition has ended.
func (r *subscriber) connected(t task, err error) {
	if err != nil {
		if errors.Is(err, ErrClosed) {
			return
		}
		if p, ok := t.(*part); ok {
			r.mu.Lock()
			p.leaveFollower()
			r.mu.Unlock()
		}
		r.client.cluster.RefreshLater(t.(readPartition).base().topic)
	}
	r.scheduler.look(t)
}

// leader is the connection to the broker that leads a partition. When there is none now it returns
// nil, and the scheduler looks at the partition again when there may be.
func (r *subscriber) leader(p readPartition, now time.Time) (*conn.Conn, cluster.Partition) {
	b := p.base()
	t := r.client.cluster.Cached(b.topic)
	if t == nil || t.ID != b.id || int(b.number) >= len(t.Partitions) {
		p.unknown(now)
		return nil, cluster.Partition{}
	}
	leader := t.Partitions[b.number]
	if leader.Leader == 0 {
		r.client.cluster.RefreshLater(b.topic)
		r.retryLater(p, now, nil)
		return nil, leader
	}
	return r.links.get(leader.Leader, p), leader
}

// retryLater keeps a partition from being asked for a while that grows with each failure, and is no
// shorter than a broker that is overloaded has asked for.
func (r *subscriber) retryLater(p readPartition, now time.Time, err error) {
	b := p.base()
	b.failures++
	b.notBefore = now.Add(retryWait(r.backoff, b.failures, err))
	r.scheduler.look(p)
}

// tryAgain is for a refusal that is over some time. When another broker leads the partition it is
// asked at once if the refusal names it, else when it has been found out.
func (r *subscriber) tryAgain(p readPartition, err error, refusal *proto.Error) {
	r.retryLater(p, time.Now(), err)
	if !staleMetadata(err) && refusal.Code != ErrPartitionUnavailable &&
		refusal.Code != ErrShuttingDown {
		return
	}
	b := p.base()
	if r.client.cluster.LearnLeader(b.topic, b.id, b.number, refusal.Leader) {
		b.notBefore = time.Time{}
	} else {
		r.client.cluster.RefreshLater(b.topic)
	}
}
