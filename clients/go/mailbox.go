package pulsemq

import "sync"

// mailboxKeptMax is the largest capacity that a mailbox keeps for reuse after a burst.
const mailboxKeptMax = 1 << 16

// mailbox passes values in order to one goroutine. Pushing never blocks, so its users must bound
// what they push.
type mailbox[T any] struct {
	mu      sync.Mutex
	waiting []T
	closing bool
	wake    chan struct{}
	done    chan struct{} // closed when serve has returned
}

func newMailbox[T any]() mailbox[T] {
	return mailbox[T]{wake: make(chan struct{}, 1), done: make(chan struct{})}
}

func (m *mailbox[T]) push(values ...T) {
	m.mu.Lock()
	m.waiting = append(m.waiting, values...)
	m.mu.Unlock()
	m.signal()
}

// close makes serve return after it has handled the values that are waiting.
func (m *mailbox[T]) close() {
	m.mu.Lock()
	m.closing = true
	m.mu.Unlock()
	m.signal()
}

func (m *mailbox[T]) signal() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// serve calls handle with the waiting values until the mailbox is closed.
func (m *mailbox[T]) serve(handle func([]T)) {
	defer close(m.done)
	var taken []T
	for {
		m.mu.Lock()
		taken, m.waiting = m.waiting, taken[:0]
		closing := m.closing
		m.mu.Unlock()
		switch {
		case len(taken) > 0:
			handle(taken)
			if clear(taken); cap(taken) > mailboxKeptMax {
				taken = nil
			}
		case closing:
			return
		default:
			<-m.wake
		}
	}
}
