package netio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/panjf2000/gnet/v2"

	"github.com/pulsemq/pulsemq/core"
)

// readBufferBytes is what one read of a socket takes at most.
const readBufferBytes = 128 << 10

// network is what gnet calls. Every call about a connection comes from its loop's thread.
type network struct {
	gnet.BuiltinEventEngine
	log    *slog.Logger
	client *gnet.Client // nil before start
}

// start starts the gnet loops and binds each to its reactor: the wake-ups
// are the first connections, and gnet gives each loop one.
func (n *network) start(loops []*loop, pin bool) error {
	client, err := gnet.NewClient(n,
		gnet.WithNumEventLoop(len(loops)),
		gnet.WithLockOSThread(pin),
		gnet.WithReadBufferCap(readBufferBytes),
		gnet.WithLogger(gnetLog{n.log}),
	)
	if err != nil {
		return fmt.Errorf("cannot prepare the reactors: %w", err)
	}
	if err := client.Start(); err != nil {
		return fmt.Errorf("cannot start the reactors: %w", err)
	}
	n.client = client
	taken := make(map[gnet.EventLoop]bool)
	for _, l := range loops {
		if err := l.wake.Enroll(client, l); err != nil {
			return fmt.Errorf("cannot start reactor %d: %w", l.reactor.index, err)
		}
		core.Assert(!taken[l.events], "each reactor must have its own event loop")
		taken[l.events] = true
	}
	return nil
}

// stop ends the loops, and closes the connections that are left.
func (n *network) stop() error {
	if n.client == nil {
		return nil
	}
	return n.client.Stop()
}

// enroll gives an accepted connection to its loop, and returns when that has it.
func (n *network) enroll(conn net.Conn, s *socket) error {
	// gnet puts the zone of an address into a pool of byte slices when it closes a
	// connection, as if it had allocated it; these strings are not its to reuse.
	if local, ok := conn.LocalAddr().(*net.TCPAddr); ok {
		local.Zone, conn.RemoteAddr().(*net.TCPAddr).Zone = "", ""
	}
	done, err := s.loop.events.Enroll(gnet.NewContext(context.Background(), s), conn)
	if err != nil {
		return err
	}
	if result := <-done; result.Err != nil {
		return result.Err
	}
	if s.events == nil { // the loop could not watch it, which gnet does not report
		return errors.New("the reactor could not accept the connection")
	}
	return nil
}

// OnOpen takes the wake-up of a loop, or a connection.
func (n *network) OnOpen(c gnet.Conn) ([]byte, gnet.Action) {
	switch at := c.Context().(type) {
	case *loop:
		at.events = c.EventLoop()
		if at.cpu >= 0 {
			if err := pinThread(at.cpu); err != nil {
				n.log.Warn("a reactor stays unpinned", "reactor", at.reactor.index, "cpu",
					at.cpu, "error", err)
			}
		}
	case *socket:
		at.events = c
		at.conn = at.loop.reactor.Open(at.stream, at.loop.kinds[at.listener], at.advertised)
		at.conn.polled = at
		at.conn.login.proof = at.proof
		if at.awaited != nil {
			at.conn.waitInLobby()
		}
	}
	return nil, gnet.None
}

// OnTraffic takes what has arrived.
func (n *network) OnTraffic(c gnet.Conn) gnet.Action {
	switch at := c.Context().(type) {
	case *loop:
		at.wake.Taken(c)
		at.turn()
		at.busySince(at.turned.Load())
		at.wake.Wait(at.events, at.spin())
		at.round = 0
	case *socket:
		began := at.loop.reactor.clock.Monotonic()
		b, _ := c.Next(-1)  // without an error: all that there is
		if at.conn.paused { // gnet watches reads again whenever a write has to wait
			at.watchReads(false)
		}
		at.stream.received(b)
		at.loop.received(c.Fd(), len(b))
		at.loop.busySince(began)
		if at.closed {
			return gnet.Close
		}
	}
	return gnet.None
}

// OnClose takes the end of a connection, whoever ended it.
func (n *network) OnClose(c gnet.Conn, err error) gnet.Action {
	if at, ok := c.Context().(*socket); ok && !at.closed {
		at.closed = true
		at.conn.Lost()
		at.loop.later(at.loop.reactor.Flush())
		at.loop.connections.Add(-1)
		at.limits.leave(at.address)
	}
	return gnet.None
}

// gnetLog passes gnet's messages on. Its warnings are about events of connections
// that were closed a moment before, thousands of them when many clients leave at
// once, and say nothing to an operator. Its texts hold numbers and addresses, so
// they are a field: the message of a line is constant and can be searched for.
type gnetLog struct{ log *slog.Logger }

func (g gnetLog) write(level slog.Level, format string, args []any) {
	if g.log.Enabled(context.Background(), level) {
		g.log.Log(context.Background(), level, "message from the network library", "text",
			fmt.Sprintf(format, args...))
	}
}

func (g gnetLog) Debugf(format string, args ...any) { g.write(slog.LevelDebug, format, args) }
func (g gnetLog) Infof(format string, args ...any)  { g.write(slog.LevelDebug, format, args) }
func (g gnetLog) Warnf(format string, args ...any)  { g.write(slog.LevelDebug, format, args) }
func (g gnetLog) Errorf(format string, args ...any) { g.write(slog.LevelError, format, args) }
func (g gnetLog) Fatalf(format string, args ...any) {
	g.write(slog.LevelError, format, args)
	panic("fatal error in the network library")
}
