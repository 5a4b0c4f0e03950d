package coordinator

import (
	"cmp"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// This file covers a transaction's life: it begins, is decided, and is finished.

// store logs an ID's new status.
func (c *Coordinator) store(id *identity, s status) {
	if s.producer != id.producer {
		c.wakeAll(id)
	}
	s.usedAt = c.shard.Stamp
	c.write(appendStatus(c.shard.scratch, id.key, c.counter, &s))
	c.used(id)
}

// allocate returns a producer ID that was never used. The next status entry logs the counter.
func (c *Coordinator) allocate() core.ProducerID {
	c.counter++
	return core.TransactionalProducer(c.partition.Number, c.counter-1)
}

// bump moves a status to the next epoch.
func (c *Coordinator) bump(s *status) {
	s.previous, s.explicit, s.number = s.producer, false, 0
	if s.producer.Epoch < cmp.Or(c.shard.Options.TransactionEpochMax, core.TransactionEpochMax) {
		s.producer.Epoch++
		return
	}
	s.producer = core.Producer{ID: c.allocate(), Epoch: 1} // Flink treats epoch 0 as unused
}

// begin opens a transaction, unless one is open. The caller logs what the transaction contains.
func (c *Coordinator) begin(id *identity) {
	if id.open != nil {
		return
	}
	serial := uint32(0)
	if n := len(id.unfinished); n > 0 {
		serial = id.unfinished[n-1].serial + 1
	}
	c.write(appendBegin(c.shard.scratch, id.key, serial, id.producer, c.shard.Stamp))
	c.adopt(id.open)
	c.used(id)
}

// adopt watches a transaction's timeout, which counts from its start under any coordinator.
func (c *Coordinator) adopt(t *transaction) {
	m := c.shard
	open := m.Age(t.startedAt) - m.Age(m.Stamp) // after a small step of the clock, even a new stamp has an age
	left := min(int64(t.id.timeout), math.MaxInt64/2) - max(open, 0)
	t.coordinator, t.deadline = c, m.Now+left
	if t.ending == notEnded {
		m.Wheel.Arm(&t.timer, t, max(t.deadline, m.Now))
		c.watchIfOrphan(t.id)
	}
}

// Expire aborts a transaction that has timed out.
func (t *transaction) Expire() { t.coordinator.abort(t.id, abortedByTimeout) }

// abort ends the open transaction without its producer's consent, and fences the epoch.
func (c *Coordinator) abort(id *identity, how ending) { c.store(id, c.conclude(id, how, true)) }

// conclude logs the decision of the open transaction, or of an empty one if none is open. It returns
// the ID's next status, which the caller must store at once.
func (c *Coordinator) conclude(id *identity, how ending, bump bool) status {
	c.begin(id)
	t := id.open
	id.expectedJoins = int32(len(t.intents))
	c.shard.Wheel.Disarm(&t.timer)
	c.write(appendDecide(c.shard.scratch, id.key, how))
	t.countMarkers()
	c.await(t)

	s := id.status
	s.ended, s.number = min(s.ended+1, 2), (s.number+1)&math.MaxInt32
	if bump {
		c.bump(&s)
	} else if how != committed {
		// The epoch stays, so a TxnOffsetCommit of the aborted transaction may still be on its way.
		c.rebind(&id.offsets, connection{})
	}
	s.last = outcome{ending: how, of: id.producer, next: s.producer}
	return s
}

// Committed sends the markers, now that the decision can no longer be lost.
func (t *transaction) Committed() {
	m := t.coordinator.shard
	m.counters.count(t.ending)
	if t.ending == abortedByTimeout || t.ending == abortedByOperator {
		m.logAbort(t)
	}
	if !t.coordinator.stopped {
		m.queueMarkers(t)
	}
}

// Failed does nothing, because the next coordinator sends the markers if the decision was stored.
func (t *transaction) Failed(*proto.Error) {}

// acknowledged records that a partition has committed one of the transaction's markers.
func (t *transaction) acknowledged(partition core.PartitionID) {
	c, id := t.coordinator, t.id
	if t.markers[partition]--; t.markers[partition] > 0 {
		return
	}
	delete(t.markers, partition)
	if len(t.markers) == 0 {
		c.write(appendFinish(c.shard.scratch, id.key, t.serial))
		c.used(id)
	}
	c.wake(id, func(parked *call) bool {
		if parked.awaited == nil {
			return len(id.unfinished) < core.UnfinishedTransactionsMax
		}
		delete(parked.awaited, awaitedMarker{t, partition})
		return len(parked.awaited) == 0
	})
}
