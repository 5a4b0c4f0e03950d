package link

import (
	"context"
	"errors"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestATokenIsNotSentToAnotherHostWithoutTLS(t *testing.T) {
	ctx, cancel := context.WithCancel(WithSecurity(t.Context(), Security{ProtectToken: true}))
	cancel() // so that nothing is dialed
	for address, refused := range map[string]bool{"192.0.2.1:9090": true, "127.0.0.1:9090": false} {
		if _, err := dial(ctx, address); errors.Is(err, pulsemq.ErrPlaintextToken) != refused {
			t.Errorf("%s: got %v, want a refusal: %t", address, err, refused)
		}
	}
}
