package conn

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

func TestTokenIsRenewedBeforeItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, asked, count := time.Now(), make(chan time.Duration, 1), 0
		login := func(context.Context, sasl.Ask) (*proto.AuthResponse, error) {
			asked <- time.Since(began)
			if count++; count == 2 {
				return nil, errors.New("the issuer is away")
			}
			return &proto.AuthResponse{LifetimeMs: 100_000}, nil
		}
		c := &Conn{Hello: &proto.HelloResponse{Mechanisms: []string{proto.MechanismBearer}},
			options: &Options{Login: login, Logger: slog.New(slog.DiscardHandler)},
			closed:  make(chan struct{})}
		defer close(c.closed)
		if err := c.logIn(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, want := range []time.Duration{0, 80, 96, 176} {
			if got := <-asked; got != want*time.Second {
				t.Errorf("a login after %v, want %d s", got, want)
			}
		}
	})
}
