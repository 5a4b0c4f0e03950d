package api

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// smallAPI is an API in this process with the smallest memory.limit. It is called without a socket.
type smallAPI struct {
	*API
	*testing.T
}

func newSmallAPI(t *testing.T, settings ...string) smallAPI {
	brokers := processtest.Start(t, settings...).Address
	a := New(Options{Anonymous: core.AnonymousAll, Pool: poolWith(memory.APIBodies, 16<<20),
		Connect: func(ctx context.Context, l Login) (*pulsemq.Client, error) {
			if l.User == "" {
				return pulsemq.Connect(ctx, brokers)
			}
			return pulsemq.Connect(ctx, brokers, pulsemq.ClientUser(l.User, l.Secret))
		}})
	t.Cleanup(a.Close)
	return smallAPI{a, t}
}

func newRequest(ctx context.Context, method, path, body string) *http.Request {
	r := httptest.NewRequestWithContext(ctx, method, Prefix+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	return r
}

func (a smallAPI) expect(r *http.Request, status int) string {
	a.Helper()
	w := httptest.NewRecorder()
	if a.ServeHTTP(w, r); w.Code != status {
		a.Errorf("%s %s: got %d %.200s, want %d", r.Method, r.URL.Path, w.Code, w.Body, status)
	}
	return w.Body.String()
}

// poolWith returns a large pool in which one use has a maximum.
func poolWith(use memory.Use, bytesMax int) *memory.Pool {
	plan := memory.Plan{Pool: 1 << 30, Overdraft: 16 << 20}
	plan.Budgets[use].Max = bytesMax
	return memory.NewPool(plan)
}

// exhaust takes all memory for bodies, until the returned function is called.
func (a smallAPI) exhaust() func() {
	all := a.memory.bodies.Claim("", nil)
	all.Charge(a.memory.bodies.Max())
	return all.Release
}

// setFree takes memory from the pool until it has the given amount free, or until the returned function is called.
func (a smallAPI) setFree(bytes int) func() {
	others := a.options.Pool.Shared(memory.APIReplays).Claim("", func() bool { return true })
	if !others.Reserve(a.options.Pool.Free() - bytes) {
		a.Fatalf("cannot bring the pool down to %d bytes", bytes)
	}
	return others.Release
}

// The routes come from the API's description, so a new route is tested without a change here.
func TestEveryRouteChargesItsBody(t *testing.T) {
	a := newSmallAPI(t)
	a.expect(newRequest(t.Context(), "GET", "/topics", ""), http.StatusOK)
	body := `{"messages":[{}` + strings.Repeat(",{}", 10_000) + "]}"
	release := a.exhaust()
	for _, op := range described().operations {
		if op.RequestBody == nil || op.MaxBodyBytes == loginBytesMax { // see the test of sign-ins
			continue
		}
		path := regexp.MustCompile(`{\w+}`).ReplaceAllString(strings.TrimPrefix(op.Path, Prefix), "0")
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		r := newRequest(impatient, op.Method, path, body)
		a.expect(r, http.StatusServiceUnavailable)
		if n, _ := r.Body.Read(make([]byte, 2*len(body))); n != len(body) {
			t.Errorf("%s read its body without memory", op.OperationID)
		}
		cancel()
	}
	release()

	// A dense body is decoded alone, and the estimate covers the largest other body.
	dense := a.memory.newAccount("", nil)
	must(0, dense.receiveBody(newRequest(t.Context(), "POST", "/", body)))
	if a.memory.decoding.TryLock() {
		t.Fatal("a dense body did not take the turn to decode")
	}
	dense.decoded()
	dense.release()
	for range 2 { // each returns the turn
		a.expect(newRequest(t.Context(), "POST", "/topics/t/messages", body), http.StatusUnprocessableEntity)
	}
	body = `{"messages":[{"value":"` + strings.Repeat("{", bodyBytesMax-100) + `","unknown":1}]}`
	var before, after runtime.MemStats
	r := newRequest(t.Context(), "POST", "/topics/t/messages", body)
	runtime.ReadMemStats(&before)
	a.expect(r, http.StatusUnprocessableEntity)
	runtime.ReadMemStats(&after)
	if used, cost := int(after.TotalAlloc-before.TotalAlloc), bodyCost(r.ContentLength); used > 2*cost {
		t.Errorf("a body of %d bytes allocated %d bytes, but costs %d", len(body), used, cost)
	}

	// Large responses.
	message := `{"value":"` + strings.Repeat(`\u0000`, 60_000) + `"}`
	a.expect(newRequest(t.Context(), "POST", "/topics", `{"name":"t","partitions":1}`), http.StatusCreated)
	for range 4 {
		a.expect(newRequest(t.Context(), "POST", "/topics/t/messages",
			`{"messages":[`+message+strings.Repeat(","+message, 9)+"]}"), http.StatusOK)
	}
	lease := func(status int) int {
		return strings.Count(a.expect(newRequest(t.Context(), "POST", "/groups/g/lease",
			`{"topic":"t","max":100}`), status), `"attempt":1,`)
	}
	release = a.exhaust()
	a.expect(newRequest(t.Context(), "GET", "/topics/t/messages", ""), http.StatusServiceUnavailable)
	a.expect(newRequest(t.Context(), "GET", "/topics", ""), http.StatusOK)
	lease(http.StatusServiceUnavailable)
	release()
	a.expect(newRequest(t.Context(), "GET", "/topics/t/messages", ""), http.StatusOK)
	for leased := 0; leased < 40; {
		n := lease(http.StatusOK)
		if leased += n; n == 0 || n > a.memory.bodies.Max()/(13*60_000) {
			t.Fatalf("a response has %d jobs on their first attempt, want as many as fit", n)
		}
	}
	if a.memory.bodies.Used() != 0 {
		t.Errorf("%d bytes stay charged", a.memory.bodies.Used())
	}
}

func TestADenseBodyIsChargedForWhatItAllocates(t *testing.T) {
	body := `{"messages":[{}` + strings.Repeat(",{}", 45_000) + "]}"
	a := newBudgets(poolWith(memory.APIBodies, 32<<20)).newAccount("", nil)
	must(0, a.receiveBody(newRequest(t.Context(), "POST", "/", body)))
	a.decoded()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_ = unmarshalBounded([]byte(body), new(any))
	_ = unmarshalBounded([]byte(body), new(NewMessages))
	runtime.ReadMemStats(&after)
	if used := int(after.TotalAlloc - before.TotalAlloc); used > a.body.Bytes() {
		t.Errorf("decoding allocated %d bytes, but %d were charged", used, a.body.Bytes())
	}
}

func TestReadersAndChangesAreCharged(t *testing.T) {
	a := newSmallAPI(t)
	a.expect(newRequest(t.Context(), "POST", "/topics", `{"name":"t"}`), http.StatusCreated)
	release := a.setFree(-12 << 20)
	a.expect(newRequest(t.Context(), "GET", "/topics/t/tail", ""), http.StatusServiceUnavailable)
	a.expect(newRequest(t.Context(), "GET", "/topics/t/keys", ""), http.StatusServiceUnavailable)

	// Changes can use most of the overdraft for their responses.
	verify := func(ctx context.Context, status int) {
		a.expect(newRequest(ctx, "POST", "/topics/t/verify", "{}"), status)
	}
	verify(t.Context(), http.StatusOK)
	release()
	release = a.setFree(-16 << 20)
	impatient, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	verify(impatient, http.StatusServiceUnavailable)

	// The response to a change is counted even if there is no room.
	change, op := a.memory.newAccount("", nil), operation("POST /topics", "", "")
	if err := change.chargeResponse(t.Context(), &op, 1<<20); err != nil || change.body.Bytes() != 1<<20 {
		t.Errorf("got %v, and %d bytes are charged", err, change.body.Bytes())
	}
	change.release()
	release()
	verify(t.Context(), http.StatusOK)
	if a.memory.bodies.Used() != 0 || a.memory.responses.Used() != 0 || a.tails.total != 0 || a.reads.total != 0 {
		t.Errorf("%d bytes, %d tails and %d reads are left", a.memory.bodies.Used(), a.tails.total, a.reads.total)
	}
}

func TestListsAndReplaysNeedMemoryBeforeTheyStart(t *testing.T) {
	a := newSmallAPI(t)
	a.expect(newRequest(t.Context(), "GET", "/topics", ""), http.StatusOK) // connects
	a.setFree(0)
	a.options.Pool.AddListable(64 << 20)
	a.expect(newRequest(t.Context(), "POST", "/topics", `{"name":"t"}`), http.StatusCreated)
	a.expect(newRequest(t.Context(), "POST", "/dead-letters/t/replay", `{"execute":true}`), http.StatusServiceUnavailable)

	a.expect(newRequest(t.Context(), "GET", "/topics", ""), http.StatusOK)
	release := a.setFree(-8 << 20)
	impatient, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	a.expect(newRequest(impatient, "GET", "/topics", ""), http.StatusServiceUnavailable)
	release()
	a.expect(newRequest(t.Context(), "GET", "/topics", ""), http.StatusOK)
}

func TestANewCallerNeedsMemory(t *testing.T) {
	p := callers{memory: memory.NewPool(memory.Plan{}).Budget(memory.APICallers)}
	for range 2 {
		must(p.makeRoom("user:old"))
		p.open = append(p.open, &caller{users: 1})
	}
	if _, err := p.makeRoom("user:new"); err == nil {
		t.Error("a third caller was admitted with the memory for two")
	}
}

func TestAChunkedBodyIsChargedByItsLength(t *testing.T) {
	a := newSmallAPI(t)
	chunked := func(body string) *http.Request {
		r := newRequest(t.Context(), "POST", "/topics", body)
		r.ContentLength = -1
		return r
	}
	release := a.exhaust()
	a.expect(chunked(`{"name":"small"}`), http.StatusCreated)
	release()
	large := `{"name":` + strings.Repeat(" ", 100<<10) + `"large"}`
	a.expect(chunked(large), http.StatusCreated)

	held := a.memory.newAccount("", nil)
	held.body.Reserve(bodyCost(-1))
	must(0, held.receiveBody(chunked(large)))
	if want := bodyCost(int64(len(large))); a.memory.bodies.Used() != want {
		t.Errorf("%d bytes are charged after the body was read, want %d", a.memory.bodies.Used(), want)
	}
}

func TestSignInsHaveASharePerAddress(t *testing.T) {
	a := New(Options{})
	defer a.Close()
	for range shareOf(strangersMax) {
		must(0, a.strangers.enter("127.0.0.2"))
	}
	for _, op := range described().operations {
		if op.MaxBodyBytes != loginBytesMax {
			continue
		}
		for address, status := range map[string]int{"127.0.0.2:1": http.StatusServiceUnavailable,
			"127.0.0.3:1": http.StatusUnprocessableEntity} {
			r := newRequest(t.Context(), op.Method, strings.TrimPrefix(op.Path, Prefix), "{}")
			r.RemoteAddr = address
			smallAPI{a, t}.expect(r, status)
		}
	}
}

func TestAnAdministratorGetsInWhenLimitsAreUsedUp(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "admin")
	must(0, os.WriteFile(file, []byte("ops:"+secret), 0o600))
	a := newSmallAPI(t, "security.admin-file="+file)
	as := func(user, password, method, path, body string, status int) string {
		t.Helper()
		r := newRequest(t.Context(), method, path, body)
		r.SetBasicAuth(user, password)
		return a.expect(r, status)
	}
	as("ops", secret, "POST", "/topics", `{"name":"t"}`, http.StatusCreated)
	password := strings.Split(as("ops", secret, "POST", "/users", `{"name":"app"}`, http.StatusCreated), `"`)[3]

	release := a.exhaust()
	large := `{"messages":[{"value":"` + strings.Repeat("x", 200<<10) + `"}]}`
	as("ops", secret, "POST", "/topics/t/messages", large, http.StatusOK)
	as("ops", secret, "GET", "/topics/t/messages", "", http.StatusOK)
	as("app", password, "GET", "/topics", "", http.StatusOK) // signs in
	impatient, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	r := newRequest(impatient, "POST", "/topics/t/messages", large)
	r.SetBasicAuth("app", password)
	a.expect(r, http.StatusServiceUnavailable)
	release()

	for _, l := range []*limit{&a.reads, &a.admitted} {
		for i := range l.max {
			must(0, l.enter(fmt.Sprint("user:", i)))
		}
		as("app", password, "GET", "/topics/t/messages", "", http.StatusServiceUnavailable)
		as("ops", secret, "GET", "/topics/t/messages", "", http.StatusOK)
	}

	as("ops", secret, "PUT", "/quotas/default", `{"topics":5}`, http.StatusNoContent)
	const want = `{"items":[{"principal":"default","topics":5}]}`
	if got := as("ops", secret, "GET", "/quotas", "", http.StatusOK); strings.TrimSpace(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
	as("ops", secret, "PUT", "/quotas/role:viewer", `{"topics":5}`, http.StatusUnprocessableEntity)
}

func TestResponsesEscapeControlCharacters(t *testing.T) {
	var out strings.Builder
	must(0, boundedJSON.Marshal(&out, "\u009b"))
	if got := strings.TrimSpace(out.String()); got != `"\u009b"` {
		t.Errorf("got %q, want an escape sequence", got)
	}
}

func TestSessionLimitSparesAUserWithOneSession(t *testing.T) {
	var s sessions
	signIn := func(name string) {
		s.begin(exchange{httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)},
			Login{User: name}, name)
	}
	signIn("ops")
	for i := range sessionsMax + 10 {
		signIn(fmt.Sprint("app", i%20))
	}
	for _, one := range s.byCookie {
		if one.principal == "ops" {
			return
		}
	}
	t.Error("other users' sign-ins ended a user's only session")
}

