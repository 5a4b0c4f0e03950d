package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestADeniedFileAccessIsLoggedWithItsFix(t *testing.T) {
	owner := fmt.Sprintf("%d:%d", os.Geteuid(), os.Getegid())
	for _, c := range []struct{ setting, operation, want string }{
		{"audit.dir=auto", "openat LOCK", "chown -R OWNER /data"},
		{"storage.journal-dir=/my journal", "openat layout-1/shard-00/journal-0001.jnl", "chown -R OWNER /data '/my journal'"},
		{"audit.dir=/audit", "mkdir /audit", "mkdir -p /data /audit && chown -R OWNER /data /audit"},
		{"remote.url=/bucket", "open /bucket/a", "chown -R OWNER /data /bucket"},
		{"security.admin-file=/run/admin", "open /run/admin", "chown OWNER /run/admin"},
		{"network.port=80", "listen tcp4 127.0.0.1:80: bind", ""},
	} {
		_, lines := serveWith(t, func(_ context.Context, _ core.Config, log *slog.Logger) error {
			err := fmt.Errorf("%s: %w", c.operation, syscall.EACCES)
			log.With("shard", 0).Warn("not fatal", "error", err)
			return err
		}, "--data-dir", "/data", "--set", c.setting)
		if len(lines) != 2 {
			t.Fatalf("%s: got %v, want a warning and a failure", c.operation, lines)
		}
		want := "run: " + strings.ReplaceAll(c.want, "OWNER", owner) + " ("
		for _, line := range lines {
			if fix, has := line["fix"].(string); has != (c.want != "") || has && !strings.Contains(fix, want) {
				t.Errorf("%s: the fix is %q, want the command %q", c.operation, fix, c.want)
			}
		}
	}
}
