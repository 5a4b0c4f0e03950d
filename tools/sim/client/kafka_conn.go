package client

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// KafkaConn is a connection to a node's Kafka port. It checks that responses arrive in the order of
// the requests. A lost connection is not used again.
type KafkaConn struct {
	World   *world.World
	Wire    *world.Wire // nil once it is lost
	open    bool
	in      []byte
	Pending []kafkaCall
	sent    int32
	session fetchSession

	Ready, Gone func() // if set, called when it has opened and when it is lost
}

// kafkaCall is a request in flight. done gets nil if the connection is lost.
type kafkaCall struct {
	request     kmsg.Request
	correlation int32
	done        func(kmsg.Response)
}

// KafkaConns are a client's connections, by node. Clients find leaders with native requests, so
// that they stray to wrong nodes exactly as the native clients do.
type KafkaConns map[*world.Node]*KafkaConn

// To returns an open connection to the node of a native peer, or nil for now.
func (conns KafkaConns) To(p *Conn) *KafkaConn {
	if p == nil {
		return nil
	}
	k := conns[p.Node]
	if k == nil || k.Wire == nil {
		k = &KafkaConn{World: p.World}
		k.Wire, conns[p.Node] = p.World.Dial(p.Node, k, true), k
	}
	if !k.open {
		return nil
	}
	return k
}

// Send sends a request, and waits for its response as long as the connection lasts.
func (k *KafkaConn) Send(m kmsg.Request, done func(kmsg.Response)) {
	k.sent++
	k.Pending = append(k.Pending, kafkaCall{m, k.sent, done})
	k.World.Count(countRequests)
	k.Wire.Send(kmsg.NewRequestFormatter(kmsg.FormatterClientID("sim")).
		AppendRequest(nil, m, k.sent))
}

// Request sends a request, and gives up the connection if there is no response within the timeout.
func (k *KafkaConn) Request(m kmsg.Request, timeout int64, done func(kmsg.Response)) {
	k.Send(m, done)
	correlation := k.sent
	k.World.After(timeout, func() {
		if len(k.Pending) > 0 && k.Pending[0].correlation <= correlation {
			k.Wire.HangUp(false)
			k.Lost()
		}
	})
}

func (k *KafkaConn) Connected() {
	if k.open = true; k.Ready != nil {
		k.Ready()
	}
}

func (k *KafkaConn) Received(b []byte) {
	for k.in = append(k.in, b...); len(k.in) >= 8 && k.World.Failed == nil; {
		end := 4 + int(binary.BigEndian.Uint32(k.in))
		if len(k.in) < end {
			return
		}
		correlation, body := int32(binary.BigEndian.Uint32(k.in[4:])), k.in[8:end]
		if k.in = k.in[end:]; len(k.Pending) == 0 || k.Pending[0].correlation != correlation {
			k.World.Fail("a Kafka client gets the response to request %d out of order", correlation)
			return
		}
		call := k.Pending[0]
		if k.Pending = k.Pending[1:]; call.request.IsFlexible() {
			body = body[1:]
		}
		response := call.request.ResponseKind()
		if err := response.ReadFrom(body); err != nil {
			k.World.Fail("cannot decode %T: %v", response, err)
			return
		}
		call.done(response)
	}
}

func (k *KafkaConn) Lost() {
	pending := k.Pending
	k.Wire, k.open, k.Pending, k.in = nil, false, nil, nil
	for _, call := range pending {
		call.done(nil)
	}
	if k.Gone != nil {
		k.Gone()
	}
}

// Kafka's error codes.
const (
	KafkaOffsetOutOfRange         = 1
	KafkaCorrupt                  = 2
	KafkaUnknownTopic             = 3
	KafkaNotLeader                = 6
	KafkaTimedOut                 = 7
	KafkaCoordinatorLoading       = 14
	KafkaNoCoordinator            = 15
	KafkaNotCoordinator           = 16
	KafkaNotEnoughReplicas        = 19
	KafkaIllegalGeneration        = 22
	KafkaUnknownMember            = 25
	KafkaRebalancing              = 27
	kafkaInvalidTimestamp         = 32
	KafkaOutOfOrder               = 45
	KafkaInvalidProducerEpoch     = 47
	KafkaInvalidTransactionState  = 48
	KafkaInvalidProducerIDMapping = 49
	KafkaConcurrentTransactions   = 51
	KafkaStorageError             = 56
	kafkaMemberIDRequired         = 79
	KafkaFencedInstance           = 82
	KafkaUnstableOffset           = 88
	KafkaProducerFenced           = 90
	KafkaTransactionAbortable     = 120
)

// NativeError translates a Kafka error code for the checkers. They fail on any code that is not
// listed here.
func NativeError(code int16) *proto.Error {
	native := proto.CodeInvalidRequest
	switch code {
	case 0:
		return nil
	case KafkaNotLeader, KafkaTimedOut, KafkaStorageError,
		KafkaNotCoordinator, KafkaCoordinatorLoading,
		KafkaNoCoordinator:
		native = proto.CodeTimedOut // in Kafka's protocol, none of them says that nothing was stored
	case KafkaNotEnoughReplicas:
		native = proto.CodeOverloaded
	case KafkaUnknownTopic:
		native = proto.CodeUnknownTopic
	case KafkaOutOfOrder:
		native = proto.CodeOutOfOrderSequence
	case kafkaInvalidTimestamp:
		native = proto.CodeInvalidTimestamp
	case KafkaCorrupt:
		native = proto.CodeCorruptRecord
	}
	return native.Errorf("Kafka error %d", code)
}

func IsControl(b proto.Batch) bool { return b[KafkaAttributesAt+1]&kafkaControlBit != 0 }

// CutControlBatch separates the control batch that ends a response, if there is one. The native
// parser would reject it.
func CutControlBatch(batches []byte) ([]byte, proto.Batch) {
	for at := 0; at+proto.BatchHeaderBytes <= len(batches); {
		if IsControl(batches[at:]) {
			return batches[:at], batches[at:]
		}
		at += kafkaLengthAt + 4 + int(binary.BigEndian.Uint32(batches[at+kafkaLengthAt:]))
	}
	return batches, nil
}

// Positions in a batch's header, and bits of its attributes.
const (
	kafkaLengthAt         = 8
	KafkaChecksumAt       = 17
	KafkaAttributesAt     = 21
	KafkaTransactionalBit = 1 << 4
	kafkaControlBit       = 1 << 5
)
