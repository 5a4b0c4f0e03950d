package netio

import (
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/wake"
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
	optimizeFor  core.OptimizeFor
	ampleCPU     bool      // see ServerOptions
	gatherUntil  time.Time // see gatherTime
	gathering    bool      // the last round was followed by a pause
	bytesSent    uint64    // the reactor's total at the end of the last round
	frames       uint64    // the reactor's total of received frames after the last event
	behind       bool      // more data is probably waiting; see behindBytes
	roundBytes   int       // received since the last call of pause
	steady       steadyLoad
	bulkTicks    int // ticks until the loop may gather again; see bulkEventBytes

	// used to pick the loop for a new connection
	connections atomic.Int64
	load        recentLoad

	// nanoseconds since the previous tick, or 0 if no tick is due
	tickDue                               atomic.Int64
	drainDue                              atomic.Bool
	drained                               atomic.Bool
	shutdownNoticeDue, shutdownNoticeSent atomic.Bool
	lastTurnAt                            atomic.Int64 // monotonic time of the last turn
	lastTickAt                            int64        // monotonic time of the last tick
}

const (
	// smallEventBytes is the size up to which a socket event counts as small. Waking a shard for
	// such an event costs more than processing it.
	smallEventBytes = 2 << 10

	// spinRoundMax limits busy-polling to light loads. If the loop has handled more socket events
	// than this since the last Reactor.Turn, it does not busy-poll, because other threads need the
	// CPU more.
	spinRoundMax = 2

	// spinAfterResponse is how long the loop normally busy-polls: the time that a nearby client
	// takes to send its next request after a response. spinForFsync applies instead to a single
	// client with small requests, and is long enough to include an fsync on a fast disk.
	spinAfterResponse = 100 * time.Microsecond
	spinForFsync      = 250 * time.Microsecond

	// waitedMin is the shortest wait that shows that no event was ready when the wait began.
	waitedMin = 10 * time.Microsecond

	// With core.OptimizeCPU, a loop whose load is below gatherLevelMax reads its sockets only
	// once per gatherTime. The requests that arrive meanwhile share their wakeups and one fsync.
	gatherTime     = 8 * time.Millisecond
	gatherLevelMax = busyLevels / 5

	// A socket event of bulkEventBytes or more turns gathering off for at least one tick interval.
	// One read per gatherTime would limit a connection to about 16 MB/s, which is too little work to
	// raise the load to gatherLevelMax. The shorter pauses of a steady load end only for requests of
	// this size, because smaller ones add up to it after every stall.
	bulkEventBytes = readBufferBytes / 4

	// So does sending bulkSentBytes in one round, because a consumer that is catching up sends only
	// small requests.
	bulkSentBytes = readBufferBytes

	// A steady load skips one pause after a round that has received behindBytes, or in which a read has
	// filled the buffer.
	behindBytes = 2 * readBufferBytes
)

// spin returns how long the loop may poll for the next event before it sleeps.
func (l *loop) spin() time.Duration {
	switch {
	case l.cpu < 0 || l.optimizeFor == core.OptimizeCPU:
		return 0
	case l.optimizeFor == core.OptimizeLatency:
		return wake.SpinForever
	case l.gathering || l.roundEvents > spinRoundMax:
		return 0
	case l.singleClient:
		return spinForFsync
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
	if bytes >= bulkEventBytes && (l.optimizeFor == core.OptimizeCPU || bytes >= frames*bulkEventBytes) {
		l.bulkTicks = 2 // the first tick may come at once
	}
	l.roundBytes += bytes
	l.behind = l.behind || bytes >= readBufferBytes || l.roundBytes >= behindBytes
	l.lastFD, l.singleClient = fd, fd == l.lastFD && bytes <= smallEventBytes
	l.reactor.kickLater = l.gathering || l.roundEvents > 1 && bytes <= smallEventBytes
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

// gather waits for the rest of the current pause, if any. It returns true if a kick has interrupted it.
func (l *loop) gather(now time.Time) (kicked bool) {
	left := l.gatherTimeLeft(now)
	if left <= 0 {
		return false
	}
	kicked = l.wake.AwaitKick(left)
	if late := time.Since(l.gatherUntil); late >= 0 {
		l.steady.resumed(late)
	}
	return kicked
}

// gatherTimeLeft returns how much longer the loop should let requests accumulate in its sockets.
func (l *loop) gatherTimeLeft(now time.Time) time.Duration {
	if l.optimizeFor == core.OptimizeLatency || l.bulkTicks > 0 || len(l.reactor.blocked) > 0 {
		l.gathering = false
		return 0
	}
	if l.roundEvents > 0 {
		pause := l.pause(now)
		l.gathering, l.gatherUntil = pause > 0, now.Add(pause)
	}
	return l.gatherUntil.Sub(now)
}

// pause returns the time between the round that has just ended and the next read.
func (l *loop) pause(now time.Time) time.Duration {
	sent := l.reactor.Stats.BytesSent - l.bytesSent
	l.bytesSent += sent
	behind := l.behind
	l.behind, l.roundBytes = false, 0
	switch {
	case sent >= bulkSentBytes:
		l.bulkTicks = 2
	case l.optimizeFor == core.OptimizeCPU && l.load.level.Load() < gatherLevelMax:
		return gatherTime
	case wake.CanWait && !l.ampleCPU && l.steady.update(now, l.reactor.Stats.FramesReceived) && !behind:
		return l.steady.pause()
	}
	return 0
}

// turn handles a wake-up.
func (l *loop) turn() {
	l.lastTurnAt.Store(l.reactor.clock.Monotonic())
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
	l.scheduleTurn(l.reactor.Turn())
}

// turnInline writes a shard's responses on another thread, while the loop sleeps. It declines if
// connections are waiting to resume or for their tick, because that work can take long.
func (l *loop) turnInline() bool {
	if len(l.reactor.blocked) > 0 || len(l.reactor.waiting) > 0 || l.reactor.unticked > 0 {
		return false
	}
	began := l.reactor.clock.Monotonic()
	l.scheduleTurn(l.reactor.Turn())
	l.busySince(began)
	return true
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
