package netio

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Reactor manages one network thread's connections and their links to the shards. Like the shard,
// it is a state machine with no goroutine or socket of its own. It reads time from its Clock, and
// only one thread calls it at a time.
//
// Each connection event ends with Flush, and each batch of shard responses is one Turn.
type Reactor struct {
	index    uint8
	settings Settings
	clock    core.Clock
	views    *mail.Views
	links    []*mail.Link // by shard

	now       int64 // the monotonic clock at the current event
	suspended int64 // total time that the process was suspended
	uptime    int64 // now minus suspended

	ticks int64 // calls of Tick so far

	// The reactor began a round of reading its sockets at readingSince, and the previous one at readUpTo.
	readingSince, readUpTo int64

	unticked   int // slots whose deadlines are still to be checked
	nextTicked int // the first of them

	view  core.View // the latest metadata at the current event
	phase Phase
	auth  authState
	news  leaderNews

	missing  missingTopics
	rejected rejectedLogins
	// failedReaders are the connections that may have failed reads.
	failedReaders []mail.ConnRef

	slots []slot
	free  []uint32 // numbers of slots without a connection

	// backlogs holds, per shard, the requests that found the ring full. To preserve order, new
	// requests join the backlog while it is not empty.
	backlogs []core.Queue[mail.Request]
	// unpublished is true for each shard that has been sent requests that it cannot see yet.
	unpublished []bool
	request     mail.Request // scratch request for nextRequest; zero when unused
	packs       packs
	partial     []partialBatches // by shard
	pause       pause

	dirty   []*Conn // with output to be written at the end of the event
	blocked []*Conn // whose output did not all fit the socket
	waiting []*Conn // whose sessions want the next turn

	writeBuffer  []byte  // empty; flushRecords copies heads and small batches into it
	spareWaiting []*Conn // empty; takes the place of waiting while that is processed

	Memory Budgets

	shortShards uint64 // one bit per shard whose readers were waiting for memory at the last Tick

	unsent    int // bytes of the blocked connections, as of the last turn or when they blocked
	unflushed int // bytes of heads queued since the last Flush

	kickLater    bool // Flush publishes requests, but leaves the wake-up to the next Flush
	writes       writeCount
	flushing     bool // inside Flush
	blockedPolls int  // checks of blocked connections since one was last unblocked

	slices  [core.ResponseSlicesMax][]byte
	returns []*mail.Batches // by shard: the linked batches to return after the current write
	buffers [][]byte        // see GetBuffer
	trimmer idleTrimmer

	buffersTrimmedAt int64

	// Stats is updated by the reactor and its sessions. Other threads use Server.Stats.
	Stats     Stats
	snapshots statsSnapshots
	tasks     chan func() // posted by other goroutines
}

// Phase is a reactor's stage of shutdown.
type Phase uint8

const (
	// Serving accepts requests.
	Serving Phase = iota
	// Draining rejects new requests and those waiting for an event that may never happen. Other
	// requests in flight still get a response.
	Draining
	// Closing is the moment before every connection is closed.
	Closing
)

// slot holds a connection. The serial increases on each reuse, so that a late response is not
// delivered to a later connection.
type slot struct {
	conn   *Conn
	serial uint32
}

// ReactorOptions configures a Reactor.
type ReactorOptions struct {
	Index    int
	Settings Settings
	Clock    core.Clock
	Views    *mail.Views
	Links    []*mail.Link // by shard
	Security *Security    // nil disables authentication
	Memory   *memory.Pool // nil is unlimited
}

// NewReactor returns a reactor without connections.
func NewReactor(o ReactorOptions) *Reactor {
	core.Assert(len(o.Links) > 0 && len(o.Links) <= core.ShardsMax,
		"a reactor is linked with every shard")
	core.Assert(o.Index < core.ReactorsMax, "a reactor's index must be below the maximum number of reactors")
	r := &Reactor{
		Memory:      newBudgets(o.Memory),
		index:       uint8(o.Index),
		settings:    o.Settings,
		clock:       o.Clock,
		views:       o.Views,
		links:       o.Links,
		backlogs:    make([]core.Queue[mail.Request], len(o.Links)),
		unpublished: make([]bool, len(o.Links)),
		returns:     make([]*mail.Batches, len(o.Links)),
		writeBuffer: make([]byte, 0, writeBufferBytes),
		tasks:       make(chan func(), tasksMax),
		missing:     missingTopics{},
		packs:       make(packs, len(o.Links)),
		partial:     make([]partialBatches, len(o.Links)),
	}
	r.auth = authState{Security: o.Security, policy: access.Empty, version: 1,
		principals: make(map[string]*Principal)}
	r.Stats = Stats{Produce: NewLatency(), Fetch: NewLatency(), Other: NewLatency()}
	r.snapshots.publish(&r.Stats) // so that Server.Stats never leaves out a slow reactor
	r.beginEvent()
	r.readingSince, r.readUpTo = r.now, r.now
	return r
}

// beginEvent snapshots the clock and metadata for one event.
func (r *Reactor) beginEvent() {
	r.now = r.clock.Monotonic()
	r.uptime = r.now - r.suspended
	r.view = r.views.Load()
	r.auth.update(r.view)
}

// Now is the monotonic clock at the current event.
func (r *Reactor) Now() int64 { return r.now }

// Uptime returns the clock for connection deadlines. It stops while the process is suspended,
// because data that clients send in that time stays unread in their sockets.
func (r *Reactor) Uptime() int64 { return r.uptime }

// View returns the metadata as of the current event.
func (r *Reactor) View() core.View { return r.view }

// Refresh loads any View that was published after the event began.
func (r *Reactor) Refresh() { r.view = r.views.Load() }

// LastLost returns the node that was lost last, or nil if it is connected again.
func (r *Reactor) LastLost() *mail.LostNode { return r.views.LastLost() }

// Exited returns the last exit of each other node's process.
func (r *Reactor) Exited() []mail.LostNode { return r.views.Exited() }

// Silent returns the other nodes that this node no longer hears from.
func (r *Reactor) Silent() []mail.LostNode { return r.views.Silent() }

// Phase returns the reactor's stage of shutdown.
func (r *Reactor) Phase() Phase { return r.phase }

// Shards returns the number of shards.
func (r *Reactor) Shards() int { return len(r.links) }

// Shard returns the shard that owns a partition.
func (r *Reactor) Shard(partition core.PartitionID) core.ShardID {
	if r.Moving(partition) {
		return r.pause.shard
	}
	return r.views.Shards.Shard(partition, len(r.links))
}

// Policy returns the users and grants as of the current event.
func (r *Reactor) Policy() *access.Policy { return r.auth.policy }

// Wall returns the wall-clock time, which is used for credential expiry.
func (r *Reactor) Wall() time.Time { return time.Unix(0, r.clock.Now()) }
