package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// untilStopped returns a context that ends when the broker is told to stop, and what gives
// the signals back. The others do nothing: SIGPIPE comes when the reader of the log has
// gone, which is no reason for the messages to go.
//
// A terminal that is closed sends SIGHUP, often twice, and its broker stops as cleanly as
// on SIGTERM. A service has no terminal, and is sent one to read its settings anew, which
// this broker does not do: it says so. Under nohup it is ignored.
func untilStopped(ctx context.Context, log *slog.Logger, onTerminal bool) (context.Context,
	func()) {
	signal.Ignore(syscall.SIGPIPE)
	ctx, hangUp := context.WithCancel(ctx)
	hangups := make(chan os.Signal, 1)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(hangups, syscall.SIGHUP)
	}
	go func() {
		for range hangups {
			if onTerminal {
				hangUp()
				continue
			}
			log.Info("SIGHUP changes nothing but the certificates: settings are read when the broker starts, and SIGTERM stops it")
		}
	}()
	ctx, release := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	// A second signal ends the process at once: whoever sends it has waited enough.
	context.AfterFunc(ctx, release)
	return ctx, func() {
		release()
		signal.Stop(hangups)
		close(hangups)
		hangUp()
	}
}

// hasTerminal says whether the process was started from a terminal, wherever its log goes.
func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	terminal.Close()
	return true
}
