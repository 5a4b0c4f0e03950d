package netio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio/wake"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// tickInterval is how often deadlines are checked.
	tickInterval = 100 * time.Millisecond

	// idleTickInterval replaces tickInterval while there are no connections. A tick costs the Go
	// runtime several wake-ups, and an idle broker should use no CPU.
	idleTickInterval = time.Second

	// rejectionTimeout limits the time to send an error to a refused connection, and
	// shutdownNoticeTimeout the time to send the shutdown notice to all connections.
	rejectionTimeout      = time.Second
	shutdownNoticeTimeout = time.Second

	// drainPollInterval is how often a shutdown checks whether all responses have been sent.
	drainPollInterval = 5 * time.Millisecond
)

// Server owns the listeners and the reactors.
type Server struct {
	log             *slog.Logger
	loops           []*loop
	listeners       []Listener
	sockets         []*net.TCPListener
	socketListeners []int // by socket: the listener's number

	limits   *connectionLimits
	overflow *connectionLimits
	network  network
	accept   acceptor

	security   *Security    // nil without authentication
	handshakes *handshakes  // nil if no listener has TLS
	plaintext  atomic.Int64 // open connections without TLS on listeners where it is optional

	views   *mail.Views
	started atomic.Bool
}

// ServerOptions configures a Server.
type ServerOptions struct {
	Config    *core.Config
	Listeners []Listener
	// Links is indexed by reactor and then by shard. NewServer sets each link's Reactor field.
	Links [][]*mail.Link
	Views *mail.Views
	Clock core.Clock
	Log   *slog.Logger
	// CPUs holds the CPU for each reactor. If nil, the kernel chooses.
	CPUs []int
	// SharedCPUs is set if other event loops are pinned to the same CPUs. Reactors then never spin.
	SharedCPUs bool
	// AmpleCPU is set if the broker has CPU time to spare. Reactors then keep reading during a commit.
	AmpleCPU bool
	// Security is nil for plaintext listeners without authentication.
	Security *Security
	// Memory is the pool that the reactors borrow from. It may be nil.
	Memory *memory.Pool
}

// NewServer prepares the reactors. Nothing is opened to clients before Start.
func NewServer(o ServerOptions) (*Server, error) {
	core.Assert(len(o.Links) > 0 && len(o.Links) <= core.ReactorsMax,
		"there is at least one reactor")
	limits := newConnectionLimits(o.Config.Network.MaxConnections,
		o.Config.Network.MaxConnectionsPerIP)
	limits.log = o.Log
	s := &Server{
		log:       o.Log,
		listeners: o.Listeners,
		limits:    limits,
		overflow:  newOverflowLimits(o.Config),
		security:  o.Security,
		network:   network{log: o.Log},
		accept:    newAcceptor(o.Log),
		views:     o.Views,
	}
	if slices.ContainsFunc(o.Listeners, func(l Listener) bool { return l.TLS != nil }) {
		s.handshakes = newHandshakes(o.Security, min(handshakesMax, unauthenticatedLimit(o.Config)), o.Log)
	}
	settings := NewSettings(o.Config)
	for i, links := range o.Links {
		w, err := wake.New()
		if err != nil {
			s.closeWakers()
			return nil, err
		}
		for _, link := range links {
			link.Reactor = w
		}
		l := &loop{
			reactor: NewReactor(ReactorOptions{Index: i, Settings: settings, Clock: o.Clock,
				Views: o.Views, Links: links, Security: o.Security, Memory: o.Memory}),
			wake: w, cpu: -1, optimizeFor: o.Config.Broker.OptimizeFor, ampleCPU: o.AmpleCPU,
		}
		byProtocol := make(map[string]SessionFactory)
		for _, listener := range s.listeners {
			if byProtocol[listener.Protocol] == nil {
				byProtocol[listener.Protocol] = listener.NewFactory(l.reactor)
			}
			l.factories = append(l.factories, byProtocol[listener.Protocol])
		}
		if i < len(o.CPUs) {
			l.cpu, l.sharesCPU = o.CPUs[i], o.SharedCPUs
		}
		w.AllowInline(l.turnInline)
		l.timer = time.AfterFunc(time.Hour, w.Kick)
		l.timer.Stop()
		s.loops = append(s.loops, l)
	}
	return s, nil
}

