package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// storageErrors is the client library's log handler. It prints the storage errors that a consumer keeps
// retrying, because the command would otherwise wait without saying why. It discards the rest of the
// log, for which pulsectl has its own messages.
type storageErrors struct {
	slog.Handler
	session *session
}

func (storageErrors) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h storageErrors) Handle(_ context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		if err, ok := attr.Value.Any().(error); ok && errors.Is(err, pulsemq.ErrStorageError) {
			fmt.Fprintf(h.session.err, "pulsectl: %s; retrying\n", printable(h.session.formatError(err)))
		}
	}
	return nil
}
