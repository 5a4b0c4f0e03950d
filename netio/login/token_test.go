package login

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
	"github.com/pulsemq/pulsemq/proto"
)

func withIssuer(t testing.TB) (*Authenticator, *logintest.Issuer) {
	issuer := logintest.NewIssuer()
	t.Cleanup(issuer.Close)
	return testAuthenticator(core.OIDCConfig{Issuer: issuer.URL, Audience: logintest.Audience,
		AudienceClaim: "aud", NameClaim: "sub", GroupsClaim: "realm.roles"}), issuer
}

func bearer(a *Authenticator, token string) *access.Identity {
	_, id, _ := a.Begin(proto.MechanismBearer).Step(access.Empty, []byte(token))
	return id
}

func TestTokens(t *testing.T) {
	a, issuer := withIssuer(t)
	const now = 1_800_000_000
	a.now = func() time.Time { return time.Unix(now, 0) }
	key := issuer.Key.Load()
	signed := func(key *jose.JSONWebKey, name string, value any) string {
		claims := map[string]any{"iss": issuer.URL, "aud": []string{"x", logintest.Audience},
			"sub": "a", "exp": now + 1, "nbf": now + 30}
		claims[name] = value
		return logintest.Sign(key, claims)
	}
	good := signed(key, "realm", map[string]any{"roles": []any{"z", 1, "b\n", "y"}})
	if id := bearer(a, good); id == nil || id.Name != "token:a" ||
		!slices.Equal(id.Groups, []string{"group:y", "group:z"}) {
		t.Fatal(id)
	}
	public, _ := x509.MarshalPKIXPublicKey(key.Public().Key)
	issuer.Rotate() // the broker does not ask again so soon
	forged := *issuer.Key.Load()
	forged.KeyID = key.KeyID
	for name, token := range map[string]string{
		"none": base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." +
			strings.Split(good, ".")[1] + ".",
		"HS256": signed(&jose.JSONWebKey{Key: public, KeyID: key.KeyID, Algorithm: "HS256"},
			"", 0),
		"signature":   signed(&forged, "", 0),
		"kid":         signed(issuer.Key.Load(), "", 0),
		"aud":         signed(key, "aud", "other"),
		"iss":         signed(key, "iss", issuer.URL+"/"),
		"exp":         signed(key, "exp", now),
		"no exp":      signed(key, "exp", nil),
		"nbf":         signed(key, "nbf", now+31),
		"no name":     signed(key, "sub", nil),
		"a line feed": signed(key, "sub", "a\ngroup:b"),
		"giant":       signed(key, "x", strings.Repeat("x", DataBytesMax)),
		"points":      strings.Repeat(".", 1<<20),
	} {
		if bearer(a, token) != nil {
			t.Errorf("%s logs in", name)
		}
	}
	if n := issuer.Fetches.Load(); n != 1 {
		t.Errorf("bad tokens had the keys fetched %d times", n)
	}
}

func TestKeysRotateAndSurviveAnIssuerOutage(t *testing.T) {
	a, issuer := withIssuer(t)
	now := time.Now()
	a.now = func() time.Time { return now }
	large, _ := rsa.GenerateKey(rand.Reader, 2048)
	_, edwards, _ := ed25519.GenerateKey(nil)
	curve, _ := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	token := ""
	for algorithm, key := range map[string]any{"RS256": large, "RS384": large, "RS512": large,
		"PS256": large, "PS512": large, "ES384": curve, "EdDSA": edwards} {
		now = now.Add(fetchIntervalMin)
		issuer.Key.Store(&jose.JSONWebKey{Key: key, KeyID: algorithm, Algorithm: algorithm})
		withdrawn := token
		if token = issuer.Token("a", 2*keysTTL); bearer(a, token) == nil ||
			bearer(a, withdrawn) != nil {
			t.Errorf("%s has not replaced the key before", algorithm)
		}
	}
	a.issuers[0].keys.oidc.KeysURL = issuer.URL + "/broken"
	if now = now.Add(keysTTL - time.Second); bearer(a, token) == nil {
		t.Error("the keys are gone with the issuer")
	}
	if now = now.Add(time.Second); bearer(a, token) != nil {
		t.Error("the keys are kept for ever")
	}
}

func TestDiscoveryCannotPointToAnotherIssuer(t *testing.T) {
	_, elsewhere := withIssuer(t)
	for want, serve := range map[string]http.HandlerFunc{
		"status 302": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, elsewhere.URL+"/keys", http.StatusFound)
		},
		"another host": func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, `{"issuer":"http://%s","jwks_uri":"%s/keys"}`, r.Host, elsewhere.URL)
		},
		"names a different issuer": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{}`)
		},
		"1 MiB": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, strings.Repeat(" ", fetchBytesMax), "{}")
		},
		"Timeout": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	} {
		server := httptest.NewServer(serve)
		k := newKeyCache(core.OIDCConfig{Issuer: server.URL}, nil, nil)
		if want == "Timeout" {
			k.client.Timeout /= 100
			want = "exceeded"
		}
		if _, err := k.fetch(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", want, err)
		}
		server.Close()
	}
	if elsewhere.Fetches.Load() != 0 {
		t.Error("the other host was asked")
	}
}
