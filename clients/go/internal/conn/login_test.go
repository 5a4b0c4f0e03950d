package conn

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

func TestTokenIsRenewedBeforeItExpires(t *testing.T) {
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

func TestRejectedCredentialsText(t *testing.T) {
	secret := func(context.Context) (string, error) { return "mistyped", nil }
	for want, login := range map[string]sasl.Login{
		"wrong user name or password":                                 sasl.Secret("ops", secret),
		"the broker rejected the token; its audit log has the reason": sasl.Token(secret),
	} {
		near, far := net.Pipe()
		defer far.Close()
		p := &peer{t, far}
		go func() {
			h, _ := p.frame()
			p.send(h.RequestID, &proto.HelloResponse{Magic: proto.Magic, WindowBytes: 1 << 20,
				WindowRequests: 1, Limits: proto.Limits{FrameBytesMax: 1 << 20},
				Commands: commands(), Mechanisms: []string{proto.MechanismBearer}})
			h, _ = p.frame()
			p.send(h.RequestID, proto.CodeUnauthenticated.Errorf("authentication failed"))
		}()
		_, err := Dial(t.Context(), "peer:1", &Options{DialTimeout: time.Minute,
			RequestTimeout: time.Minute, Patience: NewPatience(time.Minute, true), Login: login,
			Dial:   func(context.Context, string, string) (net.Conn, error) { return near, nil },
			Logger: slog.New(slog.DiscardHandler)})
		if !errors.Is(err, proto.CodeUnauthenticated) || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
