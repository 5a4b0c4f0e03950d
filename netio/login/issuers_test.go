package login

import (
	"fmt"
	"log/slog"
	"maps"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
)

func TestIssuersCannotNameEachOthersPrincipals(t *testing.T) {
	a, first := withIssuer(t)
	a.issuers[0].oidc.GroupsClaim = "groups"
	second := logintest.NewIssuer()
	defer second.Close()
	add := func(name, url string) error {
		return a.AddIssuer(name, core.OIDCConfig{Issuer: url, Audience: "x, " + logintest.Audience,
			AudienceClaim: "aud", NameClaim: "sub", GroupsClaim: "groups"}, nil,
			slog.New(slog.DiscardHandler))
	}
	if err := add("ci", second.URL); err != nil {
		t.Fatal(err)
	}
	if add("again", first.URL) == nil || add("a:b", second.URL+"/b") == nil {
		t.Error("a repeated issuer or a name with a colon was accepted")
	}
	crossed := logintest.Sign(second.Key.Load(), map[string]any{"iss": first.URL, "sub": "a",
		"aud": logintest.Audience, "exp": time.Now().Add(time.Hour).Unix()})
	for name, c := range map[string]struct{ token, want string }{
		"the first issuer":       {first.Token("a", time.Hour, "g"), "token:a [group:g]"},
		"the second issuer":      {second.Token("a", time.Hour, "g", ""), "token:ci:a [group:ci:g]"},
		"an unreserved prefix":   {first.Token("system:a", time.Hour), "token:system:a []"},
		"a reserved name":        {first.Token("ci:a", time.Hour), "rejected"},
		"a reserved group":       {first.Token("a", time.Hour, "ci:g"), "rejected"},
		"an empty name":          {second.Token("", time.Hour), "rejected"},
		"the other issuer's key": {crossed, "rejected"},
	} {
		got := "rejected"
		if id := bearer(a, c.token); id != nil {
			got = fmt.Sprint(id.Name, " ", id.Groups)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}

	second.Close()
	second.Rotate()
	a.now = func() time.Time { return time.Now().Add(fetchIntervalMin) }
	if got := outcome(a, second.Token("a", time.Hour)); got != "retriable" || !a.KeysFailing() {
		t.Errorf("with the second issuer down, its token is %s; failing: %v", got, a.KeysFailing())
	}
	if got := outcome(a, first.Token("a", time.Hour)); got != "accepted" {
		t.Errorf("with the second issuer down, the first one's token is %s", got)
	}
}

func TestTokensWithoutAudAndWithRequiredClaims(t *testing.T) {
	a, issuer := withIssuer(t)
	token := func(changes map[string]any) string {
		claims := map[string]any{"iss": issuer.URL, "sub": "a", "client_id": logintest.Audience,
			"exp": time.Now().Add(time.Hour).Unix(), "token_use": "access", "scope": "read mq",
			"tenant": 123456789, "mfa": true}
		maps.Copy(claims, changes)
		return logintest.Sign(issuer.Key.Load(), claims)
	}
	if bearer(a, token(nil)) != nil {
		t.Error("a token without aud is accepted by default")
	}
	a.issuers[0].oidc.AudienceClaim = "client_id"
	a.issuers[0].oidc.RequiredClaims = "token_use=access, scope=mq,tenant=123456789,mfa=true"
	if bearer(a, token(nil)) == nil {
		t.Error("a token with all required claims is rejected")
	}
	for _, changes := range []map[string]any{{"client_id": "other"}, {"client_id": nil},
		{"token_use": "id"}, {"token_use": nil}, {"scope": "read mqx"}, {"tenant": 1}, {"mfa": false}} {
		if bearer(a, token(changes)) != nil {
			t.Errorf("a token with %v is accepted", changes)
		}
	}
}
