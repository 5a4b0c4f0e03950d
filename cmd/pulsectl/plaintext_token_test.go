package main

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cmd/internal/credentials"
)

func TestATokenWithoutTLSNeedsItsFlag(t *testing.T) {
	noDial := pulsemq.ClientDial(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed })
	s := &session{login: credentials.Flags{TokenFile: "plaintext_token_test.go"}} // any file will do
	_, err := s.connectTo(t.Context(), "mq://a.test", pulsemq.ClientLazy(), noDial)
	if !errors.Is(err, pulsemq.ErrPlaintextToken) || !strings.Contains(s.formatError(err), "mqs://, or use --allow-plaintext-token") {
		t.Errorf("got %v, want a refusal that names the flag", err)
	}
	s.login.AllowPlaintextToken = true
	client, err := s.connectTo(t.Context(), "mq://a.test", pulsemq.ClientLazy(), noDial)
	if err != nil {
		t.Fatal(err)
	}
	client.Close()
}
