package metadata

import (
	"iter"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A decider puts commands in order and makes them durable. A single broker uses localLog, and a
// cluster node uses raftNode. The rest of the service does not know which one it has.
//
// Requests and messages are passed by value. A pointer that is passed to an interface method escapes
// to the heap, which would cost the shard an allocation for every request.
type decider interface {
	// These methods are the stages of a change, in order.

	// admit calls Service.handle once the state includes all changes made before the request.
	admit(r mail.Request)
	// propose starts deciding a change. The command later appears in Service.queued, unless the
	// change fails. After an error, the caller must respond to the request.
	propose(c *change) *proto.Error
	// committed reports whether a queued change can no longer be undone.
	committed(c *change) bool
	// apply lists a committed change's orders for the shards. It returns false if the state has
	// rejected the command, and the change has failed.
	apply(c *change) bool
	// finish publishes a change that all shards have applied, and responds to its request.
	finish(c *change)

	// pending returns the changes that this node has proposed and that the state does not include.
	pending() iter.Seq[*change]

	// These methods implement the Service methods Boot, Run, Message, Stop, Status, Snapshot and
	// RolledBack.

	boot() error
	run()
	receive(m mail.Message)
	stop()
	status() Status
	appendState(b []byte) []byte
	rolledBack(next core.Offset, err error)

	// These methods concern the node's role in its cluster.

	// registeredIn reports whether state has this startup of the node registered.
	registeredIn(state *cluster.Metadata) bool
	// mayServe reports whether the node may accept clients.
	mayServe() bool
	// reportWaiting tells /readyz what the node is waiting for, if anything.
	reportWaiting()
	// leaderTerm returns the term in which the node decides commands and has applied all those of
	// earlier terms, or 0.
	leaderTerm() core.Term
	// quorum returns the controller, the metadata voters and the nodes that are expected to join.
	quorum() (controller core.NodeID, voters, expected []core.NodeID)
	// isSlow reports whether a node is much slower than the others.
	isSlow(core.NodeID) bool
	// transferLeadership asks a partition's leader to hand over to another voter.
	transferLeadership(id core.PartitionID, to core.NodeID)
	// handOver asks another live voter to become the controller, and reports whether there is one.
	handOver() bool
	// handOverTo asks a node to become the controller, and reports whether it is a live voter that is not slow.
	handOverTo(core.NodeID) bool
	// offerToUpload tells the controller that this node reaches the bucket.
	offerToUpload()
}
