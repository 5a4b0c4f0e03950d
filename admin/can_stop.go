package admin

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// stopWaitMax bounds the wait parameter of /can-stop.
	stopWaitMax = time.Hour
	// stopWaitersMax bounds the requests that wait, because they need no authentication. Further
	// requests get the result of one check.
	stopWaitersMax = 4
	// stopCheckTimeout limits one check, and stopCheckPoll is the polling interval for its result.
	stopCheckTimeout = 3 * time.Second
	stopCheckPoll    = 20 * time.Millisecond
)

// ClusterProbes gives the health probes access to a cluster node's state; see mail.Probes.
type ClusterProbes interface {
	Waiting() string
	RequestStopCheck()
	StopCheck() *core.StopCheck
}

// stopProbe serves /can-stop, which applies the rules of pulsectl cluster can-stop to this node.
type stopProbe struct {
	health  *Health
	domain  string // the host in cluster.advertised, without its first label
	lookup  func(ctx context.Context, host string) ([]string, error)
	waiters atomic.Int32
}

func newStopProbe(health *Health, advertised string) *stopProbe {
	host, _, _ := net.SplitHostPort(advertised)
	_, domain, _ := strings.Cut(host, ".")
	// With strict errors, a failing DNS server is not mistaken for a name that doesn't exist.
	resolver := &net.Resolver{PreferGo: true, StrictErrors: true}
	return &stopProbe{health: health, domain: domain, lookup: resolver.LookupHost}
}

// stopResponse is the body of /can-stop.
type stopResponse struct {
	Safe     bool     `json:"safe"`
	Problems []string `json:"problems"`
}

// ServeHTTP responds with 200 if the node is safe to stop, and with 503 if it is not. With the wait
// parameter, it first waits up to that long for temporary problems to end. With the service
// parameter, it stops waiting when that name no longer exists.
func (p *stopProbe) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var wait time.Duration
	if query := r.URL.Query(); query.Has("wait") {
		var err error
		if wait, err = time.ParseDuration(query.Get("wait")); err != nil || wait < 0 || wait > stopWaitMax {
			http.Error(w, "invalid wait "+core.Quote(query.Get("wait"))+": must be a duration from 0s to 1h, such as 90s",
				http.StatusBadRequest)
			return
		}
	}
	service := r.URL.Query().Get("service")
	if service != "" && service != p.domain { // anonymous callers must not choose the name to look up
		http.Error(w, "invalid service "+core.Quote(service)+": must be the host in cluster.advertised without its first label",
			http.StatusBadRequest)
		return
	}
	if wait > 0 {
		defer p.waiters.Add(-1)
		if p.waiters.Add(1) > stopWaitersMax {
			wait = 0
		}
	}
	until := time.Now().Add(wait)
	_ = http.NewResponseController(w).SetWriteDeadline(until.Add(adminWriteTime))
	check := p.check(r.Context())
	for check.Temporary && time.Now().Before(until) && r.Context().Err() == nil {
		if service != "" && p.serviceDeleted(r.Context()) {
			break
		}
		check = p.check(r.Context())
	}
	problems := withoutTopics(check.Problems)
	if expired := p.health.CertificateExpired; expired != nil && expired() {
		problems = append(problems, "a certificate of this node has expired; replace it, or the node cannot return")
	}
	if len(problems) > 0 {
		writeJSON(w, http.StatusServiceUnavailable, stopResponse{false, problems})
		return
	}
	writeJSON(w, http.StatusOK, stopResponse{true, []string{}})
}

// serviceDeleted reports whether the Kubernetes Service that gives the nodes their names is gone.
// The cluster has then been uninstalled, so no other node will return.
func (p *stopProbe) serviceDeleted(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, stopCheckTimeout)
	defer cancel()
	_, err := p.lookup(ctx, p.domain)
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// withoutTopics removes the topic that core.StopCheck gives as an example. The probe needs no
// credentials, and topic names need a permission.
func withoutTopics(problems []string) (public []string) {
	for _, problem := range problems {
		problem, _, _ = strings.Cut(problem, "; the first is ")
		public = append(public, problem)
	}
	return public
}

// check asks the node for a new result.
func (p *stopProbe) check(ctx context.Context) *core.StopCheck {
	unsafe := func(problem string) *core.StopCheck { return &core.StopCheck{Problems: []string{problem}} }
	cluster := p.health.Cluster
	switch {
	case cluster == nil:
		return unsafe("this broker is standalone, so no other node can take over")
	case !p.health.Progress().Ready:
		return unsafe("the node is starting or stopping, so it cannot check the other nodes")
	}
	ctx, cancel := context.WithTimeout(ctx, stopCheckTimeout)
	defer cancel()
	before := cluster.StopCheck()
	cluster.RequestStopCheck()
	for {
		if !core.Sleep(ctx, stopCheckPoll) {
			check := unsafe("the node did not finish the check in time")
			check.Temporary = true
			return check
		}
		if check := cluster.StopCheck(); check != before {
			return check
		}
	}
}
