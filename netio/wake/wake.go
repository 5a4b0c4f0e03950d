// Package wake is how an event loop of gnet waits, and how other threads end that.
package wake

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/ring"
)

// waitMax bounds Wait. Tasks that gnet has found beside the wake-up, such as a new connection, run
// only behind it.
const waitMax = 5 * time.Millisecond

// Wake is one end of a socket pair whose other end is a connection of the loop: gnet's own ways of
// waking a loop (Execute, Wake, AsyncWrite) allocate each time.
type Wake struct {
	pending atomic.Bool
	// Its Write is safe against a concurrent Close. It is in blocking mode, or Go's poller would
	// watch it, and wake a thread for every byte that is taken.
	file *os.File
	peer net.Conn // until it is given to the loop

	// Of the loop's thread.
	epoll  int
	polled unix.PollFd // by Sleep
	yield  ring.Yielder
	waited time.Time
	spin   ring.Spinner
}

// New makes the socket pair.
func New() (*Wake, error) {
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
	return &Wake{file: file, peer: peer}, nil
}

// Enroll gives the other end to the client's next loop, as a connection with a context.
func (w *Wake) Enroll(client *gnet.Client, context any) error {
	_, err := client.EnrollContext(w.peer, context)
	return err
}

var wakeByte = []byte{1}

// Kick brings the loop an event of that connection. Any thread may call it. While one is under way
// it costs a load.
func (w *Wake) Kick() {
	if w.pending.Load() || !w.pending.CompareAndSwap(false, true) {
		return
	}
	// It cannot be full: at most one byte is under way. When it is closed there is
	// nobody to wake.
	_, _ = w.file.Write(wakeByte)
}

// Taken begins that event. The loop looks for its work afterwards, so that what is published behind
// its look kicks again.
func (w *Wake) Taken(c gnet.Conn) {
	_, _ = c.Discard(-1)
	w.pending.Store(false)
}

// Wait ends that event, in a busy loop not before there is another. gnet calls runtime.Gosched
// whenever it finds none, which wakes a second thread, and has a pinned one wait for that.
// A loop that has its processor to itself may spin first, for up to some time.
func (w *Wake) Wait(loop gnet.EventLoop, spin time.Duration) {
	before := w.waited
	if w.waited = time.Now(); w.waited.Sub(before) > waitMax || w.Pending() {
		return
	}
	w.yield.Idle(w.waited.UnixNano())
	w.spin.Limit = cmp.Or(spin, w.spin.Limit)
	for time.Since(w.waited) < min(spin, w.spin.Time()) {
		if w.Pending() || w.poll(loop, 0) {
			w.spin.Paid()
			return
		}
	}
	w.poll(loop, waitMax)
	w.spin.Parked(time.Since(w.waited))
}

// Pending says that a kick is under way.
func (w *Wake) Pending() bool { return w.pending.Load() }

// Close ends both sockets.
func (w *Wake) Close() {
	w.file.Close()
	w.peer.Close() // gnet has done so if it has got it
}
