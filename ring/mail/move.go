package mail

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// ErrMoved ends the requests of a partition that is moving to another shard. The shard gives such a request
// back to its reactor in a ResponseMoved, so clients don't see the error. It has a code that they would retry.
var ErrMoved = &proto.Error{Code: proto.CodeNotLeader, Text: "the partition is moving to another shard; try again"}

// Resubscribe is the Body of a RequestSubscribe that continues a subscription after a move. The client knows
// nothing of it, so the shard sends no confirmation, and reports an error as a ResponseDeliver.
type Resubscribe struct{}

// Messages that move a partition between two shards of a node.
const (
	// MessageMovePartition asks Partition's shard to move it to the shard Number. The response follows when the
	// move has ended. It has an error if the partition has stayed.
	MessageMovePartition MessageKind = 0x8190 + iota
	// MessageOfferPartition asks the new shard whether it has room for what a partition needs, in Parcel. If not, the
	// response has an error.
	MessageOfferPartition
	// MessageClaimPartition gives the new shard the partition, in Parcel. The response follows once that shard's
	// journal has it.
	MessageClaimPartition
	// MessageStartPartition tells the new shard that the old shard's journal has released the partition in
	// Parcel. The response follows once the new shard serves it.
	MessageStartPartition
	// MessageShardBusy tells the shard that balances the node that the sender has had work for a while. It has no
	// response.
	MessageShardBusy
	// MessageListWork asks a shard to list in Parcel its partitions' work before the period Epoch.
	MessageListWork
)

// Subject returns the partition whose shard must get a message, or 0 if the message is for a shard itself.
func (m *Message) Subject() core.PartitionID {
	if m.Kind == MessageScrubReplica && len(m.Body) == 8 {
		return core.PartitionID(binary.BigEndian.Uint64(m.Body))
	}
	return m.Partition
}

// ForLocalReplica reports whether messages of this kind go to this node's replica of their Partition, whether or
// not it leads.
func (k MessageKind) ForLocalReplica() bool {
	return k >= MessageCreatePartition && k <= MessageAssignPartition || k == MessageMovePartition
}
