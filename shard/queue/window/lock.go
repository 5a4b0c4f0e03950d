package window

import "slices"

// KeyLocks are shared by the windows of a group's priority levels, so that KeyLimits.Active holds
// over all of them. A record takes its key's lock with its first claim and keeps it until it has
// ended, also between its deliveries: so the attempts on disk tell a new gate who has it.
type KeyLocks map[uint64]keyLock

// keyLock is a semaphore. Whoever has waited longest is next, so that no level starves.
type keyLock struct {
	holders int
	waiters []waiter
}

type waiter struct {
	window *Window
	offset int64
}

// lock says whether an open record has its key's lock, or needs none; if not, it waits for it.
func (w *Window) lock(i slot) bool {
	g, s := w.gate, w.gate.at(i)
	if g.locks == nil || s.key == nil || s.locked {
		return true
	}
	l := g.locks[s.key.hash]
	if s.locked = l.holders < g.activeMax; s.locked {
		l.holders++
	} else {
		l.waiters = append(l.waiters, waiter{w, w.offsetOf(i)})
		w.setHold(i, lockedOut)
	}
	g.locks[s.key.hash] = l
	return s.locked
}

// unlock says that a record has ended that has its key's lock, or waits for it.
func (w *Window) unlock(i slot) {
	g, s := w.gate, w.gate.at(i)
	l := g.locks[s.key.hash]
	switch {
	case !s.locked:
		n := slices.Index(l.waiters, waiter{w, w.offsetOf(i)})
		l.waiters = slices.Delete(l.waiters, n, n+1)
	case len(l.waiters) > 0:
		other := l.waiters[0].window
		next := other.slotOf(l.waiters[0].offset)
		other.gate.at(next).locked, l.waiters = true, l.waiters[1:]
		other.setHold(next, open)
	default:
		l.holders--
	}
	if g.locks[s.key.hash] = l; l.holders == 0 {
		delete(g.locks, s.key.hash)
	}
}
