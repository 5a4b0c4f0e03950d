package latency

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard"
)

const (
	// slowMin is the latency from which an ack is explained.
	slowMin = int64(20 * time.Millisecond)
	// stallMin is the shortest gap between turns that counts as a stall. Shorter turns are normal under
	// load, and must not take the blame for a slow disk.
	stallMin = int64(5 * time.Millisecond)
	// faultsMin is the time in page faults that makes even a short turn count as a stall.
	faultsMin = int64(time.Millisecond)
	// fsyncMin keeps fast fsyncs from pushing a slow one out of a Tracker's history.
	fsyncMin = int64(time.Millisecond)
)

// Tracker times the turns and fsyncs of one shard. Only the thread that runs the shard's turn may
// call it. All times are monotonic.
type Tracker struct {
	machine  *shard.Machine
	clock    core.Clock
	detector *PauseDetector
	reporter *Reporter

	dueAt       int64 // when the next turn should begin at the latest; 0 before the first
	slowest     shard.AckTrace
	respondedAt int64 // to slowest

	stalls spans
	pauses spans // each lies within a stall
	faults spans // each lies within a stall
	fsyncs spans

	faulted int64 // the time that page faults have taken in this turn

	lastPause span // the one with the latest resumedBy

	renewedAt  int64 // the last call of renewBeats
	producedAt int64 // the newest produce at that time
}

// NewTracker returns the tracker of a shard. The node's shards share the detector and the reporter.
func NewTracker(m *shard.Machine, detector *PauseDetector, reporter *Reporter) *Tracker {
	t := &Tracker{machine: m, clock: m.Ports.Clock, detector: detector, reporter: reporter}
	m.Store.ObserveSyncs(t.synced)
	return t
}

// synced records a finished journal commit or segment fsync.
func (t *Tracker) synced(journal bool, began, ended int64) {
	t.machine.RecordFsync(journal, ended-began)
	if ended-began >= fsyncMin {
		t.fsyncs.add(span{began, ended})
	}
}

// Faulted is called when the current turn has waited for page faults.
func (t *Tracker) Faulted(took time.Duration) { t.faulted += int64(took) }

// Idle is called between turns, with the time for which the shard may sleep.
func (t *Tracker) Idle(now, timeout int64) {
	if t.dueAt != 0 && now-t.dueAt >= stallMin { // it stalled on its way here
		t.recordGap(span{t.dueAt, now})
	}
	t.dueAt = now + timeout
}

// Responded is called when a turn has handed its responses to the reactors.
func (t *Tracker) Responded() {
	if t.slowest = t.machine.TakeSlowestAck(); t.slowest.Partition != nil {
		t.respondedAt = t.clock.Monotonic()
	}
}

// EndTurn is called when a turn has also submitted its disk operations. It allocates only to log.
func (t *Tracker) EndTurn() {
	now := t.clock.Monotonic()
	if t.dueAt != 0 {
		t.recordGap(span{min(t.dueAt, t.machine.Now), now})
	}
	t.dueAt, t.faulted = now, 0
	if t.slowest.Partition != nil {
		if start := t.arrival(t.slowest.Received); t.respondedAt-start >= slowMin {
			t.explain(span{start, t.respondedAt})
		}
		t.slowest.Partition = nil
	}
	if now-t.renewedAt >= beatInterval {
		t.renewBeats(now)
	}
}

// recordGap records the time from when a turn was due until it ended.
func (t *Tracker) recordGap(gap span) {
	t.machine.RecordTurnGap(gap.length())
	if faulted := min(t.faulted, gap.length()); faulted >= faultsMin {
		t.faults.add(span{gap.to - faulted, gap.to})
	} else if gap.length() < stallMin {
		return
	}
	t.stalls.add(gap)
	if pause := t.detector.pauseIn(gap); pause.length() >= stallMin {
		t.pauses.add(pause)
		if resumedBy(pause) > resumedBy(t.lastPause) {
			t.lastPause = pause
		}
	}
}

// renewBeats keeps the pause detector running while the shard has producers. It lags by one call, so
// that the first produce after an idle period does not have to wake the detector.
func (t *Tracker) renewBeats(now int64) {
	if until := t.producedAt + beatTime; t.producedAt != 0 && now < until {
		t.detector.beatUntil(until)
	}
	t.renewedAt, t.producedAt = now, t.machine.LastProduceAt()
}

// arrival returns the earliest time at which a request can have reached the broker. A request that
// was read right after a pause has probably waited in its socket.
func (t *Tracker) arrival(received int64) int64 {
	if t.lastPause.from < received && received < resumedBy(t.lastPause) {
		return t.lastPause.from
	}
	return received
}

// explain divides the slowest ack's time among the causes, and reports it. A stall takes precedence
// over the step that it interrupted, because a stalled shard cannot see that the step has finished.
func (t *Tracker) explain(whole span) {
	a := &t.slowest
	var times causeTimes
	step := span{to: whole.from}
	charge := func(c cause, until int64) {
		step = span{step.to, max(step.to, until)}
		stalled, _ := t.stalls.during(step)
		paused, _ := t.pauses.during(step)
		faulted, _ := t.faults.during(step)
		faulted = min(faulted, stalled)
		paused = min(paused, stalled-faulted)
		times[causeFaults] += faulted
		times[causePause] += paused
		times[causeThread] += stalled - paused - faulted
		times[c] += step.length() - stalled
	}
	if a.Held {
		charge(causeAdmission, a.Appended)
	} else {
		charge(causeThread, a.Appended)
	}
	if a.Stored != 0 {
		charge(causeDisk, a.Stored)
		charge(causeFollower, t.machine.Now)
	} else {
		charge(causeDisk, t.machine.Now)
	}
	charge(causeThread, whole.to)
	if c := times.largest(); t.reporter.allow(c, whole) {
		t.reporter.report(a, whole.length(), times, t.details(c, whole))
	}
}

// details returns the log attributes that belong to a cause.
func (t *Tracker) details(c cause, whole span) []any {
	switch a := &t.slowest; c {
	case causeDisk:
		_, longest := t.fsyncs.during(whole)
		work := t.machine.Store.BackgroundWork(whole.from)
		return []any{"fsync_ms", millis(longest), "background", list(work.Names())}
	case causeFollower:
		return []any{"followers", list(a.Partition.Replica.AwaitedFollowers(a.NextOffset))}
	}
	return nil
}
