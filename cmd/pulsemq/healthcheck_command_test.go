package main

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestHealthcheck(t *testing.T) {
	for name, test := range map[string]struct {
		serve                   func(http.Handler) *httptest.Server
		certFile, failing, want string
		seeds                   string
		ready                   bool
	}{
		"ready":                 {serve: httptest.NewServer},
		"TLS":                   {serve: httptest.NewTLSServer, certFile: "broker.pem"},
		"TLS with an open port": {serve: httptest.NewServer, certFile: "broker.pem"},
		"recovering":            {serve: httptest.NewServer, failing: "/readyz", want: "/readyz returned 503"},
		"hung thread":           {serve: httptest.NewServer, failing: "/healthz", want: "the reason"},
		"node without peers":    {serve: httptest.NewServer, seeds: "a:1", failing: "/readyz"},
		"node with --ready":     {serve: httptest.NewServer, seeds: "a:1", ready: true, failing: "/readyz", want: "503"},
		"hung node":             {serve: httptest.NewServer, seeds: "a:1", failing: "/healthz", want: "503"},
	} {
		t.Run(name, func(t *testing.T) {
			server := test.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == test.failing {
					http.Error(w, "the reason", http.StatusServiceUnavailable)
				}
			}))
			defer server.Close()
			var c core.Config
			c.Admin.Host, c.Admin.Port = "0.0.0.0", server.Listener.Addr().(*net.TCPAddr).Port
			c.TLS.CertFile = test.certFile
			c.Cluster.Seeds = test.seeds
			err := checkHealth(&c, test.ready)
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("got the error %v, want %q", err, test.want)
			}
		})
	}
}

func TestHealthcheckRecognizesABroker(t *testing.T) {
	for line, want := range map[string]bool{
		"pulsemq": true,
		"/sbin/docker-init -- /bin/pulsemq --admin :80": true,
		"/sbin/docker-init -- pulsectl top":             false,
		"pulsectl consume pulsemq":                      false,
		"pulsemq --data-dir data doctor":                false,
		"sh start.sh /var/lib/pulsemq":                  false,
	} {
		if got := adoptBrokerFlags(newCommand(nil), strings.Fields(line)); got != want {
			t.Errorf("%q runs a broker: got %v, want %v", line, got, want)
		}
	}
}
