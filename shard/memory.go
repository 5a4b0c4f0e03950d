package shard

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file counts the memory of a shard's state for its ledger.Ledger.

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

	// droppingBytes is what a removed replica keeps until its files are gone. Topics can be created and deleted
	// faster than their files are removed.
	droppingBytes = 2400

	// indexShare is the fraction of the memory for state that indexes keep when it is short.
	indexShare = 16
)

// census is the state of a shard's counting. Its times are monotonic.
type census struct {
	dueAt, allowedAt, evictAt int64
	opening                   bool   // partitions are being recovered
	recovered                 int    // bytes restored and replayed since the last count
	visited                   int    // replicas, by the last count
	round                     uint64 // the number of counts

	// A count takes several turns if the shard has many replicas.
	counting bool
	next     core.PartitionID // the replica at which it continues
	took     int64            // the total time of its slices

	usage, ignored ledger.Usage // fields, because they would otherwise escape to the heap
	// holders had evictable state at the last count. Eviction makes many passes, so it visits only these.
	holders  []core.PartitionID
	eviction eviction

	// Only the first shard of a cluster node uses these. See memory_peers.go.
	announceAt int64
	peers      map[core.NodeID]peerMemory
}

// replicaCount is what the census remembers of a replica.
type replicaCount struct {
	current   atomic.Bool // it hasn't changed since the last visit; concurrent recoveries clear this
	phase     uint64      // selects the counts that visit it while it is idle
	idleBytes int32       // its memory, or 0 if every count must visit it
	bytes     uint32      // its memory for its log and for state that can't be evicted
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

// busy reports whether a count or an eviction continues in the next turn.
func (c *census) busy() bool { return c.counting || len(c.eviction.kinds) > 0 }

// tickMemory counts the state if that is due. An idle shard counts only to evict for the others.
func (m *Machine) tickMemory() {
	c := &m.census
	if !c.busy() {
		if m.Now < c.dueAt && (!m.Ledger.Urgent() || m.Now < c.allowedAt) {
			return
		}
		c.dueAt, c.took = m.Now+countInterval, 0
		if !m.MemoryTracked.Load() && !m.Ledger.Urgent() && !m.Ledger.Short() {
			m.announceMemory()
			return
		}
	}
	began := m.Ports.Clock.Monotonic()
	m.settleMemory(m.BeginSlice(port.BackgroundSlice))
	ended := m.Ports.Clock.Monotonic()
	if c.took += ended - began; c.busy() {
		return
	}
	c.allowedAt = ended + min(max(countGapMin, countGapFactor*c.took), countGapMax)
	c.dueAt = max(c.dueAt, c.allowedAt)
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
			m.settleMemory(port.TimeSlice{})
		}
	}
}

// settleMemory brings the ledger up to date, and evicts state if memory is short. If the slice
// ends first, the next call continues.
func (m *Machine) settleMemory(slice port.TimeSlice) {
	c := &m.census
	if len(c.eviction.kinds) == 0 {
		if !m.countMemory(slice) {
			return
		}
		if m.Ledger.Short() && (c.opening || m.Now >= c.evictAt) {
			m.beginEviction()
		}
	}
	for c.busy() {
		if m.stepEviction(slice); c.busy() && slice.Over() {
			return
		}
	}
	c.recovered, m.Overfull = 0, m.Overfull && c.opening
	m.Ledger.EndCount(m.Now)
}

// countMemory begins or continues a count of all replicas, and reports whether it is complete.
func (m *Machine) countMemory(slice port.TimeSlice) bool {
	c := &m.census
	if !c.counting {
		m.MemoryTracked.Store(false)
		m.Ledger.BeginCount()
		m.idUsage.BeginCount()
		c.usage, c.ignored, c.holders = ledger.Usage{}, ledger.Usage{}, c.holders[:0]
		c.visited, c.round, c.next = 0, c.round+1, 0
	}
	rounds := uint64(1 + len(m.replicas.byID)/idleVisits)
	c.counting = !m.replicas.walk(&c.next, slice, func(r *localReplica) bool {
		switch {
		case r.stillIdle() && (r.count.phase+c.round)%rounds != 0:
			c.usage[ledger.Partitions] += int(r.count.idleBytes)
		case r.applied.ids.Expire() || r.serving != nil && r.serving.ids.Expire():
			return false
		default:
			c.visit(r)
		}
		return true
	})
	if c.counting {
		return false
	}
	c.usage[ledger.Partitions] += m.replicas.dropping * droppingBytes
	m.mover.countInTransit(&c.usage)
	if pressure := m.Options.Pressure; pressure != nil {
		for kind, bytes := range pressure.Ballast {
			c.usage[kind] += bytes
		}
	}
	if m.Ledger.AddGrowth(&c.usage) {
		m.TrackMemory() // some of the growth may have been counted twice
	}
	m.idUsage.EndCount()
	m.queues.PublishJobs()
	m.Ledger.Set(&c.usage)
	return true
}

// stillIdle reports whether a replica that had no state at its last count can't have any now. A leader's
// state grows with each batch, before that batch is committed.
func (r *localReplica) stillIdle() bool {
	return r.count.idleBytes > 0 && r.count.current.Load() && (r.serving == nil || r.serving.PendingBytes == 0)
}

// visit counts a replica's state.
func (c *census) visit(r *localReplica) {
	m, s, usage := r.machine(), r.applied, &c.usage
	evictable, partitions, total := c.evictable(), usage[ledger.Partitions], usage.Total()+c.ignored.Total()
	lasting := usage.Total() - usage[ledger.Producers]
	c.visited++
	r.count.phase = uint64(s.ID)
	r.count.current.Store(true)
	if r.serving != nil {
		s.countMemory(&c.ignored) // so that it drops what has expired
		s = &r.serving.partitionState
	}
	if s.countMemory(usage); c.evictable() > evictable {
		c.holders = append(c.holders, s.ID)
	}
	stateless := usage.Total()+c.ignored.Total() == total
	if s.Log != nil {
		usage[ledger.Partitions] += s.Log.MemoryBytes()
	}
	r.count.bytes = uint32(min(usage.Total()-usage[ledger.Producers]-lasting, math.MaxInt32))
	usage[ledger.Partitions] += metadata.ReplicaMemory(m.clustered(), s.Number == 0)
	switch r.count.idleBytes = 0; {
	case s.kind != kindData:
	case s.Topic.Config.Remote.Enabled || s.Manifest != nil:
		usage[ledger.Tiering] = m.Ledger.TieringBytes()
	case stateless && s.Log != nil && usage[ledger.Partitions]-partitions <= idleBytesMax:
		r.count.idleBytes = int32(usage[ledger.Partitions] - partitions)
	}
}

func (s *partitionState) countMemory(to *ledger.Usage) {
	for _, p := range s.parts {
		if user, ok := p.Part.(port.MemoryUser); ok {
			user.CountMemory(to)
		}
	}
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
	return StateMemory{PartitionMemory: l.Used(ledger.Partitions), ProducerMemory: l.Used(ledger.Producers),
		MessageIDMemory: l.Used(ledger.MessageIDs), TransactionMemory: l.Used(ledger.Transactions),
		GroupMemory: l.Used(ledger.Groups), JobMemory: l.Used(ledger.Jobs), ScheduleMemory: l.Used(ledger.Schedules),
		TransactionalIDMemory: l.Used(ledger.TransactionalIDs), TieringMemory: l.Used(ledger.Tiering),
		StateMemoryLimit: l.Share(), StateMemoryFull: l.Full(m.Now)}
}
