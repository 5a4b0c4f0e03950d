package loop

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/loop/latency"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Node is the shards of this process.
type Node struct {
	// Links is indexed by reactor and shard. The server creates its reactors from it.
	Links [][]*mail.Link
	Views *mail.Views
	// RemoteStatus holds what the node knows about its bucket.
	RemoteStatus port.SharedRemoteStatus
	// ClusterID and DirectoryID come from the data directory.
	ClusterID   string
	DirectoryID [16]byte
	// Starts is the startup count of a cluster node's data directory.
	Starts uint64
	// History lists the recent startups of the data directory, as of this startup.
	History *core.History
	level   core.Level // of the data directory, as of this startup
	// migrating is true if this startup only raises the feature level.
	migrating bool
	// Unavailable holds one error for each partition that could not be opened.
	Unavailable []error

	departure departure
	usage     port.NodeUsage

	options  Options
	clock    *core.ClusterClock // nil without a cluster; otherwise it is options.Clock
	dataDir  *datadir.Dir
	spacing  int64 // between journal groups
	renewing sync.WaitGroup
	budget   budget
	slots    core.RingSlots
	pool     *Pool
	wakers   []waker
	nodes    *mail.Nodes                  // nil without a cluster
	messages [][]*ring.SPSC[mail.Message] // [from][to]
	// intercept receives messages between shards. It is nil outside simulations.
	intercept func(mail.Message)
	// adjust changes the options of each shard. It is nil outside simulations.
	adjust func(*port.Options)
	// Each shard's thread sets its own element of loops. Until startup has finished, mu guards
	// them.
	loops  []*Loop
	arenas []anyArena

	replicas atomic.Int64 // on all shards, if Options.Prefault is set

	pauses   *latency.PauseDetector
	slowAcks *latency.Reporter

	connected bool // with other nodes

	// prepareArena is called with each arena that a shard creates after startup. It is nil outside
	// simulations.
	prepareArena func(anyArena)

	topicIDs func() core.TopicID
	// parallelFor is nil if startup is single-threaded.
	parallelFor core.ParallelFor

	threads  sync.WaitGroup
	mu       sync.Mutex
	locals   []anyArena // the shards' own arenas; each is closed by its thread
	failure  error
	failed   chan struct{} // closed with the first failure
	finished chan struct{} // closed when every thread has ended
}

// fail records the first failure. It is fatal: the process must end.
func (n *Node) fail(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.failure == nil {
		n.failure = err
		close(n.failed)
	}
}

// Failed returns a channel that is closed when a shard fails, and Err then returns the reason. The
// process must exit. No write with an uncertain outcome has been acknowledged.
func (n *Node) Failed() <-chan struct{} { return n.failed }

// Err returns the first failure, or nil.
func (n *Node) Err() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failure
}

// Stalled returns the longest time since a shard began a turn. An idle shard takes one every second.
// Any thread may call it.
func (n *Node) Stalled() (longest time.Duration) {
	now := n.options.Clock.Monotonic()
	for _, l := range n.loops {
		if at := l.turnedAt.Load(); at != 0 && !l.stopping.Load() {
			longest = max(longest, time.Duration(now-at))
		}
	}
	return longest
}

// Stop writes and fsyncs everything and ends the threads, within limit. The reactors must already
// have stopped sending.
func (n *Node) Stop(limit time.Duration) error {
	deadline := n.options.Clock.Monotonic() + int64(limit)
	for _, l := range n.loops {
		l.stop(deadline)
	}
	<-n.finished
	n.renewing.Wait()
	n.pool.Close()
	n.release()
	if err := n.Err(); err != nil {
		return err
	}
	return n.dataDir.RenewJournalToken(true)
}

// release frees the resources that Node.wire allocated. The threads must have ended.
func (n *Node) release() {
	if n.connected {
		n.connected = false
		n.options.Cluster.Disconnect()
	}
	for _, w := range n.wakers {
		_ = w.Close()
	}
	for _, a := range n.arenas {
		closeMemory(a)
	}
}

// closeMemory unmaps an arena, unless slabs are still in use. The tail cache and unacknowledged
// batches are freed when the process exits.
func closeMemory(a anyArena) {
	if a.Gauges().InUseBytes == 0 {
		_ = a.Close()
	}
}

type anyArena interface {
	Gauges() arena.Gauges
	Close() error
}

// waker is a ring.Waker, or its substitute in a node without threads.
type waker interface {
	core.Waker
	Close() error
}

// Snapshot returns a shard's newest published counters, or nil before the first. It requests fresh
// ones for the next call.
func (n *Node) Snapshot(shard int) *shard.Snapshot { return n.loops[shard].Snapshot() }

// SnapshotSince is like Snapshot, but checks the counters' age. If they were taken before the given
// monotonic time, the shard takes new ones in its next turn.
func (n *Node) SnapshotSince(shard int, since int64) (s *shard.Snapshot, fresh bool) {
	l := n.loops[shard]
	if s = l.snapshot.Load(); s != nil && s.TakenAt >= since {
		return s, true
	}
	l.snapshotUrgent.Store(true)
	l.snapshotRequested.Store(true)
	l.waker.Kick()
	return s, false
}

// Memory adds up the arenas of all threads.
func (n *Node) Memory() arena.Gauges {
	n.mu.Lock()
	defer n.mu.Unlock()
	var sum arena.Gauges
	for _, a := range slices.Concat(n.arenas, n.locals) {
		g := a.Gauges()
		sum.ReservedBytes += g.ReservedBytes
		sum.InUseBytes += g.InUseBytes
		sum.ResidentBytes += g.ResidentBytes
	}
	return sum
}
