package loop

import "github.com/pulsemq/pulsemq/ring/mail"

// Waking a thread takes longer than a turn with a few requests. A thread that has a few requests
// for a parked shard therefore runs the turn itself, and wakes the shard's thread only for disk I/O
// (ADR 9).

// inlineSlack is how late the shard's thread may wake up, in nanoseconds, for a deadline that was
// set while another thread ran the turn.
const inlineSlack = 100e3

// inlineKicker takes the place of the shard's waker in a network thread's link to the shard, so
// that the network thread can run the turn itself.
type inlineKicker struct {
	waker waker
	loop  **Loop // set before the first kick
	ring  interface{ Len() int }
}

// Kick runs a turn inline, or wakes the shard's thread to run one.
func (k inlineKicker) Kick() {
	l := *k.loop
	if !l.parked.Load() || k.ring.Len() > mail.SmallCount || !l.owner.TryLock() {
		k.waker.Kick()
		return
	}
	done := l.turnInline()
	output := l.out.handoff
	l.out.handoff = handoff{}
	l.owner.Unlock() // not deferred: no turn may run after a failed assertion
	if !done {
		k.waker.Kick()
	}
	output.finish(true) // after the unlock, so that the shard's thread never waits for a socket write
}

// turnInline runs a turn, and reports whether the shard's thread can stay parked. The caller must
// hold l.owner.
func (l *Loop) turnInline() bool {
	if l.stopping.Load() || l.machine.Err() != nil {
		return false
	}
	l.disk.inline = true
	_, err := l.turn() // the shard's next turn gets the same error
	l.disk.inline = false
	now := l.clock.Monotonic()
	l.machine.BusyNanos += now - l.machine.Now
	return err == nil && l.disk.chains.Len() == 0 && !l.machine.Busy() && !l.hasInput() &&
		l.parkTimeout() >= l.wakesAt-now-inlineSlack
}
