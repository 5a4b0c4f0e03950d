package processtest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// recorder is a test whose failure is recorded instead of reported.
type recorder struct {
	testing.TB
	failure  string
	cleanups []func()
}

func (r *recorder) Cleanup(f func())               { r.cleanups = append(r.cleanups, f) }
func (r *recorder) Errorf(format string, a ...any) { r.failure += fmt.Sprintf(format, a...) }
func (r *recorder) Fatalf(format string, a ...any) { r.Errorf(format, a...); runtime.Goexit() }
func (r *recorder) Fatal(a ...any)                 { r.Fatalf("%s", fmt.Sprint(a...)) }

// wantFailure runs a test, which must fail with a text, or pass if the text is empty.
func wantFailure(t *testing.T, want string, test func(testing.TB)) {
	t.Helper()
	r := &recorder{TB: t}
	var running sync.WaitGroup
	running.Go(func() { test(r) })
	running.Wait()
	for _, cleanup := range slices.Backward(r.cleanups) {
		cleanup()
	}
	if !strings.Contains(r.failure, want) || want == "" && r.failure != "" {
		t.Errorf("the test reports %q, want %q", r.failure, want)
	}
}

func TestEventuallyFailsOnTheFirstUnlistedError(t *testing.T) {
	notYet := Want(false, "not yet")
	for _, c := range []struct {
		results []error // the read succeeds after these
		failure string
	}{
		{[]error{notYet, io.EOF, fmt.Errorf("wrapped: %w", io.EOF), errors.Join(notYet, io.EOF)}, ""},
		{[]error{notYet, os.ErrClosed}, "closed"},
		{[]error{errors.Join(io.EOF, os.ErrClosed)}, "closed"},
		{[]error{fmt.Errorf("wrapped: %w", errors.Join(os.ErrClosed, notYet))}, "closed"},
		{[]error{process.Poll(t.Context(), 0, func() error { return notYet })}, "gave up"},
	} {
		wantFailure(t, c.failure, func(t testing.TB) {
			Eventually(t, func() (err error) {
				if len(c.results) > 0 {
					err, c.results = c.results[0], c.results[1:]
				}
				return err
			}, io.EOF)
		})
	}
}

// serve returns an API that sends each response once, and fails a test that asks for more.
func serve(t testing.TB, responses ...string) API {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		status, _ := strconv.Atoi(responses[0][:3])
		w.WriteHeader(status)
		_, _ = io.WriteString(w, responses[0][4:])
		responses = responses[1:]
	}))
	t.Cleanup(server.Close)
	return API{T: t, Base: server.URL}
}

func TestAwaitChecksEveryResponse(t *testing.T) {
	for first, failure := range map[string]string{
		"200 lag 5,5":   "",
		"503 no leader": "",
		"200 lag 5":     "unexpected response: 200 lag 5\n", // a partition is missing
		"200 lag 5,-1":  "unexpected response",
		"500 lag 0,0":   "unexpected response", // the right text with the wrong code
		"503 disk full": "unexpected response",
	} {
		wantFailure(t, failure, func(t testing.TB) {
			serve(t, first, "200 lag 0,0").Await("GET /", "200 lag 0,0", `200 lag \d,\d`, "503 no leader")
		})
	}
	for _, anything := range []string{"200", "200 .*", "200 .", "200 lag|"} {
		wantFailure(t, "accepts any text", func(t testing.TB) { serve(t).Await("GET /", "200 lag 0", anything) })
	}
}

func TestWritesRunOnce(t *testing.T) {
	wantFailure(t, "returns 503", func(t testing.TB) { serve(t, "503 busy", "201 ").Expect("POST /", "201") })
	wantFailure(t, "not a read", func(t testing.TB) { serve(t).Await("POST /", "201", "503 busy") })
	wantFailure(t, "not a read", func(t testing.TB) {
		Eventually(t, func() bool { return serve(t).Try("DELETE /").Code == 200 })
	})
	for _, command := range []string{"topic create list", "cluster abandon 3 --execute", "produce health",
		"consume orders -g billing", "--user ops scrub start", "cluster transfer-leader t 0", "topic delete t"} {
		wantFailure(t, "not a read", func(t testing.TB) { CLI{T: t, Program: "true"}.Await(command, "0") })
		wantFailure(t, "not a read", func(t testing.TB) {
			Eventually(t, func() bool { return CLI{T: t, Program: "true"}.Run(command) == "" })
		})
	}
	wantFailure(t, "", func(t testing.TB) { CLI{T: t, Program: "true"}.Await("--user ops group lag g", "0") })
}

func TestExitCodesAreChecked(t *testing.T) {
	shell := func(t testing.TB, script string) CLI { return CLI{t, "sh", []string{"-c", script}} }
	wantFailure(t, "returns 3 ok", func(t testing.TB) { shell(t, "echo ok; exit 3").Run("health") })
	wantFailure(t, "unexpected response: 1 ok", func(t testing.TB) { shell(t, "echo ok; exit 1").Await("health", "0 ok") })
	wantFailure(t, "killed", func(t testing.TB) { shell(t, "kill -9 $$").Try("health") })
}

func TestMetricsMustBeCompleteAndPossible(t *testing.T) {
	const shard0, shard1 = "pulsemq_shard_busy_seconds_total{shard=\"0\"} ", "pulsemq_shard_busy_seconds_total{shard=\"1\"} "
	const first = "200 " + shard0 + "2\n" + shard1 + "2\n"
	for second, failure := range map[string]string{
		first:                                    "",
		first + "up{a=b} 1\n":                    "invalid line",
		first + shard1 + "2\n":                   "duplicate",
		"200 " + shard0 + "2\n":                  "missing",
		"200 " + shard0 + "2\n" + shard1 + "1\n": "was 2, and is now 1",
		"200 up 1\n":                             "no such series",
		"503 starting":                           "503",
	} {
		wantFailure(t, failure, func(t testing.TB) {
			p := &process.Process{Admin: strings.TrimPrefix(serve(t, first, second).Base, "http://")}
			n := &Node{Node: &process.Node{Process: p}, cluster: &Cluster{t: t}}
			n.Sum("pulsemq_shard_busy_seconds_total")
			n.AwaitMetric(4, "pulsemq_shard_busy_seconds_total")
		})
	}
}

func TestNodeRestartsAndItsFailuresAreNoticed(t *testing.T) {
	Broker(t)
	wantFailure(t, "", func(t testing.TB) {
		n := Start(t, "broker.shards=2")
		n.Sum("pulsemq_shard_busy_seconds_total", `shard="1"`)
		n.Ctl.Run("topic create t --partitions 1")
		n.Ctl.Run("produce t", "a", "b")
		n.Crash()
		n.Start()
		n.Ctl.Expect("consume t", `0 \Aa\nb\n\z`)
		if strings.Contains(n.Logged(), "a topic was created") {
			t.Errorf("the log of this start has the previous one:\n%s", n.Logged())
		}
	})
	wantFailure(t, "has panicked", func(t testing.TB) {
		Must(t, os.WriteFile(NewNode(t).Log, []byte("panic: on purpose\n"), 0o600))
	})
}
