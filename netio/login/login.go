// Package login authenticates clients with SASL mechanisms. It is independent of the wire protocol:
// the native protocol, Kafka's and HTTP all pass it the same bytes.
//
// A step may use a millisecond of CPU or wait for an issuer's keys, so reactors run it in a
// goroutine. Its errors are for the audit log and never quote client input. Clients all get the
// same text, after FailureDelay, and learn only whether the cause is ErrInvalid or ErrDisabled.
package login

import (
	"crypto/x509"
	"errors"
	"hash"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// DataBytesMax limits the size of one client message.
	DataBytesMax = 16 << 10
	// FailureDelay is the time from a client's message to the response that its login failed. It
	// hides how far the check got, and slows down guessing.
	FailureDelay = 200 * time.Millisecond
)

// ErrUnavailable means that the credentials could not be checked and may well be valid. Clients
// must get a retriable error for it.
var ErrUnavailable = errors.New("cannot verify the credentials right now")

// ErrStale replaces the error for rejected credentials on a node whose metadata may be out of date.
var ErrStale = errors.New("this node has lost contact with the cluster and cannot verify the credentials; try another node")

// Authenticator checks logins. Any goroutine may use it.
type Authenticator struct {
	mode       core.LoginMode
	mechanisms []string
	issuers    []*tokenVerifier // oidc.issuer comes first
	// deriving is a lock that is held while a key is derived from a password. Password guessing can
	// therefore use at most one CPU.
	deriving chan struct{}

	// Tests replace these.
	hash func(mechanism string) func() hash.Hash
	now  func() time.Time
}

// New returns the authenticator of a configuration. issuerCAs verify the issuer's certificate;
// nil selects the system's CAs.
func New(c *core.Config, issuerCAs *x509.CertPool, log *slog.Logger) *Authenticator {
	a := &Authenticator{deriving: make(chan struct{}, 1), hash: proto.ScramHash, now: time.Now}
	if c.OIDC.Issuer != "" {
		a.issuers = []*tokenVerifier{{oidc: c.OIDC, keys: newKeyCache(c.OIDC, issuerCAs, log)}}
	}
	return a.With(c.LoginMode(), c.Confidential())
}

// With returns an authenticator for a listener. It shares a's issuers, so add those first. Only if
// the listener's connections are confidential does it offer the mechanisms that reveal a password
// or a token.
func (a *Authenticator) With(mode core.LoginMode, confidential bool) *Authenticator {
	b := *a
	b.mode, b.mechanisms = mode, []string{proto.MechanismSCRAM, proto.MechanismSCRAM512}
	if confidential {
		b.mechanisms = append(b.mechanisms, proto.MechanismPlain)
	}
	if confidential && len(b.issuers) > 0 {
		b.mechanisms = append(b.mechanisms, proto.MechanismBearer, proto.MechanismOAuthBearer)
	}
	return &b
}

// Required reports whether clients must authenticate. p is nil if the policy is not known yet.
func (a *Authenticator) Required(p *access.Policy) bool {
	return a.mode == core.LoginRequired || a.mode == core.LoginAuto && (p == nil || p.HadUser())
}

// Enabled reports whether clients may authenticate, and then have their principal's permissions.
func (a *Authenticator) Enabled(p *access.Policy) bool {
	return a.mode == core.LoginOptional || a.Required(p)
}

// Mechanisms returns the supported SASL mechanisms. The slice must not be modified.
func (a *Authenticator) Mechanisms() []string { return a.mechanisms }

// Exchange is one attempt to log in. One goroutine uses it at a time.
type Exchange struct {
	// Claimed is the user that the client claims to be, if that user exists. Unknown names are not
	// kept, because people sometimes type their password as the name.
	Claimed string

	authenticator    *Authenticator
	mechanism        string
	supported        bool
	missingMechanism string         // the SCRAM mechanism, if the claimed user has no password for it
	scram            *scramExchange // after its first step
}

// Begin starts an exchange. An unsupported mechanism fails at the first step.
func (a *Authenticator) Begin(mechanism string) *Exchange {
	return &Exchange{authenticator: a, mechanism: mechanism,
		supported: slices.Contains(a.mechanisms, mechanism)}
}

// BeginBasic starts a PLAIN exchange for HTTP Basic credentials. Unlike Begin, it works without
// TLS: HTTP sends the password unasked, so rejecting it would protect nothing.
func (a *Authenticator) BeginBasic() *Exchange {
	return &Exchange{authenticator: a, mechanism: proto.MechanismPlain, supported: true}
}

var errMalformed = errors.New("malformed SASL message")

// Step handles a client message and returns the reply. An identity or an error ends the exchange.
func (x *Exchange) Step(p *access.Policy, data []byte) (reply []byte, id *access.Identity,
	err error) {
	a := x.authenticator
	switch {
	case !x.supported:
		err = errors.New("unsupported SASL mechanism")
	case len(data) > DataBytesMax:
		err = errors.New("the SASL message is too long")
	case proto.ScramHash(x.mechanism) != nil && x.scram == nil:
		reply, err = x.scramFirst(p, string(data))
	case x.scram != nil:
		reply, id, err = x.scramFinal(string(data))
	case x.mechanism == proto.MechanismPlain:
		id, err = x.plain(p, string(data))
	case x.mechanism == proto.MechanismBearer:
		id, x.Claimed, err = a.verifyToken(string(data))
	default:
		id, x.Claimed, err = a.verifyToken(bearerOf(string(data)))
	}
	if id != nil {
		x.Claimed = id.Name
		now := a.now()
		if why := p.CredentialProblem(id, now); why != "" {
			return nil, nil, invalid(why)
		}
		if why := p.InvalidReason(id, now); why != "" {
			return nil, nil, &rejection{why, ErrDisabled}
		}
	}
	return reply, id, err
}

// bearerOf finds the token in a message of OAUTHBEARER (RFC 7628, section 3.1).
func bearerOf(message string) string {
	_, rest, _ := strings.Cut(message, "\x01auth=")
	value, _, _ := strings.Cut(rest, "\x01")
	if scheme, token, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
		return token
	}
	return ""
}
