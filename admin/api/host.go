package api

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// CheckHost rejects requests unless their host is an IP address, localhost or an allowed name. This
// prevents DNS rebinding, in which a web page reaches a loopback port by making its own name
// resolve to 127.0.0.1.
func CheckHost(allowed []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := (&url.URL{Host: r.Host}).Hostname()
		is := func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), host) }
		if _, err := netip.ParseAddr(host); err != nil && host != "" && !is("localhost") &&
			!slices.ContainsFunc(allowed, is) {
			WriteProblem(w, problemf(http.StatusForbidden,
				"host %.100q is not allowed: use an IP address or localhost, "+
					"or add the name to admin.allowed-hosts", host))
			return
		}
		next.ServeHTTP(w, r)
	})
}
