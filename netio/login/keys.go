package login

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/textfile"
)

const (
	// fetchIntervalMin is the minimum time between fetches, because anyone can send a token with a
	// new key ID. retryBackoffMin applies instead after a failed fetch.
	fetchIntervalMin = 5 * time.Second
	retryBackoffMin  = time.Second
	// retryBackoffMax limits the backoff of background fetches.
	retryBackoffMax = 30 * time.Second
	fetchTimeout    = 5 * time.Second
	fetchBytesMax   = 1 << 20
	// keysRefreshInterval is how often keys are refetched, so that a withdrawn key stops working.
	// keysTTL is how long they stay valid while the issuer is down.
	keysRefreshInterval = 10 * time.Minute
	keysTTL             = 24 * time.Hour
	// refreshWait limits how long a token check waits for the keys to be refetched in two cases: a
	// cached key already verifies the token, or the previous fetch failed.
	refreshWait = time.Second
)

var (
	errSignature  = invalid("the token's signature is invalid")
	errUnknownKey = invalid("the token's signing key is not one of the issuer's known keys")
	errKeyPending = fmt.Errorf("%w: the broker has not been able to load the token's signing key yet",
		ErrUnavailable)
	errNoKeys = errors.New("the key set contains no usable signing key")
)

// keyCache caches the issuer's public keys.
type keyCache struct {
	oidc   core.OIDCConfig
	client *http.Client
	log    *slog.Logger

	mu             sync.Mutex
	known          []jose.JSONWebKey
	fetched, tried time.Time
	fetching       bool
	done           chan struct{} // closed when the latest fetch has finished
	failure        string        // why the latest fetch failed, or ""
	restored       bool          // known comes from the file, so it serves only if a fetch fails or is slow

	file    string        // where the keys are stored, or ""
	changed chan struct{} // has a value while the file is out of date

	skipped map[string]bool // the unusable keys in the last set; only the running fetch uses it
}

func newKeyCache(c core.OIDCConfig, roots *x509.CertPool, log *slog.Logger) *keyCache {
	return &keyCache{oidc: c, log: log, changed: make(chan struct{}, 1), client: &http.Client{
		Timeout: fetchTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true,
			MaxResponseHeaderBytes: fetchBytesMax,
			TLSClientConfig:        &tls.Config{RootCAs: roots}},
	}}
}

// check returns nil if one of the issuer's keys has signed a token. The id argument is the token's
// key ID, if it has one. The issuer may have just added that key, so check rejects it as unknown
// only if it is missing from a download that began after the token arrived. Until there is such a
// download, check returns ErrUnavailable.
func (k *keyCache) check(id string, now time.Time, signedBy func(jose.JSONWebKey) bool) error {
	found, fresh := k.cached(id, now)
	signed := slices.ContainsFunc(found, signedBy)
	switch {
	case fresh && signed:
		return nil
	case fresh && id != "" && len(found) > 0:
		return errSignature
	}
	var timeout <-chan time.Time
	if signed || k.failing() {
		timeout = time.After(refreshWait)
	}
	done, current := k.refresh(now)
	select {
	case <-done:
		current = current && !k.failing()
	case <-timeout:
		current = false
	}
	found, _ = k.cached(id, now)
	switch {
	case slices.ContainsFunc(found, signedBy):
		return nil
	case len(found) > 0 && (id != "" || current):
		return errSignature
	case current:
		return errUnknownKey
	}
	return errKeyPending
}

// failing reports whether the latest fetch failed.
func (k *keyCache) failing() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.failure != ""
}

// watch fetches the keys now and keeps them fresh until ctx is canceled.
func (k *keyCache) watch(ctx context.Context) {
	for backoff := retryBackoffMin; ; {
		if _, fresh := k.cached("", time.Now()); !fresh || k.failing() {
			done, _ := k.refresh(time.Now())
			select {
			case <-done:
			case <-ctx.Done():
				return
			}
		}
		pause := backoff
		if backoff = min(2*backoff, retryBackoffMax); !k.failing() {
			pause, backoff = retryBackoffMax, retryBackoffMin
		}
		if !core.Sleep(ctx, pause) {
			return
		}
	}
}

