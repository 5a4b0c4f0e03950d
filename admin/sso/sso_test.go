package sso

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// The console's browser test signs in at a real provider. These tests need one that misbehaves.

const redirect = "https://mq.test/prefix/console/"

type fixture struct {
	*Provider
	clock time.Time

	// These fields decide the token endpoint's next response.
	claims    map[string]any
	status    int
	noIDToken bool
	hang      sync.Mutex // held while the provider must not respond
	issued    int        // each refresh token works once
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{clock: time.Unix(1_800_000_000, 0), claims: map[string]any{}}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	f.Provider, _ = New(core.OIDCConfig{Issuer: server.URL, ConsoleClientID: "console"}, nil,
		slog.New(slog.DiscardHandler))
	f.now = func() time.Time { return f.clock }
	f.renewWait = time.Hour
	return f
}

func (f *fixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.hang.Lock()
	defer f.hang.Unlock()
	w.Header().Set("Content-Type", "application/json")
	issuer := "http://" + r.Host
	switch refresh := r.FormValue("refresh_token"); {
	case f.status >= http.StatusInternalServerError:
		w.WriteHeader(f.status)
	case r.URL.Path != "/token":
		_ = json.NewEncoder(w).Encode(discovery{Issuer: issuer, AuthURL: issuer + "/auth",
			TokenURL: issuer + "/token", Scopes: []string{"openid", "email", "phone"}})
	case f.status != 0 || refresh != "" && refresh != fmt.Sprint(f.issued):
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"error":"invalid_grant","error_description":"unknown token %s"}`, refresh)
	default:
		f.issued++
		claims := map[string]any{"iss": issuer, "aud": "console", "sub": "a", "jti": fmt.Sprint(f.issued),
			"exp": f.clock.Add(time.Hour).Unix(), "nonce": r.FormValue("code")}
		maps.Copy(claims, f.claims)
		payload, _ := json.Marshal(claims)
		response := map[string]string{"access_token": "opaque", "refresh_token": fmt.Sprint(f.issued)}
		if !f.noIDToken {
			response["id_token"] = "e30." + base64.RawURLEncoding.EncodeToString(payload) + ".x"
		}
		_ = json.NewEncoder(w).Encode(response)
	}
}

// signIn uses the nonce as the code, so that the provider needs no state.
func (f *fixture) signIn(t *testing.T) (*Session, error) {
	address, verifier, state, err := f.Start(redirect)
	if err != nil {
		return nil, err
	}
	parsed, _ := url.Parse(address)
	query := parsed.Query()
	if query.Get("scope") != "openid email" || query.Get("code_challenge_method") != "S256" ||
		query.Get("redirect_uri") != redirect || strings.Contains(address, verifier) {
		t.Errorf("unexpected authorization request %s", address)
	}
	return f.Finish(t.Context(), redirect, verifier, state, query.Get("nonce"))
}

func TestSignInsThatMustFail(t *testing.T) {
	for want, spoil := range map[string]func(*fixture){
		"another sign-in": func(f *fixture) { f.claims["nonce"] = "replayed" },
		"another issuer":  func(f *fixture) { f.claims["iss"] = "https://other.test" },
		"another client":  func(f *fixture) { f.claims["aud"] = []string{"other"} },
		"valid ID token":  func(f *fixture) { f.noIDToken = true },
		"invalid_grant":   func(f *fixture) { f.status = http.StatusBadRequest },
		"not available":   func(f *fixture) { f.status = http.StatusBadGateway },
		"not a JWT":       func(f *fixture) { f.oidc.ConsoleToken = core.ConsoleAccessToken },
	} {
		f := newFixture(t)
		spoil(f)
		if _, err := f.signIn(t); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	f := newFixture(t)
	if _, err := f.Finish(t.Context(), redirect, "verifier", "state", "code"); err == nil || f.issued > 0 {
		t.Errorf("with a wrong state: %v, and %d tokens were issued", err, f.issued)
	}
}

func TestOfflineAccessIsNotRequestedFromKeycloak(t *testing.T) {
	const keycloak = "https://id.test/realms/main/protocol/openid-connect/token"
	for _, test := range []struct{ tokenURL, setting, want string }{
		{"https://id.test/oauth2/v2.0/token", "", "openid email offline_access"},
		{keycloak, "", "openid email"},
		{keycloak, "offline_access", "openid offline_access"},
	} {
		p := &Provider{oidc: core.OIDCConfig{ConsoleScopes: test.setting}}
		scopes := p.scopes(&discovery{TokenURL: test.tokenURL, Scopes: []string{"email", "offline_access"}})
		if got := strings.Join(scopes, " "); got != test.want {
			t.Errorf("%+v: got the scopes %q", test, got)
		}
	}
}

func TestRenewal(t *testing.T) {
	f := newFixture(t)
	s, err := f.signIn(t)
	if err != nil {
		t.Fatal(err)
	}
	expect := func(when string, after time.Duration, want any) {
		t.Helper()
		f.clock = f.clock.Add(after)
		var requests sync.WaitGroup
		for range 4 {
			requests.Go(func() {
				token, err := s.Token(t.Context())
				if c, _ := claimsOf(token); c.ID != want && err != want {
					t.Errorf("%s: got token %q and %v, want %v", when, c.ID, err, want)
				}
			})
		}
		requests.Wait()
	}
	expect("the token is fresh", 57*time.Minute, "1")
	expect("it is about to expire", time.Minute, "2")
	expect("the tab was hidden for hours", 5*time.Hour, "3")
	f.status = http.StatusServiceUnavailable
	expect("the provider is down", 59*time.Minute, "3")
	expect("it is down and the token has expired", time.Minute, ErrUnavailable)
	f.status = 0
	expect("it is back", retryPause, "4")
	f.hang.Lock()
	f.renewWait = 0
	expect("it hangs", 59*time.Minute, "4")
	done, _ := s.renewIfDue()
	f.hang.Unlock()
	<-done
	f.renewWait = time.Hour
	expect("it has responded", 0, "5")
	f.status = http.StatusBadRequest
	var log strings.Builder
	f.log = slog.New(slog.NewTextHandler(&log, nil))
	expect("the user was removed", 59*time.Minute, ErrEnded)
	if got := log.String(); !strings.Contains(got, "invalid_grant") || strings.Contains(got, "unknown token") {
		t.Errorf("the log must have the error code, but not the refresh token: %s", got)
	}

	for when, spoil := range map[string]func(){
		"no new ID token": func() { f.noIDToken = true },
		"another subject": func() { f.claims["sub"] = "b" },
	} {
		f = newFixture(t)
		s, _ = f.signIn(t)
		spoil()
		expect(when, 59*time.Minute, "1")
		expect(when+", after the expiry", time.Minute, ErrEnded)
	}
}

func TestOnlyGoogleIsAskedForOfflineAccessByParameter(t *testing.T) {
	for issuer, want := range map[string]string{googleIssuer: "offline consent", "https://login.test": " "} {
		f := newFixture(t)
		f.oidc.Issuer, f.discovered, f.discoverAt = issuer, &discovery{AuthURL: "https://login.test/auth"}, f.clock.Add(time.Hour)
		address, _, _, err := f.Start(redirect)
		parsed, _ := url.Parse(address)
		if got := parsed.Query().Get("access_type") + " " + parsed.Query().Get("prompt"); got != want || err != nil {
			t.Errorf("%s: got %q and %v, want %q", issuer, got, err, want)
		}
	}
}
