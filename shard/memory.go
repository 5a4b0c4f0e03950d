package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file counts the memory of a shard's state for its port.Ledger, and evicts state when memory is short.

const (
	// countInterval is the usual time between two counts, and the least time between two evictions.
	countInterval = int64(time.Second)
	// An urgent count waits for countGapMin, plus countGapPerReplica for each replica. That keeps counting
	// below a few percent of the shard's time.
	countGapMin        = int64(10 * time.Millisecond)
	countGapPerReplica = int64(10 * time.Microsecond)

	// Between two counts, recovery restores and replays 1/64 of the memory for state, but at least
	// recoveredBytesMin. Each byte can take about ten on the heap.
	recoveredBytesMin = 256 << 10

	// indexShare is the fraction of the memory for state that indexes keep when it is short.
	indexShare = 16
)

// evictionAges are the idle times at which state is evicted, so that the oldest goes first.
var evictionAges = [...]time.Duration{24 * time.Hour, time.Hour, 15 * time.Minute, 5 * time.Minute, time.Minute}

// evictableKinds are evicted in this order.
var evictableKinds = [...]port.StateKind{port.Jobs, port.Producers, port.Transactions}

// census is the state of a shard's counting. Its times are monotonic.
type census struct {
	dueAt, allowedAt, evictAt int64
	opening                   bool // partitions are being recovered
	recovered                 int  // bytes restored and replayed since the last count

	usage, ignored port.Usage // fields, because they would otherwise escape to the heap
	// holders had evictable state at the last count. Eviction makes many passes, so it visits only these.
	holders []core.PartitionID
}

// evictable returns the evictable state that has been counted so far, in both instances of the partitions.
func (c *census) evictable() (bytes int) {
	for _, kind := range evictableKinds {
		bytes += c.usage[kind] + c.ignored[kind]
	}
	return bytes
}

// tickMemory counts the state if that is due. An idle shard counts only to evict for the others.
func (m *Machine) tickMemory() {
	c := &m.census
	if m.Now < c.dueAt && (!m.Ledger.Urgent() || m.Now < c.allowedAt) {
		return
	}
	gap := countGapMin + countGapPerReplica*int64(len(m.replicas.byID))
	c.dueAt = m.Now + countInterval + 5*(gap-countGapMin)
	if m.MemoryTracked.Load() || m.Ledger.Urgent() || m.Ledger.Short() {
		c.allowedAt = m.Now + gap
		m.settleMemory()
	}
}

// stateChanged is called after a replica has restored or replayed some bytes, which were stored at the
// time of a stamp. Recovery brings back state that was evicted or has expired, and there are no ticks yet to
// drop it again.
func (m *Machine) stateChanged(bytes int, stamp int64) {
	m.TrackMemory()
	if c := &m.census; c.opening {
		m.RecoveredStamp(stamp)
		if c.recovered += bytes; c.recovered >= max(recoveredBytesMin, m.Ledger.Share()/64) {
			m.settleMemory()
		}
	}
}

// settleMemory brings the ledger up to date, and evicts state if memory is short.
func (m *Machine) settleMemory() {
	c := &m.census
	if m.countMemory(); m.Ledger.Short() && (c.opening || m.Now >= c.evictAt) {
		c.evictAt = m.Now + max(countInterval, 20*countGapPerReplica*int64(len(c.holders)))
		if !c.opening {
			m.Store.ShrinkIndexes(m.Ledger.Share() / indexShare)
		}
		for _, kind := range evictableKinds {
			for m.evict(kind) {
				m.countMemory()
			}
		}
	}
	c.recovered = 0
	m.Ledger.EndCount(m.Now)
}

