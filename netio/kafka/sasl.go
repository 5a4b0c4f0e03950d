package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

var _ netio.Guarded = (*session)(nil)

// sasl is a login that is under way. A client with a token begins another before that expires.
type sasl struct {
	begun     bool
	mechanism string // until its first message
}

// admitted says whether a request may be read at all. If not, the connection is closed.
func (s *session) admitted(a api) bool {
	if s.conn.LoggedIn() || a == apiVersions || a == apiSASLHandshake || a == apiSASLAuthenticate {
		return true
	}
	s.end("the client did not authenticate: set security.protocol and sasl.mechanism", nil)
	return false
}

// EndLogin logs the reason: Kafka's protocol cannot tell it.
func (s *session) EndLogin(why *proto.Error) {
	s.end("the client's authentication is missing or no longer valid", why)
}

func (s *session) saslHandshake(m *kmsg.SASLHandshakeRequest) {
	mechanisms := slices.DeleteFunc(slices.Clone(s.conn.Mechanisms()), func(name string) bool {
		return name == proto.MechanismBearer // the native form of OAUTHBEARER
	})
	failed := codeNone
	switch {
	case len(mechanisms) == 0:
		failed = codeIllegalSASLState
	case m.Version == 0: // messages without headers would follow
		failed = codeUnsupportedVersion
	case !slices.Contains(mechanisms, m.Mechanism):
		failed = codeUnsupportedMechanism
	default:
		s.sasl = sasl{begun: true, mechanism: m.Mechanism}
	}
	s.answer(&kmsg.SASLHandshakeResponse{ErrorCode: int16(failed), SupportedMechanisms: mechanisms})
}

func (s *session) saslAuthenticate(m *kmsg.SASLAuthenticateRequest) {
	if !s.sasl.begun {
		s.answer(&kmsg.SASLAuthenticateResponse{ErrorCode: int16(codeIllegalSASLState),
			ErrorMessage: new("authentication must start with SaslHandshake")})
		return
	}
	s.call = &s.sasl
	s.conn.Login(s.sasl.mechanism, m.SASLAuthBytes, func(step netio.LoginStep) {
		if step.Err != nil && step.Err.Code.Retriable() { // clients would take an answer for final
			s.end("the broker cannot authenticate the client right now", step.Err)
			return
		}
		s.call, s.sasl = nil, sasl{begun: !step.Done && step.Err == nil}
		response := &kmsg.SASLAuthenticateResponse{SASLAuthBytes: step.Reply,
			SessionLifetimeMillis: max(0, step.Lifetime.Milliseconds())}
		if step.Err != nil {
			response.ErrorCode, response.ErrorMessage = int16(codeSASLFailed), &step.Err.Text
		}
		s.answer(response)
		s.conn.AwaitTurn()
	})
}

// A login holds up the requests behind it, and needs nothing of shards.
func (*sasl) answer(core.ShardID, int, *mail.Answer) {}
func (*sasl) resume()                                {}
func (*sasl) drop()                                  {}
