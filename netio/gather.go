package netio

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/wake"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Writes that arrive during a commit join the next one. If CPU is scarce, a reactor that has just passed on
// several writes therefore doesn't read again until they are acknowledged. The requests that gather in its
// sockets meanwhile share their wakeups and one fsync. Responses are never delayed (ADR 9).

const (
	// With core.OptimizeCPU, a loop whose load is below gatherLevelMax always pauses for gatherTime.
	gatherTime     = 8 * time.Millisecond
	gatherLevelMax = busyLevels / 5

	// bulkBytes in one read, or in a round's responses, indicate a transfer whose throughput a pause would limit.
	bulkBytes = readBufferBytes
)

// writeCount counts the requests whose responses wait for a commit.
type writeCount struct {
	round   int // sent in the current round
	awaited int // not yet answered, without those that have outlasted a pause
}

func (w *writeCount) sent(q *mail.Request) {
	if q.Kind == mail.RequestProduce && q.Acks != uint8(proto.AcksNone) {
		w.round++
		w.awaited++
	}
}

// answered also counts errors, which don't name their request's kind. At worst, a pause then ends early.
func (w *writeCount) answered(a *mail.Response) {
	if (a.Kind == mail.ResponseProduce || a.Kind == mail.ResponseError) && w.awaited > 0 {
		w.awaited--
	}
}

// worthGathering reports whether a round has read several sockets and left several writes to commit, and its
// clients don't already send many at a time.
func (w *writeCount) worthGathering(socketEvents int) bool {
	return w.awaited > 0 && min(w.round, socketEvents) > 1 && w.round <= mail.SmallCount*socketEvents
}

// gather waits for the rest of the current pause, if any. It returns true if a kick has interrupted it.
func (l *loop) gather(now time.Time) (kicked bool) {
	if kicked = l.wake.AwaitKick(l.gatherTimeLeft(now)); !kicked {
		l.endCommitWait(now)
	}
	return kicked
}

// endCommitWait ends a pause for a commit, and forgets any unanswered writes, so that they delay no later round.
func (l *loop) endCommitWait(now time.Time) {
	if l.awaitsCommit {
		l.awaitsCommit, l.gatherUntil, l.reactor.writes.awaited = false, now, 0
	}
}

// gatherTimeLeft returns how much longer the loop should let requests accumulate in its sockets.
func (l *loop) gatherTimeLeft(now time.Time) time.Duration {
	if l.roundEvents > 0 {
		l.beginPause(now)
	}
	if l.committed() || len(l.reactor.blocked) > 0 {
		return 0
	}
	return l.gatherUntil.Sub(now)
}

// committed reports whether the writes that the loop has paused for are all answered.
func (l *loop) committed() bool { return l.awaitsCommit && l.reactor.writes.awaited == 0 }

// beginPause plans the time between the round that has just ended and the next read.
func (l *loop) beginPause(now time.Time) {
	r := l.reactor
	if r.Stats.BytesSent-l.bytesSent >= bulkBytes { // a consumer that catches up sends only small requests
		l.noteBulk()
	}
	l.awaitsCommit, l.gatherUntil = false, now
	switch {
	case l.optimizeFor == core.OptimizeLatency || len(r.blocked) > 0 || l.bulkTicks > 0:
	case l.optimizeFor == core.OptimizeCPU && l.load.level.Load() < gatherLevelMax:
		l.gatherUntil = now.Add(gatherTime)
	case wake.CanWait && !l.ampleCPU && r.writes.worthGathering(l.roundEvents):
		l.awaitsCommit, l.gatherUntil = true, now.Add(core.CommitWaitMax)
	}
	l.gathering = l.gatherUntil.After(now)
	l.bytesSent, r.writes.round = r.Stats.BytesSent, 0
}

// noteBulk turns the pauses off for at least one tick interval. The first tick may come at once.
func (l *loop) noteBulk() { l.bulkTicks = 2 }
