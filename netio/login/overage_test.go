package login

import (
	"maps"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
)

func TestATokenWhoseGroupsWereLeftOutIsRejected(t *testing.T) {
	issuer := logintest.NewIssuer()
	t.Cleanup(issuer.Close)
	elsewhere := map[string]any{"groups": "src1"}
	for _, c := range []struct {
		groupsClaim string
		claims      map[string]any
		accepted    bool
	}{
		{"groups", map[string]any{"_claim_names": elsewhere}, false},
		{"groups", map[string]any{"hasgroups": true}, false},
		{"groups", nil, true},
		{"groups", map[string]any{"_claim_names": map[string]any{"address": "src1"}}, true},
		{"groups", map[string]any{"hasgroups": true, "groups": []string{"staff"}}, true},
		{"roles", map[string]any{"_claim_names": elsewhere, "hasgroups": true}, true},
	} {
		a := testAuthenticator(core.OIDCConfig{Issuer: issuer.URL, Audience: logintest.Audience,
			AudienceClaim: "aud", NameClaim: "sub", GroupsClaim: c.groupsClaim})
		claims := map[string]any{"iss": issuer.URL, "aud": logintest.Audience, "sub": "a", "exp": time.Now().Add(time.Hour).Unix()}
		maps.Copy(claims, c.claims)
		if id := bearer(a, logintest.Sign(issuer.Key.Load(), claims)); (id != nil) != c.accepted {
			t.Errorf("%+v: got the identity %v", c, id)
		}
	}
}
