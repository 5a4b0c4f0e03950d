package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

var _ netio.AuthSession = (*session)(nil)

// auth handles one authentication step.
func (s *session) auth(id uint64, p []byte) {
	var m proto.AuthRequest
	if err := m.Decode(p); err != nil {
		s.fail(id, proto.AsError(err))
		return
	}
	s.conn.Login(m.Mechanism, m.Data, func(step netio.LoginStep) {
		if step.Err != nil {
			s.fail(id, step.Err)
			return
		}
		response := &proto.AuthResponse{Done: step.Done, Data: step.Reply}
		if step.Done {
			response.Principal, response.BrokerVersion = s.conn.Principal.Name, core.Version
			response.LifetimeMs = uint64(max(0, step.Lifetime.Milliseconds()))
		}
		s.push(id, response)
	})
}

// withLogin adds the authentication mechanisms to a HELLO response, and hides the broker's version
// from unauthenticated clients.
func (s *session) withLogin(m *proto.HelloResponse) *proto.HelloResponse {
	m.Mechanisms = s.conn.Mechanisms()
	if !s.conn.LoggedIn() {
		m.BrokerVersion = ""
	} else if m.Mechanisms != nil {
		m.Principal = s.conn.Principal.Name
	}
	return m
}

// EndLogin tells the client why its connection is closed.
func (s *session) EndLogin(why *proto.Error) { s.end(0, why) }
