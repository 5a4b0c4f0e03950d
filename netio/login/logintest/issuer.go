// Package logintest provides an OpenID Connect issuer on loopback, for tests.
package logintest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/pulsemq/pulsemq/core"
)

// Audience is the audience of the issuer's tokens.
const Audience = "pulsemq"

// Issuer serves its key until it is closed.
type Issuer struct {
	*httptest.Server
	Key     atomic.Pointer[jose.JSONWebKey]
	Fetches atomic.Int32 // number of key set requests
	Down    atomic.Bool  // every request fails
}

// NewIssuer starts an issuer.
func NewIssuer() *Issuer {
	i := new(Issuer)
	i.Rotate()
	i.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if i.Down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		url := "http://" + r.Host
		var page any = map[string]string{"issuer": url, "jwks_uri": url + "/keys"}
		if r.URL.Path == "/keys" {
			i.Fetches.Add(1)
			page = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{i.Key.Load().Public()}}
		}
		_ = json.NewEncoder(w).Encode(page)
	}))
	return i
}

// Rotate replaces the key.
func (i *Issuer) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	core.Assert(err == nil, "key generation must succeed")
	i.Key.Store(&jose.JSONWebKey{Key: key, KeyID: rand.Text(), Algorithm: string(jose.ES256)})
}

// Token returns a token for the principal token:SUBJECT.
func (i *Issuer) Token(subject string, life time.Duration, groups ...string) string {
	return Sign(i.Key.Load(), map[string]any{"iss": i.URL, "aud": Audience, "sub": subject,
		"exp": time.Now().Add(life).Unix(), "groups": groups})
}

// Sign returns a token with the given claims, signed with the key's algorithm.
func Sign(key *jose.JSONWebKey, claims map[string]any) string {
	signer, err := jose.NewSigner(
		jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	core.Assert(err == nil, "the key fits its algorithm")
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	core.Assert(err == nil, "the claims have a JSON encoding")
	return token
}
