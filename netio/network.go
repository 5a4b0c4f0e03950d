package netio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/panjf2000/gnet/v2"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/thread"
)

// readBufferBytes is the maximum size of one socket read.
const readBufferBytes = 128 << 10

// network implements gnet's callbacks. All calls for a connection come from its loop's thread.
type network struct {
	gnet.BuiltinEventEngine
	log    *slog.Logger
	client *gnet.Client // nil before start
	loops  []*loop
}

// start starts the gnet loops and binds each to its reactor. Each loop needs a descriptor through
// which other threads wake it. These are registered with gnet before any client connection, so gnet
// gives one to each loop.
func (n *network) start(loops []*loop) error {
	client, err := gnet.NewClient(n,
		gnet.WithNumEventLoop(len(loops)),
		gnet.WithReadBufferCap(readBufferBytes),
		gnet.WithLogger(gnetLog{n.log}),
	)
	if err != nil {
		return fmt.Errorf("cannot prepare the reactors: %w", err)
	}
	if err := client.Start(); err != nil {
		return fmt.Errorf("cannot start the reactors: %w", err)
	}
	n.client, n.loops = client, loops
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

// stop stops the loops and closes the remaining connections.
func (n *network) stop() error {
	if n.client == nil {
		return nil
	}
	for _, l := range n.loops {
		l.wake.BeginTask()
	}
	return n.client.Stop()
}

// enroll hands an accepted connection to its loop and waits until it is registered.
func (n *network) enroll(conn net.Conn, s *socket) error {
	// On close, gnet puts an address's zone string into its byte slice pool as if it had allocated
	// it. Clear the zones so that it cannot reuse that memory.
	if local, ok := conn.LocalAddr().(*net.TCPAddr); ok {
		local.Zone, conn.RemoteAddr().(*net.TCPAddr).Zone = "", ""
	}
	s.loop.wake.BeginTask()
	defer s.loop.wake.EndTask()
	done, err := s.loop.events.Enroll(gnet.NewContext(context.Background(), s), conn)
	if err != nil {
		return err
	}
	if result := <-done; result.Err != nil {
		return result.Err
	}
	if s.events == nil { // registration failed, which gnet does not report
		return errors.New("the reactor could not accept the connection")
	}
	return nil
}

// OnOpen registers a connection or a loop's wake-up descriptor.
func (n *network) OnOpen(c gnet.Conn) ([]byte, gnet.Action) {
	switch at := c.Context().(type) {
	case *loop:
		at.events = c.EventLoop()
		if at.cpu >= 0 { // an unpinned reactor stays anonymous, to avoid the cost of Own
			thread.Own(thread.Reactor, int(at.reactor.index))
			if err := thread.Pin(at.cpu); err != nil {
				n.log.Warn("a reactor stays unpinned", "reactor", at.reactor.index, "cpu",
					at.cpu, "error", err)
			}
		}
	case *socket:
		at.events = c
		at.conn = at.loop.reactor.open(at.stream, at.loop.factories[at.listener], at.advertised,
			loginState{authenticator: at.authenticator, transport: at.transport})
		at.conn.rawSocket = at
		at.countPlaintext(1)
		if at.regularLimits != nil {
			at.conn.addOverflow()
		}
	}
	return nil, gnet.None
}

// OnTraffic handles incoming data or a wake-up.
func (n *network) OnTraffic(c gnet.Conn) gnet.Action {
	defer thread.ReportPanic()
	switch at := c.Context().(type) {
	case *loop:
		at.wake.ConsumeAndWatch(c)
		at.serve()
	case *socket:
		// Under load, the loop kicks itself, so that the round ends after gnet's other events. An
		// event that comes alone ends its round directly, which saves three system calls.
		alone := at.loop.waited && at.loop.wake.Watch()
		at.loop.waited = false
		began := at.loop.reactor.clock.Monotonic()
		b, _ := c.Next(-1)  // returns all buffered bytes and cannot fail
		if at.conn.paused { // gnet re-enables reads whenever a write blocks
			at.setReadEvents(false)
		}
		at.stream.received(b)
		at.loop.received(c.Fd(), len(b))
		at.loop.busySince(began)
		if alone {
			at.loop.wake.Clear() // an inline turn may have kicked the loop
			at.loop.serve()
		} else {
			at.loop.wake.Kick()
		}
		if at.closed {
			return gnet.Close
		}
	}
	return gnet.None
}

// OnClose handles a closed connection, whichever side closed it.
func (n *network) OnClose(c gnet.Conn, err error) gnet.Action {
	defer thread.ReportPanic()
	if at, ok := c.Context().(*socket); ok && !at.closed {
		at.closed = true
		at.conn.OnClose()
		at.loop.scheduleTurn(at.loop.reactor.Flush())
		at.loop.connections.Add(-1)
		at.countPlaintext(-1)
		at.limits.release(at.address)
	}
	return gnet.None
}

// gnetLog forwards gnet's log messages. Its warnings are logged at debug level: they concern
// connections that were just closed, and come by the thousand when many clients leave. gnet's text
// contains numbers and addresses, so it goes in a field and the message stays searchable.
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
