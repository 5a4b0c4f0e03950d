package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// MIRROR takes the path of PRODUCE. This file has the differences.

// carriesBatch reports whether a command's payload ends with a batch, which goes straight to a slab.
func carriesBatch(c proto.Command) bool {
	return c == proto.CommandProduce || c == proto.CommandMirror
}

// decodeHead parses the fields before the batch of a PRODUCE or MIRROR request into head.
func (s *session) decodeHead(head *proto.ProduceRequest, b []byte) (int, error) {
	if s.in.header.Command == proto.CommandProduce {
		return head.DecodeHead(b)
	}
	var m proto.MirrorRequest
	n, err := m.DecodeHead(b)
	*head = proto.ProduceRequest{TopicID: m.TopicID, Partition: m.Partition, LeaderEpoch: -1,
		Acks: proto.AcksDurable, TimeoutMs: m.TimeoutMs}
	return n, err
}

// mirrorDestination marks a batch as mirrored. The connection already has the manage permission,
// which does not include produce.
func (s *session) mirrorDestination(to *netio.Destination, topic *core.Topic) *proto.Error {
	if !topic.Config.Mirror {
		return mail.NotMirror(topic)
	}
	to.Mirrored = true
	return s.conn.AllowTopic(topic, proto.RightProduce)
}
