package pulsemq

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// producerTopic is a topic that a producer sends to.
type producerTopic struct {
	producer *Producer
	name     string
	meta     atomic.Pointer[cluster.Topic]
	queues   atomic.Pointer[[]*queue] // by partition; it only grows

	scheduleTopic string // name of this topic's schedule topic
	// waitedAt is the last metadata whose refresh was waited for, so that an outage causes only one
	// wait.
	waitedAt atomic.Pointer[cluster.Topic]

	batchBytesMax atomic.Int64 // the broker's batch size limit, as far as known
	sticky        atomic.Uint32
	stickyBytes   atomic.Int64

	mu       sync.Mutex // held while adding queues
	checking bool
}

func newProducerTopic(p *Producer, meta *cluster.Topic) *producerTopic {
	t := &producerTopic{producer: p, name: meta.Name, scheduleTopic: proto.ScheduleTopic(meta.Name)}
	t.queues.Store(new([]*queue))
	most := int64(p.config.batchBytes)
	if limits := p.client.cluster.Limits(); limits != nil {
		most = min(most, int64(limits.BatchBytesMax))
	}
	t.batchBytesMax.Store(most)
	t.learn(meta)
	t.unstick(0)
	return t
}

// batchBytes is the size at which a batch is full.
func (t *producerTopic) batchBytes() int { return int(t.batchBytesMax.Load()) }

// limit records the topic's maximum batch size.
func (t *producerTopic) limit(bytes int) {
	if int64(bytes) < t.batchBytesMax.Load() {
		t.batchBytesMax.Store(int64(bytes))
	}
}

// learn applies newer metadata: added partitions or a recreated topic.
func (t *producerTopic) learn(meta *cluster.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.meta.Store(meta)
	queues := *t.queues.Load()
	if len(meta.Partitions) > len(queues) {
		grown := append([]*queue(nil), queues...)
		for n := len(queues); n < len(meta.Partitions); n++ {
			grown = append(grown, &queue{producer: t.producer, topic: t, partition: uint32(n),
				id: meta.ID})
		}
		t.queues.Store(&grown)
	}
	for _, q := range queues {
		t.producer.look(q)
	}
}

// partitions returns the current partition count. It is lower than the number of queues if the
// topic was recreated with fewer partitions.
func (t *producerTopic) partitions() uint32 { return uint32(len(t.meta.Load().Partitions)) }

// stick returns the current sticky partition, used for messages with no partition of their own.
func (t *producerTopic) stick(size int) uint32 {
	if t.stickyBytes.Add(int64(size)) > t.batchBytesMax.Load() {
		t.unstick(int64(size))
	}
	if n := t.sticky.Load(); n < t.partitions() {
		return n
	}
	t.unstick(int64(size))
	return min(t.sticky.Load(), t.partitions()-1)
}

// unstick picks another sticky partition at random, preferring one with a leader.
func (t *producerTopic) unstick(bytes int64) {
	partitions := t.meta.Load().Partitions
	if len(partitions) == 0 {
		return
	}
	t.stickyBytes.Store(bytes)
	n := rand.IntN(len(partitions))
	if len(partitions) > 1 && uint32(n) == t.sticky.Load() {
		n = (n + 1) % len(partitions)
	}
	t.sticky.Store(nextWithLeader(partitions, n))
}

// nextWithLeader returns the first partition from n on that has a leader, wrapping around, or else n.
func nextWithLeader(partitions []cluster.Partition, n int) uint32 {
	for left := len(partitions); left > 0 && partitions[n].Leader == 0; left-- {
		n = (n + 1) % len(partitions)
	}
	return uint32(n)
}

// checkTopic determines whether a topic that the broker doesn't know was deleted or recreated. was
// is the rejected topic ID. The caller must hold a queue's lock.
func (p *Producer) checkTopic(t *producerTopic, was [16]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.checking {
		return
	}
	t.checking = true
	p.spawn(func() {
		// Retry until there is a response. Waiting batches have their own deadlines.
		meta, err := p.client.cluster.Refresh(p.ctx, t.name)
		t.mu.Lock()
		t.checking = false
		t.mu.Unlock()
		if err == nil && meta.ID == was {
			err = ErrUnknownTopic.Errorf("topic %q is in the cluster metadata, but is unknown to the partition leader",
				t.name)
		}
		if err != nil && p.ctx.Err() != nil {
			return
		}
		if errors.Is(err, ErrUnknownTopic) {
			p.forget(t)
		}
		for _, q := range *t.queues.Load() {
			q.mu.Lock()
			if err != nil && (q.suspended || errors.Is(err, ErrUnknownTopic)) {
				q.failEach(func(*batch) error { return err })
			}
			q.suspended = false
			q.mu.Unlock()
			p.look(q)
		}
	})
}

// lookup returns the named topic, fetching its metadata if needed. It waits until ctx ends or the
// delivery timeout expires.
func (p *Producer) lookup(ctx context.Context, name string) (*producerTopic, error) {
	if t := (*p.topics.Load())[name]; t != nil {
		return t, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, p.config.deliveryTimeout, ErrDeliveryTimeout)
	defer cancel()
	meta, err := p.client.cluster.Topic(ctx, name)
	if err != nil {
		if errors.Is(context.Cause(ctx), ErrDeliveryTimeout) {
			err = errors.Join(ErrDeliveryTimeout, err)
		}
		return nil, wrapTopic(name, err)
	}
	if len(meta.Partitions) == 0 {
		return nil, wrapTopic(name,
			ErrPartitionUnavailable.Errorf("the topic has no partitions yet"))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	old := *p.topics.Load()
	if t := old[name]; t != nil {
		return t, nil
	}
	grown := maps.Clone(old)
	t := newProducerTopic(p, meta)
	grown[name] = t
	p.topics.Store(&grown)
	p.all = append(p.all, t)
	return t, nil
}

// forget drops a cached topic, so that the next message looks it up again.
func (p *Producer) forget(t *producerTopic) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := *p.topics.Load()
	if old[t.name] != t {
		return
	}
	shrunk := maps.Clone(old)
	delete(shrunk, t.name)
	p.topics.Store(&shrunk)
}
