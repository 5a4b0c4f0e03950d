package cluster

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// NodeDowntime sets Node.Downtime.
type NodeDowntime struct {
	Node     core.NodeID
	Downtime time.Duration
}

func (*NodeDowntime) kind() uint8 { return kindNodeDowntime }

func (c *NodeDowntime) append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, uint32(c.Node)), uint64(c.Downtime))
}

func (c *NodeDowntime) decode(r *reader) {
	c.Node, c.Downtime = core.NodeID(r.U32()), time.Duration(r.U64())
}

func (m *Metadata) nodeDowntime(c *NodeDowntime) *proto.Error {
	n, err := m.nodeChange(c.Node)
	if err == nil {
		n.Downtime = c.Downtime
	}
	return err
}

func (m *Metadata) hasDowntime() bool {
	return slices.ContainsFunc(m.nodes, func(n Node) bool { return n.Downtime != 0 })
}
