package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Log is the log of one partition as its replicas write it. No method waits for a disk.
type Log interface {
	Marks
	// Starts are where the terms of the log begin, oldest first.
	Starts() []format.EpochStart
	// Open appends the entry that opens an epoch, and names its index. False: there is no room at
	// the moment.
	Open(epoch core.Term, voters *Voters) (core.Index, bool)
	// Follow appends an entry that another replica has written. False: there is no room at the
	// moment.
	Follow(h *format.FrameHeader, payload []byte) bool
	// Truncate takes entries back; the next one gets an index. False: it cannot be done at the
	// moment, and nothing has changed.
	Truncate(next core.Index) bool
	// Keep puts a promise on disk, in the order of the calls. Replicator.Kept tells when it is
	// durable.
	Keep(Promise)
	// Trust tells that the replica is no suspect any more.
	Trust()
	// Read looks for whole frames from an index on: the first one, and then as many as fit the
	// bytes. Replicator.Found or ReadFailed tells the outcome, never from within.
	Read(from core.Index, bytesMax int, r ReadID)
}

// Links are a shard's ways to the shards of other nodes. On each the order is kept, and nothing is
// kept when it breaks.
type Links interface {
	// SendBatch sends entries and their frames on this shard's own link. The frames lie in the
	// slab, of which the link takes over one reference. False: there is no credit at the moment,
	// and nothing was taken over.
	SendBatch(to link.Address, entries []link.Entry, frames []byte, slab *core.Slab) bool
	// Send sends a message on this shard's own link. False: there is no credit at the moment.
	Send(to link.Address, kind link.MessageKind, body []byte) bool
	// Answer sends a message on the link that the other shard has dialed. False: there is no credit
	// at the moment. What was to go on a link that is gone counts as sent.
	Answer(to link.Address, kind link.MessageKind, body []byte) bool
	// Ack acknowledges a batch, unless its connection is gone.
	Ack(d *Delivery)
}

// Delivery is what acknowledges a batch that another shard has sent.
type Delivery struct {
	From link.Address
	// Connection tells the connections of a link apart: on a later one the same sequence is another
	// batch.
	Connection uint64
	Sequence   uint64
	Cost       int
}

// Owner is the shard that has the partitions. It is told from inside the replicator's methods, and
// adds and removes no replicas there.
type Owner interface {
	// Leads tells that a replica has opened its epoch, or leads no longer.
	Leads(s Slot, leads bool)
	// Resigned tells that this node does not lead an epoch that it was appointed to, and never
	// will: somebody is to be appointed to a later one. Each Appointed that names it tells so
	// again.
	Resigned(s Slot, epoch core.Term)
	// Committed tells that CommittedIndex has moved.
	Committed(s Slot)
	// Holds tells that a majority of the voters holds the first entry of an epoch: the metadata are
	// to call it active.
	Holds(s Slot, epoch core.Term)
	// Newest tells that nobody has committed anything that this leader does not know, as of an
	// AskNewest that gave this round or an earlier one.
	Newest(s Slot, round uint32)
	// Lacks tells that a node needs entries that this log has no more: its replica has to be
	// copied.
	Lacks(s Slot, node core.NodeID)
	// Unclean tells that an epoch is opened without replicas that may have kept more.
	Unclean(s Slot)
	// Diverged tells that this replica has committed entries that were given up. It takes a copy,
	// unless it is set aside.
	Diverged(s Slot)
	// Discarded tells that a leader has cut off a tail that was never committed, because it is
	// damaged or because its followers have no room for it.
	Discarded(s Slot)
	// Outdated tells that a follower on a full disk is best replaced by an empty replica. A majority
	// without it holds everything that it has. The replica may be removed at once.
	Outdated(s Slot)
	// Left tells that an active epoch does without this replica: its folder may go. It is the last
	// thing that is done with the replica, which may be removed at once.
	Left(s Slot)
}

// Ports are what a replicator acts through.
type Ports struct {
	Links Links
	Slabs core.SlabSource
	Owner Owner
}
