package kafka

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// A client logs in with a token, is told how long that lasts, and renews it on its connection.
func TestLoginWithAToken(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	encode := base64.RawURLEncoding.EncodeToString
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": %q}]}`,
			encode(public))
	}))
	defer issuer.Close()
	token := func(life time.Duration) string {
		signed := encode([]byte(`{"alg": "EdDSA", "kid": "k"}`)) + "." + encode(fmt.Appendf(nil,
			`{"iss": %q, "aud": "pulsemq", "sub": "shop", "exp": %d}`, issuer.URL,
			time.Now().Add(life).Unix()))
		return signed + "." + encode(ed25519.Sign(private, []byte(signed)))
	}
	s := startSecured(t, "oidc.issuer="+issuer.URL, "oidc.keys-url="+issuer.URL,
		"oidc.audience=pulsemq")
	s.pulsectl("", "grant", "manage", "orders", "--to", "token:shop")
	client := func(life time.Duration) *kgo.Client {
		return newClient(t, s.as(kgo.DialTLSConfig(s.tls),
			kgo.SASL(oauth.Auth{Token: token(life)}.AsMechanism())))
	}
	createTopic(t, client(time.Hour), "orders", 1)
	if err := client(-time.Hour).Ping(within(t)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("an expired token: %v", err)
	}
	c := s.dial()
	for _, life := range []time.Duration{time.Hour, 3 * time.Hour} {
		c.ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "OAUTHBEARER"})
		got := c.ask(&kmsg.SASLAuthenticateRequest{Version: 2,
			SASLAuthBytes: []byte("n,,\x01auth=Bearer " + token(life) +
				"\x01\x01")}).(*kmsg.SASLAuthenticateResponse)
		if (time.Duration(got.SessionLifetimeMillis) * time.Millisecond).Round(time.Hour) != life {
			t.Errorf("a token for %v: %+v", life, got)
		}
	}
}
