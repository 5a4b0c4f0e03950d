package admin

import (
	"net"
	"net/http"
	"strings"

	"github.com/pulsemq/pulsemq/admin/api"
	"github.com/pulsemq/pulsemq/admin/console"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// mountWeb mounts the console and the API. Neither needs a guard: the console is static files, and
// the API authenticates each caller with the broker.
func (a *Port) mountWeb(mux *http.ServeMux, admin *core.AdminConfig) {
	if admin.Console {
		mux.Handle("GET "+console.Path, console.Handler())
	}
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		if fromBrowser(r) {
			w.Header().Set("Location", "."+console.Path)
			w.WriteHeader(http.StatusFound)
			return
		}
		serveIndex(w, r)
	})
	mux.HandleFunc(api.Prefix+"/", func(w http.ResponseWriter, r *http.Request) {
		if handler := a.api.Load(); handler != nil {
			(*handler).ServeHTTP(w, r)
			return
		}
		api.WriteProblem(w,
			proto.CodePartitionUnavailable.Errorf("the broker is starting; /readyz shows its progress"))
	})
}

func fromBrowser(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "text/html")
}

// ServeAPI is called once the broker serves clients.
func (a *Port) ServeAPI(handler http.Handler) { a.api.Store(&handler) }

// OnLoopback reports whether the port is reachable only from this machine.
func (a *Port) OnLoopback() bool {
	return a.listener != nil && a.listener.Addr().(*net.TCPAddr).IP.IsLoopback()
}

// checkHost restricts the API to the allowed host names. Other endpoints are exempt, because
// Prometheus, probes and proxies have always used names that the broker doesn't know.
func checkHost(admin *core.AdminConfig, pages http.Handler) http.Handler {
	checked := api.CheckHost(append(strings.Split(admin.AllowedHosts, ","), admin.Host), pages)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, api.Prefix) {
			checked.ServeHTTP(w, r)
		} else {
			pages.ServeHTTP(w, r)
		}
	})
}
