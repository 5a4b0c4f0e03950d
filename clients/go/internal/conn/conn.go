package conn

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/proto"
)

// frameBytesMin is the frame size that the client always accepts, even if the broker's own limit is
// lower.
const frameBytesMin = 64 << 20

// Conn is a connection that has completed the handshake. It is safe for concurrent use.
type Conn struct {
	// Hello is the broker's handshake response. It contains the initial window.
	Hello   *proto.HelloResponse
	Address string

	net     net.Conn
	options *Options

	activity atomic.Uint64 // counts the signs that the broker is alive

	// The watchdog clears these two at each tick.
	downloading atomic.Bool // bytes of a frame have arrived, and the rest has not
	uploading   atomic.Bool // a CREDIT has arrived, which is how the broker reports a slow upload

	traffic atomic.Int64 // payload bytes of all received frames and completed requests

	mu      sync.Mutex
	waiting []*Request          // in order, not yet in the window
	pending map[uint64]*Request // in flight, or being written
	pushes  map[uint64]pushHandler
	window  window
	control []byte // frames outside the window, which go first
	writing bool   // the writer is writing
	inline  []byte // the frame that Start is writing, if any
	nextID  uint64
	pinged  bool  // a PING is in flight
	err     error // why the connection ended; nil while it is open

	wake   chan struct{} // wakes the writer
	closed chan struct{} // closed when err is set
	done   chan struct{} // closed when every request has completed
}

func newConn(nc net.Conn, address string, hello *proto.HelloResponse, o *Options) *Conn {
	c := &Conn{
		Hello:   hello,
		Address: address,
		net:     nc,
		options: o,
		pending: map[uint64]*Request{},
		pushes:  map[uint64]pushHandler{},
		window:  window{bytesMax: hello.WindowBytes, requestsMax: hello.WindowRequests},
		nextID:  2, // HELLO had 1
		wake:    make(chan struct{}, 1),
		closed:  make(chan struct{}),
		done:    make(chan struct{}),
	}
	go c.run()
	return c
}

// run is the reader goroutine. It also cleans up when the connection ends.
func (c *Conn) run() {
	var others sync.WaitGroup
	others.Go(c.write)
	others.Go(c.watch)
	c.fail(c.read())
	others.Wait()
	c.mu.Lock()
	over := slices.AppendSeq(c.waiting, maps.Values(c.pending))
	c.waiting, c.pending, c.pushes = nil, nil, nil
	err := c.err
	c.mu.Unlock()
	for _, r := range over {
		r.Done(nil, err)
	}
	close(c.done)
}

// Start queues a request. Its Done is called once unless Start fails. Requests are written in the
// order they were started.
func (c *Conn) Start(r *Request) error {
	if err := versions(c.Hello.Commands).check(r.Message.Command()); err != nil {
		return err
	}
	r.payloadBytes = r.size()
	if most := int(c.Hello.Limits.FrameBytesMax); r.payloadBytes+proto.FrameHeaderBytes-4 > most {
		return &proto.Error{Code: proto.CodeFrameTooLarge, Limit: uint64(most),
			Text: fmt.Sprintf("the %v request is %d bytes, but the broker's frame limit is %d bytes",
				r.Message.Command(), r.payloadBytes, most)}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	if c.mayWriteInline(r) && c.window.admit(r.payloadBytes) {
		c.writeInline(r)
		return nil
	}
	c.waiting = append(c.waiting, r)
	c.wakeWriter()
	return nil
}

// Abandon marks a request as no longer awaited. If it returns true, the request was never written
// and Done will not be called. Otherwise Done is still called, and can be ignored.
func (c *Conn) Abandon(r *Request) (unsent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.Index(c.waiting, r)
	if i >= 0 {
		c.waiting = slices.Delete(c.waiting, i, i+1)
	}
	return i >= 0
}

// Notify sends a message that has no response and does not count against the window.
func (c *Conn) Notify(m proto.Message) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	c.control = proto.AppendFrame(c.control, c.nextID, m)
	c.nextID++
	c.wakeWriter()
	return nil
}

// Unsubscribe removes the push handler for a request ID.
func (c *Conn) Unsubscribe(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pushes, id)
}

// Err returns the reason the connection ended, or nil while it is open.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Closed is closed when the connection ends.
func (c *Conn) Closed() <-chan struct{} { return c.closed }

// Close closes the connection and waits until every request has completed. It must not be called
// from Done or Push.
func (c *Conn) Close() {
	c.fail(ErrClosed)
	<-c.done
}

// fail closes the connection. Only the first cause is kept.
func (c *Conn) fail(err error) {
	c.mu.Lock()
	first := c.err == nil
	if first {
		c.err = err
		c.wakeWriter()
	}
	c.mu.Unlock()
	if first {
		close(c.closed)
		c.net.Close()
	}
}

// disconnected wraps the error that ended the connection. An error code in it is included as text only.
// Otherwise callers could mistake it for the broker's response and give up on a retriable request.
func (c *Conn) disconnected(err error) error {
	if _, coded := proto.CodeOf(err); coded {
		return fmt.Errorf("%w: %s: %v", ErrDisconnected, c.Address, err)
	}
	return c.dismissed(err)
}

// dismissed is disconnected with the code that the broker gave as its reason.
func (c *Conn) dismissed(err error) error {
	return fmt.Errorf("%w: %s: %w", ErrDisconnected, c.Address, err)
}

// wakeWriter is called with the lock held.
func (c *Conn) wakeWriter() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}
