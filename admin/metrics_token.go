package admin

import (
	"crypto/subtle"
	"fmt"
	"net/http"
	"strings"

	"github.com/pulsemq/pulsemq/core/textfile"
)

const metricsTokenBytesMin = 20

// ReadMetricsToken reads security.metrics-token-file.
func ReadMetricsToken(path string) (string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("security.metrics-token-file: %w", err)
	}
	token := strings.TrimSpace(string(text))
	if len(token) < metricsTokenBytesMin {
		return "", fmt.Errorf("security.metrics-token-file %s: the token must have at least %d characters",
			path, metricsTokenBytesMin)
	}
	return token, nil
}

// hasMetricsToken reports whether a request is a scrape with the metrics token. A request with any
// other token is authenticated as usual, so a wrong guess is delayed and audited.
func (g *Guard) hasMetricsToken(r *http.Request) bool {
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if g.MetricsTokenFile == "" || r.URL.Path != "/metrics" || !strings.EqualFold(scheme, "Bearer") {
		return false
	}
	token, err := ReadMetricsToken(g.MetricsTokenFile)
	return err == nil && subtle.ConstantTimeCompare([]byte(token), []byte(given)) == 1
}
