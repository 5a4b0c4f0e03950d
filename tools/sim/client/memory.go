package client

import (
	"bytes"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// MemoryEvents are what runs with memory pressure must have covered.
var MemoryEvents = world.NewCounterGroup("memory")

var (
	CountEvictions              = MemoryEvents.Add("evicted producers")
	CountTransactionalEvictions = MemoryEvents.Add("evicted transactional producers")
	CountFollowerRejections     = MemoryEvents.Add("rejections for another node")
)

// rejections recognize each kind of state by a part of its error message.
var rejections = []struct {
	text    string
	counter world.Counter
}{
	{"no memory for more partitions", MemoryEvents.Add("rejected partitions")},
	{"no memory for more producers", MemoryEvents.Add("rejected producers")},
	{"deduplication memory is full", MemoryEvents.Add("rejected message IDs")},
	{"no memory for more open transactions", MemoryEvents.Add("rejected transactions")},
	{"no memory for more groups", MemoryEvents.Add("rejected groups")},
	{"no memory for more queue groups", MemoryEvents.Add("rejected queue groups")},
	{"no memory for more recurring schedules", MemoryEvents.Add("rejected schedules")},
	{"memory.limit on node", CountFollowerRejections},
}

// countRejections searches a response for errors about memory, which can be in any of its items.
func (p *Conn) countRejections(command proto.Command, payload []byte) {
	if !bytes.Contains(payload, []byte("memory.limit")) {
		return
	}
	if command == proto.CommandEndTransaction || command == proto.CommandHeartbeat {
		p.World.Fail("%v adds no state, but is rejected for lack of memory: %q", command, payload)
	}
	for _, r := range rejections {
		if bytes.Contains(payload, []byte(r.text)) {
			p.World.Count(r.counter)
		}
	}
}

// The manual says that a producer is evicted only after these idle times.
const (
	producerIdleMin      = 5 * time.Minute
	transactionalIdleMin = time.Minute
)

// Evictable is a producer ID whose client can handle an eviction.
type Evictable struct {
	CreatedAt map[int32]int64 // of its batches, by sequence number
	Evictions int             // by any replica
	failed    bool            // a request has failed, so a copy of its batch may still arrive
	mayRetry  func() bool     // nil if its client checks late retries itself
}

// AllowEviction lets the nodes evict a producer.
func (c *Cluster) AllowEviction(id int64) *Evictable {
	c.evictable[id] = &Evictable{CreatedAt: map[int32]int64{}}
	return c.evictable[id]
}

// CheckEviction implements world.Pressure.MayEvict. It fails the run if an eviction comes too early.
//
// The workloads' producers retry within seconds, so a real broker would never evict one that is still retrying.
// CheckEviction keeps those, and the workloads' checkers therefore excuse no duplicate.
func (c *Cluster) CheckEviction(n *world.Node, id core.ProducerID, sequence int32) bool {
	e, since, least, counter := c.evictable[int64(id)], n.StartedAt, producerIdleMin, CountEvictions
	switch {
	case id >= core.DeadLetterProducerMin:
		c.Fail("%v evicts its own producer %d, which may retry at any time", n, id)
	case id.Transactional():
		least, counter = transactionalIdleMin, CountTransactionalEvictions
	case e == nil || e.failed || e.mayRetry != nil && e.mayRetry():
		return false
	default:
		since = max(since, e.CreatedAt[sequence])
		e.Evictions++
	}
	if idle := time.Duration((c.Clock.Elapsed - since) * int64(c.Plan.Pressure.Speedup)); idle < least {
		c.Fail("%v evicts producer %d after %v, but must wait for %v", n, id, idle, least)
	}
	c.Note("evicted", int64(n.ID), int64(id))
	c.Count(counter)
	return true
}

// allowEviction lets the nodes evict the producer's new ID whenever no copy of its batches can arrive anymore.
func (w *Producer) allowEviction() {
	id := w.id
	w.AllowEviction(id.ProducerID).mayRetry = func() bool { return w.id == id && len(w.waiting) > 0 }
}
