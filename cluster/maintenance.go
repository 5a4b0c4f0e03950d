package cluster

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// NodeMaintenance sets Node.Maintenance.
type NodeMaintenance struct {
	Node core.NodeID
	On   bool
}

func (*NodeMaintenance) kind() uint8 { return kindNodeMaintenance }

func (c *NodeMaintenance) append(b []byte) []byte {
	return appendBool(binary.BigEndian.AppendUint32(b, uint32(c.Node)), c.On)
}

func (c *NodeMaintenance) decode(r *reader) { c.Node, c.On = core.NodeID(r.U32()), r.bool() }

// BarredFromLeading lists the nodes that are in maintenance mode or lack a listener. They lead only
// the partitions that no other node can.
func (m *Metadata) BarredFromLeading() (barred []core.NodeID) {
	lacking := m.MissingListeners()
	for i := range m.nodes {
		if n := &m.nodes[i]; n.Maintenance || lacking[n.ID] != "" {
			barred = append(barred, n.ID)
		}
	}
	return barred
}

// MissingListeners maps nodes to a listener that they lack, although at least half of the nodes have
// it. It is empty if every node lacks one, and below core.LevelOperations.
func (m *Metadata) MissingListeners() (lacking map[core.NodeID]string) {
	if m.featureLevel < core.LevelOperations {
		return nil
	}
	counts := map[string]int{}
	for i := range m.nodes {
		for _, l := range m.nodes[i].Listeners {
			counts[l.Name]++
		}
	}
	for name, count := range counts {
		if count == len(m.nodes) || 2*count < len(m.nodes) {
			continue
		}
		if lacking == nil {
			lacking = map[core.NodeID]string{}
		}
		for _, n := range m.nodes {
			if !slices.ContainsFunc(n.Listeners, func(l core.Listener) bool { return l.Name == name }) {
				lacking[n.ID] = max(lacking[n.ID], name) // independent of the map's order
			}
		}
	}
	if len(lacking) == len(m.nodes) {
		return nil
	}
	return lacking
}

// checkMayLead returns an error if a node is barred from leading.
func (m *Metadata) checkMayLead(node core.NodeID) *proto.Error {
	if m.Node(node).Maintenance {
		return proto.CodeInvalidRequest.Errorf(
			"node %d is in maintenance mode: end it (pulsectl cluster maintenance %d --undo --execute), or choose another node", node, node)
	}
	if name := m.MissingListeners()[node]; name != "" {
		return proto.CodeInvalidRequest.Errorf(
			"node %d lacks the listener %s, which other nodes have: add it, or choose another node", node, core.Quote(name))
	}
	return nil
}
