package peer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/wake"
)

// readBufferBytes is what one read of a socket takes at most.
const readBufferBytes = 64 << 10

// Options are what a loop is made with.
type Options struct {
	Peers *link.Peers // used by the loop's thread alone
	Clock core.Clock
	Log   *slog.Logger
	// Listen is the HOST:PORT at which other nodes connect.
	Listen string
	// TLS has this node's certificate and the authority of all nodes; nil is plain.
	TLS *secure.Store
	// The loop's thread calls these with each tick, after a Kick, and at the end of every event.
	// They may be nil.
	Ticked, Kicked, Flush func()
}

// Loop is one thread with this node's connections to others.
type Loop struct {
	peers    *link.Peers
	options  Options
	log      *slog.Logger
	client   *gnet.Client
	events   gnet.EventLoop
	listener *net.TCPListener
	tls      loopTLS

	wake    *wake.Wake
	tickDue atomic.Bool
	tasks   atomic.Int32 // that gnet has been given and has not run
	recent  int          // events, halved at each tick; of the loop's thread

	current *conn // whose event it is; of the loop's thread

	stopping context.Context
	stop     context.CancelFunc
	helpers  sync.WaitGroup
}

// Start listens and begins to tick.
func Start(o Options) (*Loop, error) {
	l := &Loop{peers: o.Peers, options: o, log: o.Log}
	l.stopping, l.stop = context.WithCancel(context.Background())
	listener, err := net.Listen("tcp", o.Listen)
	if err != nil {
		return nil, fmt.Errorf("cannot listen for other nodes on %s: %w", o.Listen, err)
	}
	l.listener = listener.(*net.TCPListener)
	if err := l.begin(); err != nil {
		l.listener.Close()
		return nil, fmt.Errorf("cannot start the cluster network thread: %w", err)
	}
	l.helpers.Add(2)
	go l.accept()
	go l.tick()
	return l, nil
}

// begin starts gnet's loop. It is known by its connections only, so the first one is the socket
// pair that wakes it.
func (l *Loop) begin() error {
	client, err := gnet.NewClient(&events{loop: l}, gnet.WithNumEventLoop(1),
		gnet.WithReadBufferCap(readBufferBytes), gnet.WithLogger(quiet{}))
	if err != nil {
		return err
	}
	if err := client.Start(); err != nil {
		return err
	}
	l.client = client
	if l.wake, err = wake.New(); err == nil {
		if err = l.wake.Enroll(client, l); err != nil {
			l.wake.Close()
		}
	}
	if err != nil {
		_ = client.Stop()
	}
	return err
}

// Address is where the loop listens.
func (l *Loop) Address() net.Addr { return l.listener.Addr() }

// Do runs f on the loop's thread, where the owner is called and sessions may be used. After Stop it
// is dropped.
func (l *Loop) Do(f func()) { _ = l.run(f) }

func (l *Loop) run(f func()) error {
	l.tasks.Add(1)
	return l.events.Execute(l.stopping, gnet.RunnableFunc(func(context.Context) error {
		l.tasks.Add(-1)
		f()
		l.flush()
		return nil
	}))
}

// Kick has the loop call Kicked. Any thread may call it; unlike Do it allocates nothing.
func (l *Loop) Kick() { l.wake.Kick() }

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

// Stop answers the last kick and ends every connection.
func (l *Loop) Stop() error {
	done := make(chan struct{})
	if l.run(func() {
		call(l.options.Kicked)
		l.stop() // on this thread, so that no dial begins after it
		close(done)
	}) == nil {
		<-done
	}
	l.stop()
	l.listener.Close()
	l.helpers.Wait()
	defer l.wake.Close()
	return l.client.Stop()
}

func (l *Loop) tick() {
	defer l.helpers.Done()
	ticker := time.NewTicker(link.PingInterval)
	defer ticker.Stop()
	for {
		select {
		case <-l.stopping.Done():
			return
		case <-ticker.C:
			l.tickDue.Store(true)
			l.Kick()
		}
	}
}

// kicked is the event that Kick brings.
func (l *Loop) kicked() {
	call(l.options.Kicked)
	if l.tickDue.Swap(false) {
		l.recent /= 2
		call(l.options.Ticked)
		l.peers.Tick(l.options.Clock.Monotonic(), l.dial)
	}
	l.flush()
}

// idleEventsMax is more than pings and heartbeats bring in two ticks.
const idleEventsMax = 32

