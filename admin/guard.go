package admin

import (
	"crypto/sha256"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin/api"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// provedTime is how long verified credentials are cached. Every request still checks that the
	// user and password remain valid.
	provedTime = time.Minute
	provedMax  = 1024
	// checksPerHostMax limits concurrent credential checks per address. A failed check takes
	// login.FailureDelay, which limits the rate of guessing.
	checksPerHostMax = 4
)

// Guard authenticates and authorizes admin port requests against the cluster's users and
// permissions. A nil Guard allows every request.
type Guard struct {
	Logins *login.Authenticator
	TLS    *secure.Store // nil if the port does not use TLS
	Audit  core.Auditor
	// Policy returns nil until the metadata has been recovered.
	Policy func() *access.Policy
	// Stale reports whether Policy may be out of date. It may be nil.
	Stale func() bool
	// MetricsTokenFile is security.metrics-token-file.
	MetricsTokenFile string
	// OpenMetrics leaves /metrics, /version and the details of health checks open to everyone.
	OpenMetrics bool

	mu       sync.Mutex
	proved   map[[sha256.Size]byte]*access.Identity // by Authorization header
	provedAt time.Time
	checking map[string]int // by host
}

var (
	errNoCredentials = errors.New("authentication required: use HTTP Basic, a Bearer token or a client certificate")
	errChecksFull    = errors.New("too many authentication attempts from this address are in progress; try again shortly")
	errLoginFailed   = errors.New("wrong user name or password, or invalid token; the broker's audit log has the reason")
)

// Required reports whether callers must authenticate. During startup, it returns true unless
// authentication is known to be off.
func (g *Guard) Required() bool { return g != nil && g.Logins.Required(g.Policy()) }

// checks reports whether a request is authenticated. Where that is optional, it depends on whether the
// request has credentials.
func (g *Guard) checks(r *http.Request) bool {
	given := r.Header.Get("Authorization") != "" || r.TLS != nil && len(r.TLS.VerifiedChains) > 0
	return g.Required() || g != nil && given && g.Logins.Enabled(g.Policy())
}

// Require restricts a route to callers with the given cluster permission.
func (g *Guard) Require(permission proto.Right, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		admit := g.admitAnonymous
		if g.checks(r) {
			admit = g.admit
		}
		if admit(w, r, permission) {
			next.ServeHTTP(w, r)
		}
	})
}

// admitAnonymous is like admit, for a request that need not authenticate. Only a deny ACL can reject it.
func (g *Guard) admitAnonymous(w http.ResponseWriter, r *http.Request, permission proto.Right) bool {
	if g == nil {
		return true
	}
	policy, id := g.Policy(), access.Identity{Name: access.Anonymous}
	if policy == nil || !permissionsOf(r, policy, id).Denies(proto.ResourceCluster, "", permission) {
		return true
	}
	g.deny(w, r, &id, permission)
	return false
}

func (g *Guard) deny(w http.ResponseWriter, r *http.Request, id *access.Identity, permission proto.Right) {
	g.record(r, id, core.AuditAccess, core.AuditDenied, permission.String())
	http.Error(w, id.Name+" does not have the "+permission.String()+" permission on the cluster",
		http.StatusForbidden)
}

// admit reports whether the request is allowed. If not, it has already sent the response.
func (g *Guard) admit(w http.ResponseWriter, r *http.Request, permission proto.Right) bool {
	policy := g.Policy()
	if policy == nil {
		http.Error(w, "the broker is starting and cannot authenticate users yet",
			http.StatusServiceUnavailable)
		return false
	}
	id, err := g.identify(r, policy)
	switch {
	case err == errChecksFull:
		http.Error(w, err.Error(), http.StatusTooManyRequests)
	case err == login.ErrUnavailable || err == login.ErrStale:
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil:
		w.Header().Set("WWW-Authenticate", `Basic realm="PulseMQ"`)
		http.Error(w, err.Error(), http.StatusUnauthorized)
	case !permissionsOf(r, policy, *id).On(proto.ResourceCluster, "").Has(permission):
		g.deny(w, r, id, permission)
	default:
		if permission != proto.RightOperate { // scrapes would fill the log
			g.record(r, id, core.AuditAccess, core.AuditOK, permission.String())
		}
		return true
	}
	return false
}

func permissionsOf(r *http.Request, policy *access.Policy, id access.Identity) *access.Permissions {
	id.Host = access.HostOf(r.RemoteAddr)
	return policy.Permissions(&id)
}

