package native

import (
	"bytes"
	"time"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// Operator serves the commands that are about the broker as a whole. It may wait for other
// threads, so it is called beside the reactors.
type Operator interface {
	Operate(request proto.Message) (proto.Message, error)
}

// operationsMax bounds the requests of one reactor that an Operator has.
const operationsMax = 64

// WithOperator has a listener of this package serve DESCRIBE_BROKER and CLOSE_CONNECTION.
func WithOperator(l netio.Listener, o Operator) netio.Listener {
	plain := l.Kind
	l.Kind = func(r *netio.Reactor) netio.Kind {
		kind := plain(r).(*reactor)
		kind.operator = o
		return kind
	}
	return l
}

// operate passes a request to the Operator.
func (s *session) operate(id uint64, m proto.Message, p []byte) {
	r := s.reactor
	switch err := m.Decode(bytes.Clone(p)); {
	case err != nil:
		s.refuse(id, proto.AsError(err))
		return
	case r.operator == nil:
		s.refuse(id, proto.CodeInvalidRequest.Errorf("%v is not served here", m.Command()))
		return
	case r.operations == operationsMax:
		s.refuse(id,
			proto.CodeOverloaded.Errorf("%d requests of operators are under way; try again",
				operationsMax))
		return
	}
	r.operations++
	go func() {
		answer, err := r.operator.Operate(m)
		for !r.Post(func() { s.operated(id, m, answer, err) }) {
			time.Sleep(10 * time.Millisecond)
		}
	}()
}

// operated sends the Operator's answer.
func (s *session) operated(id uint64, request, answer proto.Message, err error) {
	s.reactor.operations--
	if a, ok := answer.(*proto.CloseConnectionResponse); ok && a.Closed {
		s.logDone(&change{"a connection was closed",
			[]any{"connection", request.(*proto.CloseConnectionRequest).Connection}})
	}
	switch {
	case s.state != stateOpen || !s.endPending(id):
	case err != nil:
		s.fail(id, proto.AsError(err))
	default:
		s.push(id, answer)
	}
}
