package ring

import (
	"fmt"
	"sync/atomic"
)

// The states of the sleeping thread. Kick changes parked to kicked at most once per sleep, and only
// the thread that made that change writes to the descriptor.
const (
	stateAwake uint32 = iota
	stateParked
	stateKicked
)

// Waker implements core.Waker with an eventfd (a pipe where there is none).
//
// The race it closes: a producer that publishes a value and then sees "awake"
// does not write, so the sleeper must look at its queues again after it has
// announced its sleep. Both sides store first and load after that; Go's atomics
// are sequentially consistent, so at least one of them sees the other.
type Waker struct {
	_     [cacheLinePadBytes]byte
	state atomic.Uint32
	_     [cacheLinePadBytes]byte

	fds [2]int // read end and write end; the same for an eventfd

	// unreadKicks counts kicks whose write has not been read yet. A kicking thread may be suspended
	// between changing the state and writing. Without this count, the late write would leave the
	// descriptor readable forever, and every park would return immediately. Sleeper only.
	unreadKicks uint64
	kicks       [8]byte // read buffer, kept here to avoid allocations. Sleeper only.
}

// NewWaker opens the descriptor.
func NewWaker() (*Waker, error) {
	w := &Waker{}
	if err := w.open(); err != nil {
		return nil, fmt.Errorf("cannot create a thread wakeup descriptor: %w", err)
	}
	return w, nil
}

// Kick wakes the sleeper if it has announced its sleep. Any thread may call it.
func (w *Waker) Kick() {
	if w.state.Load() != stateParked {
		return
	}
	if w.state.CompareAndSwap(stateParked, stateKicked) {
		w.write()
	}
}

// PrepareToPark marks the thread as about to sleep. The thread must recheck its queues before it
// does.
func (w *Waker) PrepareToPark() { w.state.Store(stateParked) }

// Unpark marks the thread as awake and drains pending kicks.
func (w *Waker) Unpark() {
	if w.state.Swap(stateAwake) == stateKicked {
		w.unreadKicks++
	}
	if w.unreadKicks > 0 {
		w.unreadKicks -= min(w.unreadKicks, w.read())
	}
}

// FD is the descriptor to poll for reading.
func (w *Waker) FD() int { return w.fds[0] }
