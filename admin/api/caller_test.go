package api

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// withIssuer returns the administrator of a broker that also accepts an issuer's tokens.
func withIssuer(t *testing.T) (*user, *logintest.Issuer) {
	t.Parallel()
	issuer := logintest.NewIssuer()
	t.Cleanup(issuer.Close)
	file := filepath.Join(t.TempDir(), "admin")
	must(0, os.WriteFile(file, []byte("ops:"+secret), 0o600))
	return userOf(t, processtest.Start(t, "security.admin-file="+file, "oidc.issuer="+issuer.URL,
		"oidc.audience="+logintest.Audience)).as("ops", secret), issuer
}

func (u *user) bearing(token string) *user { return u.with("Authorization", "Bearer "+token) }

func TestAReceiptOutlivesItsToken(t *testing.T) {
	ops, issuer := withIssuer(t)
	ops.expect(`POST /topics {"name":"t"}`, "201")
	ops.produce("t", "a", "b")
	ops.expect(`PATCH /principals/group:workers {"grant":["consume on topic:t","join on group:g"]}`,
		"204")
	first := ops.bearing(issuer.Token("app", 10*time.Second, "workers"))
	jobs := first.lease("g", "t", 2)
	renewed := ops.bearing(issuer.Token("app", time.Hour, "workers"))
	renewed.expect(settling("g", jobs[0], "extend"), "204")

	first.await("GET /topics", "401", `200 "name":"t"`)
	first.expect(settling("g", jobs[0], "ack"), "401")
	ops.bearing(issuer.Token("other", time.Hour, "workers")).
		expect(settling("g", jobs[0], "ack"), "409")
	renewed.expect(settling("g", jobs[0], "ack"), "204")
	ops.bearing(issuer.Token("app", time.Hour, "workers", "new")).
		expect(settling("g", jobs[1], "ack"), "204")
	// A token does not inherit the groups of the principal's other tokens.
	ops.bearing(issuer.Token("app", time.Hour)).expect(`POST /groups/g/lease {"topic":"t"}`, "403")
}

// withWorkers returns an administrator, and an issuer whose group "workers" may lease jobs of topic t in group g.
func withWorkers(t *testing.T) (*user, *logintest.Issuer) {
	ops, issuer := withIssuer(t)
	ops.expect(`POST /topics {"name":"t"}`, "201")
	ops.expect(`PATCH /principals/group:workers {"grant":["consume on topic:t","join on group:g"]}`, "204")
	return ops, issuer
}

const longLease = `POST /groups/g/lease {"topic":"t","wait_seconds":30}`

func TestAWaitingLeaseFailsWhenItsTokenExpires(t *testing.T) {
	ops, issuer := withWorkers(t)
	ops.bearing(issuer.Token("app", 4*time.Second, "workers")).expect(longLease, "401")
}

func TestEveryWaitingLeaseFailsWhenItsPermissionIsRevoked(t *testing.T) {
	ops, issuer := withWorkers(t)
	worker := ops.bearing(issuer.Token("app", time.Hour, "workers"))
	const requests = 4
	statuses := make(chan int, requests)
	for range requests {
		go func() { statuses <- worker.try(longLease).Code }()
	}
	ops.produce("t", "a")
	if status := <-statuses; status != http.StatusOK {
		t.Errorf("the first request got %d, want the job", status)
	}
	ops.expect(`PATCH /principals/group:workers {"revoke":["join on group:g"]}`, "204")
	for range requests - 1 {
		if status := <-statuses; status != http.StatusForbidden {
			t.Errorf("a waiting request got %d, want 403", status)
		}
	}
}

func TestInvalidTokensAreRejected(t *testing.T) {
	ops, issuer := withIssuer(t)
	ops.bearing(strings.Repeat("x", 17_000)).expect("GET /session", "401 .*the limit is 16 KiB")
	issuer.Close()
	issuer.Rotate()
	ops.bearing(issuer.Token("app", time.Hour)).expect("GET /session", "503 .*try again")
}

// testPool returns a pool of clients of a broker, and a function that acquires a caller from it.
func testPool(t *testing.T, brokers string) (*callers, func(Login, string) (*caller, error)) {
	p := &callers{connect: func(ctx context.Context, l Login) (*pulsemq.Client, error) {
		if l.Token == "" {
			return pulsemq.Connect(ctx, brokers, pulsemq.ClientLazy())
		}
		return pulsemq.Connect(ctx, brokers, pulsemq.ClientToken(l.NewestToken))
	}}
	p.signIns.max = signInsMax
	t.Cleanup(p.close)
	return p, func(l Login, host string) (*caller, error) {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = host + ":1"
		return p.acquire(context.WithValue(t.Context(), exchange{}, exchange{r: r}), l)
	}
}

func TestOnePrincipalCannotUseUpTheClients(t *testing.T) {
	ops, issuer := withIssuer(t)
	p, acquire := testPool(t, ops.brokers)
	for range 3 {
		must(acquire(Login{Token: issuer.Token("app", time.Hour)}, "192.0.2.1"))
	}
	if len(p.open) != 1 {
		t.Errorf("three tokens of one principal use %d clients, want 1", len(p.open))
	}

	for i := range 2 * addressesMax {
		host, want := fmt.Sprint("192.0.2.", i), ""
		if i < addressesMax {
			want = host
		}
		if c := must(acquire(Login{User: "fleet"}, host)); c.address != want {
			t.Errorf("the client for %s has the address %q, want %q", host, c.address, want)
		}
	}

	var last *caller
	for i := range principalCallersMax {
		last = must(acquire(Login{User: "busy", Secret: fmt.Sprint(i)}, "192.0.2.1"))
	}
	if _, err := acquire(Login{User: "busy"}, "192.0.2.1"); !pulsemq.Retriable(err) {
		t.Errorf("beyond the principal's share: got %v, want a retriable error", err)
	}
	last.release()
	must(acquire(Login{User: "busy"}, "192.0.2.1"))

	for i := range 2 * callersMax {
		must(acquire(Login{User: fmt.Sprint("idle", i)}, "192.0.2.1")).release()
	}
	if len(p.open) != callersMax {
		t.Errorf("%d clients are open, want %d", len(p.open), callersMax)
	}
}

func TestFleetsOfWorkersDoNotFillThePool(t *testing.T) {
	t.Parallel()
	_, acquire := testPool(t, processtest.Start(t).Address)
	for service := range 100 {
		for worker := range addressesMax + 1 { // each stays in use, like a worker that holds a job
			login := Login{User: fmt.Sprint("service", service)}
			if _, err := acquire(login, fmt.Sprint("192.0.2.", worker)); err != nil {
				t.Fatalf("worker %d of %s: %v", worker, login.User, err)
			}
		}
	}
}

func TestALimitLeavesRoomForOtherPrincipals(t *testing.T) {
	l := limit{max: 4}
	var admitted []bool
	for _, principal := range []string{"a", "a", "a", "a", "b", "b"} {
		admitted = append(admitted, l.enter(principal) == nil)
	}
	l.leave("a")
	admitted = append(admitted, l.enter("a") == nil)
	if got, want := fmt.Sprint(admitted), "[true true true false true false true]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSignInsEndOnlyThePrincipalsOwnSessions(t *testing.T) {
	var s sessions
	signIn := func(name string) {
		s.begin(exchange{httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)},
			Login{User: name}, name)
	}
	signIn("ops")
	for range sessionsMax {
		signIn("app")
	}
	if want := 1 + principalSessionsMax; len(s.byCookie) != want {
		t.Errorf("there are %d sessions, want %d", len(s.byCookie), want)
	}
}
