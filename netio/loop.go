package netio

import (
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"

	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/wake"
)

// loop drives one Reactor from one gnet event loop.
type loop struct {
	reactor *Reactor
	kinds   []Kind // of the reactor's sessions, by listener
	wake    *wake.Wake
	tls     secure.Buffers
	events  gnet.EventLoop
	timer   *time.Timer // kicks when the reactor wants a turn later
	round   int         // events of sockets since the last turn
	lastFD  int         // of the last of them
	lone    bool        // that was small, and of the same socket as the one before
	cpu     int         // to run on, -1 for any

	// for the choice of the loop of a new connection
	connections atomic.Int64
	// nanoseconds since the tick before, 0: none is due
	tickDue                               atomic.Int64
	drainDue                              atomic.Bool
	drained                               atomic.Bool
	shutdownNoticeDue, shutdownNoticeSent atomic.Bool
	turned                                atomic.Int64 // monotonic, the last turn
	ticked                                int64        // monotonic, the last tick
}

const (
	// smallEventBytes is up to where an event has less work for a shard than waking it is.
	smallEventBytes = 2 << 10

	// spinRoundMax is above how many events in a round the processor is of more use to others than
	// for a spin.
	spinRoundMax = 2

	// spinAnswered is what a client nearby takes from an answer to its next request. For a lone one
	// that sends little, spinSynced also covers a fast disk's sync.
	spinAnswered = 100 * time.Microsecond
	spinSynced   = 250 * time.Microsecond
)

// spin is for how long the loop may look for the next event before it sleeps.
func (l *loop) spin() time.Duration {
	switch {
	case l.cpu < 0 || l.round > spinRoundMax:
		return 0
	case l.lone:
		return spinSynced
	}
	return spinAnswered
}

// received ends the event of a socket. Each round of events ends with a turn, and shards are kicked
// for the first event and in that turn, not for every small one between.
func (l *loop) received(fd, bytes int) {
	l.round++
	l.lastFD, l.lone = fd, fd == l.lastFD && bytes <= smallEventBytes
	l.reactor.kickLater = l.round > 1 && bytes <= smallEventBytes
	l.later(l.reactor.Flush())
	l.reactor.kickLater = false
	l.wake.Kick()
}

// turn is what a wake-up is for.
func (l *loop) turn() {
	l.turned.Store(l.reactor.clock.Monotonic())
	if l.drainDue.Load() {
		l.reactor.Drain()
		l.drained.Store(l.reactor.Drained())
	}
	if l.shutdownNoticeDue.Load() {
		l.reactor.SendShutdown()
		l.shutdownNoticeSent.Store(true)
	}
	if since := l.tickDue.Swap(0); since > 0 {
		l.tick(since)
		return
	}
	l.later(l.reactor.Turn())
}

// pauseMin is how late a tick has to be for the process, or the machine, to have
// stood still rather than have been busy.
const pauseMin = int64(time.Second)

// tick looks after deadlines, of which a pause of the whole process is no part. It was due
// some nanoseconds after the one before.
func (l *loop) tick(since int64) {
	now := l.reactor.clock.Monotonic()
	if late := now - l.ticked - since; l.ticked != 0 && late >= pauseMin {
		l.reactor.Paused(late)
	}
	l.ticked = now
	l.later(l.reactor.Tick())
}

// later has the reactor take a turn after some nanoseconds, if it wants one.
func (l *loop) later(wait int64) {
	if wait > 0 {
		l.timer.Reset(time.Duration(wait))
	}
}

// busySince counts the time of an event that ends now.
func (l *loop) busySince(began int64) {
	l.reactor.Stats.BusyNanos += l.reactor.clock.Monotonic() - began
}
