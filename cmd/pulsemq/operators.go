package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/admin/api"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// operators holds the state for the admin API and the console.
type operators struct {
	events       admin.Events
	monitor      *admin.Monitor
	losses       *admin.Losses
	api          *api.API
	decompressor *api.Decompressor  // shared by all of the API's clients
	cancel       context.CancelFunc // stops background work; nil until serving
	running      sync.WaitGroup
}

// keepEvents sets up a log whose most recent lines operators can query.
func (b *broker) keepEvents(log *slog.Logger) *slog.Logger {
	b.operators.monitor = admin.NewMonitor()
	b.log = slog.New(slog.NewMultiHandler(log.Handler(), b.operators.events.Handler()))
	return b.log
}

// serveOperators is called once clients are served.
func (b *broker) serveOperators(startTime time.Duration) {
	o := &b.operators
	var ctx context.Context
	ctx, o.cancel = context.WithCancel(context.Background())
	sources := admin.MonitorSources{Config: b.config, Metrics: b.metrics(true, historyWait),
		Server: b.server, Events: &o.events, Log: b.log, StartTime: startTime}
	o.running.Go(func() { o.monitor.Run(ctx, sources) })

	anonymous := core.AnonymousView
	if b.admin.OnLoopback() {
		anonymous = core.AnonymousAll
	}
	o.decompressor = api.NewDecompressor(b.memory.pool)
	o.api = api.New(api.Options{Connect: b.connectAs, TraceURL: b.config.Admin.TraceURL,
		Anonymous:   cmp.Or(b.config.Admin.Anonymous, anonymous),
		Pool:        b.memory.pool,
		Policy:      b.security.policy,
		SSO:         b.security.sso,
		Certificate: b.security.guard().Certificate})
	b.admin.ServeAPI(o.api)
}

// connectAs connects to this broker's regular client port on behalf of an API caller.
func (b *broker) connectAs(ctx context.Context, login api.Login) (*pulsemq.Client, error) {
	chain, err := x509.ParseCertificates([]byte(login.Chain))
	if err != nil {
		return nil, err
	}
	name := core.APIClient
	if login.Address != "" {
		name = core.APIClientPrefix + login.Address
	}
	dialer := &apiDialer{security: b.security, chain: chain, hasToken: login.Token != "" && login.User == "", tcp: new(net.Dialer).DialContext}
	options := []pulsemq.ClientOption{pulsemq.ClientDial(dialer.dial), pulsemq.ClientName(name),
		pulsemq.ClientFlushTimeout(time.Second), // each request reports its own messages, and a shutdown must not wait
		pulsemq.ClientDecompressor(b.operators.decompressor.Decompress),
		pulsemq.ClientLogger(slog.New(slog.DiscardHandler))}
	logins, policy := b.security.Logins, b.security.policy()
	switch given := login != (api.Login{Address: login.Address}); {
	case len(chain) > 0:
		if c := &b.config.Cluster; c.Enabled() && c.CertFile == "" {
			return nil, proto.CodeUnauthenticated.Errorf(
				"in a cluster, the API accepts client certificates only if cluster.cert-file is set: use a password, a token or pulsectl console")
		}
	case b.security.TLS.Mutual():
		return nil, proto.CodeUnauthenticated.Errorf(
			"this broker requires a client certificate: set security.admin-port=protected and connect with a certificate, or use pulsectl console")
	case !given && logins.Required(policy):
		return nil, proto.CodeUnauthenticated.Errorf("authentication required: sign in with a user name and password, or a token")
	case given && !logins.Enabled(policy):
		// The client would connect without authenticating, letting the caller bypass
		// admin.anonymous.
		return nil, proto.CodeUnauthenticated.Errorf("authentication is not enabled on this broker")
	case login.User != "":
		options = append(options, pulsemq.ClientUser(login.User, login.Secret))
	case given:
		// The SDK can't tell whether the dialer encrypts, so the dialer protects the token.
		options = append(options, pulsemq.ClientToken(login.NewestToken), pulsemq.ClientAllowPlaintextToken())
	}
	return connectOnce(ctx, here(addressOf(b.server.Addresses())), options)
}

// connectOnce is like pulsemq.Connect, but returns the broker's first rejection instead of retrying.
// Other sign-ins from the same address are waiting, and the HTTP caller can retry by itself.
func connectOnce(ctx context.Context, address string,
	options []pulsemq.ClientOption) (*pulsemq.Client, error) {
	attempt, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	client, err := pulsemq.Connect(attempt, address, append(options,
		pulsemq.ClientOnConnection(func(e pulsemq.ConnectionEvent) {
			if e.Kind == pulsemq.ConnectionFailed && errors.Is(e.Err, pulsemq.ErrOverloaded) {
				stop(e.Err)
			}
		}))...)
	if rejection := context.Cause(attempt); err != nil && rejection != nil && ctx.Err() == nil {
		return nil, rejection
	}
	return client, err
}

func (o *operators) stop() {
	if o.cancel != nil {
		o.api.Close()
		o.cancel()
		o.running.Wait()
	}
}
