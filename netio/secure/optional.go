//go:build unix

package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// recordHandshake is the first byte of every TLS connection. No HTTP request starts with it, and
	// the other protocols start with a length, which it would make larger than 350 MiB.
	recordHandshake = 0x16

	// undecidedMax limits the connections of an OptionalListener that have sent nothing yet. The
	// oldest is closed first.
	undecidedMax = 64
	// undecidedTimeout is how long such a connection stays open.
	undecidedTimeout = 10 * time.Second
)

// StartsHandshake waits for a connection's first byte and reports whether it starts a TLS
// handshake. The byte stays in the socket.
func StartsHandshake(ctx context.Context, socket *net.TCPConn) (bool, error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return false, err
	}
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = socket.SetReadDeadline(time.Unix(1, 0))
		close(interrupted)
	})
	var first [1]byte
	var n int
	var peekErr error
	err = raw.Read(func(fd uintptr) bool {
		for peekErr = syscall.EINTR; peekErr == syscall.EINTR; {
			n, _, peekErr = syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
		}
		return peekErr != syscall.EAGAIN
	})
	if !stop() {
		<-interrupted
		_ = socket.SetReadDeadline(time.Time{})
		return false, ctx.Err()
	}
	if err = errors.Join(err, peekErr); err == nil && n == 0 {
		err = io.EOF
	}
	return first[0] == recordHandshake, err
}

// IsPlaintext reports whether a handshake failed because the other side does not use TLS.
func IsPlaintext(err error) bool {
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	return plain
}

// OptionalListener is like tls.NewListener, but also accepts connections without TLS.
func OptionalListener(socket *net.TCPListener, config *tls.Config) net.Listener {
	l := &optionalListener{TCPListener: socket, config: config, results: make(chan accepted)}
	l.closed, l.cancel = context.WithCancel(context.Background())
	go l.run()
	return l
}

type optionalListener struct {
	*net.TCPListener
	config  *tls.Config
	results chan accepted
	closed  context.Context
	cancel  context.CancelFunc
}

type accepted struct {
	conn net.Conn
	err  error
}

// run waits for each connection's first byte in its own goroutine, so that a silent client cannot
// block the others.
func (l *optionalListener) run() {
	var undecided core.Queue[context.CancelFunc]
	for l.closed.Err() == nil {
		socket, err := l.AcceptTCP()
		if err != nil {
			l.deliver(l.closed, accepted{err: err}) // the caller of Accept backs off
			continue
		}
		ctx, cancel := context.WithTimeout(l.closed, undecidedTimeout)
		if undecided.Push(cancel); undecided.Len() > undecidedMax {
			undecided.Pop()()
		}
		go func() {
			defer cancel()
			var conn net.Conn = socket
			secured, err := StartsHandshake(ctx, socket)
			if secured {
				conn = tls.Server(socket, l.config)
			}
			if err != nil || !l.deliver(ctx, accepted{conn: conn}) {
				socket.Close()
			}
		}()
	}
}

func (l *optionalListener) deliver(ctx context.Context, a accepted) bool {
	select {
	case l.results <- a:
		return true
	case <-ctx.Done():
		return false
	}
}

func (l *optionalListener) Accept() (net.Conn, error) {
	select {
	case a := <-l.results:
		return a.conn, a.err
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

func (l *optionalListener) Close() error {
	l.cancel()
	return l.TCPListener.Close()
}
