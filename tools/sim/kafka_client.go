package main

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/kafka"
	"github.com/pulsemq/pulsemq/proto"
)

// kafkaConn is a connection to a node's Kafka port. It checks that responses arrive in the order of
// the requests. A lost connection is not used again.
type kafkaConn struct {
	world   *world
	wire    *wire // nil once it is lost
	open    bool
	in      []byte
	pending []kafkaCall
	sent    int32

	ready, gone func() // if set, called when it has opened and when it is lost
}

// kafkaCall is a request in flight. done gets nil if the connection is lost.
type kafkaCall struct {
	request     kmsg.Request
	correlation int32
	done        func(kmsg.Response)
}

// kafkaConns are a client's connections, by node. Clients find leaders with native requests, so
// that they stray to wrong nodes exactly as the native clients do.
type kafkaConns map[*node]*kafkaConn

// to returns an open connection to the node of a native peer, or nil for now.
func (conns kafkaConns) to(p *peer) *kafkaConn {
	if p == nil {
		return nil
	}
	k := conns[p.node]
	if k == nil || k.wire == nil {
		k = &kafkaConn{world: p.world}
		k.wire, conns[p.node] = p.world.dial(p.node, k), k
	}
	if !k.open {
		return nil
	}
	return k
}

// send sends a request, and waits for its response as long as the connection lasts.
func (k *kafkaConn) send(m kmsg.Request, done func(kmsg.Response)) {
	k.sent++
	k.pending = append(k.pending, kafkaCall{m, k.sent, done})
	k.world.counts.requests++
	k.wire.send(kmsg.NewRequestFormatter(kmsg.FormatterClientID("sim")).
		AppendRequest(nil, m, k.sent))
}

// ask sends a request, and gives up the connection if there is no response within the timeout.
func (k *kafkaConn) ask(m kmsg.Request, timeout int64, done func(kmsg.Response)) {
	k.send(m, done)
	correlation := k.sent
	k.world.after(timeout, func() {
		if len(k.pending) > 0 && k.pending[0].correlation <= correlation {
			k.wire.hangUp(false)
			k.lost()
		}
	})
}

func (k *kafkaConn) connected() {
	if k.open = true; k.ready != nil {
		k.ready()
	}
}

func (k *kafkaConn) received(b []byte) {
	for k.in = append(k.in, b...); len(k.in) >= 8 && k.world.failed == nil; {
		end := 4 + int(binary.BigEndian.Uint32(k.in))
		if len(k.in) < end {
			return
		}
		correlation, body := int32(binary.BigEndian.Uint32(k.in[4:])), k.in[8:end]
		if k.in = k.in[end:]; len(k.pending) == 0 || k.pending[0].correlation != correlation {
			k.world.fail("a Kafka client gets the response to request %d out of order", correlation)
			return
		}
		call := k.pending[0]
		if k.pending = k.pending[1:]; call.request.IsFlexible() {
			body = body[1:]
		}
		response := call.request.ResponseKind()
		if err := response.ReadFrom(body); err != nil {
			k.world.fail("cannot decode %T: %v", response, err)
			return
		}
		k.world.counts.answers++
		call.done(response)
	}
}

func (k *kafkaConn) lost() {
	pending := k.pending
	k.wire, k.open, k.pending, k.in = nil, false, nil, nil
	for _, call := range pending {
		call.done(nil)
	}
	if k.gone != nil {
		k.gone()
	}
}

// Kafka's error codes.
const (
	kafkaOffsetOutOfRange         = 1
	kafkaCorrupt                  = 2
	kafkaUnknownTopic             = 3
	kafkaNotLeader                = 6
	kafkaTimedOut                 = 7
	kafkaCoordinatorLoading       = 14
	kafkaNoCoordinator            = 15
	kafkaNotCoordinator           = 16
	kafkaNotEnoughReplicas        = 19
	kafkaIllegalGeneration        = 22
	kafkaUnknownMember            = 25
	kafkaRebalancing              = 27
	kafkaOutOfOrder               = 45
	kafkaInvalidProducerEpoch     = 47
	kafkaInvalidTransactionState  = 48
	kafkaInvalidProducerIDMapping = 49
	kafkaConcurrentTransactions   = 51
	kafkaStorageError             = 56
	kafkaMemberIDRequired         = 79
	kafkaFencedInstance           = 82
	kafkaUnstableOffset           = 88
	kafkaProducerFenced           = 90
	kafkaTransactionAbortable     = 120
)

// nativeError translates a Kafka error code for the checkers. They fail on any code that is not
// listed here.
func nativeError(code int16) *proto.Error {
	native := proto.CodeInvalidRequest
	switch code {
	case 0:
		return nil
	case kafkaNotLeader, kafkaTimedOut, kafkaStorageError,
		kafkaNotCoordinator, kafkaCoordinatorLoading,
		kafkaNoCoordinator:
		native = proto.CodeTimedOut // in Kafka's protocol, none of them says that nothing was stored
	case kafkaNotEnoughReplicas:
		native = proto.CodeOverloaded
	case kafkaUnknownTopic:
		native = proto.CodeUnknownTopic
	case kafkaOutOfOrder:
		native = proto.CodeOutOfOrderSequence
	case kafkaCorrupt:
		native = proto.CodeCorruptRecord
	}
	return native.Errorf("Kafka error %d", code)
}

// kafkaKind makes a reactor's Kafka sessions.
func (n *node) kafkaKind(r *netio.Reactor) netio.SessionFactory {
	return kafka.NewListener(&n.config, func(core.NodeID) bool { return false }, nil).NewFactory(r)
}
