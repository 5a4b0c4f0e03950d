package reactor

// To wake a thread takes longer than a turn with a few requests. So who has a few for a shard that
// is parked takes the turn on its own thread, and wakes the shard's only for the disk (ADR 47).

// inlineRequestsMax is up to how many that pays. With more, two threads side by side are faster.
const inlineRequestsMax = 4

// inlineSlack is by how many nanoseconds the shard may wake later than the turn would have it.
const inlineSlack = 100e3

// inlineKicker stands in a link for the shard's waker.
type inlineKicker struct {
	waker waker
	loop  **Loop // is there before the first kick
	ring  interface{ Len() int }
}

// Kick has a turn taken, now or soon.
func (k inlineKicker) Kick() {
	if l := *k.loop; !l.parked.Load() || k.ring.Len() > inlineRequestsMax || !l.turnInline() {
		k.waker.Kick()
	}
}

// turnInline takes a turn if nobody else has the loop, and says whether the shard's thread may
// sleep on.
func (l *Loop) turnInline() bool {
	if !l.owner.TryLock() {
		return false
	}
	done := false
	if !l.stopping.Load() && l.machine.Err() == nil {
		l.disk.inline = true
		_, err := l.turn() // the shard's next turn meets the error again
		l.disk.inline = false
		now := l.clock.Monotonic()
		l.busy += now - l.machine.Now
		rest := l.wakesAt - now - inlineSlack
		done = err == nil && l.disk.chains.Len() == 0 && !l.machine.Busy() && !l.waiting() &&
			l.sleep() >= rest
	}
	l.owner.Unlock() // not deferred: after a failed assertion nobody takes another turn
	return done
}
