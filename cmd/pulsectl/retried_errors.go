package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// retriedErrors is the client library's log handler. It prints the storage errors and rejected credentials
// that the client keeps retrying, because the command would otherwise wait without saying why. It also prints
// the loss of a membership or a lease, which repeats messages.
// It discards the rest of the log, for which pulsectl has its own messages.
type retriedErrors struct {
	slog.Handler
	session *session
}

func (retriedErrors) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h retriedErrors) Handle(_ context.Context, r slog.Record) error {
	for _, loss := range []string{"leaving the consumer group because", "no longer in its group", "has lost its lease"} {
		if strings.Contains(r.Message, loss) {
			fmt.Fprintf(h.session.err, "pulsectl: %s\n", strings.TrimPrefix(r.Message, "pulsemq: "))
			return nil
		}
	}
	for attr := range r.Attrs {
		err, _ := attr.Value.Any().(error)
		retried := err != nil && strings.HasSuffix(r.Message, "still trying")
		rejected := retried && errors.Is(err, pulsemq.ErrUnauthenticated)
		if rejected || errors.Is(err, pulsemq.ErrStorageError) {
			fmt.Fprintf(h.session.err, "pulsectl: %s; retrying\n", printable(h.session.formatError(err)))
		}
		if rejected {
			select {
			case h.session.credentialsRejected <- struct{}{}:
			default:
			}
		}
	}
	return nil
}

// whileAuthenticated runs a group member's loop, and fails it if rejected credentials are still rejected after
// --timeout. The client would retry them forever, but scripts rely on the exit code.
func (s *session) whileAuthenticated(ctx context.Context, client *pulsemq.Client, loop func(context.Context) error) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	go func() { abort(s.awaitLockout(ctx, client)) }()
	err := loop(ctx)
	if cause := context.Cause(ctx); errors.Is(err, context.Canceled) && errors.Is(cause, pulsemq.ErrUnauthenticated) {
		return s.explainConnect(cause)
	}
	return err
}

// awaitLockout returns the error for credentials that stay rejected, or nil when ctx ends.
func (s *session) awaitLockout(ctx context.Context, client *pulsemq.Client) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.credentialsRejected:
		}
		for core.Sleep(ctx, s.timeout) {
			_, err := client.Admin().Brokers(ctx)
			if errors.Is(err, pulsemq.ErrUnauthenticated) {
				return err
			}
			if err == nil {
				break
			}
		}
	}
}
