package cluster

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Node is a registered broker and its data directory.
type Node struct {
	ID          core.NodeID
	DirectoryID [16]byte // random ID of its data directory
	// Start counts the directory's startups. A directory with a lower count is an old copy.
	Start uint64
	// Token is the newest startup token that the node has registered, from core.LevelSafeguards on.
	Token core.StartToken
	// Level is the newest feature level that the node supports, or 0 if it never reported one.
	Level     core.Level
	Rack      string
	Listeners []core.Listener // in ascending order of names
	// Shards is the node's shard count, which determines the shard of each partition.
	Shards uint16
	// ReplicasMax is the node's replica limit, or 0 if it never reported one.
	ReplicasMax uint32
	// Draining nodes get no new replicas, and their replicas are moved away.
	Draining bool
	// Decommissioning nodes are draining, and are removed when they have nothing left.
	Decommissioning bool
	// Maintenance keeps leaders off the node. Its replicas stay.
	Maintenance bool
	// Replacement is the data directory that the node will get once no partition depends on the old
	// one, or zero.
	Replacement [16]byte
	// Downtime is how long controllers have seen the node down, or 0 once it is back. It is recorded
	// in steps, only with cluster.rebuild-after, and only up to that time.
	Downtime time.Duration

	// Replicas and Leaders are how many partitions have a replica on the node or will have one,
	// and how many it leads.
	Replicas, Leaders int
}

// NodeStart registers a node, or records the restart and current properties of a known one. It is
// written at each startup, before the node takes part in the cluster.
type NodeStart struct {
	Node        core.NodeID
	DirectoryID [16]byte
	Start       uint64
	Level       core.Level
	ReplicasMax uint32
	Rack        string
	Listeners   []core.Listener
	Shards      uint16
	// History lists the data directory's recent startups. It is nil below core.LevelSafeguards.
	// With a history, the command is written again whenever the running node renews its token.
	History *core.History
}

// NodeDrain starts or stops draining a node.
type NodeDrain struct {
	Node  core.NodeID
	Drain bool
}

// NodeRemove removes a node that has no replicas left.
type NodeRemove struct {
	Node core.NodeID
}

// NodeReplace gives a node a new, empty data directory. It takes two commands. The first announces
// the replacement, and every replica that depends on the old directory is then moved away. The
// second (Bind) registers the new directory.
//
// Two steps are needed because an empty node has forgotten which old leaders it promised to reject.
// It must therefore not be a voter when it returns, either for partitions or for the metadata.
type NodeReplace struct {
	Node        core.NodeID
	DirectoryID [16]byte
	Bind        bool
}

func (c *NodeStart) kind() uint8 {
	if c.History != nil {
		return kindNodeStartHistory
	}
	return kindNodeStart
}

func (*NodeDrain) kind() uint8   { return kindNodeDrain }
func (*NodeRemove) kind() uint8  { return kindNodeRemove }
func (*NodeReplace) kind() uint8 { return kindNodeReplace }

func (c *NodeStart) append(b []byte) []byte {
	b = append(binary.BigEndian.AppendUint32(b, uint32(c.Node)), c.DirectoryID[:]...)
	b = binary.BigEndian.AppendUint64(b, c.Start)
	b = binary.BigEndian.AppendUint16(b, uint16(c.Level))
	b = binary.BigEndian.AppendUint32(b, c.ReplicasMax)
	b = appendList(appendText(b, c.Rack), c.Listeners, appendListener)
	b = binary.BigEndian.AppendUint16(b, c.Shards)
	if c.History != nil {
		b = c.History.Append(b)
	}
	return b
}

func (c *NodeStart) decode(r *reader) {
	c.Node, c.DirectoryID, c.Start = core.NodeID(r.U32()), r.id(), r.U64()
	c.Level, c.ReplicasMax, c.Rack, c.Listeners = core.Level(r.U16()), r.U32(), r.text(),
		r.listeners()
	c.Shards = r.U16()
	if c.History != nil {
		c.History, r.Rest = core.ParseHistory(r.Rest)
		r.Require(c.History != nil)
	}
}

