package replica

import (
	"bytes"
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// testMessages has one message of each kind, matching testdata/vectors.txt. Different releases
// communicate during an upgrade, so a released vector never changes and new messages get new
// vectors.
var testMessages = []struct {
	name string
	kind link.MessageKind
	body []byte
}{
	{"ask", messagePromiseRequest, appendPromiseRequest(appendPromiseRequest(nil, promiseRequest{17, 5}), promiseRequest{18, 6})},
	{"answer", messageResponse, appendResponse(nil, &response{
		partition: 17, epoch: 5, last: Position{4, 99}, flags: responseSuspect | responsePromised,
		count: 2, starts: [startsMax]Position{{4, 80}, {2, 1}},
	})},
	{"answer-later", messageResponse, appendResponse(nil,
		&response{partition: 17, epoch: 5, flags: responseRetry})},
	{"answer-refused", messageResponse,
		appendResponse(nil, &response{partition: 17, epoch: 9, flags: responseFenced})},
	{"copy", messageTailRequest, appendLogRange(nil, logRange{17, 5, Position{4, 79}})},
	{"tail", messageTail, append(appendLogRange(nil, logRange{17, 5, Position{4, 79}}),
		testFrame(17, Position{4, 80}, "hi")...)},
	{"confirm", messageConfirm, appendConfirm(nil, confirm{17, 5, 3})},
	{"confirmed", messageConfirmed, appendConfirm(nil, confirm{17, 5, 3})},
	{"offer", messageCopyOffer, appendLogRange(nil, logRange{17, 5, Position{4, 79}})},
	{"want", messagePieceRequest, appendPieceRequest(nil, pieceRequest{17, 5, 79, 3})},
	{"window", messagePieceWindow, appendPieceWindow(nil, pieceWindow{pieceRequest{17, 5, 79, 3}, 2})},
	{"damaged", messageCorrupt, appendCorruptionReport(nil, corruptionReport{17, 9})},
	{"intact", messageIntact, appendCorruptionReport(nil, corruptionReport{17, 9})},
	{"loss-request", messageLossRequest, appendPromiseRequest(nil, promiseRequest{17, 5})},
	{"losses", messageLosses, appendLossReport(nil, lossReport{promiseRequest{17, 5}, segment.OffsetsIn(9, 12)})},
	{"local-start", messageLocalStart, appendLogStart(nil, logStart{promiseRequest{17, 5}, 0, 9})},
}

func testFrame(partition core.PartitionID, at Position, payload string) []byte {
	h := format.FrameHeader{Kind: format.FrameData, PayloadCRC: proto.CRC([]byte(payload)),
		Partition: partition, Index: at.Index, Term: at.Term, Bytes: uint32(len(payload))}
	frame := make([]byte, format.FrameHeaderBytes)
	h.Put(frame)
	return append(frame, payload...)
}

func TestMessageVectors(t *testing.T) {
	text, err := os.ReadFile("testdata/vectors.txt")
	if err != nil {
		t.Fatal(err)
	}
	vectors := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if name, digits, found := strings.Cut(strings.TrimSpace(line), " "); found && name != "#" {
			vectors[name] = digits
		}
	}
	for _, m := range testMessages {
		if got := hex.EncodeToString(append([]byte{byte(m.kind)},
			m.body...)); got != vectors[m.name] {
			t.Errorf("the message is\n%s %s\nand testdata/vectors.txt has\n%s %s", m.name, got,
				m.name, vectors[m.name])
		}
		delete(vectors, m.name)
	}
	for name := range vectors {
		t.Errorf("nothing makes the vector %s", name)
	}
}

// The again function decodes a message and re-encodes it.
func again(kind link.MessageKind, body []byte) (b []byte, err error) {
	switch kind {
	case messagePromiseRequest, messageLossRequest:
		err = each(body, parsePromiseRequest, func(a promiseRequest) { b = appendPromiseRequest(b, a) })
	case messageResponse:
		for a := (response{}); len(body) > 0 && err == nil; {
			if body, err = parseResponse(&a, body); err == nil {
				b = appendResponse(b, &a)
			}
		}
	case messageCorrupt, messageIntact:
		err = each(body, parseCorruptionReport, func(d corruptionReport) { b = appendCorruptionReport(b, d) })
	case messageLosses:
		b, err = body, each(body, parseLossReport, func(lossReport) {}) // parsing merges the ranges
	case messageLocalStart:
		err = each(body, parseLogStart, func(s logStart) { b = appendLogStart(b, s) })
	case messagePieceRequest:
		err = each(body, parsePieceRequest, func(w pieceRequest) { b = appendPieceRequest(b, w) })
	case messagePieceWindow:
		err = each(body, parsePieceWindow, func(w pieceWindow) { b = appendPieceWindow(b, w) })
	case messageTailRequest, messageCopyOffer:
		err = each(body, parseLogRange, func(s logRange) { b = appendLogRange(b, s) })
	case messageConfirm, messageConfirmed:
		err = each(body, parseConfirm, func(c confirm) { b = appendConfirm(b, c) })
	default:
		return body, nil
	}
	return b, err
}

// Any input is either rejected or re-encodes to the same bytes, and no message crashes a
// replicator.
func FuzzMessage(f *testing.F) {
	for _, m := range testMessages {
		f.Add(uint16(m.kind), m.body)
	}
	f.Fuzz(func(t *testing.T, kind uint16, body []byte) {
		written, err := again(link.MessageKind(kind), body)
		if err == nil && !bytes.Equal(written, body) {
			t.Errorf("%x is read as %x", body, written)
		}
		for _, role := range []role{roleFollower, roleOpening, roleLeader} {
			r := newPair(t).replicators[0]
			s := r.slots[17]
			if p := &r.partitions[s]; role != p.role {
				r.ApplyLeaderAssignment(s, LeaderAssignment{Epoch: 5, Leader: 1, Voters: Voters{1, 2},
					Base: Voters{1, 2}})
				r.PromiseSaved(s, p.Promise)
				if role == roleLeader {
					r.handleResponse(2, &response{partition: 17, epoch: 5, flags: responsePromised})
				}
				r.Flush()
			}
			m := link.Message{From: link.Address{Node: 2}, Kind: link.MessageKind(kind), Body: body}
			if got := r.Message(&m); (got == nil) != (err == nil && HandlesKind(m.Kind) &&
				(m.Kind != messageTail || len(body) >= logRangeBytes)) {
				t.Errorf("a message of kind %#x is taken with %v, and read with %v", kind, got, err)
			}
			r.Flush()
		}
	})
}

// HandlesKind reports whether a kind of message is meant for a replicator.
func HandlesKind(kind link.MessageKind) bool {
	return kind >= messagePromiseRequest && kind <= messagePieceWindow || kind == messageLossRequest ||
		kind == messageLosses || kind == messageLocalStart
}
