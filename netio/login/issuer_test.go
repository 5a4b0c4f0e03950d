package login

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
	"github.com/pulsemq/pulsemq/proto"
)

func outcome(a *Authenticator, token string) string {
	_, _, err := a.Begin(proto.MechanismBearer).Step(access.Empty, []byte(token))
	switch {
	case err == nil:
		return "accepted"
	case errors.Is(err, ErrUnavailable):
		return "retriable"
	}
	return "rejected"
}

func TestAMissingKeyIsRetriableUntilTheIssuerHasBeenAsked(t *testing.T) {
	a, issuer := withIssuer(t)
	now := time.Now()
	a.now = func() time.Time { return now }
	expect := func(when, token, want string) {
		t.Helper()
		if got := outcome(a, token); got != want {
			t.Errorf("%s: the token is %s, want %s", when, got, want)
		}
	}
	first := issuer.Token("a", time.Hour)
	a.issuers[0].keys.oidc.KeysURL = issuer.URL + "/broken"
	expect("the issuer is down", first, "retriable")
	expect("the token has expired anyway", issuer.Token("a", -time.Hour), "rejected")
	if !a.KeysFailing() {
		t.Error("the failed fetch is not reported")
	}
	a.issuers[0].keys.oidc.KeysURL, now = "", now.Add(retryBackoffMin)
	expect("the issuer is back", first, "accepted")
	if a.KeysFailing() {
		t.Error("the failure is still reported")
	}

	issuer.Rotate()
	second := issuer.Token("a", time.Hour)
	expect("the key changed just after a fetch", second, "retriable")
	now = now.Add(fetchIntervalMin)
	expect("the new key was fetched", second, "accepted")
	now = now.Add(fetchIntervalMin)
	expect("the issuer no longer has the key", first, "rejected")
}

func TestClaimsOfRealIssuers(t *testing.T) {
	a, issuer := withIssuer(t)
	defaults := a.issuers[0].oidc
	for _, c := range []struct{ setting, value, claims, want string }{
		{"groups", "resource_access.mq.example.com.roles",
			`{"resource_access":{"mq":{},"mq.example.com":{"roles":["ops"]}}}`, "[group:ops]"},
		{"groups", "kubernetes.io.namespace", `{"kubernetes.io":{"namespace":"ops"}}`, "[group:ops]"},
		{"groups", "scope", `{"scope":"openid ops"}`, "[group:openid group:ops]"},
		{"audience", "x, y", `{"aud":["y"]}`, "token:a []"},
		{"audience", "x,y", `{"aud":"x,y"}`, "token:a []"},
		{"audience", "x,", `{"aud":""}`, "does not contain oidc.audience"},
		{"audience-claim", "client_id", `{"aud":null,"client_id":"pulsemq"}`, "token:a []"},
		{"audience-claim", "client_id", `{}`, "client_id claim does not contain"},
		{"name", "email", `{"email":"e","email_verified":"true"}`, "token:e []"},
		{"name", "email", `{"email":"e","email_verified":"false"}`, "not verified"},
		{"name", "sub", `{"sub":7}`, "sub claim is missing or is not a string"},
		{"name", "sub", `{"iss":{}}`, "iss claim does not match"},
		{"name", "sub", `{"exp":1}`, "token:a the token has expired"},
	} {
		oidc := &a.issuers[0].oidc
		*oidc = defaults
		*map[string]*string{"groups": &oidc.GroupsClaim, "audience": &oidc.Audience,
			"audience-claim": &oidc.AudienceClaim, "name": &oidc.NameClaim}[c.setting] = c.value
		claims := map[string]any{"iss": issuer.URL, "aud": logintest.Audience, "sub": "a",
			"exp": time.Now().Add(time.Hour).Unix()}
		if err := json.Unmarshal([]byte(c.claims), &claims); err != nil {
			t.Fatal(err)
		}
		x := a.Begin(proto.MechanismBearer)
		_, id, err := x.Step(access.Empty, []byte(logintest.Sign(issuer.Key.Load(), claims)))
		got := fmt.Sprint(x.Claimed, " ", err)
		if id != nil {
			got = fmt.Sprint(id.Name, " ", id.Groups)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s=%s with %s: got %q, want %q", c.setting, c.value, c.claims, got, c.want)
		}
	}
}

func TestKeysFromAFile(t *testing.T) {
	a, issuer := withIssuer(t)
	var log strings.Builder
	file := filepath.Join(t.TempDir(), "keys.json")
	a.issuers[0].keys.oidc.KeysFile, a.issuers[0].keys.log = file, slog.New(slog.NewTextHandler(&log, nil))

	key := map[string]any{"x5c": []string{"bm90IGEgY2VydGlmaWNhdGU="}}
	public, _ := issuer.Key.Load().Public().MarshalJSON()
	err := json.Unmarshal(public, &key)
	unusable := maps.Clone(key)
	unusable["kid"], unusable["kty"] = "odd", "unknown"
	set, _ := json.Marshal(map[string]any{"keys": []any{unusable, key}})
	if err := errors.Join(err, os.WriteFile(file, set, 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := outcome(a, issuer.Token("a", time.Hour)); got != "accepted" {
		t.Errorf("the token is %s, want accepted", got)
	}
	if !strings.Contains(log.String(), "odd") || issuer.Fetches.Load() != 0 {
		t.Errorf("want the unusable key logged and no fetch, got %d fetches and %q",
			issuer.Fetches.Load(), log.String())
	}
}
