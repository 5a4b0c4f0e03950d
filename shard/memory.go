package shard

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file counts the memory of a shard's state for its port.Ledger, and evicts state when memory is short.

const (
	// countInterval is the usual time between two counts, and the least time between two evictions.
	countInterval = int64(time.Second)
	// After a count, the next one waits countGapFactor times as long as it took, even if it is urgent. That keeps
	// counting to a tenth of the shard's time, however slow the CPU is.
	countGapFactor = 9
	countGapMin    = int64(10 * time.Millisecond)
	countGapMax    = int64(10 * time.Second)
	// evictGapPerVisit spaces out the evictions of a shard that has many replicas.
	evictGapPerVisit = int64(40 * time.Microsecond)

	// A replica is idle if it has only a log of up to idleBytesMax, and hasn't changed since its last visit.
	// Each count visits about idleVisits of them in turn, because readers and retention change them too.
	idleBytesMax = 8 << 10
	idleVisits   = 2048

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
	opening                   bool   // partitions are being recovered
	recovered                 int    // bytes restored and replayed since the last count
	visited                   int    // replicas, by the last count
	round                     uint64 // the number of counts

	usage, ignored port.Usage // fields, because they would otherwise escape to the heap
	// holders had evictable state at the last count. Eviction makes many passes, so it visits only these.
	holders []core.PartitionID

	// Only the first shard of a cluster node uses these. See memory_peers.go.
	announceAt int64
	peers      map[core.NodeID]peerMemory
}

// replicaCount is what the census remembers of a replica.
type replicaCount struct {
	current   atomic.Bool // it hasn't changed since the last visit; concurrent recoveries clear this
	idleBytes int32       // its memory, or 0 if every count must visit it
}

// trackMemory makes the shard count the replica's state again.
func (r *localReplica) trackMemory() {
	if r.count.current.Load() {
		r.count.current.Store(false)
		r.machine().TrackMemory()
	}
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
	c.dueAt = m.Now + countInterval
	if m.MemoryTracked.Load() || m.Ledger.Urgent() || m.Ledger.Short() {
		began := m.Ports.Clock.Monotonic()
		m.settleMemory()
		ended := m.Ports.Clock.Monotonic()
		c.allowedAt = ended + min(max(countGapMin, countGapFactor*(ended-began)), countGapMax)
		c.dueAt = max(c.dueAt, c.allowedAt)
	}
	m.announceMemory()
}

// stateChanged is called after a replica has restored or replayed some bytes, which were stored at the
// time of a stamp. Recovery brings back state that was evicted or has expired, and there are no ticks yet to
// drop it again.
func (r *localReplica) stateChanged(bytes int, stamp int64) {
	r.trackMemory()
	m := r.machine()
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
		c.evictAt = m.Now + max(countInterval, evictGapPerVisit*int64(5*len(c.holders)+len(m.replicas.byID)))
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
	c.visited, c.round = 0, c.round+1
	rounds := uint64(1 + len(m.replicas.byID)/idleVisits)
	for id, r := range m.replicas.byID {
		if r.stillIdle() && (uint64(id)+c.round)%rounds != 0 {
			usage[port.Partitions] += int(r.count.idleBytes)
		} else {
			c.visit(r)
		}
	}
	m.Ledger.Set(usage)
}

// stillIdle reports whether a replica that had no state at its last count can't have any now. A leader's
// state grows with each batch, before that batch is committed.
func (r *localReplica) stillIdle() bool {
	return r.count.idleBytes > 0 && r.count.current.Load() && (r.serving == nil || r.serving.PendingBytes == 0)
}

// visit counts a replica's state.
func (c *census) visit(r *localReplica) {
	m, s, usage := r.machine(), r.applied, &c.usage
	evictable, partitions, total := c.evictable(), usage[port.Partitions], usage.Total()+c.ignored.Total()
	c.visited++
	r.count.current.Store(true)
	if r.serving != nil {
		s.countMemory(&c.ignored) // so that it drops what has expired
		s = &r.serving.partitionState
	}
	if s.countMemory(usage); c.evictable() > evictable {
		c.holders = append(c.holders, s.ID)
	}
	stateless := usage.Total()+c.ignored.Total() == total
	usage[port.Partitions] += metadata.ReplicaMemory(m.clustered(), s.Number == 0)
	if s.Log != nil {
		usage[port.Partitions] += s.Log.MemoryBytes()
	}
	switch r.count.idleBytes = 0; {
	case s.kind != kindData:
	case s.Topic.Config.Remote.Enabled || s.Manifest != nil:
		usage[port.Tiering] = m.Ledger.TieringBytes()
	case stateless && s.Log != nil && usage[port.Partitions]-partitions <= idleBytesMax:
		r.count.idleBytes = int32(usage[port.Partitions] - partitions)
	}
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
