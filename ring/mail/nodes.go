package mail

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
)

// Nodes is the state shared between this node's shards and its connections to other nodes: each
// shard's rings, and the cluster membership.
type Nodes struct {
	// Recovering is true if this startup only fetches the metadata. It is set before connecting.
	Recovering bool

	Shards []NodesLink
	// Partitions says which shard gets a message for a partition. If it is nil, the sender decides.
	Partitions *ShardMap
	// Members holds the newest metadata that this node has applied.
	Members Views
	// Clock is the shards' clock. The connections tell it which time the nodes agree on.
	Clock *core.ClusterClock
	// LatestTime is the latest wall-clock time that the data directory had seen at startup.
	LatestTime int64
	// ClockCeiling is the highest plausible wall-clock time, as of the moment when the monotonic clock was 0.
	ClockCeiling int64
	// Kicker wakes the control thread, which sends the messages in the Out rings.
	Kicker Kicker
	// LinkThreads wakes each link thread. It has its final length before the connections start and
	// fill it in.
	LinkThreads []Kicker
	// Credit is how many bytes one connection may have in flight to this node.
	Credit uint32
}

// NodesLink is the state shared between one shard and the connections.
type NodesLink struct {
	// These messages carry their contents only in Body, and may be dropped.
	Out *ring.SPSC[Message] // shard -> other nodes
	In  *ring.SPSC[Message] // other nodes -> shard

	// Replication packets are ordered, and are not lost while the connection is up.
	Sent     []*Packets // by link thread
	Received *Packets   // its producers share a lock
	// Arena provides the memory for received packets.
	Arena Arena

	// Shard may run the shard's turn on the calling thread, whereas Waker only wakes the shard's
	// thread.
	Shard, Waker Kicker
}

// ConnectionID returns the Packet.Connection of a link thread's nth connection.
func ConnectionID(thread int, n uint64) uint64 { return n*core.ShardsMax + uint64(thread) }

// ThreadOfConnection returns the link thread that runs a connection.
func ThreadOfConnection(id uint64) int { return int(id % core.ShardsMax) }

// PacketKind is the type of a Packet.
type PacketKind uint8

const (
	// PacketOpened notifies a shard of a connection that it may send on. It has Shards and Credit.
	PacketOpened PacketKind = iota + 1
	// PacketClosed notifies a shard that the connection has closed.
	PacketClosed
	// PacketAlive notifies a shard that a node is alive and hears from this node.
	PacketAlive
	// PacketBatch has frames in Body. An outgoing batch also has Entries, and an incoming one has
	// Heads, Sequence and Cost.
	PacketBatch
	// PacketMessage has Message and Body. An incoming one also has Cost.
	PacketMessage
	// PacketAck reports that a shard has finished the batch with the given Sequence and Cost.
	PacketAck
	// PacketRelease reports that a shard has consumed a message with the given Cost.
	PacketRelease
	// PacketAcked gives a shard the total Credit returned so far, and sequence numbers in Body.
	PacketAcked
)

// Packet is a replication message between a shard and a link thread. Outgoing data stays
// in the shard's memory, and the shard must keep it until the packet is consumed.
type Packet struct {
	Kind    PacketKind
	Dialed  bool // the connection is the shard's own link
	Message link.MessageKind
	Peer    link.Address
	// Connection is an ID that a process never reuses. Packets for a closed connection are dropped.
	Connection uint64

	Sequence uint64
	Cost     int
	Credit   uint64
	Shards   int // of the other node

	Entries []link.Entry
	Heads   link.Entries
	Body    []byte
	// Slab holds received data, and the shard releases it. If it is nil, the data is on the Go
	// heap.
	Slab *core.Slab
}

// Packets is a ring that never rejects a packet. Packets that don't fit wait in the producer's
// backlog, which is bounded by the links' credit.
type Packets struct {
	*ring.SPSC[Packet]
	// Blocked asks the consumer to wake the producer when it has made room.
	Blocked atomic.Bool

	// These fields belong to the producer.
	backlog        core.Queue[Packet]
	put, published uint64 // cumulative counts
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

// Consumed is how many packets the consumer is done with. Producer only.
func (r *Packets) Consumed() uint64 { return r.published - uint64(r.Len()) }

// Flush publishes as many packets as fit, and reports whether there were any. Producer only.
func (r *Packets) Flush() bool {
	if r.backlog.Len() > 0 {
		r.Blocked.Store(true) // set before checking for room, so that no wakeup is lost
		for r.backlog.Len() > 0 && r.Stage(*r.backlog.Front()) {
			r.backlog.Pop()
		}
		r.backlog.Shrink()
	}
	before := r.published
	r.published = r.put - uint64(r.backlog.Len())
	r.Publish()
	return r.published > before
}

// Done frees the slots of consumed packets, and reports whether the producer must be woken.
// Consumer only.
func (r *Packets) Done() bool {
	r.Free()
	return r.Blocked.Load() && r.Blocked.Swap(false)
}
