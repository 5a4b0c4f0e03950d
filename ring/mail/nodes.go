package mail

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
)

// Nodes is what the shards of this node and its connections with other nodes share: rings for each
// shard, and who is who.
type Nodes struct {
	// Recovering says that this startup only fetches the metadata. It is set before connecting.
	Recovering bool

	Shards []NodesLink
	// Members holds the newest metadata that this node has applied.
	Members Views
	// Clock is the shards' clock. The connections tell it which time the nodes agree on.
	Clock *core.ClusterClock
	// Kicker wakes the thread of the connections.
	Kicker Kicker
	// Credit is how many bytes one connection may have under way to this node.
	Credit uint32
}

// NodesLink is what one shard and the connections share.
type NodesLink struct {
	// Messages have their Body only, and may be dropped.
	Out *ring.SPSC[Message] // shard -> other nodes
	In  *ring.SPSC[Message] // other nodes -> shard

	// Replication loses nothing while a connection stands, and keeps its order.
	Sent, Received *Packets
	// Arena is the memory of what is Received.
	Arena Arena

	Shard Kicker
}

// PacketKind says what a Packet is.
type PacketKind uint8

const (
	// PacketOpened tells a shard of a connection that it may send on, with Shards and Credit.
	PacketOpened PacketKind = iota + 1
	// PacketClosed tells it of the end of that connection.
	PacketClosed
	// PacketHeard tells it that a node lives and hears this one.
	PacketHeard
	// PacketBatch has frames in Body: from a shard with Entries, to one with Heads, Sequence, Cost.
	PacketBatch
	// PacketMessage has Message and Body; to a shard also Cost.
	PacketMessage
	// PacketAck is a shard's word that the batch of Sequence and Cost is done.
	PacketAck
	// PacketRelease is its word that a message of Cost is taken.
	PacketRelease
	// PacketAcked tells a shard the Credit that it has got back in all, and sequences in Body.
	PacketAcked
)

// Packet is what a shard and the thread of the connections tell each other about replication. What
// a shard sends stays in the shard's memory, which it keeps until the packet is taken.
type Packet struct {
	Kind    PacketKind
	Dialed  bool // the connection is the shard's own link
	Message link.MessageKind
	Peer    link.Address
	// Connection is never given twice by one process. What is sent for one that is gone is dropped.
	Connection uint64

	Sequence uint64
	Cost     int
	Credit   uint64
	Shards   int // of the other node

	Entries []link.Entry
	Heads   link.Entries
	Body    []byte
	// Slab holds what a shard receives, and is released by it; nil: the Go heap does.
	Slab *core.Slab
}

// Packets is a ring that refuses nothing: what finds no room waits in a backlog of the producer,
// which the credit of the links bounds.
type Packets struct {
	*ring.SPSC[Packet]
	// Blocked asks the consumer to wake the producer when it has made room.
	Blocked atomic.Bool

	// Of the producer.
	backlog        core.Queue[Packet]
	put, published uint64 // since the beginning
}

// NewPackets returns an empty ring.
func NewPackets(slots int) *Packets { return &Packets{SPSC: ring.NewSPSC[Packet](slots)} }

// Put adds a packet for the next Flush, and returns its number, from 1. Producer only.
func (r *Packets) Put(p Packet) uint64 {
	if r.backlog.Len() > 0 || !r.Stage(p) {
		r.backlog.Push(p)
	}
	r.put++
	return r.put
}

// Backlog is how many packets wait for room. Producer only.
func (r *Packets) Backlog() int { return r.backlog.Len() }

// Taken is how many packets the consumer is done with. Producer only.
func (r *Packets) Taken() uint64 { return r.published - uint64(r.Len()) }

// Flush shows the consumer what there is room for, and says whether that is anything new. Producer
// only.
func (r *Packets) Flush() bool {
	if r.backlog.Len() > 0 {
		r.Blocked.Store(true) // before the look for room, so that one of the two sees the other
		for r.backlog.Len() > 0 && r.Stage(*r.backlog.Front()) {
			r.backlog.Pop()
		}
		r.backlog.Rest()
	}
	before := r.published
	r.published = r.put - uint64(r.backlog.Len())
	r.Publish()
	return r.published > before
}

// Done frees what was dropped, and says whether the producer is to be woken. Consumer only.
func (r *Packets) Done() bool {
	r.Free()
	return r.Blocked.Load() && r.Blocked.Swap(false)
}
