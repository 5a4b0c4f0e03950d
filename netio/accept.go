package netio

import (
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// acceptBackoffMax is the longest pause after a failed accept. The usual cause is that the
	// process is out of file descriptors until a connection closes.
	acceptBackoffMax = time.Second

	// enrollsMax limits the accepted connections that are not yet registered with their loop.
	enrollsMax = 64
)

// acceptor accepts connections from listening sockets.
type acceptor struct {
	log        *slog.Logger
	stopping   chan struct{} // closed when accepting stops
	failures   atomic.Uint64
	running    sync.WaitGroup
	enrolls    chan struct{} // semaphore for registrations in progress
	rejections chan struct{} // semaphore for refused connections that are being sent an error
}

func newAcceptor(log *slog.Logger) acceptor {
	return acceptor{log: log, stopping: make(chan struct{}),
		enrolls: make(chan struct{}, enrollsMax), rejections: make(chan struct{}, rejectionsMax)}
}

// run accepts connections until the socket is closed. admit must call enrolled once the connection
// is registered with its loop or closed.
func (a *acceptor) run(l *net.TCPListener, admit func(conn *net.TCPConn, enrolled func())) {
	defer a.running.Done()
	pause := time.Duration(0)
	// retry backs off, and returns false if the acceptor is stopping.
	retry := func(err error) bool {
		a.failures.Add(1)
		if pause == 0 {
			a.log.Warn("accepting connections fails", "address", l.Addr().String(), "error", err)
		}
		pause = min(max(2*pause, 5*time.Millisecond), acceptBackoffMax)
		select {
		case <-a.stopping:
			return false
		case <-time.After(pause):
			return true
		}
	}
	for {
		conn, err := l.AcceptTCP()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || !retry(err) {
				return
			}
			continue
		}
		// The gnet library duplicates the file descriptor, and closes the connection if that fails.
		// Wait for a free descriptor, so that the client's connection is not reset.
		for err := a.checkFreeDescriptors(conn); err != nil; err = a.checkFreeDescriptors(conn) {
			if !retry(err) {
				conn.Close()
				return
			}
		}
		pause = 0
		a.enrolls <- struct{}{}
		admit(conn, func() { <-a.enrolls })
	}
}

// checkFreeDescriptors returns an error if the process lacks the descriptors to duplicate this
// connection and all the others that are being registered.
func (a *acceptor) checkFreeDescriptors(conn *net.TCPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		for range len(a.enrolls) + 1 {
			copied, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
			if err != nil {
				failed = err
				return
			}
			defer unix.Close(copied)
		}
	})
	return errors.Join(err, failed)
}
