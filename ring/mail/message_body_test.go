package mail

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

var testFrom, testTo = Address{2, 1}, Address{3, 7}

func testBatch(t testing.TB) proto.Batch {
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	if err := b.Append(&proto.Record{Timestamp: 1000, Key: []byte("k"),
		Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	batch.SetProducer(int64(core.DeadLetterProducerMin)+5, 0, 9)
	return batch
}

// vectors are golden: nodes of different releases talk to each other.
func vectors(t testing.TB) []struct {
	message Message
	hex     string
} {
	return []struct {
		message Message
		hex     string
	}{
		{Message{Kind: MessageResponse, RequestID: 0x0102030405060708, Code: proto.CodeUnknownGroup,
			Records: 3, operand: -1, Time: 1000}, "0102030405060708006e00000003ffffffffffffffff00000000000003e8"},
		{Message{Kind: MessageResponse, RequestID: 1, Code: proto.CodeUnknownGroup, MapVersion: 6, Body: []byte{9}},
			"0000000000000001806e0000000000000000000000000000000000000000000000000000000609"},
		{Message{Kind: MessageFindOffsets, RequestID: 1, Group: "orders"},
			"00000000000000016f7264657273"},
		{Message{Kind: MessageDeleteOffsets, RequestID: 2, Group: "orders", operand: 17},
			"000000000000000200000000000000116f7264657273"},
		{Message{Kind: MessageDeleteOffsets, RequestID: 2, Group: "orders", operand: 17, Epoch: 9},
			"000000000000000200000000000000116f7264657273000000000000000009"},
		{Message{Kind: MessageFindGroup, RequestID: 3, Partition: 18, Group: "ö"},
			"00000000000000030000000000000012c3b6"},
		{Message{Kind: MessageSetOffset, RequestID: 5, Partition: 18, operand: 7, Group: "g",
			Body: []byte{1, 2}}, "0000000000000005000000000000001200000000000000070002010267"},
		{Message{Kind: MessageGetOffset, RequestID: 6, Partition: 18, Group: "g"},
			"0000000000000006000000000000001267"},
		{Message{Kind: MessageGetStableOffset, RequestID: 6, Partition: 18, operand: 7, Group: "g",
			Body: []byte{}}, "000000000000000600000000000000120000000000000007000067"},
		{Message{Kind: MessageStartQueue, RequestID: 6, Partition: 18, operand: 7, Group: "g",
			Body: []byte{}}, "000000000000000600000000000000120000000000000007000067"},
		{Message{Kind: MessageIsolate, RequestID: 6, Partition: 18, operand: 7, Group: "g",
			Body: []byte{1}}, "00000000000000060000000000000012000000000000000700010167"},
		{Message{Kind: MessageCountHarm, RequestID: 6, Partition: 18, Body: []byte{1}}, "0000000000000006000000000000001201"},
		{Message{Kind: MessageListGroups, RequestID: 6, Partition: 18, Body: []byte{1}}, "0000000000000006000000000000001201"},
		{Message{Kind: MessageFindSubscriber, RequestID: 6, Partition: 18, Group: "g",
			Body: []byte("t")}, "00000000000000060000000000000012000000000000000000017467"},
		{Message{Kind: MessageListWorkers, RequestID: 6, Partition: 18, Group: "g",
			Body: []byte{1}}, "00000000000000060000000000000012000000000000000000010167"},
		{Message{Kind: MessageOffsetReset, RequestID: 6, Partition: 18, operand: 7, Group: "g",
			Body: []byte{1}}, "00000000000000060000000000000012000000000000000700010167"},
		{Message{Kind: MessageTakeover, RequestID: 6, Partition: 18, Group: "g",
			Body: []byte{1}}, "00000000000000060000000000000012000000000000000000010167"},
		{Message{Kind: MessageMemory, Body: []byte{1, 2}}, "00000000000000000102"},
		{Message{Kind: MessageListLagging, RequestID: 7}, "0000000000000007"},
		{Message{Kind: MessageListOffsets, RequestID: 7, Group: "g"}, "000000000000000767"},
		{Message{Kind: MessageFlushArchive, RequestID: 6, Partition: 18, Body: []byte{7: 9}},
			"000000000000000600000000000000120000000000000009"},
		{Message{Kind: MessageHandover, RequestID: 6, Partition: 18, Body: []byte{9}}, "0000000000000006000000000000001209"},
		{Message{Kind: MessageSettle, RequestID: 6, Partition: 18, Body: []byte{9}}, "0000000000000006000000000000001209"},
		{Message{Kind: MessageCheckFilter, RequestID: 6, Group: "g", Body: []byte("key=a")},
			"00000000000000060000000000000000000000000000000000056b65793d6167"},
		{Message{Kind: MessageAppendInternal, RequestID: 4, Partition: 99, Batch: testBatch(t)},
			"0000000000000004000000000000006300000000000000000000003affffffff027525967f000000" +
				"00000000000000000003e800000000000003e8400000000000000500000000000900000001100000" +
				"00026b027600"},
	}
}

func TestMessageBodies(t *testing.T) {
	for _, v := range vectors(t) {
		m := v.message
		m.From, m.To = testFrom, testTo
		body := m.AppendBody([]byte("x"))[1:]
		if got := hex.EncodeToString(body); got != v.hex {
			t.Errorf("kind %d: the body is\n%s, not\n%s", m.Kind, got, v.hex)
		}
		parsed, err := ParseMessage(m.Kind, testFrom, testTo, body)
		if err != nil || !reflect.DeepEqual(parsed, m) {
			t.Errorf("kind %d: %+v, %v; not %+v", m.Kind, parsed, err, m)
		}
	}
}

func TestInvalidMessageBodiesAreRejected(t *testing.T) {
	name := func(kind MessageKind, name string) []byte {
		return (&Message{Kind: kind, Group: name}).AppendBody(nil)
	}
	bad := testBatch(t)
	bad[len(bad)-1]++
	for what, c := range map[string]struct {
		kind MessageKind
		body []byte
	}{
		"no kind":          {0, make([]byte, 30)},
		"kind of a node":   {MessageCreatePartition, make([]byte, 30)},
		"later kind":       {MessageAppendInternal + 1, make([]byte, 30)},
		"nothing":          {MessageResponse, nil},
		"short answer":     {MessageResponse, make([]byte, 29)},
		"short offset":     {MessageSetOffset, append(make([]byte, 24), 0, 9, 1)},
		"no group":         {MessageFindOffsets, name(MessageFindOffsets, "")},
		"long group":       {MessageFindGroup, name(MessageFindGroup, strings.Repeat("g", 256))},
		"group of control": {MessageDeleteOffsets, name(MessageDeleteOffsets, "a\nb")},
		"no batch":         {MessageAppendInternal, make([]byte, 16)},
		"damaged batch": {MessageAppendInternal,
			(&Message{Kind: MessageAppendInternal, Batch: bad}).AppendBody(nil)},
		"two batches": {MessageAppendInternal, append((&Message{Kind: MessageAppendInternal,
			Batch: testBatch(t)}).AppendBody(nil), testBatch(t)...)},
		"too much": {MessageAppendInternal, make([]byte, MessageBodyBytesMax+1)},
	} {
		if m, err := ParseMessage(c.kind, testFrom, testTo, c.body); !errors.Is(err, ErrMessage) {
			t.Errorf("%s: %+v, %v", what, m, err)
		}
	}
}

// Connections between nodes carry what shards tell each other.
func TestMessagesFitLinks(t *testing.T) {
	const _ = uint(link.BodyBytesMax - MessageBodyBytesMax)
	for _, v := range vectors(t) {
		m := link.Message{From: link.Address(testFrom), To: link.Address(testTo),
			Kind: link.MessageKind(v.message.Kind), Body: v.message.AppendBody(nil)}
		if h, err := link.DecodeHeader(link.AppendMessage(nil, &m)); err != nil ||
			h.BodyBytes != len(m.Body) {
			t.Errorf("kind %d: %+v, %v", m.Kind, h, err)
		}
	}
}

// Whatever another node sends is rejected, or says the same when it is written again.
func FuzzParseMessage(f *testing.F) {
	for _, v := range vectors(f) {
		f.Add(uint16(v.message.Kind), v.message.AppendBody(nil))
	}
	f.Fuzz(func(t *testing.T, kind uint16, body []byte) {
		m, err := ParseMessage(MessageKind(kind), testFrom, testTo, body)
		if err == nil && !bytes.Equal(m.AppendBody(nil), body) {
			t.Errorf("%x became %+v", body, m)
		}
	})
}
