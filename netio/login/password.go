package login

import (
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xdg-go/scram"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// deriveWaitMax is how long a password check waits for its turn.
const deriveWaitMax = 2 * time.Second

// verifiers holds the stored credentials that a client's SCRAM proof is checked against. The array
// has a fixed size and every entry is tried. A login therefore takes the same work whether the user
// has two passwords, has one, or does not exist.
type verifiers [access.SecretsMax]scram.StoredCredentials

// lookUp returns a user's verifiers for a mechanism, with fakes for any that are missing. Like a
// real user's salt, an unknown name's salt is the same on every attempt and every node.
func (x *Exchange) lookUp(p *access.Policy, name, mechanism string) *verifiers {
	key := p.Key()
	mac := hmac.New(x.authenticator.hash(proto.MechanismSCRAM), key[:])
	mac.Write([]byte(name))
	factors := scram.KeyFactors{Salt: string(mac.Sum(nil)[:proto.ScramSaltBytes]),
		Iters: proto.ScramIterations}
	var secrets []proto.AccessSecret
	if e := p.Entry(access.User + name); e != nil {
		x.Claimed, x.missingMechanism, secrets = e.Name, mechanism, e.Secrets
	}
	if len(secrets) > 0 { // keep the user's salt even if the mechanism is missing, to reveal nothing
		factors = factorsOf(&secrets[0].AllVerifiers()[0])
	}
	random := make([]byte, proto.ScramHash(mechanism)().Size())
	rand.Read(random)
	v := new(verifiers)
	for i := range v {
		v[i].StoredKey, v[i].ServerKey = random, random
		if i >= len(secrets) {
			continue
		}
		if found := secrets[i].Verifier(mechanism); found != nil {
			v[i].StoredKey, v[i].ServerKey = found.StoredKey, found.ServerKey
			factors, x.missingMechanism = factorsOf(found), ""
		}
	}
	for i := range v {
		v[i].KeyFactors = factors
	}
	return v
}

func factorsOf(v *proto.AccessVerifier) scram.KeyFactors {
	return scram.KeyFactors{Salt: string(v.Salt), Iters: int(v.Iterations)}
}

// plainMechanism returns the mechanism whose verifiers a password in clear text is checked against:
// SCRAM-SHA-256, unless one of the user's passwords lacks it.
func plainMechanism(p *access.Policy, name string) string {
	if e := p.Entry(access.User + name); e != nil {
		for i := range e.Secrets {
			if e.Secrets[i].Verifier(proto.MechanismSCRAM) == nil {
				return proto.MechanismSCRAM512
			}
		}
	}
	return proto.MechanismSCRAM
}

// scramExchange runs one conversation per verifier. They share a salt and nonce, so the client sees
// a single conversation.
type scramExchange struct {
	verifiers     *verifiers
	nonce         string // the client's, followed by the server's
	conversations [access.SecretsMax]*scram.ServerConversation
}

func (x *Exchange) scramFirst(p *access.Policy, message string) ([]byte, error) {
	s, nonce, reply := new(scramExchange), rand.Text(), ""
	for i := range s.conversations {
		server, err := scram.HashGeneratorFcn(x.authenticator.hash(x.mechanism)).NewServer(
			func(name string) (scram.StoredCredentials, error) {
				if s.verifiers == nil {
					s.verifiers = x.lookUp(p, name, x.mechanism)
				}
				return s.verifiers[i], nil
			})
		if err != nil {
			return nil, err
		}
		c := server.WithNonceGenerator(func() string { return nonce }).NewConversation()
		if reply, err = c.Step(message); err != nil {
			return nil, errMalformed // the library's error quotes the message
		}
		if c.AuthzID() != "" && c.AuthzID() != c.Username() {
			return nil, errOnBehalf
		}
		s.conversations[i] = c
	}
	s.nonce, _, _ = strings.Cut(strings.TrimPrefix(reply, "r="), ",")
	x.scram = s
	return []byte(reply), nil
}

var errOnBehalf = errors.New("authenticating on behalf of another user is not supported")

var errRepeatedNonce = errors.New(
	"the client repeated its SCRAM nonce, as librdkafka before 2.6.1 does: upgrade it, or use PLAIN over TLS")

func (x *Exchange) scramFinal(message string) (reply []byte, id *access.Identity, err error) {
	for i, c := range x.scram.conversations {
		if signature, err := c.Step(message); err == nil && c.Valid() {
			reply = []byte(signature)
			id = &access.Identity{Name: x.Claimed, Via: "scram",
				StoredKey: x.scram.verifiers[i].StoredKey}
		}
	}
	if id == nil && !strings.Contains(message, ",r="+x.scram.nonce+",") &&
		strings.Contains(message, x.scram.nonce+",") {
		return nil, nil, errRepeatedNonce
	}
	if id == nil {
		return nil, nil, x.mismatch()
	}
	return reply, id, nil
}

// plain checks a cleartext password (RFC 4616).
func (x *Exchange) plain(p *access.Policy, message string) (id *access.Identity, err error) {
	a := x.authenticator
	parts := strings.SplitN(message, "\x00", 3)
	if len(parts) != 3 {
		return nil, errMalformed
	}
	onBehalf, name, password := parts[0], parts[1], parts[2]
	if onBehalf != "" && onBehalf != name {
		return nil, errOnBehalf
	}
	select {
	case a.deriving <- struct{}{}:
		defer func() { <-a.deriving }()
	case <-time.After(deriveWaitMax):
		return nil, fmt.Errorf("%w: too many password checks are waiting", ErrUnavailable)
	}
	mechanism := plainMechanism(p, name)
	known := x.lookUp(p, name, mechanism)
	client, err := scram.HashGeneratorFcn(a.hash(mechanism)).NewClientUnprepped(name, password, "")
	if err != nil {
		return nil, errMalformed
	}
	given, err := client.GetStoredCredentialsWithError(known[0].KeyFactors)
	if err != nil {
		return nil, errMalformed
	}
	for _, v := range known {
		if hmac.Equal(v.StoredKey, given.StoredKey) {
			id = &access.Identity{Name: x.Claimed, Via: "plain", StoredKey: v.StoredKey}
		}
	}
	if id == nil {
		return nil, x.mismatch()
	}
	return id, nil
}

// mismatch returns the error for a failed proof. Every case is ErrInvalid, or it would reveal that a user exists.
func (x *Exchange) mismatch() error {
	if x.Claimed == "" {
		return invalid("there is no such user")
	}
	if x.missingMechanism != "" {
		return invalid(fmt.Sprintf("the user has no %s password: set the password again with pulsectl user rotate",
			x.missingMechanism))
	}
	return invalid("the password is wrong")
}
