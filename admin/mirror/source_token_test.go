package mirror

import (
	"context"
	"errors"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestTheSourceGetsATokenWithoutTLSOnlyOnLoopback(t *testing.T) {
	for config, refused := range map[SourceConfig]bool{
		{URL: "kafka://a.test", TokenFile: "token"}:                            true,
		{URL: "kafka://a.test", TokenFile: "token", AllowPlaintextToken: true}: false,
		{URL: "kafkas://a.test", TokenFile: "token"}:                           false,
		{URL: "kafka://localhost", TokenFile: "token"}:                         false,
	} {
		source, err := NewSource(config) // it connects only on first use
		if err == nil {
			source.Close()
		}
		if errors.Is(err, pulsemq.ErrPlaintextToken) != refused {
			t.Errorf("%+v: got %v, want a refusal: %t", config, err, refused)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that nothing is dialed
	if _, err := dialWithToken(ctx, "tcp", "192.0.2.1:9092"); !errors.Is(err, pulsemq.ErrPlaintextToken) {
		t.Errorf("got %v for an advertised address, want a refusal", err)
	}
}