// cached returns the keys with an ID, or all keys if the ID is empty.
func (k *keyCache) cached(id string, now time.Time) (found []jose.JSONWebKey, fresh bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	age := now.Sub(k.fetched)
	for _, key := range k.known {
		if age < keysTTL && (id == "" || key.KeyID == id) {
			found = append(found, key)
		}
	}
	return found, age < keysRefreshInterval && !k.restored
}

// refresh starts a fetch unless one is running or was tried recently. The channel is closed when
// the latest fetch has finished.
func (k *keyCache) refresh(now time.Time) (_ <-chan struct{}, started bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	pause := fetchIntervalMin
	if k.failure != "" {
		pause = retryBackoffMin
	}
	if k.fetching || now.Sub(k.tried) < pause {
		return k.done, false
	}
	done := make(chan struct{})
	k.tried, k.done, k.fetching = now, done, true
	go func() {
		defer close(done)
		fetched, err := k.fetch()
		k.mu.Lock()
		defer k.mu.Unlock()
		if err == nil || err == errNoKeys { // the issuer may have withdrawn all of its keys
			k.known, k.fetched, k.restored = fetched, now, false
			select {
			case k.changed <- struct{}{}:
			default:
			}
		}
		previous := k.failure
		k.fetching, k.failure = false, ""
		if err != nil {
			k.failure = err.Error()
		}
		if err != nil && k.failure != previous {
			k.log.Warn("cannot fetch the signing keys of oidc.issuer", "issuer", k.oidc.Issuer,
				"error", k.failure)
		}
	}()
	return done, true
}

func (k *keyCache) fetch() (usable []jose.JSONWebKey, err error) {
	var set struct{ Keys []json.RawMessage }
	if err := k.load(&set); err != nil {
		return nil, err
	}
	if set.Keys == nil {
		return nil, errors.New("the document is not a JSON Web Key Set")
	}
	skipped := map[string]bool{}
	for _, raw := range set.Keys {
		key, err := parseKey(raw)
		switch {
		case key.Use == "enc":
		case err == nil:
			usable = append(usable, key)
		default:
			if skipped[key.KeyID] = true; !k.skipped[key.KeyID] {
				k.log.Warn("ignoring a signing key of oidc.issuer", "issuer", k.oidc.Issuer,
					"kid", core.Quote(key.KeyID), "error", err.Error())
			}
		}
	}
	if k.skipped = skipped; len(usable) == 0 {
		return nil, errNoKeys
	}
	return usable, nil
}

// parseKey parses a public key. It sets KeyID and Use even if it fails. It ignores the key's
// certificate, which adds no trust and which some issuers encode in ways that Go rejects.
func parseKey(raw json.RawMessage) (key jose.JSONWebKey, err error) {
	var fields map[string]any
	if err := json.Unmarshal(raw, &fields); err != nil {
		return key, err
	}
	maps.DeleteFunc(fields, func(name string, _ any) bool { return strings.HasPrefix(name, "x5") })
	if raw, err = json.Marshal(fields); err == nil {
		err = key.UnmarshalJSON(raw)
	}
	if err == nil && !key.IsPublic() {
		err = errors.New("it is not a public key")
	}
	key.KeyID, _ = fields["kid"].(string)
	key.Use, _ = fields["use"].(string)
	return key, err
}

// load reads the key set from the configured source.
func (k *keyCache) load(set any) (err error) {
	if file := k.oidc.KeysFile; file != "" {
		text, err := textfile.Read(file)
		if err == nil {
			err = json.Unmarshal(text, set)
		}
		if err != nil {
			return fmt.Errorf("oidc.keys-file %s: %w", file, err)
		}
		return nil
	}
	where := k.oidc.KeysURL
	if where == "" {
		if where, err = k.discover(); err != nil {
			return err
		}
	}
	return k.get(where, set)
}

// discover gets the key set's URL from the issuer. The URL must be on the issuer's own host.
func (k *keyCache) discover() (string, error) {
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

func (k *keyCache) get(where string, into any) error {
	response, err := k.client.Get(where)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%s returned HTTP status %d: allow anonymous access to it, or set oidc.keys-file",
			where, response.StatusCode)
	default:
		return fmt.Errorf("%s returned HTTP status %d", where, response.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(response.Body, fetchBytesMax)).Decode(into); err != nil {
		return fmt.Errorf("the response from %s is not valid JSON or exceeds 1 MiB: %w", where, err)
	}
	return nil
}
