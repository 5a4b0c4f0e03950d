package mail

import (
	"slices"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring"
)

// Kicker wakes one thread. A kick costs one atomic load if the thread is awake. A producer
// publishes its work first, and kicks once per batch.
type Kicker interface {
	Kick()
}

// Arena is the memory for batches from one reactor to one shard. The reactor allocates and discards
// slabs. The shard releases them, which returns them to the arena.
type Arena interface {
	core.SlabSource
	// Discard frees a slab that the reactor allocated but never handed off.
	Discard(*core.Slab)
}

// Link is everything that one reactor and one shard share. There is one for
// each pair, so that each ring has a single producer and a single consumer.
type Link struct {
	Requests  *ring.SPSC[Request]  // reactor -> shard
	Responses *ring.SPSC[Response] // shard -> reactor

	// Shard wakes the shard: the reactor kicks it after it has published requests.
	Shard Kicker
	// Reactor wakes the reactor: the shard kicks it after it has published responses. The reactors'
	// server sets it before sending the first request, so it is set before a shard needs it.
	Reactor Kicker

	Arena Arena

	// Evict is set by the reactor when Arena runs low. It is how many bytes of Arena's slabs the
	// shard should release from its tail cache in its next turn. Otherwise, cached batches could
	// keep new ones out forever.
	Evict atomic.Int64

	// ReadersWaiting is set by the shard while readers wait for its response memory. The reactor then takes
	// the shard's batches back from stalled clients.
	ReadersWaiting atomic.Bool
}

// AskToEvict sets Evict and wakes the shard, unless an earlier request is still pending.
func (l *Link) AskToEvict(bytes int64) {
	if l.Evict.Swap(bytes) == 0 {
		l.Shard.Kick()
	}
}

// Views holds the newest View. The metadata shard publishes it, and every reactor loads it. A View
// itself never changes.
type Views struct {
	// Shards is local to this node, so it is not part of a View.
	Shards ShardMap
	// Failures says which nodes are silent. Only Nodes.Members has it.
	Failures Failures

	newest      atomic.Pointer[core.View]
	unreachable atomic.Pointer[[]core.NodeID]
	stale       atomic.Pointer[string]
	ahead       atomic.Uint32
	quorum      atomic.Bool
	lost        atomic.Pointer[LostNode]
	exited      atomic.Pointer[[]LostNode]
	silent      atomic.Pointer[[]LostNode]

	subscribers [core.ReactorsMax]atomic.Pointer[Kicker] // by reactor
}

// LostNode is another node with which this node has lost contact. A broken connection is the first sign of a crash.
type LostNode struct {
	Node core.NodeID
	At   int64 // monotonic
	// CutLink is true for a silent node that is known to be running, because only the link to it has failed.
	CutLink bool
}

// SetConnected records that the connection to a node has opened or closed. Only one thread may call it.
func (v *Views) SetConnected(node core.NodeID, connected bool, now int64) {
	if !connected {
		v.lost.Store(&LostNode{Node: node, At: now})
	} else if lost := v.LastLost(); lost != nil && lost.Node == node {
		v.lost.Store(nil)
	}
}

// LastLost returns the node that was lost last, or nil if it is connected again.
func (v *Views) LastLost() *LostNode { return v.lost.Load() }

// SetExited records that another node's process has exited. Only one thread may call it.
func (v *Views) SetExited(node core.NodeID, now int64) {
	nodes := slices.DeleteFunc(slices.Clone(v.Exited()), func(n LostNode) bool { return n.Node == node })
	v.exited.Store(new(append(nodes, LostNode{Node: node, At: now})))
}

// Exited returns each node's last exit. The caller must not change the list.
func (v *Views) Exited() []LostNode { return valueOf(v.exited.Load()) }

// SetSilent records the nodes with which this node has lost contact, and since when. It excludes nodes whose process
// is known to have exited, so each may still be running on the other side of a network partition.
func (v *Views) SetSilent(nodes []LostNode) { v.silent.Store(&nodes) }

// Silent returns the list that was last set. The caller must not change it.
func (v *Views) Silent() []LostNode { return valueOf(v.silent.Load()) }

// SetStale records why the newest View may be out of date. An empty reason clears it.
func (v *Views) SetStale(reason string) { v.stale.Store(&reason) }

// Stale returns the reason that was last set.
func (v *Views) Stale() string { return valueOf(v.stale.Load()) }

// SetAhead records a node that has newer metadata, which this node is late to apply. 0 clears it.
func (v *Views) SetAhead(node core.NodeID) { v.ahead.Store(uint32(node)) }

// Ahead returns the node that was last set.
func (v *Views) Ahead() core.NodeID { return core.NodeID(v.ahead.Load()) }

// SetQuorum records whether this node is in contact with most of the metadata voters.
func (v *Views) SetQuorum(heard bool) { v.quorum.Store(heard) }

// Quorum returns the value that was last set.
func (v *Views) Quorum() bool { return v.quorum.Load() }

// ErrLeftBehind rejects a request that needs the newest metadata, on a node that has stopped applying changes while
// other nodes continue. Nothing was changed. Its code is the only one that sends any request to another node.
var ErrLeftBehind = &proto.Error{Code: proto.CodeShuttingDown,
	Text: "this node has fallen behind the cluster's metadata, so nothing was changed; try another node (see pulsectl cluster health)"}

// SetUnreachable records the nodes that this node has not heard from for a while. That is a local
// observation, so it is not part of a View.
func (v *Views) SetUnreachable(nodes []core.NodeID) { v.unreachable.Store(&nodes) }

// Unreachable reports whether a node was in the last list passed to SetUnreachable.
func (v *Views) Unreachable(node core.NodeID) bool {
	return slices.Contains(valueOf(v.unreachable.Load()), node)
}

// Publish replaces the View, and wakes the reactors that have subscribed.
func (v *Views) Publish(view core.View) {
	v.newest.Store(&view)
	for i := range v.subscribers {
		if reactor := v.subscribers[i].Load(); reactor != nil {
			(*reactor).Kick()
		}
	}
}

// Subscribe makes Publish wake a reactor.
func (v *Views) Subscribe(reactor uint8, k Kicker) { v.subscribers[reactor].Store(&k) }

// Load returns the newest View, nil before the first was published.
func (v *Views) Load() core.View { return valueOf(v.newest.Load()) }

// valueOf returns *p, or the zero value if p is nil.
func valueOf[T any](p *T) (zero T) {
	if p == nil {
		return zero
	}
	return *p
}