// Start opens the listeners and starts serving. On failure, nothing is left open. A View must
// already have been published.
func (s *Server) Start() error {
	core.Assert(s.views.Load() != nil,
		"metadata must be loaded before clients are served")
	for i := range s.listeners {
		sockets, err := s.listeners[i].listen(s.log)
		if err != nil {
			closeAll(s.sockets)
			s.closeWakers()
			return err
		}
		s.sockets = append(s.sockets, sockets...)
		for range sockets {
			s.socketListeners = append(s.socketListeners, i)
		}
	}
	if err := s.network.start(s.loops); err != nil {
		closeAll(s.sockets)
		_ = s.network.stop()
		s.closeWakers()
		return err
	}
	for _, l := range s.loops {
		l.lastTurnAt.Store(l.reactor.clock.Monotonic())
	}
	s.started.Store(true)
	for i, socket := range s.sockets {
		s.accept.running.Add(1)
		go s.accept.run(socket, func(conn *net.TCPConn, enrolled func()) {
			s.admit(conn, s.socketListeners[i], enrolled)
		})
	}
	s.accept.running.Go(s.tick)
	return nil
}

// admit checks a new connection against the limits and hands it to the least loaded loop.
func (s *Server) admit(conn *net.TCPConn, listener int, enrolled func()) {
	remote := conn.RemoteAddr().(*net.TCPAddr)
	key := limitKeyOf(remote)
	l := &s.listeners[listener]
	overflow := s.acquireOverflow(l, key)
	if !overflow {
		if rejection := s.limits.acquire(key); rejection != nil {
			s.reject(conn, listener, rejection)
			enrolled()
			return
		}
	}
	c := s.newSocket(listener, remote.String(), s.limits, key)
	if overflow {
		c.limits, c.regularLimits = s.overflow, s.limits
	}
	c.advertised = l.advertised(conn.LocalAddr().(*net.TCPAddr))
	c.authenticator = l.PlaintextLogins
	if l.TLS != nil {
		enrolled()
		s.startTLS(conn, c)
		return
	}
	go func() { // enroll blocks until the loop has the connection
		defer enrolled()
		s.enroll(conn, c)
	}()
}

// newSocket assigns a loop to a connection that limits has already counted.
func (s *Server) newSocket(listener int, remote string, limits *connectionLimits,
	key limitKey) *socket {
	at := leastLoaded(s.loops)
	at.connections.Add(1)
	c := &socket{loop: at, listener: listener, remote: remote, limits: limits, address: key}
	c.stream = c
	return c
}

// enroll returns when the connection is registered with its loop or closed.
func (s *Server) enroll(conn net.Conn, c *socket) {
	if err := s.network.enroll(conn, c); err != nil {
		conn.Close()
		s.forget(c)
		s.log.Warn("a connection was lost before the broker could serve it", "remote", c.remote, "error", err)
	}
}

// forget stops counting a connection that never reached a loop.
func (s *Server) forget(c *socket) {
	c.loop.connections.Add(-1)
	c.limits.release(c.address)
}

// reject tells a refused connection why, unless it may expect TLS.
func (s *Server) reject(conn *net.TCPConn, listener int, rejection *proto.Error) {
	if l := &s.listeners[listener]; l.Reject != nil && l.TLS == nil {
		s.sendLast(conn, l.Reject(rejection))
	} else {
		conn.Close()
	}
}

// sendLast writes the given final bytes and then closes the connection, in the background.
func (s *Server) sendLast(conn *net.TCPConn, last []byte) {
	select {
	case s.accept.rejections <- struct{}{}:
	default:
		conn.Close()
		return
	}
	go func() {
		defer func() { <-s.accept.rejections }()
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(rejectionTimeout))
		if _, err := conn.Write(last); err != nil {
			return
		}
		// Closing with unread bytes would reset the connection before the client has
		// read the reason.
		_ = conn.CloseWrite()
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, core.HandshakeFrameBytesMax))
	}()
}

// tick periodically makes every reactor check its deadlines.
func (s *Server) tick() {
	interval := tickInterval
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-s.accept.stopping:
			return
		case <-ticker.C:
			next := idleTickInterval
			for _, l := range s.loops {
				l.tickDue.Store(int64(interval))
				l.wake.Kick()
				if l.connections.Load() > 0 {
					next = tickInterval
				}
			}
			if next != interval {
				interval = next
				ticker.Reset(interval)
			}
		}
	}
}

