package peer

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// acceptPause is the wait after a failed accept, usually caused by a lack of file descriptors.
	acceptPause = 100 * time.Millisecond

	// greetingsMax limits the accepted connections that have not finished their TLS handshake and
	// sent their HELLO. The oldest is closed first.
	greetingsMax = 512
)

// helloTimeout is how long an accepted connection may take to send its HELLO. Tests raise it.
var helloTimeout = link.HeartbeatTimeout

// listener accepts connections from other nodes. It reads each one's HELLO to learn which link it
// is, and then gives it to the loop that runs that link.
type listener struct {
	socket *net.TCPListener
	tls    *handshaker // nil without TLS
	log    *slog.Logger

	stopping   context.Context
	stop       context.CancelFunc
	goroutines sync.WaitGroup
}

// greeting is what the listener knows about a connection when it gives it to a loop.
type greeting struct {
	number uint64       // counts the accepted connections
	from   link.Address // the node and link in the HELLO; node 0 if the HELLO is invalid
	data   []byte       // the bytes read so far, until the session gets them
}

// listen binds the address. Connections wait until serve is called.
func listen(address string, tls *handshaker, log *slog.Logger) (*listener, error) {
	socket, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("cannot listen for other nodes on %s: %w", address, err)
	}
	l := &listener{socket: socket.(*net.TCPListener), tls: tls, log: log}
	l.stopping, l.stop = context.WithCancel(context.Background())
	return l, nil
}

// serve starts accepting connections. loopOf returns the loop that runs a link.
func (l *listener) serve(loopOf func(core.ShardID) *Loop) {
	l.goroutines.Go(func() { l.accept(loopOf) })
}

// close returns once no more connections will be given to a loop.
func (l *listener) close() {
	l.stop()
	l.socket.Close()
	l.goroutines.Wait()
}

// accept accepts connections until the listener is closed. Each is greeted in its own goroutine, so
// that a silent one cannot block the others.
func (l *listener) accept(loopOf func(core.ShardID) *Loop) {
	var greetings core.Queue[context.CancelFunc]
	for number := uint64(0); ; number++ {
		socket, err := l.socket.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			l.warn(err)
			core.Sleep(l.stopping, acceptPause)
			continue
		}
		ctx, cancel := context.WithCancel(l.stopping)
		if greetings.Push(cancel); greetings.Len() > greetingsMax {
			greetings.Pop()()
		}
		l.goroutines.Go(func() {
			defer cancel()
			defer socket.Close() // a loop works with a duplicate of the descriptor
			c := &conn{remote: socket.RemoteAddr().String(), greeting: greeting{number: number}}
			if l.greet(ctx, socket, c) {
				if err := loopOf(c.greeting.from.Shard).enroll(socket, c); err != nil {
					l.warn(err)
				}
			}
		})
	}
}

func (l *listener) warn(err error) {
	l.log.Warn("cannot accept a connection from another node", "error", err)
}

// greet runs the TLS handshake and reads the HELLO into c.greeting. A connection with an invalid
// HELLO goes to the control thread, which tells the sender what is wrong. greet returns false if
// the connection broke or stayed silent.
func (l *listener) greet(ctx context.Context, socket *net.TCPConn, c *conn) bool {
	var stream io.Reader = socket
	secured, err := l.tls.expected(ctx, socket)
	if err != nil {
		return false
	}
	if secured {
		if l.tls.handshake(ctx, socket, c) != nil {
			return false
		}
		stream = c.tls.Reader(socket)
	}
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	keepOpen := context.AfterFunc(ctx, func() { socket.Close() })
	// The buffer also takes what follows an invalid header. Closing a socket with unread data would
	// reset the connection, and the sender might never see the rejection.
	var read bytes.Buffer
	hello, err := link.ReadHello(bufio.NewReader(io.TeeReader(stream, &read)))
	c.greeting.data = read.Bytes()
	if !keepOpen() {
		return false
	}
	if err != nil {
		c.greeting.from.Shard = link.Control
		return errors.Is(err, link.ErrProtocol)
	}
	c.greeting.from = link.Address{Node: hello.Node, Shard: hello.Link}
	return true
}
