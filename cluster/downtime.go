package cluster

import (
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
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