func (g *Guard) identify(r *http.Request, policy *access.Policy) (*access.Identity, error) {
	header := r.Header.Get("Authorization")
	if header == "" {
		return g.certificate(r, policy)
	}
	key := sha256.Sum256([]byte(header))
	if id := g.recall(key); id != nil && policy.InvalidReason(id, time.Now()) == "" {
		return id, nil
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	defer g.count(host, -1)
	if g.count(host, 1) > checksPerHostMax {
		return nil, errChecksFull
	}
	_, data, _ := strings.Cut(header, " ")
	exchange, began := g.Logins.Begin(proto.MechanismBearer), time.Now()
	if name, secret, basic := r.BasicAuth(); basic {
		exchange, data = g.Logins.BeginBasic(), "\x00"+name+"\x00"+secret
	}
	_, id, err := exchange.Step(policy, []byte(data))
	if err != nil {
		g.record(r, &access.Identity{Name: exchange.Claimed}, core.AuditLogin, core.AuditDenied,
			err.Error())
		time.Sleep(login.FailureDelay - time.Since(began))
		if errors.Is(err, login.ErrUnavailable) {
			return nil, login.ErrUnavailable
		}
		if g.Stale != nil && g.Stale() {
			return nil, login.ErrStale
		}
		return nil, errLoginFailed
	}
	g.record(r, id, core.AuditLogin, core.AuditOK, "")
	g.mu.Lock()
	defer g.mu.Unlock()
	g.proved[key] = id
	return id, nil
}

// Certificate returns the API login for a request's client certificate. It returns the zero Login
// if there is no certificate, or if authentication is off and no certificate is required.
func (g *Guard) Certificate(r *http.Request) (api.Login, error) {
	if g == nil || !g.checks(r) && !g.TLS.Mutual() {
		return api.Login{}, nil
	}
	id, err := g.certificate(r, g.Policy())
	if err == errNoCredentials {
		return api.Login{}, nil
	}
	if err != nil {
		return api.Login{}, proto.CodeUnauthenticated.Errorf("%v", err)
	}
	login := api.Login{User: id.Name}
	for _, c := range r.TLS.VerifiedChains[0] {
		login.Chain += string(c.Raw)
	}
	return login, nil
}

// certificate runs on every request, because a connection can outlive a revocation.
func (g *Guard) certificate(r *http.Request, policy *access.Policy) (*access.Identity, error) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return nil, errNoCredentials
	}
	id, err := g.TLS.Current().Identity(r.TLS.VerifiedChains)
	if err != nil {
		g.record(r, &access.Identity{}, core.AuditLogin, core.AuditDenied, err.Error())
		return nil, errLoginFailed
	}
	if why := policy.InvalidReason(id, time.Now()); why != "" {
		g.record(r, id, core.AuditLogin, core.AuditDenied, why)
		return nil, errLoginFailed
	}
	return id, nil
}

func (g *Guard) recall(key [sha256.Size]byte) *access.Identity {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.provedAt) > provedTime || len(g.proved) >= provedMax {
		g.proved, g.provedAt = make(map[[sha256.Size]byte]*access.Identity), time.Now()
	}
	return g.proved[key]
}

// count adjusts and returns the number of in-flight checks for a host.
func (g *Guard) count(host string, by int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.checking == nil {
		g.checking = make(map[string]int)
	}
	if g.checking[host] += by; g.checking[host] == 0 {
		delete(g.checking, host)
	}
	return g.checking[host]
}

func (g *Guard) record(r *http.Request, id *access.Identity, event, outcome, detail string) {
	g.Audit.Record(core.AuditEvent{Event: event, Outcome: outcome, Principal: id.Name, Via: id.Via,
		Remote: r.RemoteAddr, Object: "http:" + r.URL.Path, Detail: detail})
}

// routes guards the whole port. Routes not listed here require the operate permission.
func (g *Guard) routes(next http.Handler) http.Handler {
	if g == nil {
		return next
	}
	mux := http.NewServeMux()
	mux.Handle("/", g.Require(proto.RightOperate, next))
	mux.Handle("/debug/", g.Require(proto.RightSecure, next)) // profiles show memory
	// These routes call the broker with the caller's credentials, so the broker authorizes them.
	mux.Handle("/api/", next)
	mux.Handle("/console/", next)
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) {
		if fromBrowser(r) { // a browser is only redirected to the console
			next.ServeHTTP(w, r)
		} else {
			g.Require(proto.RightOperate, next).ServeHTTP(w, r)
		}
	})
	probe := func(w http.ResponseWriter, r *http.Request) {
		if g.Required() || g.lacksCertificate(r) {
			w = statusOnly{w}
		}
		next.ServeHTTP(w, r)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isProbe := r.URL.Path == "/healthz" || r.URL.Path == "/readyz" || r.URL.Path == "/can-stop"
		switch {
		case g.OpenMetrics && (isProbe || r.URL.Path == "/metrics" || r.URL.Path == "/version" || r.URL.Path == "/"):
			next.ServeHTTP(w, r)
		case isProbe:
			probe(w, r)
		case g.lacksCertificate(r):
			http.Error(w, "this broker requires a client certificate", http.StatusUnauthorized)
		case g.hasMetricsToken(r):
			next.ServeHTTP(w, r)
		default:
			mux.ServeHTTP(w, r)
		}
	})
}

// lacksCertificate enforces mutual TLS. The admin port's handshake does not, because health probes
// have no certificate.
func (g *Guard) lacksCertificate(r *http.Request) bool {
	return g.TLS.Mutual() && (r.TLS == nil || len(r.TLS.VerifiedChains) == 0)
}

// statusOnly responds to a probe with the status code and no details.
type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Write(p []byte) (int, error) { return len(p), nil }

// Unwrap lets /can-stop extend its write deadline through an http.ResponseController.
func (s statusOnly) Unwrap() http.ResponseWriter { return s.ResponseWriter }
