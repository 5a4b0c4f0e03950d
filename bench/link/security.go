package link

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

// Security holds the TLS and authentication settings of a run, and is passed in its context. The
// zero value is plaintext and anonymous.
type Security struct {
	TLS   *tls.Config
	Login sasl.Login
	// ProtectToken is set if Login sends a bearer token that only loopback may get without TLS.
	ProtectToken bool
	// ClientName is the name that Dial gives the broker. The default is pulsebench.
	ClientName string
	// Client holds the same settings for the Go SDK.
	Client []pulsemq.ClientOption
}

type securityKey struct{}

// WithSecurity returns a context that makes Dial and Connect use s.
func WithSecurity(ctx context.Context, s Security) context.Context {
	return context.WithValue(ctx, securityKey{}, s)
}

func securityOf(ctx context.Context) Security {
	s, _ := ctx.Value(securityKey{}).(Security)
	return s
}

// Connect calls pulsemq.Connect with the run's security settings.
func Connect(ctx context.Context, brokers string, options ...pulsemq.ClientOption) (*pulsemq.Client,
	error) {
	// An interrupted run must not wait for its remaining messages.
	options = append(options, pulsemq.ClientFlushTimeout(time.Second))
	return pulsemq.Connect(ctx, brokers, append(options, securityOf(ctx).Client...)...)
}

func dial(ctx context.Context, address string) (net.Conn, error) {
	if config := securityOf(ctx).TLS; config != nil {
		return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	}
	if securityOf(ctx).ProtectToken && !pulsemq.IsLoopback(address) {
		return nil, fmt.Errorf("%w; connect to %s with mqs://, or use --allow-plaintext-token", pulsemq.ErrPlaintextToken, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func (l *Link) logIn(ctx context.Context) error {
	login := securityOf(ctx).Login
	if login == nil || len(l.hello.Mechanisms) == 0 {
		return nil
	}
	last, err := login(ctx, func(m *proto.AuthRequest) (*proto.AuthResponse, error) {
		response := new(proto.AuthResponse)
		return response, l.Call(ctx, m, response)
	})
	if err == nil {
		l.hello.BrokerVersion = last.BrokerVersion
	}
	return err
}