func (c *NodeDrain) append(b []byte) []byte {
	return appendBool(binary.BigEndian.AppendUint32(b, uint32(c.Node)), c.Drain)
}

func (c *NodeDrain) decode(r *reader) { c.Node, c.Drain = core.NodeID(r.U32()), r.bool() }

func (c *NodeRemove) append(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, uint32(c.Node))
}

func (c *NodeRemove) decode(r *reader) { c.Node = core.NodeID(r.U32()) }

func (c *NodeReplace) append(b []byte) []byte {
	b = append(binary.BigEndian.AppendUint32(b, uint32(c.Node)), c.DirectoryID[:]...)
	return appendBool(b, c.Bind)
}

func (c *NodeReplace) decode(r *reader) {
	c.Node, c.DirectoryID, c.Bind = core.NodeID(r.U32()), r.id(), r.bool()
}

func appendListener(b []byte, l core.Listener) []byte {
	return appendText(appendText(b, l.Name), l.Address)
}

func (r *reader) listeners() (list []core.Listener) {
	for range r.count(8) {
		list = append(list, core.Listener{Name: r.text(), Address: r.text()})
	}
	return list
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// bool accepts only 0 and 1, so that decoding and encoding again yields the same bytes.
func (r *reader) bool() bool {
	v := r.U8()
	r.Require(v <= 1)
	return v == 1
}

// Clustered reports whether the nodes run as a cluster, even of one node. A standalone broker never
// writes a NodeStart.
func (m *Metadata) Clustered() bool {
	return slices.ContainsFunc(m.nodes, func(n Node) bool { return n.Start > 0 })
}

// Node returns a registered node, or nil.
func (m *Metadata) Node(id core.NodeID) *Node {
	if at, known := m.nodeAt(id); known {
		return &m.nodes[at]
	}
	return nil
}

func (m *Metadata) nodeAt(id core.NodeID) (at int, known bool) {
	return slices.BinarySearchFunc(m.nodes, id,
		func(n Node, id core.NodeID) int { return cmp.Compare(n.ID, id) })
}

// nodeChange copies the node list and returns a node that is safe to modify.
func (m *Metadata) nodeChange(id core.NodeID) (*Node, *proto.Error) {
	at, known := m.nodeAt(id)
	if !known {
		return nil, proto.CodeInvalidRequest.Errorf("there is no node with ID %d", id)
	}
	m.nodes = slices.Clone(m.nodes)
	return &m.nodes[at], nil
}

// updateNode makes a change that fails only if the node doesn't exist.
func (m *Metadata) updateNode(id core.NodeID, update func(*Node)) *proto.Error {
	n, err := m.nodeChange(id)
	if err == nil {
		update(n)
	}
	return err
}

func (m *Metadata) nodeRegister(c *NodeRegister) *proto.Error {
	at, known := m.nodeAt(c.Node)
	if known && (m.nodes[at].DirectoryID == c.DirectoryID || m.nodes[at].Vacant()) {
		return nil
	}
	if err := m.nodeAllowed(c.Node, c.DirectoryID); err != nil {
		return err
	}
	m.nodes = slices.Insert(slices.Clone(m.nodes), at, Node{ID: c.Node, DirectoryID: c.DirectoryID})
	m.recount()
	return nil
}

// recount recomputes every node's replica and leader counts. Later changes keep them current.
func (m *Metadata) recount() {
	m.nodes = slices.Clone(m.nodes)
	for i := range m.nodes {
		m.nodes[i].Replicas, m.nodes[i].Leaders = 0, 0
	}
	for _, topic := range m.byName.all {
		for i := range topic.Partitions {
			m.addLoad(&topic.Partitions[i], 1)
		}
	}
}

func (m *Metadata) nodeStart(c *NodeStart) *proto.Error {
	if err := m.nodeAllowed(c.Node, c.DirectoryID); err != nil {
		return err
	}
	if c.Level < m.featureLevel {
		return proto.CodeInvalidRequest.Errorf(
			"node %d supports feature levels up to %d, but level %d is finalized: start a newer version",
			c.Node, c.Level, m.featureLevel)
	}
	if m.Node(c.Node) == nil {
		if err := m.nodeRegister(&NodeRegister{c.Node, c.DirectoryID}); err != nil {
			return err
		}
	}
	n, err := m.nodeChange(c.Node)
	if err != nil {
		return err
	}
	token := c.History.Newest()
	renews := c.Start == n.Start && token.Value != 0 &&
		(token.Value != n.Token.Value || token.Renewals > n.Token.Renewals)
	if c.Start <= n.Start && !renews || !c.History.Includes(n.Token) {
		return &proto.Error{Code: proto.CodeInvalidRequest, Text: core.OldCopyText(c.Node)}
	}
	if n.Vacant() {
		n.DirectoryID, n.Replacement = c.DirectoryID, [16]byte{}
	}
	if n.Start == 0 || n.Rack != c.Rack {
		m.balancing, m.layoutEpoch = m.partitions > 0, m.epoch
	}
	n.Start, n.Token, n.Level, n.ReplicasMax = c.Start, token, c.Level, c.ReplicasMax
	n.Rack, n.Listeners, n.Shards = c.Rack, c.Listeners, c.Shards
	return nil
}

func (m *Metadata) nodeDrain(c *NodeDrain) *proto.Error {
	return m.updateNode(c.Node, func(n *Node) {
		if n.Draining && !c.Drain {
			n.Decommissioning, m.balancing = false, true
		}
		n.Draining = c.Drain
	})
}

func (m *Metadata) nodeRemove(c *NodeRemove) *proto.Error {
	n, err := m.nodeChange(c.Node)
	if err != nil {
		return err
	}
	if n.Replicas > 0 {
		return proto.CodeInvalidRequest.Errorf(
			"node %d cannot be removed because it still has replicas of %d partitions: move them first (pulsectl cluster drain %d), and delete any topics that have no other replica",
			n.ID, n.Replicas, n.ID)
	}
	m.retire(n.DirectoryID)
	m.nodes = slices.DeleteFunc(m.nodes, func(n Node) bool { return n.ID == c.Node })
	return nil
}

func (m *Metadata) nodeReplace(c *NodeReplace) *proto.Error {
	n, err := m.nodeChange(c.Node)
	if err != nil {
		return err
	}
	for _, other := range m.nodes {
		if other.DirectoryID == c.DirectoryID && !other.Vacant() {
			return proto.CodeInvalidRequest.Errorf("data directory %x already belongs to node %d",
				c.DirectoryID, other.ID)
		}
	}
	votes, alone := m.votes(c.Node)
	if alone > 0 {
		return proto.CodeInvalidRequest.Errorf(
			"node %d cannot be replaced: %d partitions have no replica on any other node and would be lost; delete their topics first",
			c.Node, alone)
	}
	switch {
	case !c.Bind:
		n.Replacement = c.DirectoryID
	case votes > 0 || n.Replacement != c.DirectoryID:
		return proto.CodeInvalidRequest.Errorf(
			"data directory %x cannot be assigned to node %d yet: %d partitions still depend on the node's previous data directory",
			c.DirectoryID, c.Node, votes)
	default:
		m.retire(n.DirectoryID)
		n.DirectoryID, n.Start, n.Token = c.DirectoryID, 0, core.StartToken{}
		if !n.Vacant() {
			n.Replacement = [16]byte{}
		}
	}
	return nil
}

// votes returns two counts. The first is how many partitions list the node in
// LeaderAssignment.Voters or LeaderAssignment.Base. Base matters because a new leader must consult
// a majority of it. The second is how many partitions have the node as their only voter.
func (m *Metadata) votes(node core.NodeID) (votes, alone int) {
	for _, topic := range m.byName.all {
		for i := range topic.Partitions {
			a := m.leaderAssignment(&topic.Partitions[i])
			if slices.Contains(a.Voters, node) || slices.Contains(a.Base, node) {
				votes++
			}
			if len(a.Voters) == 1 && a.Voters[0] == node {
				alone++
			}
		}
	}
	return votes, alone
}
