package login

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// fetchPause is the least time between two fetches: anybody can send a token with a new key id.
	fetchPause    = 30 * time.Second
	fetchTimeout  = 5 * time.Second
	fetchBytesMax = 1 << 20
	// keysFresh is after how long keys are fetched anew, so that a withdrawn one ends. keysKept is
	// how long they serve while the issuer is away.
	keysFresh = 10 * time.Minute
	keysKept  = 24 * time.Hour
	// refreshWait is how long a token with a known key waits for fresh ones.
	refreshWait = time.Second
)

// keys are the public keys of the issuer.
type keys struct {
	oidc   core.OIDCConfig
	client *http.Client
	log    *slog.Logger

	mu             sync.Mutex
	known          []jose.JSONWebKey
	fetched, tried time.Time
	done           chan struct{} // closed when the last try is over
}

func newKeys(c core.OIDCConfig, authorities *x509.CertPool, log *slog.Logger) *keys {
	return &keys{oidc: c, log: log, client: &http.Client{
		Timeout: fetchTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true,
			MaxResponseHeaderBytes: fetchBytesMax,
			TLSClientConfig:        &tls.Config{RootCAs: authorities}},
	}}
}

// find returns the keys with an id; all of them for a token that names none.
func (k *keys) find(id string, now time.Time) []jose.JSONWebKey {
	found, fresh := k.cached(id, now)
	var impatient <-chan time.Time
	if len(found) > 0 {
		if fresh {
			return found
		}
		impatient = time.After(refreshWait)
	}
	select {
	case <-k.refresh(now):
	case <-impatient:
	}
	found, _ = k.cached(id, now)
	return found
}

func (k *keys) cached(id string, now time.Time) (found []jose.JSONWebKey, fresh bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	age := now.Sub(k.fetched)
	for _, key := range k.known {
		if age < keysKept && (id == "" || key.KeyID == id) {
			found = append(found, key)
		}
	}
	return found, age < keysFresh
}

// refresh begins a fetch unless the last one is recent, and tells when that is over.
func (k *keys) refresh(now time.Time) <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Sub(k.tried) < fetchPause {
		return k.done
	}
	done := make(chan struct{})
	k.tried, k.done = now, done
	go func() {
		defer close(done)
		fetched, err := k.fetch()
		if err != nil {
			k.log.Warn("cannot fetch the signing keys of oidc.issuer", "error", err.Error())
			return
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		k.known, k.fetched = fetched, now
	}()
	return done
}

func (k *keys) fetch() (usable []jose.JSONWebKey, err error) {
	where := k.oidc.KeysURL
	if where == "" {
		if where, err = k.discover(); err != nil {
			return nil, err
		}
	}
	var set struct{ Keys []json.RawMessage }
	if err := k.get(where, &set); err != nil {
		return nil, err
	}
	if set.Keys == nil {
		return nil, errors.New("the response is not a JSON Web Key Set")
	}
	for _, raw := range set.Keys { // one of an unknown type does not spoil the others
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) == nil && key.IsPublic() && key.Use != "enc" {
			usable = append(usable, key)
		}
	}
	return usable, nil
}

// discover asks the issuer where its keys are. It must not send the broker to another host.
func (k *keys) discover() (string, error) {
	var document struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	if err := k.get(strings.TrimSuffix(k.oidc.Issuer, "/")+"/.well-known/openid-configuration",
		&document); err != nil {
		return "", err
	}
	if document.Issuer != k.oidc.Issuer {
		return "", fmt.Errorf("the discovery document names a different issuer, %s",
			core.Quote(document.Issuer))
	}
	issuer, _ := url.Parse(k.oidc.Issuer) // the configuration was checked
	if at, err := url.Parse(document.Keys); err != nil || at.Scheme != issuer.Scheme ||
		at.Host != issuer.Host {
		return "", fmt.Errorf("the issuer's keys are on another host, at %s: set oidc.keys-url if you trust that URL",
			core.Quote(document.Keys))
	}
	return document.Keys, nil
}

func (k *keys) get(where string, into any) error {
	answer, err := k.client.Get(where)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned HTTP status %d", where, answer.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(answer.Body, fetchBytesMax)).Decode(into); err != nil {
		return fmt.Errorf("the response from %s is not valid JSON or exceeds 1 MiB: %w", where, err)
	}
	return nil
}
