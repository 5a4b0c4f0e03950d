package segment

import (
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// DiskState is a store's verdict on its disk. ADR 14 has the reasons for the rules.
type DiskState uint8

const (
	// DiskWorking includes a disk that is slow or saturated.
	DiskWorking DiskState = iota
	// DiskFull means that appends are rejected, or that writes wait, for lack of space.
	DiskFull
	// DiskStalled means that writes make no progress, or that an operation hangs.
	DiskStalled
)

const (
	// diskCheckNanos is the time between two checks. It is also the most that a check adds to a wait, so a pause
	// of the process is not a stall.
	diskCheckNanos = int64(time.Second)

	// progressNanosMax is how long a cluster node's disk may complete none of the writes that acks wait for.
	progressNanosMax = int64(2 * time.Second)

	// oldestNanosMax is how long one write or operation may remain the oldest, while the disk completes others.
	oldestNanosMax = int64(10 * time.Second)

	// noWait stands for the start of a wait if nothing is waiting.
	noWait = math.MaxInt64
)

// DiskState returns the verdict on the disk.
func (s *Store) DiskState() DiskState {
	switch m := &s.monitor; {
	case m.operationHangs || m.writesStalled():
		return DiskStalled
	case s.full || m.writesBlocked:
		return DiskFull
	}
	return DiskWorking
}

// diskWait measures how long the same thing has been waiting.
type diskWait struct {
	id    uint64
	nanos int64
}

// observe adds the time since the last check if the ID is the same. Otherwise the wait starts over at the given age.
func (w *diskWait) observe(id uint64, age, passed int64) {
	if id == w.id {
		w.nanos += passed
	} else {
		w.id, w.nanos = id, min(age, passed)
	}
}

// observeSince is observe for a wait that is identified by its monotonic start, which may be in the future.
func (w *diskWait) observeSince(since, now, passed int64) {
	if since > now {
		*w = diskWait{}
		return
	}
	w.observe(uint64(since), now-since, passed)
}

// observeOperation is observe for an operation of unknown age.
func (w *diskWait) observeOperation(id uint64, waiting bool, passed int64) {
	if !waiting {
		*w = diskWait{}
		return
	}
	w.observe(id, 0, passed)
}

// writeWaits are the waits of a store's writes, including those that the disk has not been given yet.
type writeWaits struct {
	progress       diskWait // since the last write completed, while acks are waiting
	directProgress diskWait // the same for the writes that bypass the journal
	oldest         diskWait
}

// diskMonitor decides whether the disk has stalled.
type diskMonitor struct {
	*environment
	logs    *logLists
	tails   *tails
	journal *journal

	checkedAt, checkAt    int64 // monotonic
	writes                writeWaits
	operation, workerRead diskWait // of the oldest one

	// The results of the last check.
	writesBlocked, lacksSpace, operationHangs bool
}

func (m *diskMonitor) writesStalled() bool { return m.writesBlocked && !m.lacksSpace }

// tick runs a check if one is due.
func (m *diskMonitor) tick() {
	if m.mono < m.checkAt {
		return
	}
	passed := min(m.mono-m.checkedAt, diskCheckNanos)
	m.checkedAt, m.checkAt = m.mono, m.mono+diskCheckNanos
	m.checkWrites(passed)
	m.checkOperations(passed)
}

func (m *diskMonitor) checkWrites(passed int64) {
	w, wasStalled, lackedSpace := &m.writes, m.writesStalled(), m.lacksSpace
	if m.lacksSpace = m.waitsForSpace(); lackedSpace && !m.lacksSpace {
		*w = writeWaits{}
	}
	awaited, direct, oldest := m.oldestWrites()
	w.oldest.observeSince(oldest, m.mono, passed)
	m.writesBlocked = w.oldest.nanos >= oldestNanosMax
	if m.options.Failover {
		w.progress.observeSince(max(awaited, m.times.storedAt), m.mono, passed)
		w.directProgress.observeSince(max(direct, m.times.storedDirectlyAt), m.mono, passed)
		if left := progressNanosMax - max(w.progress.nanos, w.directProgress.nanos); left > 0 {
			m.checkAt = min(m.checkAt, m.mono+left)
		} else {
			m.writesBlocked = true
		}
	}
	if m.writesStalled() && !wasStalled {
		m.log.Warn("the disk is not completing writes")
	}
}

// checkOperations finds a hung operation of any kind. No write has to wait for it: a store that can't create
// a segment rejects appends instead.
func (m *diskMonitor) checkOperations(passed int64) {
	id, kind := m.watched.oldestOperation()
	m.operation.observeOperation(id, kind != 0, passed)
	id, waiting := m.ports.Scheduler.WorkerReads()
	if m.workerRead.observeOperation(id, waiting, passed); m.workerRead.nanos > m.operation.nanos {
		kind = core.DiskRead
	}
	hangs := max(m.operation.nanos, m.workerRead.nanos) >= oldestNanosMax
	if hangs && !m.operationHangs {
		m.log.Warn("the disk is not completing an operation", "operation", kind.String())
	}
	m.operationHangs = hangs
}

// waitsForSpace reports whether the disk is full but responsive. Writes that make no progress are then
// no sign of a hung disk.
func (m *diskMonitor) waitsForSpace() bool {
	commit := &m.times.commits
	return (m.full || m.mono < m.logs.space.refusedUntil) && (!commit.running || m.mono-commit.began < int64(time.Second))
}

// oldestWrites returns three monotonic times, each of which may be noWait. The first is that of the oldest write that
// an ack or a promise waits for, and the second that of the oldest one that bypasses the journal.
//
// The third also includes the fsyncs and the writeback that are due. Writeback counts only once the buffers are full,
// because that rejects appends. Until then, the disk scheduler may be holding it back.
func (m *diskMonitor) oldestWrites() (awaited, direct, oldest int64) {
	awaited, direct, oldest = m.journal.checkpointsSince(), noWait, noWait
	cacheFull := m.tails.cache.overLimit(m.options.CacheBytes)
	for _, l := range m.logs.active {
		if w := l.writing.writer; w != nil && w.waiting > 0 && (cacheFull || m.tails.needsBurst(l)) {
			oldest = min(oldest, w.submittedAt)
		}
		r := &l.pending
		if r.count == 0 || l.state == logDropped {
			continue
		}
		oldest = min(oldest, l.flushDeadline())
		first := r.first + core.Index(r.written)
		if l.options.Durability == core.DurabilitySync || l.applier != nil && l.AwaitsMarkerSync() {
			first = r.first // acks also need the fsync of the frames that are written
		}
		if !r.has(first) {
			continue
		}
		awaited = min(awaited, r.at(first).at)
		if l.writing.bypassIndex >= first {
			direct = min(direct, r.at(first).at)
		}
	}
	return awaited, direct, min(oldest, awaited)
}

// checkpointsSince returns since when the journal has made no progress on its checkpoints, or noWait if it has none.
func (j *journal) checkpointsSince() int64 {
	writable := func(w checkpointWrite) bool { return w.log.replica.predecessor == nil }
	hasCheckpoints := func(g *journalGroup) bool { return len(g.checkpoints) > 0 }
	if slices.ContainsFunc(j.logs.checkpoints, writable) || slices.ContainsFunc(j.inFlightGroups, hasCheckpoints) {
		return j.issuedAt
	}
	return noWait
}
