package link

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const messageHeadBytes = 10

// Address is a shard of the cluster.
type Address struct {
	Node  core.NodeID
	Shard core.ShardID
}

// MessageKind identifies the format of a message's body. Senders declare the kinds, and links treat
// them all alike.
type MessageKind uint16

// Message is sent from one shard to another.
type Message struct {
	From, To Address
	Kind     MessageKind
	Body     []byte
	// Cost is the credit to return once the message is consumed.
	Cost int
}

// AppendMessage appends the header and head of a MESSAGE. The body follows on the wire. Only the
// shards are encoded, because HELLO already identified the nodes.
func AppendMessage(b []byte, m *Message) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint16(b, uint16(m.From.Shard))
	b = binary.BigEndian.AppendUint16(b, uint16(m.To.Shard))
	b = binary.BigEndian.AppendUint16(b, uint16(m.Kind))
	b = binary.BigEndian.AppendUint32(b, proto.CRC(m.Body))
	return finish(b, start, KindMessage, len(m.Body))
}

// messageShards returns the source and destination shards of a MESSAGE.
func messageShards(head []byte) (from, to core.ShardID) {
	return core.ShardID(binary.BigEndian.Uint16(head)),
		core.ShardID(binary.BigEndian.Uint16(head[2:]))
}

// decodeMessage decodes a MESSAGE whose head and body are contiguous in payload.
func decodeMessage(h Header, payload []byte, from, to core.NodeID) (Message, error) {
	fromShard, toShard := messageShards(payload)
	m := Message{
		From: Address{from, fromShard}, To: Address{to, toShard},
		Kind: MessageKind(binary.BigEndian.Uint16(payload[4:])),
		Body: payload[messageHeadBytes:], Cost: h.FrameBytes(),
	}
	if proto.CRC(m.Body) != binary.BigEndian.Uint32(payload[6:]) {
		return m, fmt.Errorf("%w: checksum mismatch in the body of a MESSAGE", ErrProtocol)
	}
	return m, nil
}
