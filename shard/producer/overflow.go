package producer

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// overflowBytesMax limits an overflow's size in a snapshot. It is what a full table leaves of the 200 bytes
	// that a state file reserves for each producer, and is enough for over 60,000 producers with one batch each.
	overflowBytesMax = 100 * core.ProducersPerPartitionMax

	// overflowStepMax is the most that one gap between appends advances an overflow's clock. A longer gap may be an
	// outage, during which no producer could retry.
	overflowStepMax = 10 * time.Second
)

// Converting a negative constant to uint fails to compile.
const _ = uint((200-storedProducerBytes-core.ProducerBatchesRemembered*storedBatchBytes)*core.ProducersPerPartitionMax -
	overflowBytesMax - 1024)

var errTooManyProducers = port.Overloaded("too many new producers have written to this partition in the last 5 minutes; reuse producers instead of creating one for each message")

// overflow holds the producers that a full table has displaced while they could still retry a batch. Clients' producers
// stay for evictionAge. The broker's own retry without a deadline, so they stay until they expire. When the overflow is
// full, its oldest producers make room, and a leader admits no batch for which an active one would have to.
//
// An overflow never changes which producers are in the table itself, so that replicas without one agree on those.
type overflow struct {
	byID            map[core.ProducerID]*producer
	clients, broker overflowList
	clock           uint32 // seconds in which the partition has had appends
}

// overflowList has producers in the order in which they were displaced.
type overflowList struct {
	list
	bytes int // in a snapshot
}

func (o *overflow) len() int {
	if o == nil {
		return 0
	}
	return len(o.byID)
}

func (o *overflow) listOf(p *producer) *overflowList {
	if p.id >= core.DeadLetterProducerMin {
		return &o.broker
	}
	return &o.clients
}

func (o *overflow) insert(p *producer) {
	l := o.listOf(p)
	l.push(p)
	o.byID[p.id], l.bytes = p, l.bytes+p.overflowBytes()
}

func (o *overflow) remove(p *producer) {
	l := o.listOf(p)
	l.unlink(p)
	l.bytes -= p.overflowBytes()
	delete(o.byID, p.id)
}

// excess returns how many bytes must be freed before any producer fits, and the list that must free them.
func (o *overflow) excess() (bytes int, from *overflowList) {
	if from = &o.clients; o.broker.bytes > o.clients.bytes {
		from = &o.broker
	}
	return o.clients.bytes + o.broker.bytes + overflowedBytesMax - overflowBytesMax, from
}

// mayRetry reports whether a producer that is leaving the table may still resend one of its batches.
func (t *Table) mayRetry(p *producer, now int64) bool {
	switch idle := now - p.appended; {
	case t.expiry > 0 && idle > t.expiry, p.id.Transactional() && t.Runs != nil:
		return false
	case p.id >= core.DeadLetterProducerMin:
		return true
	default:
		return idle <= producerGapMax+int64(evictionAge) // up to producerGapMax of that may have been an outage
	}
}

// addOverflowed adds a producer that has left the table to the overflow.
func (t *Table) addOverflowed(p *producer) {
	if t.overflow == nil {
		t.overflow = &overflow{byID: map[core.ProducerID]*producer{}}
	}
	o := t.overflow
	for excess, from := o.excess(); excess > 0; excess, _ = o.excess() {
		o.remove(from.oldest)
	}
	if p.id >= core.DeadLetterProducerMin { // Stored needs only the newest batch
		p.batches[0], p.count = p.batches[p.count-1], 1
	}
	p.overflowedAt = o.clock
	o.insert(p)
}

// forgetOverflowed removes a producer from the overflow, and releases an overflow that is empty.
func (t *Table) forgetOverflowed(p *producer) {
	if t.overflow.remove(p); t.overflow.len() == 0 {
		t.overflow = nil
	}
}

// ageOverflow advances the overflow's clock to the time of an append, and forgets the producers that have stayed long enough.
func (t *Table) ageOverflow(now int64) {
	const second = int64(time.Second)
	o := t.overflow
	if t.newest != nil {
		o.clock += uint32(min(max(0, now/second-t.newest.appended/second), int64(overflowStepMax)/second))
	}
	forget := func(l *overflowList, after int64) {
		for l.oldest != nil && int64(o.clock-l.oldest.overflowedAt) > after/second {
			t.forgetOverflowed(l.oldest)
		}
	}
	if forget(&o.clients, int64(evictionAge+overflowStepMax)); t.expiry > 0 {
		forget(&o.broker, t.expiry)
	}
}

// displacesActive reports whether a producer's batch could make the overflow forget an active producer.
func (t *Table) displacesActive(id core.ProducerID) bool {
	if t.overflow == nil || len(t.byID) < core.ProducersPerPartitionMax || t.byID[id] != nil {
		return false
	}
	excess, from := t.overflow.excess()
	for p := from.oldest; excess > 0; p, excess = p.next, excess-p.overflowBytes() {
		if t.observedIdleTime(p) < evictionAge {
			return true
		}
	}
	return false
}
