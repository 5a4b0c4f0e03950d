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
	}{
		"ready":                 {serve: httptest.NewServer},
		"TLS":                   {serve: httptest.NewTLSServer, certFile: "broker.pem"},
		"TLS with an open port": {serve: httptest.NewServer, certFile: "broker.pem"},
		"recovering":            {serve: httptest.NewServer, failing: "/readyz", want: "/readyz returned 503"},
		"hung thread":           {serve: httptest.NewServer, failing: "/healthz", want: "the reason"},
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
			err := checkHealth(&c)
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("got the error %v, want %q", err, test.want)
			}
		})
	}
}
