package pulsemq

import (
	"errors"
	"strings"
	"testing"
)

func TestOnlyAMessageThatWasSentMayBeStored(t *testing.T) {
	q := &queue{producer: &Producer{}, lastErr: ErrTimedOut.Errorf("the batch may still be stored")}
	for attempts, sent := range []bool{false, true} {
		err := q.timeout(&batch{attempts: attempts})
		if strings.Contains(err.Error(), "stored") != sent || strings.Contains(err.Error(), "never sent") == sent {
			t.Errorf("after %d attempts, the error is misleading: %v", attempts, err)
		}
		if !errors.Is(err, ErrDeliveryTimeout) || !errors.Is(err, ErrTimedOut) {
			t.Errorf("got %v, want ErrDeliveryTimeout with its cause", err)
		}
	}
}
