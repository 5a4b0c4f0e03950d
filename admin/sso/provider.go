// Package sso signs console users in at an OpenID Connect provider, with the authorization code
// flow and PKCE, and renews their tokens. It only obtains tokens. The broker verifies them like any
// other client's.
//
// The package keeps nothing for a sign-in that has not finished, so anonymous callers can't fill
// its memory. The browser tab keeps the PKCE verifier, from which the state and the nonce are
// derived.
package sso

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/textfile"
)

const (
	requestTimeout   = 10 * time.Second
	documentBytesMax = 1 << 20
	// discoveryFresh is how long the discovery document is used before it is fetched again.
	discoveryFresh = 10 * time.Minute
	// retryPause is the minimum time between a failed request to the provider and its retry.
	retryPause = time.Second
	// exchangesMax limits concurrent code exchanges, which anyone can trigger.
	exchangesMax = 32

	// keycloakTokenPath is how the URL of every Keycloak realm's token endpoint ends.
	keycloakTokenPath = "/protocol/openid-connect/token"

	googleIssuer = "https://accounts.google.com"
)

// ErrUnavailable means that the provider could not be reached, so the caller can retry. The cause
// is only logged, because the caller may be anonymous.
var ErrUnavailable = errors.New("the identity provider is not available; the broker's log has the reason")

// Provider is the console's client at oidc.issuer. It is safe for concurrent use.
type Provider struct {
	oidc      core.OIDCConfig
	client    *http.Client
	log       *slog.Logger
	now       func() time.Time
	exchanges chan struct{}
	// renewWait is how long a request whose token is still valid waits for a renewal.
	renewWait time.Duration

	mu         sync.Mutex // held while the discovery document is fetched
	discovered *discovery
	discoverAt time.Time
}

type discovery struct {
	Issuer      string   `json:"issuer"`
	AuthURL     string   `json:"authorization_endpoint"`
	TokenURL    string   `json:"token_endpoint"`
	Scopes      []string `json:"scopes_supported"`
	AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
}

// New returns nil if single sign-on is off. A nil issuerCAs selects the system's CAs.
func New(c core.OIDCConfig, issuerCAs *x509.CertPool, log *slog.Logger) (*Provider, error) {
	if c.ConsoleClientID == "" {
		return nil, nil
	}
	p := &Provider{oidc: c, log: log, now: time.Now, renewWait: time.Second,
		exchanges: make(chan struct{}, exchangesMax),
		client: &http.Client{
			Timeout:       requestTimeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
			Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true,
				TLSClientConfig: &tls.Config{RootCAs: issuerCAs}},
		}}
	_, err := p.secret()
	return p, err
}

// Start returns the URL at which the user signs in, and the verifier and state of that attempt. The
// provider then sends the browser to redirectURI, if that is registered for the client.
func (p *Provider) Start(redirectURI string) (url, verifier, state string, err error) {
	config, err := p.config(redirectURI)
	if err != nil {
		return "", "", "", err
	}
	verifier = oauth2.GenerateVerifier()
	state = derive("state", verifier)
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier), oauth2.SetAuthURLParam("nonce", derive("nonce", verifier))}
	if p.oidc.Issuer == googleIssuer { // Google has no offline_access scope, and issues a refresh token only with a new consent
		options = append(options, oauth2.AccessTypeOffline, oauth2.ApprovalForce)
	}
	return config.AuthCodeURL(state, options...), verifier, state, nil
}

// Finish exchanges the code of an attempt for tokens.
func (p *Provider) Finish(ctx context.Context, redirectURI, verifier, state, code string) (*Session,
	error) {
	if state != derive("state", verifier) {
		return nil, errors.New("this sign-in was not started in this browser tab")
	}
	select {
	case p.exchanges <- struct{}{}:
		defer func() { <-p.exchanges }()
	default:
		return nil, p.unavailable(errors.New("too many sign-ins are in progress"))
	}
	config, err := p.config(redirectURI)
	if err != nil {
		return nil, err
	}
	tokens, err := config.Exchange(p.withClient(ctx), code, oauth2.VerifierOption(verifier))
	if err != nil {
		return nil, p.explain(err)
	}
	return p.newSession(tokens, derive("nonce", verifier))
}

func derive(purpose, verifier string) string {
	sum := sha256.Sum256([]byte(purpose + ":" + verifier))
	return hex.EncodeToString(sum[:16])
}

func (p *Provider) withClient(ctx context.Context) context.Context {
	return context.WithValue(ctx, oauth2.HTTPClient, p.client)
}

