package netio

import (
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/wake"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// loop drives one Reactor from one gnet event loop.
type loop struct {
	reactor      *Reactor
	factories    []SessionFactory // session factories, by listener
	wake         *wake.Waker
	tls          secure.Buffers
	events       gnet.EventLoop
	timer        *time.Timer // wakes the loop for a delayed turn
	roundEvents  int         // socket events since the last turn
	lastFD       int         // descriptor of the last event
	singleClient bool        // the last event was small and on the same socket as the one before
	waited       bool        // the loop has waited for the next event, which is likely to come alone
	cpu          int         // CPU to pin to, or -1 for any
	sharesCPU    bool        // see ServerOptions
	optimizeFor  core.OptimizeFor
	ampleCPU     bool // see ServerOptions

	// These fields control the pauses between reads; see gather.go.
	gatherUntil  time.Time
	gathering    bool   // the last round was followed by a pause
	awaitsCommit bool   // the pause ends when the reactor's writes are answered
	bytesSent    uint64 // the reactor's total at the end of the last round
	frames       uint64 // the reactor's total of received frames after the last event
	bulkTicks    int    // ticks until the loop may pause again

	// used to pick the loop for a new connection
	connections atomic.Int64
	load        recentLoad

	// nanoseconds since the previous tick, or 0 if no tick is due
	tickDue             atomic.Int64
	phaseDue, phaseDone [Closing + 1]atomic.Bool // see Server.await
	lastTurnAt          atomic.Int64             // monotonic time of the last turn
	lastTickAt          int64                    // monotonic time of the last tick

	ackCheckDue, awaitsAcks atomic.Bool // see Server.AwaitsAcks
}

const (
	// spinAfterResponse is how long the loop normally busy-polls: the time that a nearby client
	// takes to send its next request after a response.
	spinAfterResponse = 100 * time.Microsecond

	// waitedMin is the shortest wait that shows that no event was ready when the wait began.
	waitedMin = 10 * time.Microsecond
)

// spin returns how long the loop may poll for the next event before it sleeps.
func (l *loop) spin() time.Duration {
	switch {
	case l.cpu < 0 || l.sharesCPU || l.optimizeFor == core.OptimizeCPU:
		return 0
	case l.optimizeFor == core.OptimizeLatency:
		return wake.SpinForever
	case l.gathering || l.roundEvents > mail.SmallCount: // other threads need the CPU more
		return 0
	case l.singleClient:
		return ring.SpinMax
	}
	return spinAfterResponse
}

// received finishes handling a socket event. A round is a series of socket events that ends with a
// Reactor.Turn. The first event of a round wakes the shards immediately. Small events later in the
// round leave that to the Reactor.Turn. So do all events after a pause, so that they share one fsync.
func (l *loop) received(fd, bytes int) {
	l.roundEvents++
	frames := int(l.reactor.Stats.FramesReceived - l.frames)
	l.frames = l.reactor.Stats.FramesReceived
	if frames == 0 || l.optimizeFor == core.OptimizeCPU { // that mode's long pauses would also limit pipelined requests
		frames = 1
	}
	if bytes >= bulkBytes || bytes > frames*mail.SmallBytes {
		l.noteBulk()
	}
	l.lastFD, l.singleClient = fd, fd == l.lastFD && bytes <= mail.SmallBytes
	l.reactor.kickLater = l.gathering || l.roundEvents > 1 && bytes <= mail.SmallBytes
	l.scheduleTurn(l.reactor.Flush())
	l.reactor.kickLater = false
}

// serve ends a round. It runs a turn, and another for each kick, until gnet has an event to
// deliver. The loop must be watching its waker.
func (l *loop) serve() {
	for kicked := true; kicked; {
		l.turn()
		l.busySince(l.lastTurnAt.Load())
		began := time.Now()
		kicked = l.gather(began) || l.wake.Await(l.events, l.spin())
		// A loop that gathers requests expects many events at once, and must read them all.
		l.waited = time.Since(began) >= waitedMin && !l.gathering && l.optimizeFor != core.OptimizeCPU
		l.roundEvents = 0
	}
	// When a full socket becomes writable, gnet writes its buffered output without a callback. The
	// event that ended the wait may be of that kind, so another turn must follow it.
	if wake.CanWait && len(l.reactor.blocked) > 0 {
		l.wake.Kick()
	}
}

// turn handles a wake-up.
func (l *loop) turn() {
	l.lastTurnAt.Store(l.reactor.clock.Monotonic())
	if l.ackCheckDue.Load() {
		l.ackCheckDue.Store(false)
		l.awaitsAcks.Store(l.reactor.AwaitsAcks())
	}
	if l.phaseDue[Draining].Load() {
		l.reactor.Drain()
		l.phaseDone[Draining].Store(l.reactor.Drained())
	}
	if l.phaseDue[Closing].Load() {
		l.reactor.SendShutdown()
		l.phaseDone[Closing].Store(true)
	}
	if since := l.tickDue.Swap(0); since > 0 {
		l.tick(since)
		return
	}
	l.scheduleTurn(l.reactor.Turn())
}

// turnInline writes a shard's responses on another thread, while the loop sleeps. It declines if
// connections are waiting to resume or for their tick, because that work can take long.
func (l *loop) turnInline() bool {
	if len(l.reactor.blocked) > 0 || len(l.reactor.waiting) > 0 || l.reactor.unticked > 0 || l.reactor.hasLeaderNews() {
		return false
	}
	began := l.reactor.clock.Monotonic()
	l.scheduleTurn(l.reactor.Turn())
	l.busySince(began)
	return !l.committed() // the loop must wake up to read again
}

// suspendMin is how late a tick must be to conclude that the process or machine was suspended
// rather than busy.
const suspendMin = int64(time.Second)

// tick checks deadlines, excluding time that the process was suspended. The since argument is the
// planned interval between the previous tick and this one, in nanoseconds.
func (l *loop) tick(since int64) {
	now := l.reactor.clock.Monotonic()
	if late := now - l.lastTickAt - since; l.lastTickAt != 0 && late >= suspendMin {
		l.reactor.RecordSuspend(late)
	}
	l.lastTickAt = now
	l.bulkTicks = max(0, l.bulkTicks-1)
	l.load.update(l.reactor.Stats.BusyNanos, now)
	l.scheduleTurn(l.reactor.Tick())
}

// scheduleTurn schedules a Reactor.Turn after the given number of nanoseconds, if it is positive.
func (l *loop) scheduleTurn(wait int64) {
	if wait > 0 {
		l.timer.Reset(time.Duration(wait))
	}
}

// busySince adds the time since began to the reactor's busy time.
func (l *loop) busySince(began int64) {
	l.reactor.Stats.BusyNanos += l.reactor.clock.Monotonic() - began
}
