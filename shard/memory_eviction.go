package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

// evictionAges are the idle times at which state is evicted, so that the oldest goes first.
var evictionAges = [...]time.Duration{24 * time.Hour, time.Hour, 15 * time.Minute, 5 * time.Minute, time.Minute}

// evictableKinds are evicted in this order.
var evictableKinds = [...]ledger.StateKind{ledger.Jobs, ledger.Producers, ledger.Transactions}

// eviction is the progress of dropping state while memory is short. It makes passes over census.holders,
// each for one kind of state, and counts again after a pass that has freed memory.
type eviction struct {
	kinds []ledger.StateKind // the current kind and the remaining ones; empty if no eviction is running

	// These describe the current pass.
	used, excess int // the ledger's numbers when it began
	freed        int
	visits       int // it visits every holder for each of the evictionAges
}

func (m *Machine) beginEviction() {
	c := &m.census
	c.evictAt = m.Now + max(countInterval, evictGapPerVisit*int64(5*len(c.holders)+len(m.replicas.byID)))
	// Once recovery has brought back too much, it must also make room for new state.
	m.Overfull = m.Overfull || m.Options.StateMemory.Free() < -m.Ledger.Share()*m.Options.Shards/memory.StateOverdraftShare
	if !c.opening {
		m.Store.ShrinkIndexes(m.Ledger.Share() / indexShare)
	}
	m.beginEvictionPass(evictableKinds[:])
}

func (m *Machine) beginEvictionPass(kinds []ledger.StateKind) {
	e := &m.census.eviction
	if *e = (eviction{kinds: kinds}); len(kinds) > 0 {
		e.used, e.excess = m.Ledger.Used(kinds[0]), m.Ledger.Excess(kinds[0])
	}
}

// stepEviction evicts from one replica, or continues the count after a pass.
func (m *Machine) stepEviction(slice port.TimeSlice) {
	c, e := &m.census, &m.census.eviction
	switch kind, holders := e.kinds[0], len(c.holders); {
	case !c.counting && e.freed < e.excess && e.visits < holders*len(evictionAges):
		if r := m.replicas.byID[c.holders[e.visits%holders]]; r != nil { // it may have been removed
			e.freed += r.evict(kind, evictionAges[e.visits/holders])
		}
		e.visits++
	case e.freed > 0 && !m.countMemory(slice):
	case e.freed > 0 && m.Ledger.Used(kind) < e.used: // state that grows back must not prolong the eviction
		m.beginEvictionPass(e.kinds)
	default:
		m.beginEvictionPass(e.kinds[1:])
	}
}

// evict drops idle state from both instances of a partition, and returns the memory that this frees.
func (r *localReplica) evict(kind ledger.StateKind, idle time.Duration) (bytes int) {
	if bytes = r.applied.evict(kind, idle); r.serving != nil {
		return r.serving.evict(kind, idle)
	}
	return bytes
}

func (s *partitionState) evict(kind ledger.StateKind, idle time.Duration) (bytes int) {
	for evicter := range each[port.Evicter](s) {
		bytes += evicter.EvictMemory(kind, idle)
	}
	return bytes
}
