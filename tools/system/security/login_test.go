package security

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestEachAuthenticationMethodProducesAndConsumes(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.user("app")
	value := make([]byte, 900<<10)
	rand.Read(value)
	for kind, login := range map[string]pulsemq.ClientOption{
		"user":  pulsemq.ClientUser("app", secret),
		"cert":  s.certificate("app", year),
		"group": pulsemq.ClientToken(constant(s.issuer.Token("app", time.Hour, "app"))),
	} {
		s.topic(kind)
		s.change(proto.AccessOpGrant, kind+":app", "produce on topic:"+kind,
			"consume on topic:"+kind)
		client := s.client(login)
		check(s.send(client, kind, value))
		consumer := must(client.NewConsumer())
		check(consumer.AssignTopic(s.ctx, kind, pulsemq.StartEarliest()))
		if !bytes.Equal(must(consumer.Poll(s.ctx))[0].Value, value) {
			t.Errorf("%s reads other bytes", kind)
		}
		// The three are called the same, and share nothing.
		if own := must(client.Admin().DescribeAccess(s.ctx)).Principals; len(own) != 1 ||
			own[0].Name != kind+":app" {
			t.Errorf("%s is %v", kind, own)
		}
	}
}

func TestFailedLoginsLookAlike(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	l := s.user("off")
	check(s.ops.Admin().AlterAccess(s.ctx,
		proto.AccessChange{Op: proto.AccessOpDisable, Principal: "user:off"}))
	s.awaitEnd(l, "is disabled")
	responses := map[string]bool{}
	for _, login := range []pulsemq.ClientOption{pulsemq.ClientUser("ops", "wrong"),
		pulsemq.ClientUser("unknown", secret), pulsemq.ClientUser("off", secret),
		pulsemq.ClientToken(constant("a.b.c")),
		pulsemq.ClientToken(constant(s.issuer.Token("app", -time.Minute)))} {
		_, err := s.connect(login)
		if !errors.Is(err, pulsemq.ErrUnauthenticated) || pulsemq.Retriable(err) {
			t.Fatal(err)
		}
		// The client words its error after the credentials that it sent, so compare the broker's.
		rejection, _ := errors.AsType[*proto.Error](err)
		responses[rejection.Text] = true
	}
	if len(responses) != 1 {
		t.Error(responses)
	}

	l = s.dial(s.tls(), nil)
	if l.Hello().BrokerVersion != "" {
		t.Error("a stranger is told the release")
	}
	for range 3 {
		s.ask(l, &proto.AuthRequest{Mechanism: proto.MechanismBearer})
	}
	if l.Call(s.ctx, &proto.PingRequest{}, &proto.PingResponse{}) == nil {
		t.Error("a connection outlives three failures")
	}
	if _, code := s.ask(s.dial(s.tls(), nil), &proto.AuthRequest{Mechanism: proto.MechanismBearer,
		Data: bytes.Repeat([]byte("."), 20<<10)}); code != proto.CodeFrameTooLarge {
		t.Error("a giant token:", code)
	}
}

// Only a client that proves its credentials may learn that its principal exists and is disabled.
func TestARejectionSaysWhetherWaitingCanHelp(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.user("off")
	s.user("rotated")
	check(s.ops.Admin().RotateSecret(s.ctx, "rotated", pulsemq.NewSecret(), 0))
	check(s.ops.Admin().AlterAccess(s.ctx, proto.AccessChange{Op: proto.AccessOpDisable, Principal: "user:off"},
		proto.AccessChange{Op: proto.AccessOpDisable, Principal: "token:off"}))
	token := func(name string, life time.Duration) pulsemq.ClientOption {
		return pulsemq.ClientToken(constant(s.issuer.Token(name, life)))
	}
	for name, c := range map[string]struct {
		login    pulsemq.ClientOption
		disabled bool // otherwise the credentials are invalid
	}{
		"a wrong password":                 {pulsemq.ClientUser("ops", "wrong"), false},
		"an unknown user":                  {pulsemq.ClientUser("unknown", secret), false},
		"a rotated password":               {pulsemq.ClientUser("rotated", secret), false},
		"a disabled user's wrong password": {pulsemq.ClientUser("off", "wrong"), false},
		"a disabled user":                  {pulsemq.ClientUser("off", secret), true},
		"an expired token":                 {token("app", -time.Minute), false},
		"a disabled name's expired token":  {token("off", -time.Minute), false},
		"a disabled name's token":          {token("off", time.Hour), true},
	} {
		_, err := s.connect(c.login)
		if got, _ := errors.AsType[*proto.Error](err); got == nil || got.PrincipalDisabled != c.disabled || got.CredentialsInvalid == c.disabled {
			t.Errorf("%s: got %#v, want disabled=%v and invalid=%v", name, got, c.disabled, !c.disabled)
		}
	}

	var users []string
	processtest.Eventually(t, func() bool {
		var status report.Status
		check(json.Unmarshal(must(s.ops.Admin().DescribeBroker(s.ctx, 1, report.OfStatus, nil)), &status))
		users = nil
		for _, r := range status.RejectedLogins {
			users = append(users, r.User)
		}
		slices.Sort(users)
		users = slices.Compact(users) // each reactor has its own list
		return len(users) >= 6
	})
	if !slices.Equal(users, []string{"", "token:app", "token:off", "user:off", "user:ops", "user:rotated"}) {
		t.Errorf("the status lists rejected logins of %q, want each known principal, and no unknown name", users)
	}
}