// explain returns a *rejection or ErrUnavailable. It omits the response body, which the library's
// error would quote.
func (p *Provider) explain(err error) error {
	e, responded := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case !responded:
		return p.unavailable(err)
	case e.ErrorCode == "" || e.Response.StatusCode >= http.StatusInternalServerError ||
		e.Response.StatusCode == http.StatusTooManyRequests:
		return p.unavailable(fmt.Errorf("the token endpoint returned HTTP status %d",
			e.Response.StatusCode))
	}
	return &rejection{e.ErrorCode, e.ErrorDescription}
}

// rejection is an OAuth error response. Never log its description, which can quote a token.
type rejection struct{ code, description string }

func (r *rejection) Error() string {
	return fmt.Sprintf("the identity provider returned the error %.60q: %.200q", r.code, r.description)
}

func (p *Provider) unavailable(cause error) error {
	p.log.Warn("single sign-on cannot use the identity provider", "error", cause.Error())
	return ErrUnavailable
}

func (p *Provider) secret() (string, error) {
	if p.oidc.ConsoleSecretFile == "" {
		return "", nil
	}
	text, err := textfile.Read(p.oidc.ConsoleSecretFile)
	if err != nil {
		return "", fmt.Errorf("oidc.console-secret-file: %w", err)
	}
	secret := strings.TrimSpace(string(text))
	if secret == "" {
		return "", fmt.Errorf("oidc.console-secret-file %s is empty", p.oidc.ConsoleSecretFile)
	}
	return secret, nil
}

func (p *Provider) config(redirectURI string) (*oauth2.Config, error) {
	d, err := p.discover()
	if err != nil {
		return nil, err
	}
	secret, err := p.secret()
	if err != nil {
		return nil, p.unavailable(err)
	}
	// The library would find the style by trial, which can use up the code.
	style := oauth2.AuthStyleInParams
	if secret != "" && (d.AuthMethods == nil || slices.Contains(d.AuthMethods, "client_secret_basic")) {
		style = oauth2.AuthStyleInHeader
	}
	return &oauth2.Config{ClientID: p.oidc.ConsoleClientID, ClientSecret: secret,
		RedirectURL: redirectURI, Scopes: p.scopes(d),
		Endpoint: oauth2.Endpoint{AuthURL: d.AuthURL, TokenURL: d.TokenURL, AuthStyle: style}}, nil
}

func (p *Provider) scopes(d *discovery) []string {
	wanted := strings.Fields(strings.ReplaceAll(p.oidc.ConsoleScopes, ",", " "))
	if len(wanted) == 0 {
		wanted = d.defaultScopes()
	}
	return append([]string{"openid"},
		slices.DeleteFunc(wanted, func(scope string) bool { return scope == "openid" })...)
}

// defaultScopes returns only scopes that the provider advertises, because providers reject others.
func (d *discovery) defaultScopes() []string {
	scopes := []string{"profile", "email", "groups"}
	// Many providers issue a refresh token only for offline_access. Keycloak issues one without that
	// scope, and fails the sign-in if the scope is requested for a user who lacks the role of that name.
	if !strings.HasSuffix(d.TokenURL, keycloakTokenPath) {
		scopes = append(scopes, "offline_access")
	}
	return slices.DeleteFunc(scopes, func(scope string) bool { return !slices.Contains(d.Scopes, scope) })
}

// discover returns the provider's endpoints. It keeps the last known ones if a fetch fails.
func (p *Provider) discover() (*discovery, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.now().Before(p.discoverAt) {
		if d, err := p.fetchDiscovery(); err == nil {
			p.discovered, p.discoverAt = d, p.now().Add(discoveryFresh)
		} else {
			p.discoverAt = p.now().Add(retryPause)
			_ = p.unavailable(err)
		}
	}
	if p.discovered == nil {
		return nil, ErrUnavailable
	}
	return p.discovered, nil
}

func (p *Provider) fetchDiscovery() (*discovery, error) {
	url := strings.TrimSuffix(p.oidc.Issuer, "/") + "/.well-known/openid-configuration"
	response, err := p.client.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned HTTP status %d", url, response.StatusCode)
	}
	var d discovery
	if err := json.NewDecoder(io.LimitReader(response.Body, documentBytesMax)).Decode(&d); err != nil {
		return nil, fmt.Errorf("the response from %s is not valid JSON or exceeds 1 MiB: %w", url, err)
	}
	if d.Issuer != p.oidc.Issuer {
		return nil, fmt.Errorf("the discovery document names a different issuer, %s", core.Quote(d.Issuer))
	}
	for _, endpoint := range []string{d.AuthURL, d.TokenURL} {
		if problem := core.IssuerURLProblem(endpoint); problem != "" {
			return nil, fmt.Errorf("the endpoint %s in the discovery document %s", core.Quote(endpoint),
				problem)
		}
	}
	return &d, nil
}
