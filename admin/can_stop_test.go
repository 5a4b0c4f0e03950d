package admin

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// scriptedProbes gives one result per check, and then repeats the last.
type scriptedProbes struct {
	waiting string
	results []core.StopCheck
	newest  *core.StopCheck
}

func (p *scriptedProbes) Waiting() string            { return p.waiting }
func (p *scriptedProbes) StopCheck() *core.StopCheck { return p.newest }
func (p *scriptedProbes) RequestStopCheck() {
	if p.newest = new(p.results[0]); len(p.results) > 1 {
		p.results = p.results[1:]
	}
}

func TestCanStopProbe(t *testing.T) {
	var safe, lagging, single core.StopCheck
	lagging.Partition("orders", 0, 3, 1)
	lagging.Finish()
	single.Partition("scratch", 0, 1, 0)
	single.Finish()
	// The probe needs no credentials, so it must not name the topic.
	const unsafe = `{"safe":false,"problems":["1 partition would not have a majority of replicas in sync"]}`
	for name, c := range map[string]struct {
		query   string
		results []core.StopCheck
		status  int
		body    string
	}{
		"safe":                {"", []core.StopCheck{safe}, 200, `{"safe":true,"problems":[]}`},
		"a replica lags":      {"", []core.StopCheck{lagging, safe}, 503, unsafe},
		"it catches up":       {"?wait=1h", []core.StopCheck{lagging, lagging, safe}, 200, `"safe":true`},
		"it never catches up": {"?wait=50ms", []core.StopCheck{lagging}, 503, unsafe},
		"waiting cannot help": {"?wait=1h", []core.StopCheck{single}, 503, unsafe},
		"no unit":             {"?wait=90", nil, 400, "such as 90s"},
		"standalone":          {"?wait=1h", nil, 503, "standalone"},
	} {
		health, w := NewHealth(), httptest.NewRecorder()
		if health.Serve(func() int { return 0 }); c.results != nil {
			health.Cluster = &scriptedProbes{results: c.results}
		}
		(&stopProbe{health: health}).ServeHTTP(w, httptest.NewRequest("GET", "/can-stop"+c.query, nil))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.body) {
			t.Errorf("%s: got %d %s, want %d with %q", name, w.Code, w.Body, c.status, c.body)
		}
	}
}

func TestCanStopWaitsOnlyWhileTheServiceExists(t *testing.T) {
	for name, c := range map[string]struct {
		service string
		dns     error
		status  int
	}{
		"it exists":      {"nodes.test", nil, 200},
		"it was deleted": {"nodes.test", &net.DNSError{IsNotFound: true}, 503},
		"DNS is down":    {"nodes.test", &net.DNSError{IsTimeout: true}, 200},
		"no service":     {"", &net.DNSError{IsNotFound: true}, 200},
		"another name":   {"other.test", nil, 400},
	} {
		health, w := NewHealth(), httptest.NewRecorder()
		health.Serve(func() int { return 0 })
		health.Cluster = &scriptedProbes{results: []core.StopCheck{{Problems: []string{"a node is down"}, Temporary: true}, {}}}
		probe := newStopProbe(health, "mq-0.nodes.test:9091")
		probe.lookup = func(context.Context, string) ([]string, error) { return nil, c.dns }
		probe.ServeHTTP(w, httptest.NewRequest("GET", "/can-stop?wait=1h&service="+c.service, nil))
		if w.Code != c.status {
			t.Errorf("%s: got %d %s, want %d", name, w.Code, w.Body, c.status)
		}
	}
}

func TestReadyzSaysWhatTheNodeWaitsFor(t *testing.T) {
	health, w := NewHealth(), httptest.NewRecorder()
	health.Cluster = &scriptedProbes{waiting: "a majority must be up"}
	health.serveReady(w, nil)
	if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "a majority must be up") {
		t.Errorf("got %d %s, want 503 with the reason", w.Code, w.Body)
	}
}

func TestReadyzFailsWhileADriveIsUnreadable(t *testing.T) {
	for problem, want := range map[string]int{"": http.StatusOK, "the drive is gone": http.StatusServiceUnavailable} {
		health, w := NewHealth(), httptest.NewRecorder()
		health.Serve(func() int { return 0 })
		health.WatchDrives(func() string { return problem })
		if health.serveReady(w, nil); w.Code != want || !strings.Contains(w.Body.String(), problem) {
			t.Errorf("got %d %s, want %d with the reason %q", w.Code, w.Body, want, problem)
		}
	}
}

// deadlineRecorder is a response writer that supports write deadlines.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (w *deadlineRecorder) SetWriteDeadline(at time.Time) error {
	w.deadline = at
	return nil
}

func TestCanStopExtendsItsDeadlineWhenAuthenticationIsRequired(t *testing.T) {
	w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	(&stopProbe{health: NewHealth()}).ServeHTTP(statusOnly{w}, httptest.NewRequest("GET", "/can-stop?wait=1h", nil))
	if time.Until(w.deadline) < 59*time.Minute {
		t.Errorf("the write deadline is %v, want it after the wait of an hour", w.deadline)
	}
}

func TestANodeWithAnExpiredCertificateCannotStop(t *testing.T) {
	health, w := NewHealth(), httptest.NewRecorder()
	health.CertificateExpired = func() bool { return true }
	(&stopProbe{health: health}).ServeHTTP(w, httptest.NewRequest("GET", "/can-stop", nil))
	if w.Code != 503 || !strings.Contains(w.Body.String(), "has expired") {
		t.Errorf("got %d %s, want 503 because of the certificate", w.Code, w.Body)
	}
}