func TestLoginsExpire(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	// The renewed token would end first.
	const life = 8 * time.Second
	renewed := s.dial(s.tls(), sasl.Token(constant(s.issuer.Token("app", life))))
	renew := func(subject string) proto.Code {
		_, code := s.ask(renewed, &proto.AuthRequest{Mechanism: proto.MechanismBearer,
			Data: []byte(s.issuer.Token(subject, time.Hour))})
		return code
	}
	renew("app")
	expiring := s.dial(s.tls(), sasl.Token(constant(s.issuer.Token("other", life))))

	deleted, rotated := s.user("deleted"), s.user("rotated")
	check(s.ops.Admin().AlterAccess(s.ctx,
		proto.AccessChange{Op: proto.AccessOpDelete, Principal: "user:deleted"}))
	s.awaitEnd(deleted, "was deleted")
	check(s.ops.Admin().RotateSecret(s.ctx, "rotated", pulsemq.NewSecret(), time.Second))
	s.awaitEnd(rotated, "the password was changed")
	s.awaitEnd(expiring, "the token has expired")
	if code := renew("other"); code != proto.CodeUnauthenticated {
		t.Error("a connection becomes another principal:", code)
	}
}

func (s *fixture) audit() string {
	return string(must(os.ReadFile(filepath.Join(s.Data, "audit/audit-00000001.jsonl"))))
}

// get asks the operators' port as a user, with a token, or with the certificates of some names.
func (s *fixture) get(path, user, secret string, certificates ...string) (int, string) {
	return s.do(must(http.NewRequestWithContext(s.ctx, "GET", "https://"+s.Admin+path, nil)), user, secret, certificates...)
}

// do sends an HTTP request with a password, a token or certificates.
func (s *fixture) do(request *http.Request, user, secret string, certificates ...string) (int, string) {
	if user != "" {
		request.SetBasicAuth(user, secret)
	} else if secret != "" {
		request.Header.Set("Authorization", "Bearer "+secret)
	}
	transport := http.Transport{TLSClientConfig: s.tls(certificates...), DisableKeepAlives: true}
	response := must(transport.RoundTrip(request))
	defer response.Body.Close()
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}

