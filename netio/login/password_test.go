package login

import (
	"context"
	"crypto/sha256"
	"hash"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/xdg-go/scram"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

const newer, older = "the newer of two secrets", "the older of two secrets"

func testAuthenticator(oidc core.OIDCConfig) *Authenticator {
	return New(&core.Config{Network: core.NetworkConfig{Plaintext: true}, OIDC: oidc}, nil,
		slog.New(slog.DiscardHandler))
}

// testPolicy has a user with one password, a user with two (the older expires in an hour), and a
// disabled user.
func testPolicy() *access.Policy {
	var secrets []proto.AccessSecret
	for _, secret := range []string{newer, older} {
		verifier, _ := sasl.Verifier(secret, []byte("sixteen bytes..."))
		secrets = append(secrets, *verifier)
	}
	secrets[1].ExpiresMs = uint64(time.Now().Add(time.Hour).UnixMilli())
	p, _ := access.NewPolicy([]access.Entry{{Name: "user:one", Secrets: secrets[:1]},
		{Name: "user:two", Secrets: secrets}, {Name: "user:off", Secrets: secrets, Disabled: true}})
	return p
}

// converse returns both sides' messages in order.
func converse(x *Exchange, user, secret string) (said []string, err error) {
	login := sasl.Secret(user, func(context.Context) (string, error) { return secret, nil })
	p := testPolicy()
	_, err = login(context.Background(), func(m *proto.AuthRequest) (*proto.AuthResponse, error) {
		reply, id, err := x.Step(p, m.Data)
		said = append(said, string(m.Data), string(reply))
		return &proto.AuthResponse{Done: id != nil, Data: reply}, err
	})
	return said, err
}

func TestPasswords(t *testing.T) {
	a := testAuthenticator(core.OIDCConfig{})
	for _, c := range []struct {
		user, secret string
		after        time.Duration
		ok           bool
	}{{"one", newer, 0, true}, {"one", older, 0, false}, {"two", older, 0, true},
		{"two", older, 2 * time.Hour, false}, {"two", newer, 2 * time.Hour, true},
		{"off", newer, 0, false}, {"who", "", 0, false}} {
		a.now = func() time.Time { return time.Now().Add(c.after) }
		_, err := converse(a.Begin(proto.MechanismSCRAM), c.user, c.secret)
		_, id, _ := a.Begin(proto.MechanismPlain).Step(testPolicy(),
			[]byte("\x00"+c.user+"\x00"+c.secret))
		if (err == nil) != c.ok || (id != nil) != c.ok {
			t.Errorf("%+v: SCRAM %v, PLAIN %v", c, err, id)
		}
	}
}

func TestHTTPBasicWorksWherePlainIsNotOffered(t *testing.T) {
	exposed := &core.Config{Network: core.NetworkConfig{Host: "192.0.2.1"}}
	a, message := New(exposed, nil, nil), []byte("\x00one\x00"+newer)
	if _, id, _ := a.Begin(proto.MechanismPlain).Step(testPolicy(), message); id != nil {
		t.Error("PLAIN is accepted without TLS")
	}
	if _, _, err := a.BeginBasic().Step(testPolicy(), message); err != nil {
		t.Errorf("Basic is rejected: %v", err)
	}
}

func TestFailedLoginsLeakNothing(t *testing.T) {
	a, hashes := testAuthenticator(core.OIDCConfig{}), 0
	a.hash = func(string) func() hash.Hash {
		return func() hash.Hash { hashes++; return sha256.New() }
	}
	shapes, salts := map[[3]int]bool{}, map[string]bool{}
	for _, user := range []string{"one", "two", "off", "who", "who", "whom"} {
		hashes = 0
		said, _ := converse(a.Begin(proto.MechanismSCRAM), user, "a guess")
		shapes[[3]int{hashes, len(said[1]), len(said[3])}] = true
		_, salt, _ := strings.Cut(said[1], ",")
		salts[salt] = true
	}
	if len(shapes) != 1 || len(salts) != 3 {
		t.Errorf("work and sizes of answers: %v; salts: %v", shapes, salts)
	}
}

func TestReplayedLoginExchangeFails(t *testing.T) {
	a := testAuthenticator(core.OIDCConfig{})
	said, err := converse(a.Begin(proto.MechanismSCRAM), "one", newer)
	if err != nil {
		t.Fatal(err)
	}
	old, _, _ := strings.Cut(said[1], ",")
	for _, patched := range []bool{false, true} {
		x, proof := a.Begin(proto.MechanismSCRAM), said[2]
		challenge, _, _ := x.Step(testPolicy(), []byte(said[0]))
		if nonce, _, _ := strings.Cut(string(challenge), ","); patched {
			proof = strings.Replace(proof, old, nonce, 1)
		}
		if _, id, err := x.Step(testPolicy(), []byte(proof)); id != nil || err == nil {
			t.Errorf("it logs in; with the new nonce: %v", patched)
		}
	}
}

func TestNoPlaintextPasswordsOnAnOpenNetwork(t *testing.T) {
	a := New(&core.Config{Network: core.NetworkConfig{Host: "0.0.0.0"}}, nil, nil)
	if _, id, _ := a.Begin(proto.MechanismPlain).Step(testPolicy(),
		[]byte("\x00one\x00"+newer)); id != nil {
		t.Error("PLAIN is served")
	}
}

func FuzzAuth(f *testing.F) {
	a, issuer := withIssuer(f)
	p := testPolicy()
	f.Add("n,,n=one,r=abc", "c=biws,r=abc,p=AAAA")
	f.Add("\x00one\x00guess", "")
	f.Add("n,,\x01auth=Bearer "+issuer.Token("a", -time.Hour)+"\x01\x01", "")
	f.Fuzz(func(t *testing.T, first, second string) {
		for _, mechanism := range a.Mechanisms() {
			x := a.Begin(mechanism)
			_, id, err := x.Step(p, []byte(first))
			if id == nil && err == nil {
				_, id, err = x.Step(p, []byte(second))
			}
			if id != nil || err == nil {
				t.Fatal(mechanism, id)
			}
		}
	})
}

func TestRepeatedNonceIsNamed(t *testing.T) {
	a := testAuthenticator(core.OIDCConfig{})
	for prefix, repeated := range map[string]bool{"client": true, "": false} {
		x := a.Begin(proto.MechanismSCRAM)
		challenge, _, _ := x.Step(testPolicy(), []byte("n,,n=one,r=client"))
		nonce, _, _ := strings.Cut(strings.TrimPrefix(string(challenge), "r="), ",")
		_, id, err := x.Step(testPolicy(), []byte("c=biws,r="+prefix+nonce+",p=AAAA"))
		if id != nil || (err == errRepeatedNonce) != repeated {
			t.Errorf("nonce repeated: %v, but the error is %v", repeated, err)
		}
	}
}

// A password from before feature level 5 has no SCRAM-SHA-512 verifier.
func TestOldPasswordFailsWithSHA512AndSaysWhy(t *testing.T) {
	secret, _ := sasl.Verifier(newer, []byte("sixteen bytes..."))
	for _, old := range []bool{false, true} {
		if old {
			secret.Verifiers = nil
		}
		p, _ := access.NewPolicy([]access.Entry{{Name: "user:u", Secrets: []proto.AccessSecret{*secret}}})
		client, _ := scram.SHA512.NewClient("u", newer, "")
		c, x := client.NewConversation(), testAuthenticator(core.OIDCConfig{}).Begin(proto.MechanismSCRAM512)
		first, _ := c.Step("")
		challenge, _, _ := x.Step(p, []byte(first))
		final, _ := c.Step(string(challenge))
		_, id, err := x.Step(p, []byte(final))
		if (id == nil) != old || old && !strings.Contains(err.Error(), "no SCRAM-SHA-512 password") {
			t.Errorf("old password: %v; identity %v, error %v", old, id, err)
		}
	}
}
