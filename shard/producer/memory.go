package producer

import (
	"maps"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// producerMemoryBytes estimates the heap for one producer in both of a leader's tables.
	producerMemoryBytes = 380

	// A producer can be evicted once it no longer retries its last batch. librdkafka, the most patient of
	// the usual clients, gives up after evictionAge. A transactional producer without an open run has no
	// batch left to retry, and only a request that the network has delayed can still arrive.
	evictionAge              = 5 * time.Minute
	transactionalEvictionAge = time.Minute
)

// Reserve returns an error if a batch has a new producer, and the table has no room for it. A client's producer also
// needs memory.
func (t *Table) Reserve(p *port.Partition, b *port.Batch) *proto.Error {
	if b.Source != port.FromMirror && t.displacesActive(b.Producer) {
		return errTooManyProducers
	}
	if b.Source != port.FromProducer && b.Source != port.FromTransaction || t.Has(b.Producer) {
		return nil
	}
	return p.ReserveState(ledger.Producers, producerMemoryBytes, ledger.NewState.Holding(t.Len()*producerMemoryBytes))
}

// LastAppend returns the time of the newest batch that the table remembers, or 0.
func (t *Table) LastAppend() int64 {
	if t.newest == nil {
		return 0
	}
	return t.newest.appended
}

// CountMemory implements port.MemoryUser.
func (t *Table) CountMemory(to *ledger.Usage) { to[ledger.Producers] += t.Len() * producerMemoryBytes }

// EvictMemory forgets idle producers, just as their expiry would. It keeps those with an open run, and
// the broker's own, which retry without a deadline.
func (t *Table) EvictMemory(kind ledger.StateKind, idle time.Duration) (bytes int) {
	if kind != ledger.Producers || idle < evictionAge && t.Runs == nil {
		return 0
	}
	before := t.Len()
	t.evictOverflowed(max(idle, evictionAge))
	for next := t.oldest; next != nil; {
		p := next
		next = p.next
		age := t.idleTime(p)
		if age < max(idle, transactionalEvictionAge) {
			break
		}
		evict := age >= evictionAge && p.id < core.DeadLetterProducerMin
		if p.id.Transactional() && t.Runs != nil {
			evict = t.Runs.Evict(p.id)
		}
		if evict && t.pressureAllows(p) {
			delete(t.byID, p.id)
			t.unlink(p)
		}
	}
	if t.evicted += before - t.Len(); t.evicted > t.Len() {
		t.byID, t.evicted = maps.Collect(maps.All(t.byID)), 0 // a map never shrinks
	}
	return (before - t.Len()) * producerMemoryBytes
}

// evictOverflowed forgets the clients' producers in the overflow that have been idle for that long.
func (t *Table) evictOverflowed(idle time.Duration) {
	for t.overflow != nil {
		p := t.overflow.clients.oldest
		if p == nil || t.observedIdleTime(p) < idle || !t.pressureAllows(p) {
			return
		}
		t.forgetOverflowed(p)
	}
}

// pressureAllows lets a simulation keep a producer that is about to be evicted.
func (t *Table) pressureAllows(p *producer) bool {
	pressure := t.Shard.Options.Pressure
	return pressure == nil || pressure.MayEvict(p.id, p.batches[p.count-1].sequence)
}

// idleTime is usually observedIdleTime. Stored times can overstate that, because
// they come from other nodes' clocks and span outages. Only an overfull node relies on them: replaying a log
// has brought back producers that were evicted before. See ADR 10.
func (t *Table) idleTime(p *producer) time.Duration {
	idle := t.observedIdleTime(p)
	if t.Shard.Overfull {
		return max(idle, t.Shard.IdleTime(p.appended))
	}
	return idle
}

// observedIdleTime returns how long this process has seen a producer idle.
func (t *Table) observedIdleTime(p *producer) time.Duration {
	idle := t.Shard.UptimeSince(p.seen)
	if pressure := t.Shard.Options.Pressure; pressure != nil {
		idle *= time.Duration(pressure.Speedup)
	}
	return idle
}
