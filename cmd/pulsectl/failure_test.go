package main

import (
	"errors"
	"fmt"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cmd/internal/credentials"
)

func TestAFailedAuthenticationIsReportedOnce(t *testing.T) {
	one := fmt.Errorf("%w: %w", pulsemq.ErrUnreachable, pulsemq.ErrUnauthenticated.Errorf("no"))
	for want, login := range map[string]credentials.Flags{
		"Wrong user name or password.":                                                           {User: "ops"},
		"The broker rejected the token. Its audit log has the reason.":                           {TokenFile: "token"},
		"The broker did not accept the client certificate.":                                      {Cert: "app.pem"},
		"Authentication is required. Use --user with --secret-file, or --token-file, or --cert.": {},
	} {
		s := &session{login: login}
		err := s.explainConnect(errors.Join(one, one, one))
		if got := s.formatError(err); got != want || !errors.Is(err, pulsemq.ErrUnauthenticated) {
			t.Errorf("got %q, want %q with the code UNAUTHENTICATED", got, want)
		}
	}
}
