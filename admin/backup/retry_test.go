package backup

import (
	"context"
	"errors"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestOnlyARetriableErrorRepeatsAStep(t *testing.T) {
	for first, want := range map[error]error{
		pulsemq.ErrOverloaded:       nil,
		pulsemq.ErrStorageFull:      pulsemq.ErrStorageFull,
		pulsemq.ErrOffsetOutOfRange: pulsemq.ErrOffsetOutOfRange,
	} {
		next := first
		_, err := retryWithin(t.Context(), &Job{Timeout: time.Minute}, func(context.Context) (_ []byte, err error) {
			err, next = next, nil
			return nil, err
		})
		if !errors.Is(err, want) {
			t.Errorf("got %v after %v, want %v", err, first, want)
		}
	}
}
