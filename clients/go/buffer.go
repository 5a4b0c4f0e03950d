package pulsemq

import (
	"container/list"
	"context"
	"fmt"
	"sync"

	"github.com/pulsemq/pulsemq/proto"
)

// buffer limits the bytes and messages that a producer holds. It only counts them; the data is in
// the batches.
//
// Invariant: 0 <= bytes <= bytesMax, 0 <= messages <= messagesMax. Waiters get space in FIFO order.
// Otherwise small messages could starve a large one.
type buffer struct {
	bytesMax    int64
	messagesMax int64
	block       bool

	mu       sync.Mutex
	bytes    int64
	messages int64
	waiting  list.List // of *roomWait
}

// roomWait is a message that is waiting for buffer space.
type roomWait struct {
	bytes int64
	taken chan struct{} // signaled once space has been reserved
}

var roomWaits = sync.Pool{New: func() any { return &roomWait{taken: make(chan struct{}, 1)} }}

func newBuffer(c *producerConfig) *buffer {
	return &buffer{bytesMax: int64(c.bufferBytes), messagesMax: int64(c.bufferMessages),
		block: c.bufferBlock}
}

// take reserves space for one message, blocking until there is space, ctx ends or closed is closed.
// It reports whether it had to wait.
func (b *buffer) take(ctx context.Context, bytes int64, closed <-chan struct{}) (waited bool,
	err error) {
	b.mu.Lock()
	if b.waiting.Len() == 0 && b.tryLocked(bytes) {
		b.mu.Unlock()
		return false, nil
	}
	if bytes > b.bytesMax || !b.block {
		defer b.mu.Unlock()
		if bytes > b.bytesMax {
			return false, fmt.Errorf("%w: %w", ErrBufferFull,
				&proto.Error{Code: ErrBatchTooLarge, Limit: uint64(b.bytesMax),
					Text: fmt.Sprintf("the message needs %d bytes, but the whole buffer is %d bytes; increase ProducerBufferBytes",
						bytes, b.bytesMax)})
		}
		return false, fmt.Errorf("%w: %d of %d bytes and %d of %d messages are waiting for acknowledgment",
			ErrBufferFull,
			b.bytes, b.bytesMax, b.messages, b.messagesMax)
	}
	w := roomWaits.Get().(*roomWait)
	w.bytes = bytes
	entry := b.waiting.PushBack(w)
	b.mu.Unlock()
	select {
	case <-w.taken:
		roomWaits.Put(w)
		return true, nil
	case <-ctx.Done():
		err = fmt.Errorf("pulsemq: no room in the producer's buffer: %w", ctx.Err())
	case <-closed:
		err = ErrClosed
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-w.taken: // space was granted concurrently
		b.bytes -= bytes
		b.messages--
	default:
		b.waiting.Remove(entry)
	}
	roomWaits.Put(w)
	b.serveLocked() // it may have been blocking smaller messages
	return true, err
}

func (b *buffer) tryLocked(bytes int64) bool {
	if b.bytes+bytes > b.bytesMax || b.messages >= b.messagesMax {
		return false
	}
	b.bytes += bytes
	b.messages++
	return true
}

// serveLocked reserves space for as many waiters as fit.
func (b *buffer) serveLocked() {
	for b.waiting.Len() > 0 && b.tryLocked(b.waiting.Front().Value.(*roomWait).bytes) {
		b.waiting.Remove(b.waiting.Front()).(*roomWait).taken <- struct{}{}
	}
}

// give releases reserved space.
func (b *buffer) give(bytes, messages int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= bytes
	b.messages -= messages
	b.serveLocked()
}

// held returns the current usage.
func (b *buffer) held() (bytes, messages int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes, b.messages
}
