package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio/secure"
)

// Timeouts of the admin port. The write timeout is long because a profile runs for as long as the
// caller requests.
const (
	adminReadHeaderTime = 5 * time.Second
	adminReadTime       = 10 * time.Second
	adminWriteTime      = 2 * time.Minute
	adminIdleTime       = time.Minute
	adminHeaderBytesMax = 16 << 10
)

// Port is the admin HTTP port, which serves metrics, health checks and profiles.
type Port struct {
	log      *slog.Logger
	server   *http.Server
	listener net.Listener
	tls      *secure.Store // nil without TLS
	address  string        // as configured

	api atomic.Pointer[http.Handler] // nil until the broker serves
}

// MetricsPage writes the page in the Prometheus text format.
type MetricsPage interface {
	Write(io.Writer) error
}

// Options configures a Port.
type Options struct {
	Config  core.AdminConfig
	Metrics MetricsPage
	Health  *Health
	Log     *slog.Logger

	// Settings is the effective configuration, for tools that report how a broker was run.
	Settings []core.ConfigValue
	// Guard provides TLS and authentication. If it is nil, the port has neither.
	Guard *Guard
	// Connections limits open connections. Zero means ConnectionsMax.
	Connections int
	// Memory pays for connections. If it is nil, their memory is unlimited.
	Memory *memory.Pool
}

// New prepares the port; Start opens it.
func New(o Options) *Port {
	admin := &o.Config
	a := &Port{log: o.Log, address: net.JoinHostPort(admin.Host, strconv.Itoa(admin.Port))}
	mux := http.NewServeMux()
	a.mountWeb(mux, admin)
	mux.HandleFunc("GET /healthz", o.Health.serveAlive)
	mux.HandleFunc("GET /readyz", o.Health.serveReady)
	mux.HandleFunc("GET /version", serveVersion)
	settings := make(map[string]string)
	for _, v := range o.Settings {
		settings[v.Name] = v.Value
	}
	mux.Handle("GET /can-stop", newStopProbe(o.Health, settings["cluster.advertised"]))
	mux.HandleFunc("GET /config", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, settings)
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_ = o.Metrics.Write(w) // fails only if the scraper has disconnected
	})
	if admin.Pprof {
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
	a.server = &http.Server{
		Handler:           checkHost(admin, o.Guard.routes(mux)),
		ReadHeaderTimeout: adminReadHeaderTime,
		ReadTimeout:       adminReadTime,
		WriteTimeout:      adminWriteTime,
		IdleTimeout:       adminIdleTime,
		MaxHeaderBytes:    adminHeaderBytesMax,
		ConnState:         newConnectionLimit(cmp.Or(o.Connections, ConnectionsMax), o.Memory).note,
		ErrorLog:          slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug),
	}
	if o.Guard != nil {
		a.tls = o.Guard.TLS
	}
	return a
}

// Start opens the port and serves it.
func (a *Port) Start() error {
	l, err := net.Listen("tcp", a.address)
	if err != nil {
		return fmt.Errorf("cannot open the admin port on %s: %w; choose another address with --admin HOST:PORT (admin.host, admin.port)",
			a.address, err)
	}
	if a.tls != nil && a.tls.Optional() {
		l = secure.OptionalListener(l.(*net.TCPListener), a.tls.ServerWithOptionalCertificate())
	} else if a.tls != nil {
		l = tls.NewListener(l, a.tls.ServerWithOptionalCertificate())
	}
	a.listener = l
	go func() {
		if err := a.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			a.log.Error("the admin port has failed", "address", l.Addr().String(), "error", err)
		}
	}()
	return nil
}

// Address returns the address that the port listens on.
func (a *Port) Address() net.Addr { return a.listener.Addr() }

// Shutdown closes the port and waits for in-flight requests until ctx is done.
func (a *Port) Shutdown(ctx context.Context) error {
	if err := a.server.Shutdown(ctx); err != nil {
		return errors.Join(err, a.server.Close())
	}
	return nil
}

func serveIndex(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = fmt.Fprintf(w,
		"PulseMQ %s\n\n/console/  web console (if admin.console is on)\n/api/v1/   HTTP API, described by /api/v1/openapi.json\n/metrics   Prometheus metrics\n/healthz   liveness check\n/readyz    readiness check and startup progress\n/can-stop  whether the cluster can do without this node\n/version   build information\n/config    effective settings\n/debug/pprof/   Go profiles (if admin.pprof is on)\n",
		core.Version)
}

func serveVersion(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, map[string]string{"version": core.Version})
}
