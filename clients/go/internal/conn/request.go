package conn

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// bulkCopyMax is the size up to which bulk bytes are copied after their header. Below it, copying
// is cheaper than a separate buffer in the vectored write.
const bulkCopyMax = 2 << 10

// Request is a queued or in-flight request. The caller sets the exported fields and must not touch
// it until Done has been called.
type Request struct {
	// Message is the payload, or the part before Bulk if that is set.
	Message proto.Message

	// Bulk ends the payload and is not copied: it must not change before Done has been called.
	Bulk []byte

	// Alone says that another request is unlikely to share its write, so Start may write this one itself.
	Alone bool

	// Keep gives Done ownership of the payload. Otherwise it is valid only during the call.
	Keep bool

	// Buffer allocates the payloads of pushes, and of the response if Keep is set. If it is nil, a new
	// slice is used. It runs on the reader goroutine.
	Buffer func(bytes int) []byte

	// Wait extends the connection's request timeout, for example for a long poll.
	Wait time.Duration

	// Push receives the broker's pushes for this request's ID until the connection ends. It may
	// retain the payload.
	Push func(payload []byte)

	// Done receives the response or error. It runs on the reader goroutine and must not block. It
	// returns true if it expects another frame of the same response. The result is ignored after an
	// error.
	Done func(payload []byte, err error) (more bool)

	// watch marks a METADATA request that waits. It leaves the window when it is written, or it would delay a batch
	// that needs the whole window.
	watch bool

	id           uint64
	payloadBytes int
	deadline     time.Time // set when it is written
	trafficStart int64     // Conn.traffic at that time
}

// pushHandler holds the Push and Buffer of the request that created a subscription.
type pushHandler struct {
	receive func(payload []byte)
	buffer  func(bytes int) []byte
}

// headAppender is a message that ends with bulk bytes.
type headAppender interface {
	HeadSize() int
	AppendHead(b []byte) []byte
}

func (r *Request) size() int {
	if r.Bulk != nil {
		return r.Message.(headAppender).HeadSize() + len(r.Bulk)
	}
	return r.Message.Size()
}

// appendHead appends the frame. Bulk bytes that are too large to copy are returned separately.
func (r *Request) appendHead(b []byte) (frame, bulk []byte) {
	command := r.Message.Command()
	h := proto.FrameHeader{Version: command.Version(), Command: command, RequestID: r.id}
	b = proto.AppendFrameHeader(b, h, r.payloadBytes)
	if r.Bulk == nil {
		return r.Message.AppendTo(b), nil
	}
	b = r.Message.(headAppender).AppendHead(b)
	if len(r.Bulk) <= bulkCopyMax {
		return append(b, r.Bulk...), nil
	}
	return b, r.Bulk
}
