package cluster

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// retiredMax limits how many retired data directories are remembered. The oldest are forgotten.
const retiredMax = 1024

// NextDirectory is a placeholder directory ID in a NodeReplace. It means whichever empty data
// directory next starts up under the node's ID.
var NextDirectory = [16]byte(bytes.Repeat([]byte{0xff}, 16))

// NodeDecommission drains a node. The controller removes the node once it has no replicas.
type NodeDecommission struct {
	Node core.NodeID
}

func (*NodeDecommission) kind() uint8 { return kindNodeDecommission }

func (c *NodeDecommission) append(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, uint32(c.Node))
}

func (c *NodeDecommission) decode(r *reader) { c.Node = core.NodeID(r.U32()) }

// nodeDecommission starts decommissioning a node. It fails if a topic would be left with more
// replicas than there are nodes, because only an operator may lower a replication factor. The
// exceptions are core.CoordinatorTopics, which cannot be altered and shrink with the cluster.
func (m *Metadata) nodeDecommission(c *NodeDecommission) *proto.Error {
	n, err := m.nodeChange(c.Node)
	if err != nil || n.Decommissioning {
		return err
	}
	left := m.RemainingNodes() - 1
	if left == 0 {
		return proto.CodeInvalidRequest.Errorf("node %d is the last node in the cluster", c.Node)
	}
	for name, topic := range m.byName.all {
		if desired := m.DesiredReplicas(topic); desired > left && !core.IsCoordinatorTopic(name) {
			return withLimit(uint64(left), proto.CodeInvalidReplicationFactor.Errorf(
				"removing node %d would leave %d nodes, but topic %s has %d replicas: add a node first, or lower the replication factor (pulsectl topic alter %s --replicas %d)",
				c.Node, left, core.Quote(name), desired, name, left))
		}
	}
	n.Draining, n.Decommissioning = true, true
	return nil
}

// IsLeaving reports whether the node is being drained or replaced.
func (n *Node) IsLeaving() bool { return n.Draining || n.Replacement != [16]byte{} }

// Vacant reports whether the node is waiting for a new data directory. No partition depends on such
// a node.
func (n *Node) Vacant() bool { return n.DirectoryID == NextDirectory }

// retire bars a data directory from rejoining. Its process may still be running, or be restarted.
func (m *Metadata) retire(directoryID [16]byte) {
	if directoryID != NextDirectory {
		m.retired = append(slices.Clone(m.retired[max(0, len(m.retired)+1-retiredMax):]),
			directoryID)
	}
}

// Retired returns an error for the data directory of a decommissioned or replaced node.
func (m *Metadata) Retired(node core.NodeID, directoryID [16]byte) *proto.Error {
	if !slices.Contains(m.retired, directoryID) {
		return nil
	}
	return proto.CodeInvalidRequest.Errorf(
		"node %d was decommissioned or replaced, so its data directory can no longer be used: to rejoin, start the node with an empty directory",
		node)
}
