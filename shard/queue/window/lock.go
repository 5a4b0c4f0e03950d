package window

import "slices"

// KeyLocks are shared by the windows of a group's priority levels, so that KeyLimits.Active applies
// across all of them. A record takes its key's lock when it is first claimed. It keeps the lock,
// even between deliveries, until it is settled or fails permanently. The stored attempt counts
// therefore show which records hold locks, and a new gate can rebuild the locks from them.
type KeyLocks map[uint64]keyLock

// keyLock is a semaphore. Waiters are served in FIFO order, so that no level starves.
type keyLock struct {
	holders int
	waiters []waiter
}

type waiter struct {
	window *Window
	offset int64
}

// lock tries to acquire the key's lock for a record that the gate does not otherwise block. It
// returns true if the record now holds the lock or needs none. Otherwise it queues the record for
// the lock.
func (w *Window) lock(i slot) bool {
	g, s, k := w.gate, w.gated(i), w.key(i)
	if g.locks == nil || k == nil || s.locked {
		return true
	}
	l := g.locks[k.hash]
	if s.locked = l.holders < g.activeMax; s.locked {
		l.holders++
	} else {
		l.waiters = append(l.waiters, waiter{w, w.offsetOf(i)})
		w.setHold(i, lockedOut)
	}
	g.locks[k.hash] = l
	return s.locked
}

// unlock releases an ended record's key lock, or removes the record from the waiters.
func (w *Window) unlock(i slot) {
	g, s, k := w.gate, w.gated(i), w.key(i)
	l := g.locks[k.hash]
	switch {
	case !s.locked:
		n := slices.Index(l.waiters, waiter{w, w.offsetOf(i)})
		l.waiters = slices.Delete(l.waiters, n, n+1)
	case len(l.waiters) > 0:
		other := l.waiters[0].window
		next := other.slotOf(l.waiters[0].offset)
		other.gated(next).locked, l.waiters = true, l.waiters[1:]
		other.setHold(next, open)
	default:
		l.holders--
	}
	if g.locks[k.hash] = l; l.holders == 0 {
		delete(g.locks, k.hash)
	}
}
