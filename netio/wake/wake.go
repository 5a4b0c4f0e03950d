// Package wake lets a gnet event loop wait, and lets other threads wake it.
package wake

import (
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/ring"
)

// The bits of Waker.state. If kicked is set without watched, one byte has been or is about to be
// written to the socket pair, and the bit is cleared only after that byte is read.
const (
	kicked  uint32 = 1 << iota
	watched        // the loop will check for a kick before it sleeps or returns to gnet
)

// Waker wakes a gnet event loop by writing to a socket pair, one end of which is registered with
// the loop. gnet's own ways of waking a loop (Execute, Wake, AsyncWrite) allocate each time.
type Waker struct {
	state  atomic.Uint32
	tasks  atomic.Int32 // see BeginTask
	writes atomic.Uint64
	loan   atomic.Uint32
	inline func() bool // see AllowInline
	// file is the end of the socket pair that Kick writes to. An os.File makes that write safe
	// against a concurrent Close. It is in blocking mode, because Go's poller would otherwise watch
	// it and wake a thread for every byte that is read.
	file   *os.File
	peer   net.Conn     // until it is given to the loop
	readFD atomic.Int32 // the loop's copy of peer

	// These fields are used only by the loop's thread.
	epoll  int
	pollFD unix.PollFd // used by pollIdle
	yield  ring.Yielder
	spin   ring.Spinner
}

// New creates the socket pair.
func New() (*Waker, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, fmt.Errorf("cannot create a socket pair for an event loop: %w", err)
	}
	unix.CloseOnExec(fds[0])
	file, other := os.NewFile(uintptr(fds[0]), "wake"), os.NewFile(uintptr(fds[1]), "wake")
	defer other.Close() // FileConn has its own copy
	peer, err := net.FileConn(other)
	if err != nil {
		file.Close()
		return nil, fmt.Errorf("cannot configure a socket pair for an event loop: %w", err)
	}
	return &Waker{file: file, peer: peer}, nil
}

// Enroll registers the read end of the socket pair with the gnet client, as a connection with the
// given context. gnet assigns it to its next event loop. Enroll fails if it cannot find that loop's
// epoll descriptor.
func (w *Waker) Enroll(client *gnet.Client, context any) error {
	conn, err := client.EnrollContext(w.peer, context)
	if err != nil {
		return err
	}
	w.readFD.Store(int32(conn.Fd()))
	return checkEpoll(conn.EventLoop(), conn.Fd())
}

var wakeByte = []byte{1}

// Kick triggers an event on the loop's end of the pair. Any thread may call it. While a kick is
// pending, it costs only an atomic load.
func (w *Waker) Kick() {
	if !w.Pending() && w.state.Or(kicked) == 0 {
		w.write()
	}
}

// Writes returns how many kicks have needed a write to the socket pair. Any thread may call it.
func (w *Waker) Writes() uint64 { return w.writes.Load() }

func (w *Waker) write() {
	w.writes.Add(1)
	// The socket cannot be full, because at most one byte is in flight. If it is closed, there is
	// no loop to wake.
	_, _ = w.file.Write(wakeByte)
}

// Consume starts handling a kick. The loop must check for work afterward, so that work published
// after that check triggers another kick.
func (w *Waker) Consume(c gnet.Conn) {
	_, _ = c.Discard(-1)
	w.state.Store(0)
}

// Wait is called at the end of an event, and blocks until the next one. Without it, gnet would find
// no event and call runtime.Gosched, which wakes a second thread and makes a loop that is pinned to
// its thread wait for that one. If idle is set, Wait uses a call that is cheaper for long sleeps.
func (w *Waker) Wait(loop gnet.EventLoop, idle bool) {
	if w.Pending() || w.tasks.Load() > 0 {
		return
	}
	w.lend()
	if idle {
		w.pollIdle(loop)
	} else {
		w.sleep(loop, time.Now())
	}
	w.reclaim()
}

// sleep blocks until the loop has an event. It keeps the thread's P only until its time slice ends.
func (w *Waker) sleep(loop gnet.EventLoop, now time.Time) {
	if limit := w.yield.BeforeWait(now.UnixNano()); limit == 0 || !w.poll(loop, limit) {
		w.pollIdle(loop)
	}
}

// Pending reports whether a kick is pending.
func (w *Waker) Pending() bool { return w.state.Load()&kicked != 0 }

// Close closes both sockets.
func (w *Waker) Close() {
	w.file.Close()
	w.peer.Close() // gnet has already closed it if it was enrolled
}