// countMemory counts the state of all replicas.
func (m *Machine) countMemory() {
	m.MemoryTracked.Store(false)
	for _, recount := range m.registry.recounts {
		recount()
	}
	c, usage := &m.census, &m.census.usage
	c.usage, c.ignored, c.holders = port.Usage{}, port.Usage{}, c.holders[:0]
	for id, r := range m.replicas.byID {
		s, before := r.applied, c.evictable()
		if r.serving != nil {
			s.countMemory(&c.ignored) // so that it drops what has expired
			s = &r.serving.partitionState
		}
		if s.countMemory(usage); c.evictable() > before {
			c.holders = append(c.holders, id)
		}
		usage[port.Partitions] += metadata.ReplicaMemory(m.clustered(), s.Number == 0)
		if s.Log != nil {
			usage[port.Partitions] += s.Log.MemoryBytes()
		}
		if s.kind == kindData && (s.Topic.Config.Remote.Enabled || s.Manifest != nil) {
			usage[port.Tiering] = m.Ledger.TieringBytes()
		}
	}
	m.Ledger.Set(usage)
}

func (s *partitionState) countMemory(to *port.Usage) {
	for _, p := range s.parts {
		if user, ok := p.Part.(port.MemoryUser); ok {
			user.CountMemory(to)
		}
	}
}

// evict drops the ledger's excess of a kind, as far as that is safe. It reports whether it dropped anything.
func (m *Machine) evict(kind port.StateKind) bool {
	excess, freed := m.Ledger.Excess(kind), 0
	if excess <= 0 {
		return false
	}
	slices.Sort(m.census.holders)
	for _, idle := range evictionAges {
		for _, id := range m.census.holders {
			r := m.replicas.byID[id]
			bytes := r.applied.evict(kind, idle)
			if r.serving != nil {
				bytes = r.serving.evict(kind, idle)
			}
			if freed += bytes; freed >= excess {
				return true
			}
		}
	}
	return freed > 0
}

func (s *partitionState) evict(kind port.StateKind, idle time.Duration) (bytes int) {
	for evicter := range each[port.Evicter](s) {
		bytes += evicter.EvictMemory(kind, idle)
	}
	return bytes
}

// StateMemory is the memory of a shard's state in a Snapshot.
type StateMemory struct {
	PartitionMemory       int  `metric:"pulsemq_state_memory_bytes{kind=partitions} Estimated memory for state, by kind."`
	ProducerMemory        int  `metric:"pulsemq_state_memory_bytes{kind=producers} Estimated memory for state, by kind."`
	MessageIDMemory       int  `metric:"pulsemq_state_memory_bytes{kind=message_ids} Estimated memory for state, by kind."`
	TransactionMemory     int  `metric:"pulsemq_state_memory_bytes{kind=transactions} Estimated memory for state, by kind."`
	GroupMemory           int  `metric:"pulsemq_state_memory_bytes{kind=groups} Estimated memory for state, by kind."`
	JobMemory             int  `metric:"pulsemq_state_memory_bytes{kind=jobs} Estimated memory for state, by kind."`
	ScheduleMemory        int  `metric:"pulsemq_state_memory_bytes{kind=schedules} Estimated memory for state, by kind."`
	TransactionalIDMemory int  `metric:"pulsemq_state_memory_bytes{kind=transactional_ids} Estimated memory for state, by kind."`
	TieringMemory         int  `metric:"pulsemq_state_memory_bytes{kind=tiering} Estimated memory for state, by kind."`
	StateMemoryLimit      int  `metric:"pulsemq_state_memory_limit_bytes The shard's part of the memory for state, excluding transactional IDs and tiering. Shards share that memory, so compare the sums for a node."`
	StateMemoryFull       bool `metric:"pulsemq_state_memory_full 1 if the memory for state is used up, or the shard rejected a request for lack of it in the last 5 minutes."`
}

func (m *Machine) stateMemory() StateMemory {
	l := &m.Ledger
	return StateMemory{PartitionMemory: l.Used(port.Partitions), ProducerMemory: l.Used(port.Producers),
		MessageIDMemory: l.Used(port.MessageIDs), TransactionMemory: l.Used(port.Transactions),
		GroupMemory: l.Used(port.Groups), JobMemory: l.Used(port.Jobs), ScheduleMemory: l.Used(port.Schedules),
		TransactionalIDMemory: l.Used(port.TransactionalIDs), TieringMemory: l.Used(port.Tiering),
		StateMemoryLimit: l.Share(), StateMemoryFull: l.Full(m.Now)}
}
