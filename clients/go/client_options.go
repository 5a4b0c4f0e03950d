package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"time"
)

// A ClientOption configures [Connect].
type ClientOption func(*clientConfig)

// clientConfig holds the client options. Every field has a value, and no value means "unlimited".
type clientConfig struct {
	name           string
	version        string
	lazy           bool
	allowStale     bool
	ownHeartbeats  bool // group members have their own connection
	security       clientSecurity
	tracer         Tracer                // nil for none
	onConnection   func(ConnectionEvent) // nil for none
	decompress     decompressor          // nil for the built-in one
	dialTimeout    time.Duration
	requestTimeout time.Duration
	flushTimeout   time.Duration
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
		flushTimeout:   30 * time.Second,
		keepalive:      3 * time.Second,
		reconnectMin:   50 * time.Millisecond,
		reconnectMax:   2 * time.Second,
		metadataAge:    time.Minute,
		logger:         slog.New(slog.DiscardHandler),
		dial:           (&net.Dialer{}).DialContext,
	}
}

// ClientName sets the name that identifies the client in broker logs, up to 255 bytes. The default
// is "pulsemq-go".
func ClientName(name string) ClientOption { return func(c *clientConfig) { c.name = name } }

// ClientAllowStale lets the client list topics, principals and queue settings at a node that is cut off from its cluster.
// Such a list may lack recent changes, and a new topic may be reported as unknown. By default, the client tries the other
// nodes, and then returns [ErrShuttingDown].
func ClientAllowStale(allow bool) ClientOption { return func(c *clientConfig) { c.allowStale = allow } }

// ClientVersion sets the application version shown in broker logs, up to 255 bytes. The default is
// empty.
func ClientVersion(version string) ClientOption {
	return func(c *clientConfig) { c.version = version }
}

// ClientLazy makes [Connect] return immediately. The client connects on its first request.
func ClientLazy() ClientOption { return func(c *clientConfig) { c.lazy = true } }

// ClientHeartbeatConnection opens a third connection to each group coordinator, for heartbeats. By default they
// share the producers' connection, where an upload that outlasts the session timeout removes a member from its
// group. Use it on slow links.
func ClientHeartbeatConnection() ClientOption {
	return func(c *clientConfig) { c.ownHeartbeats = true }
}

// ClientDialTimeout limits one connection attempt, including every address of the host and the
// handshake. The default is 5 seconds.
func ClientDialTimeout(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.dialTimeout = d }
}

// ClientRequestTimeout sets how long a broker may take to respond, in addition to any wait that the
// request itself allows. The timeout restarts while a slow upload or download is making progress. The
// client closes a connection that misses this deadline. The default is 30 seconds.
func ClientRequestTimeout(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.requestTimeout = d }
}

// ClientFlushTimeout sets how long [Client.Close] waits for the messages of producers that are still open.
// The default is 30 seconds.
func ClientFlushTimeout(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.flushTimeout = d }
}

// ClientKeepalive sets how long a connection may be silent before the client pings the broker. The
// client closes the connection after three such intervals.
//
// The default is 3 seconds. It drops to as little as 1 second when a delivery or session timeout is
// under 30 seconds. This leaves time for at least two retries if a firewall or load balancer
// silently drops a request. Connections that receive messages or jobs keep the default.
func ClientKeepalive(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.keepalive, c.keepaliveFixed = d, true }
}

// ClientReconnect sets the backoff between attempts to connect to a broker. The delay doubles from
// min to max, with 50% jitter. The defaults are 50 ms and 2 seconds.
func ClientReconnect(min, max time.Duration) ClientOption {
	return func(c *clientConfig) { c.reconnectMin, c.reconnectMax = min, max }
}

// ClientMetadataAge sets how long topic and leader metadata is cached. An error that indicates
// stale metadata refreshes it immediately. The default is 1 minute.
func ClientMetadataAge(d time.Duration) ClientOption {
	return func(c *clientConfig) { c.metadataAge = d }
}

// ClientLogger sets the logger for connection events and for warnings about the application, such
// as a group waiting for a topic that does not exist, or a broker that stays unreachable. By default,
// connection events are not logged and warnings go to [slog.Default].
func ClientLogger(l *slog.Logger) ClientOption {
	return func(c *clientConfig) { c.logger, c.warnings = l, l }
}

// warn logs a warning meant for the application's developer.
func (c *clientConfig) warn(message string, args ...any) {
	cmp.Or(c.warnings, slog.Default()).Warn(message, args...)
}

// ClientDial replaces the TCP dialer, for example to use a proxy or in tests. dial is called with
// "tcp" and host:port, and must resolve the host on every call.
func ClientDial(dial func(ctx context.Context, network, address string) (net.Conn,
	error)) ClientOption {
	return func(c *clientConfig) { c.dial = dial }
}

// validate reports all invalid options at once.
func (c *clientConfig) validate() error {
	return errors.Join(
		invalidIf(len(c.name) > 255, "ClientName is %d bytes long; the limit is 255", len(c.name)),
		invalidIf(len(c.version) > 255, "ClientVersion is %d bytes long; the limit is 255", len(c.version)),
		checkMin("ClientDialTimeout", c.dialTimeout, time.Millisecond),
		checkMin("ClientRequestTimeout", c.requestTimeout, time.Millisecond),
		checkMin("ClientKeepalive", c.keepalive, time.Millisecond),
		checkMin("ClientReconnect min", c.reconnectMin, time.Millisecond),
		checkMin("ClientMetadataAge", c.metadataAge, time.Millisecond),
		checkMin("ClientFlushTimeout", c.flushTimeout, time.Millisecond),
		invalidIf(c.reconnectMax < c.reconnectMin,
			"the max argument of ClientReconnect is %v; it must not be less than min (%v)", c.reconnectMax, c.reconnectMin),
		invalidIf(c.dial == nil, "ClientDial is nil; omit the option to use plain TCP"),
		invalidIf(c.logger == nil, "ClientLogger is nil; omit the option to use the default"))
}
