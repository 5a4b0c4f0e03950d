package native

import (
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// Operator serves broker-wide commands. It may block on other threads, so it is never called on a
// reactor's thread.
type Operator interface {
	DescribeBroker(*proto.DescribeBrokerRequest) (proto.Message, error)
	// CloseConnection returns the closed connection's details, or nil if it was not open.
	CloseConnection(id string) (*netio.ConnInfo, error)
	// AcknowledgeAlert reports whether the alert was firing.
	AcknowledgeAlert(alert, subject string) (bool, error)
}

// operationsMax limits a reactor's concurrent calls to the Operator.
const operationsMax = 64

// WithOperator makes a native listener serve DESCRIBE_BROKER, CLOSE_CONNECTION and ACKNOWLEDGE_ALERT.
func WithOperator(l netio.Listener, o Operator) netio.Listener {
	plain := l.NewFactory
	l.NewFactory = func(r *netio.Reactor) netio.SessionFactory {
		kind := plain(r).(*reactor)
		kind.operator = o
		return kind
	}
	return l
}

// callOperator passes a request to the Operator.
func (s *session) callOperator(id uint64, m proto.Message) *proto.Error {
	r := s.reactor
	switch {
	case r.operator == nil:
		return proto.CodeInvalidRequest.Errorf("%v is not supported here", m.Command())
	case r.operations == operationsMax:
		return proto.CodeOverloaded.Errorf("%d admin requests are already in progress; try again",
			operationsMax)
	}
	r.operations++
	go func() {
		response, done, err := runOperator(r.operator, m)
		for !r.Post(func() { s.finishOperatorCall(id, response, done, err) }) {
			time.Sleep(10 * time.Millisecond)
		}
	}()
	return nil
}

// runOperator returns the Operator's response, and the change that it made, if any.
func runOperator(o Operator, m proto.Message) (proto.Message, *change, error) {
	switch r := m.(type) {
	case *proto.CloseConnectionRequest:
		return closeConnection(o, r)
	case *proto.AcknowledgeAlertRequest:
		if cleared, err := o.AcknowledgeAlert(r.Alert, r.Subject); !cleared {
			return &proto.AcknowledgeAlertResponse{}, nil, err
		}
		return &proto.AcknowledgeAlertResponse{Cleared: true},
			&change{message: "an alert was acknowledged", attrs: []any{"alert", r.Alert, "subject", r.Subject}}, nil
	}
	response, err := o.DescribeBroker(m.(*proto.DescribeBrokerRequest))
	return response, nil, err
}

func closeConnection(o Operator, r *proto.CloseConnectionRequest) (proto.Message, *change, error) {
	closed, err := o.CloseConnection(r.Connection)
	if closed == nil {
		return &proto.CloseConnectionResponse{}, nil, err
	}
	// Truncate the client's name, so that a long one cannot crowd out who closed the connection.
	return &proto.CloseConnectionResponse{Closed: true}, &change{message: "a connection was closed",
		attrs: []any{"connection", r.Connection, "closed_remote", closed.Remote,
			"closed_user", closed.Principal, "closed_client",
			fmt.Sprintf("%.64s", closed.Name)}}, nil
}

// finishOperatorCall sends the Operator's response.
func (s *session) finishOperatorCall(id uint64, response proto.Message, done *change, err error) {
	s.reactor.operations--
	if done != nil {
		s.logDone(done)
	}
	switch {
	case s.state != stateOpen || !s.endPending(id):
	case err != nil:
		s.fail(id, proto.AsError(err))
	default:
		s.push(id, response)
	}
}
