package link

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	// readBufferBytes fits many PRODUCE responses. The buffer grows for larger FETCH responses.
	readBufferBytes = 64 << 10

	// When a frame does not fit, the buffer grows to readBufferFrames times its size. A larger
	// buffer moves a partial frame to the front less often.
	readBufferFrames = 4

	// copyBytesMax is the largest frame tail that is copied after its head. A longer tail is sent
	// in place, at the cost of an entry in the list of pieces.
	copyBytesMax = 4 << 10

	// frameBytesSlack is how much a response may exceed the largest request, because it adds its
	// own header to the batches.
	frameBytesSlack = 1 << 20
)

// Frame is a received frame. Payload is a slice of the link's buffer, valid until the next Fill.
type Frame struct {
	proto.FrameHeader
	Payload []byte
}

// Link is a connection after its handshake.
type Link struct {
	conn     net.Conn
	hello    proto.HelloResponse
	frameMax uint32
	window   window
	nextID   uint64

	in          []byte
	read, wrote int // in[read:wrote] is received but not yet returned

	out    []byte      // buffered heads and small frames
	cut    int         // out[cut:] is not in pieces yet
	pieces net.Buffers // sent before out[cut:]
	spare  net.Buffers // backing array of pieces, for reuse
}

// Dial connects and performs the handshake. ctx limits both.
func Dial(ctx context.Context, address, version string) (*Link, error) {
	conn, err := dial(ctx, address)
	if err != nil {
		return nil, err
	}
	l, err := Open(ctx, conn, version)
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return l, nil
}

// Open performs the handshake on a connection. If it fails, the caller must close the connection.
func Open(ctx context.Context, conn net.Conn, version string) (*Link, error) {
	l := &Link{conn: conn, in: make([]byte, readBufferBytes), frameMax: readBufferBytes}
	l.window.requestsMax = 1
	name := cmp.Or(securityOf(ctx).ClientName, "pulsebench")
	if err := l.Call(ctx, &proto.HelloRequest{Magic: proto.Magic, ClientName: name,
		ClientVersion: version}, &l.hello); err != nil {
		return nil, err
	}
	if l.hello.Magic != proto.Magic {
		return nil, fmt.Errorf("the server is not a PulseMQ broker: magic %#08x", l.hello.Magic)
	}
	for _, command := range []proto.Command{proto.CommandMetadata, proto.CommandProduce,
		proto.CommandFetch, proto.CommandListOffsets} {
		if !l.serves(command) {
			return nil, fmt.Errorf("the broker does not support %v version %d", command,
				command.Version())
		}
	}
	l.frameMax = l.hello.Limits.FrameBytesMax + frameBytesSlack
	l.window.bytesMax, l.window.requestsMax = l.hello.WindowBytes, l.hello.WindowRequests
	if err := l.logIn(ctx); err != nil {
		return nil, err
	}
	return l, nil
}

func (l *Link) serves(command proto.Command) bool {
	for _, c := range l.hello.Commands {
		if c.Command == command {
			return c.VersionMin <= command.Version() && command.Version() <= c.VersionMax
		}
	}
	return false
}

// Hello returns the broker's handshake response.
func (l *Link) Hello() *proto.HelloResponse { return &l.hello }

// Close closes the connection.
func (l *Link) Close() error { return l.conn.Close() }

// SetReadDeadline sets the deadline for Fill. A time in the past interrupts a blocked Fill.
func (l *Link) SetReadDeadline(t time.Time) error { return l.conn.SetReadDeadline(t) }

// NextID returns a new request ID. Call uses these IDs too, so a caller that generates its own must
// leave the low 48 bits to them.
func (l *Link) NextID() uint64 {
	l.nextID++
	return l.nextID
}

// Admits reports whether the window has room for a request with this payload size.
func (l *Link) Admits(payloadBytes int) bool { return l.window.admits(payloadBytes) }

// Take counts a request that is being sent against the window.
func (l *Link) Take(payloadBytes int) { l.window.take(payloadBytes) }

// Release frees a request's share of the window after the last frame of its response.
func (l *Link) Release(payloadBytes int) { l.window.release(payloadBytes) }

// Out returns the buffer to append frame heads to. Pass the result to SetOut.
func (l *Link) Out() []byte { return l.out }

// SetOut stores the buffer from Out after the caller has appended to it.
func (l *Link) SetOut(b []byte) { l.out = b }

// Append buffers a message.
func (l *Link) Append(id uint64, m proto.Message) { l.out = proto.AppendFrame(l.out, id, m) }

// Tail buffers the rest of a frame whose head was appended. The bytes must not change until Flush
// returns.
func (l *Link) Tail(tail []byte) {
	if len(tail) <= copyBytesMax {
		l.out = append(l.out, tail...)
		return
	}
	l.pieces = append(l.pieces, l.out[l.cut:len(l.out):len(l.out)], tail)
	l.cut = len(l.out)
}

