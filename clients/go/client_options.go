package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"
)

// ClientOption changes how a client connects.
type ClientOption func(*clientConfig)

// clientConfig is what the options change. Every field has a value; none means "unlimited".
type clientConfig struct {
	name           string
	version        string
	lazy           bool
	security       clientSecurity
	tracer         Tracer                // nil for none
	onConnection   func(ConnectionEvent) // nil for none
	dialTimeout    time.Duration
	requestTimeout time.Duration
	keepalive      time.Duration
	keepaliveFixed bool // chosen by the application
	reconnectMin   time.Duration
	reconnectMax   time.Duration
	metadataAge    time.Duration
	logger         *slog.Logger
	warnings       *slog.Logger // nil: slog.Default()
	dial           func(ctx context.Context, network, address string) (net.Conn, error)
}

func clientConfigDefault() clientConfig {
	return clientConfig{
		name:           "pulsemq-go",
		dialTimeout:    5 * time.Second,
		requestTimeout: 30 * time.Second,
		keepalive:      3 * time.Second,
		reconnectMin:   50 * time.Millisecond,
		reconnectMax:   2 * time.Second,
		metadataAge:    time.Minute,
		logger:         slog.New(slog.DiscardHandler),
		dial:           (&net.Dialer{}).DialContext,
	}
}

// ClientName is what the client calls itself in the broker's logs, at most 255 bytes; "pulsemq-go"
// by default.
func ClientName(name string) ClientOption { return func(c *clientConfig) { c.name = name } }

// ClientVersion is the application's version for the broker's logs, at most 255 bytes; empty by
// default.
func ClientVersion(version string) ClientOption {
	return func(c *clientConfig) { c.version = version }
}

// ClientLazy makes Connect return without connecting: the first request connects.
func ClientLazy() ClientOption { return func(c *clientConfig) { c.lazy = true } }

// ClientDialTimeout bounds one attempt to connect, all addresses of a name and the handshake
// together; 5 s by default.
func ClientDialTimeout(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.dialTimeout = d }
}

// ClientRequestTimeout is how long a broker may take to answer one request, on top of what the
// request itself lets it wait; 30 s by default. A connection that is later than this is closed:
// what it would still say cannot be trusted to come.
func ClientRequestTimeout(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.requestTimeout = d }
}

// ClientKeepalive is the silence after which the client asks whether the broker lives; after three
// times as long the connection is closed. By default it is 3 s, and down to 1 s when a delivery or
// session timeout below 30 s asks for it: what a firewall or a load balancer has swallowed without
// a word is sent at least twice more before its time is over.
func ClientKeepalive(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.keepalive, c.keepaliveFixed = d, true }
}

// ClientReconnect bounds the wait between attempts to connect to one broker. It doubles from min to
// max and is jittered by half; 50 ms and 2 s by default.
func ClientReconnect(min, max time.Duration) ClientOption {
	return func(c *clientConfig) { c.reconnectMin, c.reconnectMax = min, max }
}

// ClientMetadataAge is how old the knowledge about topics and leaders may become before it is asked
// for again without cause; 1 min by default. Errors that tell of a change refresh it at once.
func ClientMetadataAge(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.metadataAge = d }
}

// ClientLogger receives what happens to connections, which is not logged by default, and warnings
// about the program's own doing, such as a group that waits for a topic that does not exist, which
// go to slog.Default() without it.
func ClientLogger(l *slog.Logger) ClientOption {
	return func(c *clientConfig) { c.logger, c.warnings = l, l }
}

// warn logs what the program's author has to know.
func (c *clientConfig) warn(message string, args ...any) {
	l := c.warnings
	if l == nil {
		l = slog.Default()
	}
	l.Warn(message, args...)
}

// ClientDial replaces how TCP connections are made: for proxies and tests. It is called with "tcp"
// and host:port, and has to resolve the host each time.
func ClientDial(dial func(ctx context.Context, network, address string) (net.Conn,
	error)) ClientOption {
	return func(c *clientConfig) { c.dial = dial }
}

// validate reports every fault at once.
func (c *clientConfig) validate() error {
	var faults []error
	for _, text := range []struct{ option, value string }{{"ClientName", c.name},
		{"ClientVersion", c.version}} {
		if len(text.value) > 255 {
			faults = append(faults, fmt.Errorf("%s is %d bytes long; the limit is 255",
				text.option, len(text.value)))
		}
	}
	for _, d := range []struct {
		option string
		value  time.Duration
	}{
		{"ClientDialTimeout", c.dialTimeout}, {"ClientRequestTimeout", c.requestTimeout},
		{"ClientKeepalive", c.keepalive}, {"ClientReconnect min", c.reconnectMin},
		{"ClientMetadataAge", c.metadataAge},
	} {
		if d.value < time.Millisecond {
			faults = append(faults, fmt.Errorf("%s is %v; it must be at least 1ms", d.option, d.value))
		}
	}
	if c.reconnectMax < c.reconnectMin {
		faults = append(faults, fmt.Errorf("ClientReconnect max is %v; it must be at least min (%v)",
			c.reconnectMax, c.reconnectMin))
	}
	if c.dial == nil {
		faults = append(faults, errors.New("ClientDial is nil; omit the option to use plain TCP"))
	}
	if c.logger == nil {
		faults = append(faults, errors.New("ClientLogger is nil; omit the option to use the default"))
	}
	return errors.Join(faults...)
}