// Shutdown stops accepting connections and rejects new requests with SHUTTING_DOWN. Requests in
// flight can finish until the context ends. Then every connection is closed. The shards must keep
// running until Shutdown returns.
func (s *Server) Shutdown(ctx context.Context) error {
	close(s.accept.stopping)
	s.started.Store(false)
	closeAll(s.sockets)
	if s.handshakes != nil {
		s.handshakes.stop()
	}
	s.accept.running.Wait()
	late := s.await(ctx, Draining)
	if late != nil {
		late = fmt.Errorf("requests were still in flight when the shutdown timeout expired: %w",
			late)
	}
	// This involves only the reactors, so it is quick enough to run even after the timeout.
	notice, cancel := context.WithTimeout(context.Background(), shutdownNoticeTimeout)
	defer cancel()
	_ = s.await(notice, Closing)
	err := s.network.stop()
	s.closeWakers()
	return errors.Join(late, err)
}

// AwaitsAcks polls Reactor.AwaitsAcks. It returns the reactors' latest results, and asks them for new ones.
func (s *Server) AwaitsAcks() (awaits bool) {
	for _, l := range s.loops {
		awaits = awaits || l.awaitsAcks.Load()
		l.ackCheckDue.Store(true)
		l.wake.Kick()
	}
	return awaits
}

// await moves every loop to a phase, and waits until all have finished it or the context ends.
func (s *Server) await(ctx context.Context, phase Phase) error {
	for _, l := range s.loops {
		l.phaseDue[phase].Store(true)
	}
	for {
		all := true
		for _, l := range s.loops {
			if !l.phaseDone[phase].Load() {
				all = false
				l.wake.Kick()
			}
		}
		if all {
			return nil
		}
		if !core.Sleep(ctx, drainPollInterval) {
			return context.Cause(ctx)
		}
	}
}

func (s *Server) closeWakers() {
	for _, l := range s.loops {
		l.timer.Stop()
		l.wake.Close()
	}
}

// Addresses returns the first listener's bound addresses.
func (s *Server) Addresses() []net.Addr { return s.AddressesOf(s.listeners[0].Protocol) }

// AddressesOf returns the bound addresses of a protocol's default listener.
func (s *Server) AddressesOf(protocol string) []net.Addr {
	var list []net.Addr
	for i, l := range s.sockets {
		if listener := &s.listeners[s.socketListeners[i]]; listener.Protocol == protocol && listener.Name == "" {
			list = append(list, l.Addr())
		}
	}
	return list
}

// statsWaitMax is how long Stats waits for fresh counters. A reactor that takes no turn in that
// time is reported with its previous counters.
const statsWaitMax = 200 * time.Millisecond

// Stats returns copies of the reactors' counters, after waiting up to statsWaitMax for fresh ones.
// It must not be called by a reactor or a shard.
func (s *Server) Stats() []*Stats {
	for _, l := range s.loops {
		l.reactor.snapshots.requested.Store(true)
		l.wake.Kick()
	}
	list := make([]*Stats, 0, len(s.loops))
	stale := func(l *loop) bool { return l.reactor.snapshots.requested.Load() }
	for start := time.Now(); slices.ContainsFunc(s.loops, stale) && time.Since(start) <= statsWaitMax; {
		time.Sleep(time.Millisecond)
	}
	for _, l := range s.loops {
		list = append(list, l.reactor.snapshots.newest.Load())
	}
	return list
}

// stallTimeout is how long a reactor may go without a turn. It normally takes at least ten per
// second, or one per second without connections.
const stallTimeout = 15 * time.Second

// Alive returns an error if a reactor has stalled. It is a check for admin.NewHealth.
func (s *Server) Alive() error {
	if !s.started.Load() {
		return nil
	}
	for _, l := range s.loops {
		if age := time.Duration(l.reactor.clock.Monotonic() -
			l.lastTurnAt.Load()); age > stallTimeout {
			return fmt.Errorf("reactor %d has been unresponsive for %v", l.reactor.index,
				age.Round(time.Second))
		}
	}
	return nil
}

// ConnectionsRejected returns the number of connections refused because of a limit.
func (s *Server) ConnectionsRejected() uint64 { return s.limits.rejected.Load() }

// AcceptFailures returns the number of failed accepts.
func (s *Server) AcceptFailures() uint64 { return s.accept.failures.Load() }
