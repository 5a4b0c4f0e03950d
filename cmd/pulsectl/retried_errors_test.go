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

func TestErrorsThatAHandlerLoopSurvivesArePrinted(t *testing.T) {
	var out strings.Builder
	s := &session{err: newConsole(&out)}
	s.inHandler.Store(true)
	log := slog.New(retriedErrors{slog.DiscardHandler, s})
	log.Warn("pulsemq: a partition continues at another offset", "group", "g",
		"error", &pulsemq.PartitionError{Topic: "t", Next: 7, Err: pulsemq.ErrOffsetOutOfRange.Errorf("deleted")})
	log.Warn("pulsemq: consuming failed; still trying", "error", pulsemq.ErrNotAllowed.Errorf("denied"))
	if got := out.String(); !strings.Contains(got, "continuing at offset 7\n") || !strings.HasSuffix(got, "; retrying\n") {
		t.Errorf("got %q, want the skipped offsets and the retried error", got)
	}
}
