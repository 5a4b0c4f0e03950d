package pulsemq

import (
	"context"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// identity is a producer ID issued by the broker. A producer uses one ID for all partitions until a
// partition has to restart its sequence numbers (see outOfStep). IDs are never reused.
//
// A partition must see each sequence number only once per ID. A queue that restarts its numbering,
// or that replaces a forgotten queue, therefore gets a new ID. Under the old ID, the broker would
// treat its first batches as duplicates and acknowledge them without storing them.
type identity struct {
	id    int64
	epoch int16
	used  map[partKey]bool // guarded by the producer's mu
}

// currentIdentity returns an identity for q to start with. It returns nil while one is being
// requested, and q is then scheduled again later.
func (p *Producer) currentIdentity(q *queue) *identity {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i, at := p.identity, (partKey{q.topic.name, q.partition}); i != nil && !i.used[at] {
		i.used[at] = true
		return i
	}
	p.identity = nil
	p.identityWaiters = append(p.identityWaiters, q)
	if len(p.identityWaiters) == 1 {
		p.spawnLocked(p.askIdentity)
	}
	return nil
}

// dropIdentity makes the next queue that needs an identity get another one.
func (p *Producer) dropIdentity(used *identity) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.identity == used {
		p.identity = nil
	}
}

// askIdentity requests a producer ID until it gets one, or the broker denies it. Waiting batches have their own deadlines.
func (p *Producer) askIdentity() {
	for failures := 1; ; failures++ {
		response, denied, err := p.initProducer()
		if p.ctx.Err() != nil {
			return
		}
		p.mu.Lock()
		waiters := slices.Clone(p.identityWaiters)
		if err == nil {
			p.identity = &identity{id: response.ProducerID, epoch: response.ProducerEpoch,
				used: map[partKey]bool{}}
		}
		if err == nil || denied {
			p.identityWaiters = nil
		}
		p.mu.Unlock()
		if err == nil {
			for _, q := range waiters {
				p.look(q)
			}
			return
		}
		for _, q := range waiters {
			q.mu.Lock()
			if denied {
				q.failEach(func(b *batch) error { return q.unacknowledged(b, err) })
			} else {
				q.lastErr = err
				q.logRetry(err, failures)
			}
			q.mu.Unlock()
		}
		if denied || !sleep(p.ctx, p.backoff.After(failures)) {
			return
		}
	}
}

// initProducer requests an ID once. denied is set if this client may not produce.
func (p *Producer) initProducer() (_ *proto.InitProducerResponse, denied bool, _ error) {
	ctx, cancel := context.WithTimeout(p.ctx, p.client.config.requestTimeout)
	defer cancel()
	live, err := p.client.cluster.Any(ctx)
	if err != nil {
		return nil, false, err
	}
	response, err := conn.Call[proto.InitProducerResponse](ctx, live, &proto.InitProducerRequest{})
	return response, errors.Is(err, ErrNotAllowed) || errors.Is(err, ErrUnauthenticated) && !p.client.awaitsCredentials(err), err
}
