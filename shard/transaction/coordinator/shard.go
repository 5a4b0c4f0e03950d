package coordinator

import (
	"container/list"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Shard is the state shared by the coordinators on one shard. Its zero value is ready once Shard is
// set.
type Shard struct {
	*port.Shard

	serving []*Coordinator
	moved   []*moved
	dirty   []*Coordinator // with work for Flush
	markers markerSender
	former  list.List // of *formerSession
	// bindings numbers the states of all bindings, so that no challenge token is ever issued twice.
	bindings uint32
	counters Counters
	abortLog abortLog
	scratch  []byte // one entry
}

// NewCoordinator returns the part for a partition of core.TransactionsTopic.
func (m *Shard) NewCoordinator(p *port.Partition) *Coordinator {
	return &Coordinator{state: newState(), partition: p, shard: m}
}

// Flush appends this turn's changes, and queues the responses that depend on them.
func (m *Shard) Flush() {
	if len(m.dirty) == 0 {
		return
	}
	m.dirty = slices.DeleteFunc(m.dirty, func(c *Coordinator) bool {
		c.dirty = !c.stopped && !c.flush()
		return !c.dirty
	})
}

// Busy reports whether there is work for the next turn.
func (m *Shard) Busy() bool { return m.markers.ready.Len() > 0 && m.maySendMarkers() }

// Idle reports whether nothing is waiting to be appended.
func (m *Shard) Idle() bool { return len(m.dirty) == 0 }

// deleted reports whether this node's metadata shows that a partition was deleted.
func (m *Shard) deleted(id core.PartitionID) bool {
	view := m.Ports.View()
	if view == nil {
		return false
	}
	leader, known := view.Leader(id)
	return known && leader == 0
}