// Flush sends the buffered frames.
func (l *Link) Flush() error {
	if len(l.pieces) == 0 {
		if len(l.out) == 0 {
			return nil
		}
		_, err := l.conn.Write(l.out)
		l.out = l.out[:0]
		return err
	}
	if len(l.out) > l.cut {
		l.pieces = append(l.pieces, l.out[l.cut:])
	}
	l.spare = l.pieces[:0] // WriteTo advances the slice
	_, err := l.pieces.WriteTo(l.conn)
	l.pieces, l.out, l.cut = l.spare, l.out[:0], 0
	return err
}

// Fill waits for more bytes.
func (l *Link) Fill() error {
	if l.read == l.wrote {
		l.read, l.wrote = 0, 0
	}
	if l.wrote == len(l.in) {
		l.makeRoom()
	}
	n, err := l.conn.Read(l.in[l.wrote:])
	l.wrote += n
	if n > 0 {
		return nil
	}
	return err
}

// Buffered returns the number of received bytes that Next has not returned yet.
func (l *Link) Buffered() int { return l.wrote - l.read }

// makeRoom moves a partial frame to the front of the buffer, or into a larger buffer.
func (l *Link) makeRoom() {
	into := l.in
	if h, ok, _ := proto.DecodeFrameHeader(l.in[l.read:l.wrote], l.frameMax); ok &&
		h.FrameBytes() > len(l.in) {
		into = make([]byte, readBufferFrames*h.FrameBytes())
	}
	l.wrote = copy(into, l.in[l.read:l.wrote])
	l.read, l.in = 0, into
}

// Next returns the next frame, or false if none is complete. It applies CREDIT frames and queues
// replies to PINGs for the next Flush. A connection-level ERROR is returned as an error.
func (l *Link) Next() (Frame, bool, error) {
	for {
		b := l.in[l.read:l.wrote]
		h, ok, err := proto.DecodeFrameHeader(b, l.frameMax)
		if err != nil || !ok || len(b) < h.FrameBytes() {
			return Frame{}, false, err
		}
		l.read += h.FrameBytes()
		f := Frame{h, b[proto.FrameHeaderBytes:h.FrameBytes()]}
		if mine, err := l.control(&f); err != nil {
			return Frame{}, false, err
		} else if !mine {
			return f, true, nil
		}
	}
}

// control handles connection-level frames.
func (l *Link) control(f *Frame) (bool, error) {
	switch {
	case f.Command == proto.CommandPing && !f.Answer:
		var ping proto.PingRequest
		if err := ping.Decode(f.Payload); err != nil {
			return true, err
		}
		l.Append(f.RequestID, &proto.PingResponse{Opaque: ping.Opaque})
		return true, nil
	case f.Command == proto.CommandCredit && !f.Answer:
		var credit proto.CreditPush
		if err := credit.Decode(f.Payload); err != nil {
			return true, err
		}
		l.window.bytesMax, l.window.requestsMax = credit.WindowBytes, credit.WindowRequests
		return true, nil
	case f.Command == proto.CommandError && f.RequestID == 0:
		return true, DecodeError(f.Payload)
	}
	return false, nil
}

// ReadFrame reads one frame of any kind. It is for tools that must see the frames that Next handles itself.
func ReadFrame(r io.Reader) (proto.FrameHeader, []byte, error) {
	head := make([]byte, proto.FrameHeaderBytes)
	if _, err := io.ReadFull(r, head); err != nil {
		return proto.FrameHeader{}, nil, err
	}
	h, _, err := proto.DecodeFrameHeader(head, 1<<30)
	if err != nil {
		return h, nil, err
	}
	payload := make([]byte, h.PayloadBytes())
	_, err = io.ReadFull(r, payload)
	return h, payload, err
}

// DecodeError reads the payload of an ERROR.
func DecodeError(payload []byte) error {
	rejection := new(proto.Error)
	if err := rejection.Decode(payload); err != nil {
		return err
	}
	return rejection
}

// Call sends a request and waits for its response. No other request may be in flight.
func (l *Link) Call(ctx context.Context, request, response proto.Message) error {
	stop := context.AfterFunc(ctx, func() { l.conn.SetReadDeadline(time.Unix(1, 0)) })
	defer func() {
		if stop() {
			return
		}
		l.conn.SetReadDeadline(time.Time{})
	}()
	id := l.NextID()
	l.Append(id, request)
	if err := l.Flush(); err != nil {
		return err
	}
	for {
		f, ok, err := l.Next()
		if err != nil {
			return err
		}
		if !ok {
			if err := l.Flush(); err != nil { // the reply to a PING
				return err
			}
			if err := l.Fill(); err != nil {
				if ctx.Err() != nil {
					return fmt.Errorf("%v: no answer: %w", request.Command(), context.Cause(ctx))
				}
				return fmt.Errorf("%v: %w", request.Command(), err)
			}
			continue
		}
		switch {
		case f.RequestID != id:
			return fmt.Errorf("got a response to request %d, expected %d", f.RequestID, id)
		case f.Command == proto.CommandError:
			return DecodeError(f.Payload)
		case f.Command != request.Command() || !f.Answer:
			return fmt.Errorf("%v got an unexpected %v response", request.Command(), f.Command)
		}
		return response.Decode(f.Payload)
	}
}
