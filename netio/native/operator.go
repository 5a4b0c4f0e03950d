package native

import (
	"bytes"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// Operator serves the commands that are about the broker as a whole. It may wait for other
// threads, so it is called beside the reactors.
type Operator interface {
	DescribeBroker(*proto.DescribeBrokerRequest) (proto.Message, error)
	// CloseConnection says whose the connection was; nil when it was not open.
	CloseConnection(id string) (*netio.ConnInfo, error)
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
		s.refuse(id, proto.CodeInvalidRequest.Errorf("%v is not supported here", m.Command()))
		return
	case r.operations == operationsMax:
		s.refuse(id,
			proto.CodeOverloaded.Errorf("%d admin requests are already in progress; try again",
				operationsMax))
		return
	}
	r.operations++
	go func() {
		answer, done, err := ask(r.operator, m)
		for !r.Post(func() { s.operated(id, answer, done, err) }) {
			time.Sleep(10 * time.Millisecond)
		}
	}()
}

// ask returns the Operator's answer, and what it has changed, if anything.
func ask(o Operator, m proto.Message) (proto.Message, *change, error) {
	r, closing := m.(*proto.CloseConnectionRequest)
	if !closing {
		answer, err := o.DescribeBroker(m.(*proto.DescribeBrokerRequest))
		return answer, nil, err
	}
	closed, err := o.CloseConnection(r.Connection)
	if closed == nil {
		return &proto.CloseConnectionResponse{}, nil, err
	}
	// A client chooses its name: a long one must leave the event room for who closed it.
	return &proto.CloseConnectionResponse{Closed: true}, &change{"a connection was closed",
		[]any{"connection", r.Connection, "closed_remote", closed.Remote,
			"closed_user", closed.Principal, "closed_client",
			fmt.Sprintf("%.64s", closed.Name)}}, nil
}

// operated sends the Operator's answer.
func (s *session) operated(id uint64, answer proto.Message, done *change, err error) {
	s.reactor.operations--
	if done != nil {
		s.logDone(done)
	}
	switch {
	case s.state != stateOpen || !s.endPending(id):
	case err != nil:
		s.fail(id, proto.AsError(err))
	default:
		s.push(id, answer)
	}
}
