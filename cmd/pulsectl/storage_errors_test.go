package main

import (
	"log/slog"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestTheBucketsErrorCannotControlTheTerminal(t *testing.T) {
	var out strings.Builder
	log := slog.New(storageErrors{slog.DiscardHandler, &session{err: newConsole(&out)}})
	log.Warn("retrying", "error", pulsemq.ErrStorageError.Errorf("denied\x1b[2J\nforged"))
	if want := `denied\x1b[2J\nforged; retrying`; !strings.Contains(out.String(), want) {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
