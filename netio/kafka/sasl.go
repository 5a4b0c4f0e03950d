package kafka

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

var _ netio.AuthSession = (*session)(nil)

// sasl is an authentication in progress. A client with a token reauthenticates before it expires.
type sasl struct {
	begun     bool
	mechanism string // until its first message
	// raw is set after SaslHandshake version 0. Each SASL message then is only a length and its
	// bytes.
	raw bool
}

// checkAuthenticated reports whether a request may be read. If not, it closes the connection.
func (s *session) checkAuthenticated(a api) bool {
	switch {
	case a == apiVersions || a == apiSASLHandshake || a == apiSASLAuthenticate:
		return true
	case !s.conn.LoggedIn():
		s.end("the client did not authenticate: set security.protocol and sasl.mechanism", nil)
	case s.conn.HasStalePolicy() && a != apiMetadata && a != apiFindCoordinator && a != apiDescribeCluster:
		s.end("this node has fallen behind the cluster, so its permissions may be out of date", nil)
	default:
		return true
	}
	return false
}

// EndLogin closes the connection and logs the reason, which Kafka's protocol cannot carry.
func (s *session) EndLogin(why *proto.Error) {
	if lost := s.conn.LostRead(); lost != "" {
		s.end("the client lost its permission to read "+lost, why)
		return
	}
	s.end("the client's authentication is missing or no longer valid", why)
}

func (s *session) saslHandshake(m *kmsg.SASLHandshakeRequest) {
	mechanisms := slices.DeleteFunc(slices.Clone(s.conn.OfferLogin()), func(name string) bool {
		return name == proto.MechanismBearer // the native form of OAUTHBEARER
	})
	failed := codeNone
	switch {
	case len(mechanisms) == 0:
		failed = codeIllegalSASLState
	case !slices.Contains(mechanisms, m.Mechanism):
		failed = codeUnsupportedMechanism
	default:
		s.sasl = sasl{begun: true, mechanism: m.Mechanism, raw: m.Version == 0}
	}
	s.respond(&kmsg.SASLHandshakeResponse{ErrorCode: int16(failed), SupportedMechanisms: mechanisms})
}

func (s *session) saslAuthenticate(m *kmsg.SASLAuthenticateRequest) {
	if !s.sasl.begun {
		s.respond(&kmsg.SASLAuthenticateResponse{ErrorCode: int16(codeIllegalSASLState),
			ErrorMessage: new("authentication must start with SaslHandshake")})
		return
	}
	s.loginStep(m.SASLAuthBytes, func(step netio.LoginStep) {
		response := &kmsg.SASLAuthenticateResponse{SASLAuthBytes: step.Reply,
			SessionLifetimeMillis: max(0, step.Lifetime.Milliseconds())}
		if step.Err != nil {
			response.ErrorCode, response.ErrorMessage = int16(codeSASLFailed), &step.Err.Text
		}
		s.respond(response)
	})
}

// parseRawHeader reads the length that precedes a raw SASL message.
func (s *session) parseRawHeader(r *reader) {
	size := int(r.i32())
	if r.bad = size < 0 || size > netio.LoginBytesMax; r.short || r.bad {
		return
	}
	in := &s.in
	in.header = header{api: apiSASLAuthenticate, raw: true}
	in.size, in.left, in.phase = size, size, phaseBody
}

// saslRaw handles a raw SASL message. That format cannot carry an error, so a failure closes the
// connection, as it does in Kafka.
func (s *session) saslRaw(x *exchange) {
	if !s.sasl.raw {
		s.end("the client sent more SASL messages than the mechanism allows", nil)
		return
	}
	s.loginStep(x.body, func(step netio.LoginStep) {
		if step.Err != nil {
			s.end("the client failed to authenticate", step.Err)
			return
		}
		head := binary.BigEndian.AppendUint32(s.conn.Head(), uint32(len(step.Reply)))
		s.conn.SendRecords(append(head, step.Reply...), netio.Records{})
		s.finishExchange()
	})
}

// loginStep verifies one SASL message asynchronously. Later requests wait until respond has been
// called.
func (s *session) loginStep(message []byte, respond func(netio.LoginStep)) {
	s.call = &s.sasl
	s.conn.Login(s.sasl.mechanism, message, func(step netio.LoginStep) {
		// Close the connection instead of responding, because clients treat any error response as
		// final.
		if step.Err != nil && step.Err.Code.Retriable() {
			s.end("the broker cannot authenticate the client right now", step.Err)
			return
		}
		continues := !step.Done && step.Err == nil
		s.call, s.sasl = nil, sasl{begun: continues, raw: continues && s.sasl.raw}
		respond(step)
		s.conn.AwaitTurn()
	})
}

// A login blocks later requests, and sends nothing to shards.
func (*sasl) handleResponse(core.ShardID, int, *mail.Response) {}
func (*sasl) resume()                                          {}
func (*sasl) drop()                                            {}
