package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// program is this test's own binary as one of the programs that TestMain knows.
func program(t *testing.T, name string) *exec.Cmd {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command(self)
	c.Args = []string{name}
	return c
}

// crash panics where nobody could recover.
func crash() {
	crashBySignal()
	go core.Assert(false, "this holds")
	select {}
}

// A crash does not end with the code of a wrong configuration, after which scripts do not
// start the broker again.
func TestCrashEndsBySignal(t *testing.T) {
	out, err := program(t, "crash").CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		t.Fatal(err)
	}
	if status := exit.Sys().(syscall.WaitStatus); !status.Signaled() ||
		status.Signal() != syscall.SIGABRT || status.CoreDump() {
		t.Errorf("it ended with %v", exit)
	}
	if !strings.Contains(string(out), "assertion failed: this holds") {
		t.Errorf("it does not say why: %s", out)
	}
}

// logWithoutReader is a broker that logs, and says on standard output that it lives.
func logWithoutReader() {
	os.Exit(execute(newCommand(func(_ context.Context, _ core.Config, log *slog.Logger) error {
		log.Info("nobody reads this")
		_, err := io.WriteString(os.Stdout, "alive")
		return err
	}), nil))
}

func TestLogWithoutReader(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	reader.Close()
	defer writer.Close()
	c := program(t, "log-without-reader")
	c.Stderr = writer
	if out, err := c.Output(); err != nil || string(out) != "alive" {
		t.Errorf("%q, %v", out, err)
	}
}

func TestHangUp(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("SIGHUP is ignored, as under nohup, and the broker leaves it so")
	}
	hangUp := func() {
		if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	// A service says what it does and goes on.
	reported, write := io.Pipe()
	ctx, release := untilStopped(t.Context(), slog.New(slog.NewTextHandler(write, nil)), false)
	hangUp()
	line := make([]byte, 1000)
	if n, err := reported.Read(line); err != nil ||
		!strings.Contains(string(line[:n]), "SIGHUP changes nothing") || ctx.Err() != nil {
		t.Errorf("a service says %q, %v, and its context %v", line[:n], err, ctx.Err())
	}
	release()

	// On a terminal it is a clean stop.
	ctx, release = untilStopped(t.Context(), slog.New(slog.DiscardHandler), true)
	defer release()
	hangUp()
	<-ctx.Done()
}
