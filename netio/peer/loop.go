package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/panjf2000/gnet/v2"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/wake"
	"github.com/pulsemq/pulsemq/ring/thread"
)

// readBufferBytes is the maximum size of one socket read.
const readBufferBytes = 64 << 10

// Options configures a Loop.
type Options struct {
	Peers *link.Peers // used by the loop's thread alone
	Clock core.Clock
	TLS   *handshaker // nil disables TLS
	// OnStart is called on the loop's thread before any other callback, and may be nil.
	OnStart func()
	// The loop's thread calls OnTick on each tick, OnKick after a call to Loop.Kick, and Flush at
	// the end of every event. Each may be nil. See also Loop.TurnInline.
	OnTick, OnKick, Flush func()
	// OnBeat is called at the beat interval of startTicks, and may be nil.
	OnBeat func()
}

// Loop is a thread that runs some of this node's connections to other nodes.
type Loop struct {
	peers   *link.Peers
	options Options
	client  *gnet.Client
	events  gnet.EventLoop

	// Scratch space for the loop's connections.
	tlsBuffers secure.Buffers
	vector     [link.SlicesMax]syscall.Iovec

	wake         *wake.Waker
	ticksMissed  atomic.Int64 // ticks since the last one that the loop handled
	beatDue      atomic.Bool
	busy         atomic.Int64 // nanoseconds spent handling events
	recentEvents int          // recent events, halved on each tick; loop thread only

	current  *conn   // whose event is being handled; loop thread only
	accepted []*conn // the inbound connections; loop thread only

	stopping   context.Context
	stop       context.CancelFunc
	goroutines sync.WaitGroup
}

// Start starts a loop. It gets its ticks from startTicks.
func Start(o Options) (*Loop, error) {
	l := &Loop{peers: o.Peers, options: o}
	l.stopping, l.stop = context.WithCancel(context.Background())
	if err := l.startEventLoop(); err != nil {
		return nil, fmt.Errorf("cannot start a cluster network thread: %w", err)
	}
	return l, nil
}

// startEventLoop starts gnet's loop. gnet exposes a loop only through its connections, so the
// wake-up socket is enrolled first.
func (l *Loop) startEventLoop() error {
	client, err := gnet.NewClient(&eventHandler{loop: l}, gnet.WithNumEventLoop(1),
		gnet.WithReadBufferCap(readBufferBytes), gnet.WithLogger(discardLogger{}))
	if err != nil {
		return err
	}
	if err := client.Start(); err != nil {
		return err
	}
	l.client = client
	if l.wake, err = wake.New(); err == nil {
		l.wake.AllowInline(l.turnInline)
		if err = l.wake.Enroll(client, l); err != nil {
			l.wake.Close()
		}
	}
	if err != nil {
		_ = client.Stop()
	}
	return err
}

// Do runs f on the loop's thread, which is where callbacks run and sessions may be used. After
// Stop, f is dropped.
func (l *Loop) Do(f func()) { _ = l.run(f) }

func (l *Loop) run(f func()) error {
	l.wake.BeginTask()
	return l.events.Execute(l.stopping, gnet.RunnableFunc(func(context.Context) error {
		defer l.busySince(l.options.Clock.Monotonic())
		l.wake.EndTask()
		f()
		l.flush()
		return nil
	}))
}

// Kick makes the loop call OnKick. Any thread may call it. Unlike Do, it does not allocate.
func (l *Loop) Kick() { l.wake.Kick() }

// TurnInline calls OnKick and Flush on the calling thread, if the loop is asleep. Otherwise it
// returns false.
func (l *Loop) TurnInline() bool { return l.wake.TurnInline() }

func (l *Loop) turnInline() bool {
	defer l.busySince(l.options.Clock.Monotonic())
	call(l.options.OnKick)
	l.flush()
	return true
}

// Busy returns the time that the loop has spent handling events. Any thread may call it.
func (l *Loop) Busy() time.Duration { return time.Duration(l.busy.Load()) }

func (l *Loop) busySince(began int64) { l.busy.Add(l.options.Clock.Monotonic() - began) }

// flush ends an event.
func (l *Loop) flush() {
	call(l.options.Flush)
	l.peers.Redial(l.dial)
}

func call(f func()) {
	if f != nil {
		f()
	}
}

// Stop calls OnKick one last time and closes every connection.
func (l *Loop) Stop() error {
	done := make(chan struct{})
	if l.run(func() {
		call(l.options.OnKick)
		l.stop() // on this thread, so that no dial begins after it
		close(done)
	}) == nil {
		<-done
	}
	l.stop()
	l.goroutines.Wait()
	defer l.wake.Close()
	l.wake.BeginTask()
	return l.client.Stop()
}

// startTicks ticks the loops until stop is called. They share their timers, because waking up for
// timers is much of an idle node's CPU time.
func startTicks(beatInterval time.Duration, loops ...*Loop) (stop func()) {
	beats, ticker, stopped := time.NewTicker(beatInterval), time.NewTicker(link.PingInterval), make(chan struct{})
	go func() {
		defer beats.Stop()
		defer ticker.Stop()
		for {
			select {
			case <-stopped:
				return
			case <-beats.C:
				for _, l := range loops {
					if l.options.OnBeat != nil {
						l.beatDue.Store(true)
						l.Kick()
					}
				}
			case <-ticker.C:
				for _, l := range loops {
					l.ticksMissed.Add(1)
					l.Kick()
				}
			}
		}
	}()
	return func() { close(stopped) }
}

