package load

import (
	"context"

	"github.com/pulsemq/pulsemq/bench/ledger"
)

// Runner sends or reads until it finishes or ctx is done.
type Runner interface {
	Run(ctx context.Context) error
}

// EndToEnd sends and reads concurrently. It keeps reading until it has found every acknowledged
// record, or no more records arrive.
func EndToEnd(ctx context.Context, sending, reading Runner, l *ledger.Ledger) error {
	return follow(ctx, reading, func(ctx context.Context) error {
		if err := sending.Run(ctx); err != nil {
			return err
		}
		awaitMissing(ctx, l)
		return nil
	})
}
