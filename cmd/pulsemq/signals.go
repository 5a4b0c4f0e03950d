package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// untilStopped returns a context that is canceled by a shutdown signal, and a function that
// releases the signals. Other signals are ignored: SIGPIPE only means that the log reader has
// exited, which must not stop the broker.
//
// Closing a terminal sends SIGHUP, often twice, and its broker shuts down as on SIGTERM. A service
// has no terminal, and there SIGHUP asks for a settings reload; the broker logs that it doesn't
// support that. Under nohup, SIGHUP is ignored.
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

// hasTerminal reports whether the process was started from a terminal, wherever its log goes.
func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	terminal.Close()
	return true
}
