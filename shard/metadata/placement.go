package metadata

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Placement identifies a partition of a topic and says where its replicas are moving.
type Placement struct {
	Topic  *core.Topic
	Number core.PartitionNumber
	// Base and Target come from the partition's cluster.LeaderAssignment. Base lists the voters of
	// the last active leader epoch, and is nil once the current epoch is active. Target lists the
	// planned voters.
	Base, Target []core.NodeID
}

// PlacementOf returns the placement of an existing partition.
func PlacementOf(state *cluster.Metadata, id core.PartitionID) Placement {
	topic, number, _ := state.Partition(id)
	a, _ := state.LeaderAssignment(id)
	at := Placement{Topic: topic, Number: number, Target: a.Target}
	if !a.Active {
		at.Base = withoutReplaced(state, a.Base)
	}
	return at
}

// withoutReplaced removes a node whose data directory is being replaced from base, the voters of
// the last active leader epoch. If the replicas may have lost data, a new leader waits for every
// node in base, but it should not wait for that node. The node is removed only if the quorum size
// stays the same, which is true when one node is removed from an odd number. A 0 is appended to the
// result in its place.
func withoutReplaced(state *cluster.Metadata, base []core.NodeID) []core.NodeID {
	lost := slices.IndexFunc(base, func(id core.NodeID) bool {
		n := state.Node(id)
		return n != nil && n.Replacement != [16]byte{}
	})
	if lost < 0 || len(base) < 3 || len(base)%2 == 0 {
		return base
	}
	return slices.Concat(base[:lost], base[lost+1:], []core.NodeID{0})
}

// PartitionIDs returns the partition IDs of all topics.
func PartitionIDs(state *cluster.Metadata) (ids []core.PartitionID) {
	state.View().TopicsAfter("", func(t *core.Topic) bool {
		for i := range t.Partitions {
			ids = append(ids, t.Partitions[i].ID)
		}
		return true
	})
	return ids
}

// Registered reports whether state lists this data directory for this node. If it does not, the
// state may date from before the node's directory was replaced.
func Registered(state *cluster.Metadata, options *port.Options) bool {
	n := state.Node(options.Rules.Node)
	return n != nil && n.DirectoryID == options.DirectoryID
}
