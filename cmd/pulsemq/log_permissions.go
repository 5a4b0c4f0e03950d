package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
)

// permissionHandler adds the attribute "fix" to lines whose error is a denied file access. Many components
// report such errors, not all of them fatal, and they log them as text.
type permissionHandler struct {
	slog.Handler
	config *core.Config
}

func (h permissionHandler) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Key != "error" {
			continue
		}
		if text := a.Value.String(); strings.Contains(text, ": "+syscall.EACCES.Error()) && !strings.Contains(text, " tcp") {
			r = r.Clone()
			r.AddAttrs(slog.String("fix", permissionFix(h.config, text)))
		}
	}
	return h.Handler.Handle(ctx, r)
}

func (h permissionHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return permissionHandler{h.Handler.WithAttrs(attrs), h.config}
}

func (h permissionHandler) WithGroup(name string) slog.Handler {
	return permissionHandler{h.Handler.WithGroup(name), h.config}
}

// permissionFix returns the advice for an error. Most errors have a relative path, so the advice covers
// every directory that the broker writes to.
func permissionFix(c *core.Config, failure string) string {
	const advice = "the broker runs as user %d, which must be able to %s; run: %s %[1]d:%[4]d %s (for a bind mount, use the path on the host)"
	for _, s := range c.List(nil) {
		if strings.HasSuffix(s.Name, "-file") && strings.Contains(failure, " "+s.Value+":") {
			return fmt.Sprintf(advice, os.Geteuid(), "read "+s.Name, "chown", os.Getegid(), shellWord(s.Value))
		}
	}
	var dirs []string
	for _, dir := range []string{c.Storage.DataDir, c.Storage.JournalDir, c.Audit.Dir} {
		if dir != "" {
			dirs = append(dirs, shellWord(dir))
		}
	}
	if dir := c.Remote.URL; dir != "" && !strings.Contains(dir, "://") {
		dirs = append(dirs, shellWord(dir))
	}
	command, paths := "chown -R", strings.Join(dirs, " ")
	if strings.Contains(failure, "mkdir ") {
		command = "mkdir -p " + paths + " && " + command
	}
	return fmt.Sprintf(advice, os.Geteuid(), "write to its directories", command, os.Getegid(), paths)
}

// shellWord quotes a path if a shell would split or expand it.
func shellWord(path string) string {
	if !strings.ContainsAny(path, " \t\n\"'`\\$&|;<>()[]{}*?!#~") {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
