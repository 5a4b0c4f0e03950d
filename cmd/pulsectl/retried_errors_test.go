package main

import (
	"log/slog"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestTheBucketsErrorCannotControlTheTerminal(t *testing.T) {
	var out strings.Builder
	log := slog.New(retriedErrors{slog.DiscardHandler, &session{err: newConsole(&out)}})
	log.Warn("retrying", "error", pulsemq.ErrStorageError.Errorf("denied\x1b[2J\nforged"))
	if want := `denied\x1b[2J\nforged; retrying`; !strings.Contains(out.String(), want) {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestRejectedCredentialsArePrintedOnlyWhileTheyAreRetried(t *testing.T) {
	var out strings.Builder
	log := slog.New(retriedErrors{slog.DiscardHandler, &session{err: newConsole(&out)}})
	log.Warn("pulsemq: consuming failed; still trying", "error", pulsemq.ErrUnauthenticated.Errorf("expired"))
	log.Warn("pulsemq: a partition has stopped", "error", pulsemq.ErrUnauthenticated.Errorf("final"))
	if got := out.String(); !strings.Contains(got, "expired") || strings.Contains(got, "final") {
		t.Errorf("got %q, want only the error that is retried", got)
	}
}

func TestALostMembershipOrLeaseIsPrinted(t *testing.T) {
	for _, message := range []string{
		"leaving the consumer group because the application did not poll or commit in time",
		"the consumer is no longer in its group, and is rejoining",
		"a running job has lost its lease, and may run again",
	} {
		var out strings.Builder
		slog.New(retriedErrors{slog.DiscardHandler, &session{err: newConsole(&out)}}).Warn("pulsemq: " + message)
		if want := "pulsectl: " + message + "\n"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}
