package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// retriedErrors is the client library's log handler. It prints the storage errors and rejected credentials
// that the client keeps retrying, because the command would otherwise wait without saying why. It discards
// the rest of the log, for which pulsectl has its own messages.
type retriedErrors struct {
	slog.Handler
	session *session
}

func (retriedErrors) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h retriedErrors) Handle(_ context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		err, _ := attr.Value.Any().(error)
		rejected := errors.Is(err, pulsemq.ErrUnauthenticated) && strings.HasSuffix(r.Message, "still trying")
		if rejected || errors.Is(err, pulsemq.ErrStorageError) {
			fmt.Fprintf(h.session.err, "pulsectl: %s; retrying\n", printable(h.session.formatError(err)))
		}
	}
	return nil
}