func TestAdminPortHasTheSameUsers(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("security.admin-port=protected", "admin.pprof=true")
	s.user("none")
	s.user("viewer", "operate on cluster")
	s.change(proto.AccessOpGrant, "cert:viewer", "operate on cluster")
	s.change(proto.AccessOpGrant, "token:viewer", "operate on cluster")
	want := func(status int, path, user, secret string, certificates ...string) {
		t.Helper()
		if got, body := s.get(path, user, secret, certificates...); got != status {
			t.Errorf("%s: %d, want %d: %.200s", path, got, status, body)
		}
	}
	for path, viewer := range map[string]int{"/metrics": 200, "/config": 200, "/version": 200,
		"/debug/pprof/cmdline": 403} {
		want(401, path, "", "")
		want(403, path, "none", secret)
		want(403, path, "", "", "none")
		want(viewer, path, "viewer", secret)
		want(viewer, path, "", s.issuer.Token("viewer", time.Hour))
		want(viewer, path, "", "", "viewer")
		want(200, path, "ops", secret)
	}
	want(401, "/metrics", "viewer", "wrong")
	check(s.ops.Admin().RotateSecret(s.ctx, "viewer", pulsemq.NewSecret(), 0))
	want(401, "/metrics", "viewer", secret) // although it was proved a moment ago
	for _, path := range []string{"/healthz", "/readyz"} {
		if status, body := s.get(path, "", ""); status != 200 || body != "" {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
}

// Known secrets and records go through a broker, also in the wrong places, and are searched for.
func TestAuditLogsEventsButNoSecrets(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("security.admin-port=protected", "log.level=debug")
	const payload = "canary-payload"
	token := s.issuer.Token(`a"b\n`, time.Hour)
	s.topic("orders")
	check(s.send(s.ops, "orders", []byte(payload)))
	s.client(pulsemq.ClientToken(constant(token)))
	s.ask(s.user("app"), &proto.DescribeTopicRequest{Name: "x\n{\"event\":\"forged\"}\x1b"})
	_, swapped := s.connect(pulsemq.ClientUser(secret, "ops"))
	_, asToken := s.connect(pulsemq.ClientToken(constant(secret)))
	_, asName := s.ops.Admin().CreateUser(s.ctx, secret, secret)
	s.get("/metrics", secret, token)
	_, metrics := s.get("/metrics", "ops", secret)
	_, config := s.get("/config", "ops", secret)
	s.Stop()

	said := errors.Join(swapped, asToken, asName).Error() + metrics + config + s.audit() +
		string(must(os.ReadFile(s.Node.Log)))
	if strings.Contains(said, payload) {
		t.Error("a record is told")
	}
	check(filepath.WalkDir(s.Data, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			said += string(bytes.TrimRight(must(os.ReadFile(path)), "\x00"))
		}
		return err
	}))
	if strings.Contains(said, secret) || strings.Contains(said, token[len(token)-40:]) {
		t.Error("a secret is told or stored")
	}
	var events []string
	for text := range strings.Lines(s.audit()) {
		var e struct {
			Seq                               int
			Event, Outcome, Principal, Object string
		}
		check(json.Unmarshal([]byte(text), &e))
		events = append(events, strings.Join([]string{e.Event, e.Outcome, e.Principal, e.Object},
			" "))
		if e.Seq != len(events) {
			t.Fatalf("line %d is %s", len(events), text)
		}
	}
	for _, want := range []string{"start ok", "policy ok local:", "login ok user:ops",
		"login denied",
		"change ok user:ops topic:orders", "access ok user:ops topic:orders",
		"policy ok user:ops user:app", "access denied user:app topic:x\n", `token:a"b\n`} {
		s.says(events, want)
	}
}

func TestQuotasDelayAndLoseNothing(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("t")
	s.user("app", "produce on topic:t", "consume on topic:t")
	check(s.ops.Admin().AlterAccess(s.ctx, proto.AccessChange{Op: proto.AccessOpSetQuota,
		Principal: "user:app", Quota: &pulsemq.Quota{ProduceBytes: 100_000, FetchBytes: 100_000}}))
	client := s.client(pulsemq.ClientUser("app", secret))
	sizes, began := []int{150_000, 10}, time.Now()
	for _, size := range sizes {
		check(s.send(client, "t", make([]byte, size)))
	}
	consumer := must(client.NewConsumer())
	check(consumer.AssignTopic(s.ctx, "t", pulsemq.StartEarliest()))
	for read := 0; read < len(sizes); {
		read += len(must(consumer.Poll(s.ctx)))
	}
	// Half a second in each direction; a slow machine only adds to it.
	if took := time.Since(began); took < time.Second {
		t.Error("it took only", took)
	}
}

func TestSocketInADeepDirectory(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	s.Data = filepath.Join(s.dir, strings.Repeat("deep", 30), "data")
	check(os.Mkdir(filepath.Dir(s.Data), 0o700))
	s.start() // the administrator is made through the socket
	for _, name := range []string{s.Data, s.Data + "/admin.sock"} {
		if mode := must(os.Stat(name)).Mode(); mode&0o077 != 0 {
			t.Errorf("%s has the mode %v", name, mode)
		}
	}
}

func TestAdminFileDoesNotUndoADisable(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	owner := must(pulsemq.Connect(s.ctx, "unix:"+filepath.Join(s.Data, "admin.sock")))
	defer owner.Close()
	check(owner.Admin().AlterAccess(s.ctx,
		proto.AccessChange{Op: proto.AccessOpDisable, Principal: "user:ops"}))
	s.Crash()
	s.Start()
	_, err := s.connect(pulsemq.ClientUser("ops", secret))
	s.says(err, "the user is disabled")
	s.says(s.Said(), "there is no administrator")
}