// wait ends an event. The next tick ends a sleep at the latest.
func (l *Loop) wait() {
	if l.recent++; l.recent <= idleEventsMax && l.tasks.Load() == 0 && l.stopping.Err() == nil {
		l.wake.Sleep(l.events)
	} else {
		l.wake.Wait(l.events, 0)
	}
}

// dialTimeMax bounds one attempt to connect. A node that needs longer would not be heard either.
const dialTimeMax = link.SilenceMax

// dial connects a link beside the loop. A name in its address is looked up each time.
func (l *Loop) dial(k *link.Link) {
	if l.stopping.Err() != nil {
		return
	}
	address := k.Address()
	l.helpers.Add(1)
	go func() {
		defer l.helpers.Done()
		dialer := net.Dialer{Timeout: dialTimeMax}
		socket, err := dialer.DialContext(l.stopping, "tcp", address)
		c := &conn{loop: l, link: k, remote: address}
		if err == nil && l.options.TLS != nil {
			err = l.handshake(l.stopping, socket, c)
		}
		if err == nil {
			err = l.enroll(socket.(*net.TCPConn), c)
		}
		if err != nil {
			l.Do(func() { l.peers.Failed(k, err) })
		}
	}()
}

// acceptPause is the wait after a failed accept: usually the process has no file descriptors left.
const acceptPause = 100 * time.Millisecond

// accept takes connections until the listener is closed.
func (l *Loop) accept() {
	defer l.helpers.Done()
	for {
		socket, err := l.listener.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil {
			c := &conn{loop: l, remote: socket.RemoteAddr().String()}
			if l.options.TLS != nil {
				l.acceptTLS(socket, c)
				continue
			}
			if err = l.enroll(socket, c); err == nil {
				continue
			}
		}
		l.log.Warn("cannot accept a connection from another node", "error", err)
		select {
		case <-l.stopping.Done():
		case <-time.After(acceptPause):
		}
	}
}

// enroll gives a socket to the loop.
func (l *Loop) enroll(socket *net.TCPConn, c *conn) error {
	// gnet puts the zone of an address into a pool of byte slices when it closes a
	// connection, as if it had allocated it; these strings are not its to reuse.
	socket.LocalAddr().(*net.TCPAddr).Zone = ""
	socket.RemoteAddr().(*net.TCPAddr).Zone = ""
	l.tasks.Add(1)
	defer l.tasks.Add(-1)
	_, err := l.client.EnrollContext(socket, c)
	if err == nil && c.socket == nil { // the loop could not watch it, which gnet does not report
		err = errors.New("the event loop could not accept the connection")
	}
	return err
}

// events is what gnet calls, always from the loop's thread.
type events struct {
	gnet.BuiltinEventEngine
	loop *Loop
}

func (e *events) OnOpen(socket gnet.Conn) ([]byte, gnet.Action) {
	c, ok := socket.Context().(*conn)
	if !ok {
		e.loop.events = socket.EventLoop()
		return nil, gnet.None
	}
	return nil, e.during(c, func() {
		if !c.opened(socket) {
			c.closed = true
		}
	})
}

func (e *events) OnTraffic(socket gnet.Conn) gnet.Action {
	c, ok := socket.Context().(*conn)
	if !ok {
		e.loop.wake.Taken(socket)
		e.loop.kicked()
		e.loop.wait()
		return gnet.None
	}
	action := e.during(c, c.traffic)
	if action == gnet.None {
		e.loop.wait()
	}
	return action
}

// during runs a connection's own event, and closes it when the event has.
func (e *events) during(c *conn, do func()) gnet.Action {
	e.loop.current = c
	do()
	e.loop.current = nil
	e.loop.flush()
	if c.closed {
		return gnet.Close
	}
	return gnet.None
}

func (e *events) OnClose(socket gnet.Conn, _ error) gnet.Action {
	if c, ok := socket.Context().(*conn); ok {
		c.closed = true
		if c.session != nil {
			c.session.Lost()
			e.loop.flush()
		}
	}
	return gnet.None
}

// quiet drops what gnet says: its errors are about connections that have just been closed.
type quiet struct{}

func (quiet) Debugf(string, ...any) {}
func (quiet) Infof(string, ...any)  {}
func (quiet) Warnf(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}
func (quiet) Fatalf(format string, args ...any) {
	panic("fatal error in the network library: " + fmt.Sprintf(format, args...))
}
