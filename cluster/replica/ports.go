package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Log is the replicator's interface to a partition's log. No method blocks on the disk.
type Log interface {
	LogView
	// TermStarts returns where each term of the log begins, oldest first.
	TermStarts() []format.EpochStart
	// OpenEpoch appends an epoch's first entry and returns its index, or false if there is no room
	// now.
	OpenEpoch(epoch core.Term, voters *Voters) (core.Index, bool)
	// AppendReplicated appends another replica's entry. It returns false if there is no room now.
	AppendReplicated(h *format.FrameHeader, payload []byte) bool
	// Truncate removes the entries from index next on. It returns false, and changes nothing, if
	// that is not possible now.
	Truncate(next core.Index) bool
	// SavePromise writes a promise to disk, in call order. Replicator.PromiseSaved is called once
	// it is durable.
	SavePromise(Promise)
	// ClearSuspect records that the replica is no longer suspect.
	ClearSuspect()
	// Read reads whole frames starting at from: at least one, and as many as fit in bytesMax. The
	// result goes to Replicator.ReadDone or ReadFailed, never from within this call.
	Read(from core.Index, bytesMax int, r ReadID)
}

// Links are a shard's connections to the shards of other nodes. Each preserves order, and drops
// everything in flight when it breaks.
type Links interface {
	// SendBatch sends entry headers and their encoded entries (frames) on the connection that this
	// shard opened. The connection takes over one reference to slab, the buffer that holds the
	// frames. If flow control has no credit left, SendBatch returns false and takes no reference.
	SendBatch(to link.Address, entries []link.Entry, frames []byte, slab *core.Slab) bool
	// Send sends a message on this shard's own link. It returns false if there is no credit.
	Send(to link.Address, kind link.MessageKind, body []byte) bool
	// Respond sends a message on the link that the other shard dialed. It returns false if there is
	// no credit. A message for a closed link counts as sent.
	Respond(to link.Address, kind link.MessageKind, body []byte) bool
	// Ack acknowledges a batch, unless its connection is gone.
	Ack(d *Delivery)
}

// Delivery identifies a received batch, so that it can be acknowledged.
type Delivery struct {
	From link.Address
	// Connection distinguishes a link's successive connections, which reuse sequence numbers.
	Connection uint64
	Sequence   uint64
	Cost       int
}

// Owner is the shard that owns the partitions. The replicator calls these methods in the middle of
// its own work, so they must not add or remove replicas unless their comment allows it.
type Owner interface {
	// LeadershipChanged reports that a replica has opened its epoch or has stopped leading.
	LeadershipChanged(s Slot, leads bool)
	// Resigned reports that this node has given up leading an epoch, so the metadata must assign a
	// leader for a new one. Resigned is called again each time that
	// Replicator.ApplyLeaderAssignment is called for the old epoch.
	Resigned(s Slot, epoch core.Term)
	// Committed reports that CommittedIndex has moved.
	Committed(s Slot)
	// EpochEstablished reports that a majority of the voters has an epoch's first entry, so the
	// metadata should mark the epoch active.
	EpochEstablished(s Slot, epoch core.Term)
	// LeadershipConfirmed reports that a quorum has confirmed this leader in the given round. It
	// answers every ConfirmLeadership call that returned this round or an earlier one: when that
	// call was made, this leader knew of every committed entry.
	LeadershipConfirmed(s Slot, round uint32)
	// NeedsCopy reports that a node needs entries that this log no longer has, so it must copy the
	// log.
	NeedsCopy(s Slot, node core.NodeID)
	// ReadsFailing reports a disk error in a read that only a leader does. That reader has had no successful
	// read for the given time, and will retry.
	ReadsFailing(s Slot, nanos int64)
	// UncleanElection reports that an epoch is opening without replicas that may have more entries.
	UncleanElection(s Slot)
	// Diverged reports that the leader's log lacks some of this replica's committed entries. The
	// replica either copies the leader's log, or stops following to protect those entries (see
	// replaceDiverged).
	Diverged(s Slot)
	// Discarded reports that a leader has truncated an uncommitted tail, because the tail is
	// corrupt or its followers have no room for it.
	Discarded(s Slot)
	// Outdated reports that a follower on a full disk should be replaced by an empty replica. That
	// is safe, because the other replicas form a majority that has all of the follower's entries.
	// The owner may remove the replica during the call.
	Outdated(s Slot)
	// Left reports that this replica is no longer part of the partition: an epoch that excludes it
	// has become active. Its directory may be deleted. The replicator does not use the replica
	// again, so the owner may remove it during the call.
	Left(s Slot)
}

// Ports are a replicator's interfaces to the rest of the broker.
type Ports struct {
	Links Links
	Slabs core.SlabSource
	Owner Owner
	// CopyMemory pays for the pieces of log copies. If it is nil, there is no limit.
	CopyMemory *memory.Budget

	// Shard is this one of the node's Shards. ShardOf returns the one that has a partition, and may be nil.
	Shard   core.ShardID
	Shards  int
	ShardOf func(core.PartitionID) core.ShardID
}