func TestTailEventsStayWithinTheirShare(t *testing.T) {
	m := newBudgets(poolWith(memory.APIBodies, 16<<20))
	large := operate.NewMessage(&pulsemq.Record{Value: make([]byte, 60_000)}, operate.ShownBytesMax)
	event := func(principal string, messages int) operate.Arrivals {
		arrived := operate.Arrivals{Items: slices.Repeat([]operate.Message{large}, messages)}
		m.newAccount(principal, nil).chargeArrivals(&arrived)
		return arrived
	}
	if got := event("a", 32); !got.Sampled || len(got.Items) == 0 || m.bodies.Used() > shareOf(m.bodies.Max()) {
		t.Errorf("got %d messages for %d bytes, want a sample", len(got.Items), m.bodies.Used())
	}
	if got := event("a", 2); !got.Sampled || len(got.Items) != 0 {
		t.Errorf("a principal got %d messages beyond its share", len(got.Items))
	}
	if got := event("b", 2); got.Sampled || len(got.Items) != 2 {
		t.Errorf("another principal got %d of 2 messages", len(got.Items))
	}
}

func TestLeasedJobsAreCharged(t *testing.T) {
	a := newSmallAPI(t)
	const leaseBytes = queueMemberBytes * 4 / 3
	a.callers.leaseMemory = poolWith(memory.APILeases, leaseBytes).Shared(memory.APILeases)
	fit := (leaseBytes - queueMemberBytes) / heldJobBytes
	a.expect(newRequest(t.Context(), "POST", "/topics", `{"name":"t","partitions":1}`), http.StatusCreated)
	a.expect(newRequest(t.Context(), "POST", "/topics/t/messages", `{"messages":[{}`+strings.Repeat(",{}", 2*fit)+"]}"), http.StatusOK)
	lease := func(group string, status int) string {
		return a.expect(newRequest(t.Context(), "POST", "/groups/"+group+"/lease", `{"topic":"t","max":1,"lease_seconds":600}`), status)
	}
	var receipt string
	for range fit {
		receipt = regexp.MustCompile(`"receipt":"[^"]+"`).FindString(lease("g", http.StatusOK))
	}
	lease("g", http.StatusServiceUnavailable)
	lease("other", http.StatusServiceUnavailable)
	a.expect(newRequest(t.Context(), "POST", "/groups/g/settle", `{"jobs":[{`+receipt+`,"outcome":"ack"}]}`), http.StatusNoContent)
	lease("g", http.StatusOK)
}
