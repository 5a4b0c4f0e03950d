package netio

import (
	"cmp"
	"math"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Reactor is the connections of one network thread and their way to the shards.
// It is a value that reacts, like the shard: it has no goroutine and no socket of
// its own, time comes through its Clock, and all calls come from one thread.
//
// Each event on a connection ends with Flush, each batch of answers is one Turn.
type Reactor struct {
	index    uint8
	settings Settings
	clock    core.Clock
	views    *mail.Views
	links    []*mail.Link // by shard

	now    int64     // the monotonic clock at the current event
	asleep int64     // for how long the process has stood still in all
	awake  int64     // now without that
	view   core.View // the newest at the current event
	phase  Phase
	gate   gate

	missing missingTopics

	slots []slot
	free  []uint32 // numbers of slots without a connection

	// Per shard: requests that found the ring full. Order is kept: while a backlog
	// is not empty, new requests go behind it.
	backlogs []core.Queue[mail.Request]
	// unpublished marks links with requests that the shard has not been shown.
	unpublished []bool
	request     mail.Request // being filled in, with a backlog before it; zero otherwise
	packs       packs

	dirty   []*Conn // with output to be written at the end of the event
	blocked []*Conn // whose output did not all fit the socket
	waiting []*Conn // whose sessions want the next turn

	reserved int // bytes of all Reservations
	unsent   int // bytes of the blocked connections, as of the last turn or when they blocked

	kickLater bool // a Flush publishes requests and leaves the kick to the next
	flushing  bool // inside Flush
	looks     int  // at the blocked connections since one of them was unblocked

	slices  [core.AnswerSlicesMax][]byte
	returns []returning
	buffers buffers
	idle    idle

	// Stats are counted by the reactor and its sessions. Other threads see Snapshot.
	Stats Stats
	page  published
	tasks chan func() // of other goroutines
}

// Phase is how far a reactor is on its way to the end.
type Phase uint8

const (
	// Serving takes requests.
	Serving Phase = iota
	// Draining refuses new requests and those that wait for something to happen, which may
	// never come; the others are still answered.
	Draining
	// Closing is the moment before every connection is closed.
	Closing
)

// slot is a place for a connection. The serial rises with each user, so that a late
// answer to one connection is not taken for its successor's.
type slot struct {
	conn   *Conn
	serial uint32
}

// returning are batches that go back to its shard once they are written.
type returning struct {
	shard   core.ShardID
	batches *mail.Batches
}

// ReactorOptions makes a Reactor.
type ReactorOptions struct {
	Index    int
	Settings Settings
	Clock    core.Clock
	Views    *mail.Views
	Links    []*mail.Link // by shard
	Security *Security    // nil: no logins
}

// NewReactor returns a reactor without connections.
func NewReactor(o ReactorOptions) *Reactor {
	core.Assert(len(o.Links) > 0 && len(o.Links) <= core.ShardsMax,
		"a reactor is linked with every shard")
	core.Assert(o.Index < core.ReactorsMax, "a reactor's index must be below the maximum number of reactors")
	const unlimited = math.MaxInt / 4
	o.Settings.RequestMemory = cmp.Or(o.Settings.RequestMemory, unlimited)
	o.Settings.UnsentMemory = cmp.Or(o.Settings.UnsentMemory, unlimited)
	r := &Reactor{
		index:       uint8(o.Index),
		settings:    o.Settings,
		clock:       o.Clock,
		views:       o.Views,
		links:       o.Links,
		backlogs:    make([]core.Queue[mail.Request], len(o.Links)),
		unpublished: make([]bool, len(o.Links)),
		tasks:       make(chan func(), tasksMax),
		packs:       make(packs, len(o.Links)),
	}
	r.gate = gate{Security: o.Security, policy: access.Empty,
		principals: make(map[string]*Principal)}
	r.Stats.init()
	r.begin()
	return r
}

// begin reads what one event sees as constant.
func (r *Reactor) begin() {
	r.now = r.clock.Monotonic()
	r.awake = r.now - r.asleep
	r.view = r.views.Load()
	r.gate.follow(r.view)
}

// Now is the monotonic clock at the current event.
func (r *Reactor) Now() int64 { return r.now }

// Awake is the clock that deadlines of connections are counted by. It stands still while the
// process does: what clients send meanwhile lies in their sockets unread.
func (r *Reactor) Awake() int64 { return r.awake }

// View is what the metadata say at the current event.
func (r *Reactor) View() core.View { return r.view }

// Refresh looks for a View that was published after the event began.
func (r *Reactor) Refresh() { r.view = r.views.Load() }

// Phase is how far the reactor is on its way to the end.
func (r *Reactor) Phase() Phase { return r.phase }

// Shards is how many there are.
func (r *Reactor) Shards() int { return len(r.links) }

// Shard is the owner of a partition.
func (r *Reactor) Shard(partition core.PartitionID) core.ShardID {
	return core.ShardOf(partition, len(r.links))
}

// LendBuffer returns an empty buffer for what a session gathers.
func (r *Reactor) LendBuffer() []byte { return r.buffers.lend() }

// TakeBuffer takes back what LendBuffer has lent, also when it has grown; nil is none.
func (r *Reactor) TakeBuffer(b []byte) { r.buffers.take(b) }

// Policy is the users and grants at the current event.
func (r *Reactor) Policy() *access.Policy { return r.gate.policy }

// Wall is the time of day, by which credentials end.
func (r *Reactor) Wall() time.Time { return time.Unix(0, r.clock.Now()) }
