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
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// smallAPI is an API in this process with the smallest memory.limit. It is called without a socket.
type smallAPI struct {
	*API
	*testing.T
}

func newSmallAPI(t *testing.T, settings ...string) smallAPI {
	brokers := processtest.Start(t, settings...).Address
	a := New(Options{Anonymous: core.AnonymousAll, Memory: core.MemoryBudget{Max: 16 << 20},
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

// exhaust takes all memory, until the returned function is called.
func (a smallAPI) exhaust() func() {
	all := &account{memory: &a.memory}
	all.take(a.memory.max / 2)
	all.take(a.memory.max / 2)
	return all.release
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
	dense := &account{memory: &a.memory}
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
		if leased += n; n == 0 || n > a.memory.max/(13*60_000) {
			t.Fatalf("a response has %d jobs on their first attempt, want as many as fit", n)
		}
	}
	if a.memory.total != 0 {
		t.Errorf("%d bytes stay charged", a.memory.total)
	}
}

func TestADenseBodyIsChargedForWhatItAllocates(t *testing.T) {
	body := `{"messages":[{}` + strings.Repeat(",{}", 45_000) + "]}"
	a := &account{memory: &memory{max: 32 << 20, byPrincipal: map[string]int{}}}
	must(0, a.receiveBody(newRequest(t.Context(), "POST", "/", body)))
	a.decoded()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_ = unmarshalBounded([]byte(body), new(any))
	_ = unmarshalBounded([]byte(body), new(NewMessages))
	runtime.ReadMemStats(&after)
	if used := int(after.TotalAlloc - before.TotalAlloc); used > a.bytes {
		t.Errorf("decoding allocated %d bytes, but %d were charged", used, a.bytes)
	}
}

func TestReadersAndChangesAreCharged(t *testing.T) {
	a := newSmallAPI(t)
	a.expect(newRequest(t.Context(), "POST", "/topics", `{"name":"t"}`), http.StatusCreated)
	release := a.exhaust()
	a.expect(newRequest(t.Context(), "GET", "/topics/t/tail", ""), http.StatusServiceUnavailable)
	a.expect(newRequest(t.Context(), "GET", "/topics/t/keys", ""), http.StatusServiceUnavailable)

	// Only a few changes can be in progress without memory for their responses.
	verify := func(ctx context.Context, status int) {
		a.expect(newRequest(ctx, "POST", "/topics/t/verify", "{}"), status)
	}
	verify(t.Context(), http.StatusOK)
	for range freeChangesMax {
		must(0, a.changes.enter(""))
	}
	impatient, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	verify(impatient, http.StatusServiceUnavailable)

	// The response to a change is counted even if there is no room.
	change, op := &account{memory: &a.memory}, operation("POST /topics", "", "")
	if err := change.chargeResponse(t.Context(), &op, 1<<20); err != nil || change.bytes != 1<<20 {
		t.Errorf("got %v, and %d bytes are charged", err, change.bytes)
	}
	change.release()
	release()
	verify(t.Context(), http.StatusOK)
	if a.memory.total != 0 || a.tails.total != 0 || a.reads.total != 0 {
		t.Errorf("%d bytes, %d tails and %d reads are left", a.memory.total, a.tails.total, a.reads.total)
	}
}

func TestListsAndReplaysNeedMemoryBeforeTheyStart(t *testing.T) {
	a := newSmallAPI(t)
	a.options.Pool = core.NewMemoryPool(0)
	a.options.Pool.AddListable(64 << 20)
	a.expect(newRequest(t.Context(), "POST", "/topics", `{"name":"t"}`), http.StatusCreated)
	a.expect(newRequest(t.Context(), "POST", "/dead-letters/t/replay", `{"execute":true}`), http.StatusServiceUnavailable)

	release := a.exhaust()
	a.expect(newRequest(t.Context(), "GET", "/topics", ""), http.StatusOK)
	for range freeListsMax {
		must(0, a.lists.enter(""))
	}
	impatient, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	a.expect(newRequest(impatient, "GET", "/topics", ""), http.StatusServiceUnavailable)
	release()
	a.expect(newRequest(t.Context(), "GET", "/topics", ""), http.StatusOK)
}

func TestANewCallerNeedsMemory(t *testing.T) {
	p := callers{loan: core.NewMemoryPool(0).Loan(callerBytes), open: []*caller{{users: 1}}}
	if _, err := p.makeRoom("user:new"); err == nil {
		t.Error("a second caller was admitted with the memory for one")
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

	held := &account{memory: &a.memory}
	held.take(bodyCost(-1))
	must(0, held.receiveBody(chunked(large)))
	if want := bodyCost(int64(len(large))); a.memory.total != want {
		t.Errorf("%d bytes are charged after the body was read, want %d", a.memory.total, want)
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

func TestAFullTableOfSessionsEndsOneOfTheBusiestPrincipal(t *testing.T) {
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
	m := &memory{max: 16 << 20, byPrincipal: map[string]int{}}
	large := operate.NewMessage(&pulsemq.Record{Value: make([]byte, 60_000)}, operate.ShownBytesMax)
	event := func(principal string, messages int) operate.Arrivals {
		arrived := operate.Arrivals{Items: slices.Repeat([]operate.Message{large}, messages)}
		(&account{memory: m, principal: principal}).chargeArrivals(&arrived)
		return arrived
	}
	if got := event("a", 32); !got.Sampled || len(got.Items) == 0 || m.total > shareOf(m.max) {
		t.Errorf("got %d messages for %d bytes, want a sample", len(got.Items), m.total)
	}
	if got := event("a", 2); !got.Sampled || len(got.Items) != 0 {
		t.Errorf("a principal got %d messages beyond its share", len(got.Items))
	}
	if got := event("b", 2); got.Sampled || len(got.Items) != 2 {
		t.Errorf("another principal got %d of 2 messages", len(got.Items))
	}
}

func TestAPrincipalKeepsAShareWhenThePoolIsEmpty(t *testing.T) {
	m := &memory{max: 100, loan: core.NewMemoryPool(0).Loan(0), byPrincipal: map[string]int{}}
	a, b := &account{memory: m, principal: "a"}, &account{memory: m, principal: "b"}
	if a.take(25) != nil || a.take(1) == nil || b.take(25) != nil {
		t.Errorf("the principals have %v, want a quarter of the budget each", m.byPrincipal)
	}
}

func TestAnAdministratorKeepsItsShareWhenTheBudgetIsFull(t *testing.T) {
	m := &memory{max: 100, loan: core.NewMemoryPool(100).Loan(0), byPrincipal: map[string]int{}}
	a, b := &account{memory: m, principal: "a"}, &account{memory: m, principal: "b"}
	ops := &account{memory: m, principal: "ops", administrator: true}
	if a.take(75) != nil || b.take(25) != nil || b.take(1) == nil {
		t.Fatalf("the users have %v, want the whole budget", m.byPrincipal)
	}
	if ops.take(1000) != nil || ops.take(1) == nil || ops.bytes != shareOf(m.max) {
		t.Errorf("the administrator has %d bytes, want its share", ops.bytes)
	}
	if ops.release(); m.total != m.max {
		t.Errorf("%d bytes are charged after the release, want %d", m.total, m.max)
	}
}

func TestLeasedJobsAreCharged(t *testing.T) {
	a := newSmallAPI(t)
	leases := a.callers.leaseMemory
	leases.max = queueMemberBytes * 4 / 3
	fit := (leases.max - queueMemberBytes) / heldJobBytes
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
