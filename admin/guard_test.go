package admin

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/proto"
)

type noAudit struct{}

func (noAudit) Record(core.AuditEvent) {}

func TestUnknownUserMayRetryOnAStaleNode(t *testing.T) {
	policy, _ := access.NewPolicy(nil)
	config := &core.Config{Security: core.SecurityConfig{Login: core.LoginRequired}}
	for stale, want := range map[bool]int{false: http.StatusUnauthorized, true: http.StatusServiceUnavailable} {
		guard := &Guard{Logins: login.New(config, nil, nil), Audit: noAudit{},
			Policy: func() *access.Policy { return policy }, Stale: func() bool { return stale }}
		request, response := httptest.NewRequest(http.MethodGet, "/metrics", nil), httptest.NewRecorder()
		request.SetBasicAuth("new-user", "password")
		guard.Require(proto.RightOperate, http.NotFoundHandler()).ServeHTTP(response, request)
		if response.Code != want {
			t.Errorf("stale: %v: got status %d, want %d", stale, response.Code, want)
		}
	}
}
