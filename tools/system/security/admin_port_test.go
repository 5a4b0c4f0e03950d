package security

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

func TestOnlyProbesAreExemptFromMutualTLS(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	s.Start("security.login=none", "security.admin-port=protected")
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 200, "/metrics": 401,
		"/config": 401, "/console/": 401, "/api/v1/topics": 401, "/healthz/../config": 401} {
		if got, body := s.get(path, "", ""); got != want || want == 200 && body != "" {
			t.Errorf("%s without a certificate: got %d %.100q, want %d", path, got, body, want)
		}
	}
	if got, _ := s.get("/metrics", "", "", "app"); got != http.StatusOK {
		t.Errorf("/metrics with a certificate: got %d, want 200", got)
	}
}

func TestAuditNamesTheHTTPCaller(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("security.admin-port=protected")
	s.user("app")
	s.get("/api/v1/topics", "app", "wrong")
	s.get("/api/v1/topics/t", "app", secret)
	s.Stop()
	var forwarded []string
	for line := range strings.Lines(s.audit()) {
		if strings.Contains(line, `"forwarded_for":"127.0.0.1"`) {
			forwarded = append(forwarded, line)
		}
	}
	s.says(forwarded, `"event":"login","outcome":"denied","principal":"user:app"`)
	s.says(forwarded, `"event":"access","outcome":"denied","principal":"user:app"`)
}

func TestAnIssuerThatIsDownRaisesAnAlert(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	s.issuer.Close()
	s.start("security.admin-port=protected")
	s.awaitPage("/api/v1/health", "200 IssuerKeysUnavailable", `200 ^{"healthy":true`) // without any token being presented
	token := s.issuer.Token("app", time.Hour)
	for _, path := range []string{"/metrics", "/api/v1/topics"} {
		if got, body := s.get(path, "", token); got != http.StatusServiceUnavailable {
			t.Errorf("%s: got %d %s, want 503", path, got, body)
		}
	}
	l := s.dial(s.tls(), nil)
	for range 4 { // more often than a wrong token is tolerated
		if _, code := s.ask(l, &proto.AuthRequest{Mechanism: proto.MechanismBearer,
			Data: []byte(token)}); !code.Retriable() {
			t.Fatalf("got %v, want a retriable error", code)
		}
	}
}

func TestTheLastAdministratorStays(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	for _, op := range []proto.AccessOp{proto.AccessOpDelete, proto.AccessOpDisable} {
		s.says(s.ops.Admin().AlterAccess(s.ctx, proto.AccessChange{Op: op, Principal: "user:ops"}),
			"last administrator")
	}
	s.user("keeper", "secure on cluster")
	keeper := s.client(pulsemq.ClientUser("keeper", secret))
	check(keeper.Admin().AlterAccess(s.ctx,
		proto.AccessChange{Op: proto.AccessOpDelete, Principal: "user:ops"}))
}

func TestTheMetricsTokenAllowsOnlyMetrics(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	check(os.WriteFile(s.path("token"), []byte("short\n"), 0o600))
	setting := "security.metrics-token-file=" + s.path("token")
	err := s.TryStart(setting)
	s.says(err, "at least 20 characters")
	check(os.WriteFile(s.path("token"), []byte(secret+"\n"), 0o600))
	s.start(setting, "security.admin-port=protected")
	client := http.Client{Transport: &http.Transport{TLSClientConfig: s.tls()}}
	for _, c := range []struct{ path, token, want string }{{"/metrics", secret, "200"},
		{"/metrics", secret + "x", "401"}, {"/metrics", "", "401"}, {"/config", secret, "401"},
		{"/api/v1/topics", secret, "401"}} {
		request := must(http.NewRequest(http.MethodGet, "https://"+s.Admin+c.path, nil))
		request.Header.Set("Authorization", "Bearer "+c.token)
		response := must(client.Do(request))
		response.Body.Close()
		s.says(response.Status, c.want)
	}
}

func TestALoopbackAdminPortShowsItsSettingsOnlyToUsers(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("admin.pprof=true")
	s.user("app")
	for path, want := range map[string][3]int{ // anonymous, a user without permissions, an administrator
		"/metrics": {200, 200, 200}, "/version": {200, 200, 200}, "/healthz": {200, 200, 200}, "/readyz": {200, 200, 200},
		"/config": {401, 403, 200}, "/metrics/../config": {401, 403, 200}, "/debug/pprof/cmdline": {401, 403, 200},
		"/api/v1/topics": {401, 200, 200},
	} {
		for i, user := range []string{"", "app", "ops"} {
			request := must(http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.Admin+path, nil))
			if user != "" {
				request.SetBasicAuth(user, secret)
			}
			response := must(http.DefaultClient.Do(request))
			if response.Body.Close(); response.StatusCode != want[i] {
				t.Errorf("%s as %q: got %d, want %d", path, user, response.StatusCode, want[i])
			}
		}
	}
}
