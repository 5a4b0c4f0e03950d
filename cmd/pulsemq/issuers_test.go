package main

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
)

func TestExtraIssuersFile(t *testing.T) {
	const good = "ci: {issuer: 'https://ci.test', audience: mq, required-claims: team=7}\n"
	for text, want := range map[string]string{
		good:                              "<nil>",
		"# none yet\n":                    "<nil>",
		good + good:                       "already defined",
		good + "---\n" + good:             "only one YAML document",
		"ci:\n":                           "issuer and audience are required",
		"ci: {issuer: 'https://ci.test'}": "set oidc.audience",
		"ci: {issuer: 'http://ci.test', audience: mq}":      "must be an https:// URL",
		"ci: {issuer: 'https://first.test', audience: mq}":  "configured twice",
		"ci: {issuer: 'https://ci.test', audience: [a, b]}": "<nil>",
		"%YAML 1.2\n---\n" + good:                           "<nil>",
		"ci: {issuer: [a, b]}":                              "issuer: must be a single value",
		"ci: {console-client-id: x}":                        "must be one of issuer,",
		"C I: {issuer: 'https://ci.test', audience: mq}":    "lowercase letters",
	} {
		path, log := filepath.Join(t.TempDir(), "issuers.yaml"), slog.New(slog.DiscardHandler)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		logins := login.New(&core.Config{OIDC: core.OIDCConfig{Issuer: "https://first.test"}}, nil, log)
		if err := addExtraIssuers(logins, path, log); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
