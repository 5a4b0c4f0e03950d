package pulsemq

import "sync"

// mailboxChunk is how many values a mailbox stores together. Chunks are recycled, so a burst
// neither grows a slice nor keeps its memory.
const mailboxChunk = 256

// mailbox passes values in order to one goroutine. Pushing never blocks, so its users must bound
// what they push.
type mailbox[T any] struct {
	mu      sync.Mutex
	waiting []*[]T // all chunks but the last are full
	spare   sync.Pool
	closing bool
	wake    chan struct{}
	done    chan struct{} // closed when serve has returned
}

func newMailbox[T any]() mailbox[T] {
	return mailbox[T]{wake: make(chan struct{}, 1), done: make(chan struct{})}
}

func (m *mailbox[T]) push(values ...T) {
	m.mu.Lock()
	for len(values) > 0 {
		chunk := m.openChunk()
		n := min(len(values), mailboxChunk-len(*chunk))
		*chunk, values = append(*chunk, values[:n]...), values[n:]
	}
	m.mu.Unlock()
	wakeUp(m.wake)
}

// openChunk returns the last chunk, after adding one if there is no room.
func (m *mailbox[T]) openChunk() *[]T {
	if n := len(m.waiting); n > 0 && len(*m.waiting[n-1]) < mailboxChunk {
		return m.waiting[n-1]
	}
	chunk, ok := m.spare.Get().(*[]T)
	if !ok {
		chunk = new(make([]T, 0, mailboxChunk))
	}
	m.waiting = append(m.waiting, chunk)
	return chunk
}

// close makes serve return after it has handled the values that are waiting.
func (m *mailbox[T]) close() {
	m.mu.Lock()
	m.closing = true
	m.mu.Unlock()
	wakeUp(m.wake)
}

// serve calls handle with the waiting values until the mailbox is closed.
func (m *mailbox[T]) serve(handle func([]T)) {
	defer close(m.done)
	var taken []*[]T
	for {
		m.mu.Lock()
		taken, m.waiting = m.waiting, taken[:0]
		closing := m.closing
		m.mu.Unlock()
		switch {
		case len(taken) > 0:
			for _, chunk := range taken {
				handle(*chunk)
				clear(*chunk)
				*chunk = (*chunk)[:0]
				m.spare.Put(chunk)
			}
			clear(taken)
		case closing:
			return
		default:
			<-m.wake
		}
	}
}