// kicked handles the event that Kick triggers.
func (l *Loop) kicked() {
	defer l.busySince(l.options.Clock.Monotonic())
	call(l.options.OnKick)
	if l.beatDue.Swap(false) {
		l.options.OnBeat()
	}
	if l.ticksMissed.Swap(0) > 0 {
		l.recentEvents /= 2
		call(l.options.OnTick)
		l.peers.Tick(l.options.Clock.Monotonic(), l.dial)
	}
	l.flush()
}

// idleEventsMax is how many events a loop can have handled recently and still count as idle. Pings
// and heartbeats alone cause fewer events than this in two ticks.
const idleEventsMax = 32

// wait blocks until the next event. A sleep lasts at most until the next tick.
func (l *Loop) wait() {
	l.recentEvents++
	l.wake.Wait(l.events, l.recentEvents <= idleEventsMax)
}

// dialTimeout limits one connection attempt. A slower node would be considered down anyway.
const dialTimeout = link.HeartbeatTimeout

// dial connects a link in a separate goroutine. The host name is resolved on every attempt.
func (l *Loop) dial(k *link.Link) {
	if l.stopping.Err() != nil {
		return
	}
	address := k.Address()
	l.goroutines.Go(func() {
		dialer := net.Dialer{Timeout: dialTimeout}
		socket, err := dialer.DialContext(l.stopping, "tcp", address)
		c := &conn{link: k, remote: address}
		if err == nil && l.options.TLS != nil {
			err = l.options.TLS.handshake(l.stopping, socket, c)
			if err == errPlaintext && l.options.TLS.store.Optional() {
				socket, err = dialer.DialContext(l.stopping, "tcp", address)
			}
		}
		if err == nil {
			err = l.enroll(socket.(*net.TCPConn), c)
		}
		if err != nil {
			l.Do(func() { l.peers.Failed(k, err) })
		}
	})
}

// enroll gives a socket to the loop.
func (l *Loop) enroll(socket *net.TCPConn, c *conn) error {
	// On close, gnet puts an address's zone string into its byte slice pool as if it had allocated
	// it. Clear the zones so that it cannot reuse that memory.
	socket.LocalAddr().(*net.TCPAddr).Zone = ""
	socket.RemoteAddr().(*net.TCPAddr).Zone = ""
	c.loop = l
	l.wake.BeginTask()
	defer l.wake.EndTask()
	_, err := l.client.EnrollContext(socket, c)
	if err == nil && c.socket == nil { // registration failed, which gnet does not report
		err = errors.New("the event loop could not accept the connection")
	}
	return err
}

// eventHandler implements gnet's callbacks, which always run on the loop's thread.
type eventHandler struct {
	gnet.BuiltinEventEngine
	loop *Loop
}

func (e *eventHandler) OnOpen(socket gnet.Conn) ([]byte, gnet.Action) {
	c, ok := socket.Context().(*conn)
	if !ok {
		e.loop.events = socket.EventLoop()
		call(e.loop.options.OnStart)
		return nil, gnet.None
	}
	return nil, e.dispatch(c, func() {
		if !c.opened(socket) {
			c.closed = true
		}
	})
}

func (e *eventHandler) OnTraffic(socket gnet.Conn) gnet.Action {
	defer thread.ReportPanic()
	c, ok := socket.Context().(*conn)
	if !ok {
		e.loop.wake.Consume(socket)
		e.loop.kicked()
		e.loop.wait()
		return gnet.None
	}
	if e.dispatch(c, c.onTraffic) == gnet.None {
		e.loop.wait()
	}
	if c.closed { // possibly by an inline turn during the wait
		return gnet.Close
	}
	return gnet.None
}

// dispatch runs a connection's event, and tells gnet to close the connection if the event closed
// it.
func (e *eventHandler) dispatch(c *conn, do func()) gnet.Action {
	defer e.loop.busySince(e.loop.options.Clock.Monotonic())
	e.loop.current = c
	do()
	e.loop.current = nil
	e.loop.flush()
	if c.closed {
		return gnet.Close
	}
	return gnet.None
}

func (e *eventHandler) OnClose(socket gnet.Conn, _ error) gnet.Action {
	defer thread.ReportPanic()
	if c, ok := socket.Context().(*conn); ok {
		c.closed = true
		e.loop.accepted = slices.DeleteFunc(e.loop.accepted, func(other *conn) bool { return other == c })
		if c.session != nil {
			c.session.Lost()
			e.loop.flush()
		}
	}
	return gnet.None
}

// discardLogger discards gnet's log messages, whose errors concern connections that were just
// closed.
type discardLogger struct{}

func (discardLogger) Debugf(string, ...any) {}
func (discardLogger) Infof(string, ...any)  {}
func (discardLogger) Warnf(string, ...any)  {}
func (discardLogger) Errorf(string, ...any) {}
func (discardLogger) Fatalf(format string, args ...any) {
	panic("fatal error in the network library: " + fmt.Sprintf(format, args...))
}
