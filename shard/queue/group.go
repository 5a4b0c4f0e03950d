package queue

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// queueGrantRecordsMax bounds the records in one delivery. queueGrantBytes bounds the bytes
	// read for it, unless the first batch is larger.
	queueGrantRecordsMax = 1024
	queueGrantBytes      = 256 << 10

	// deliveryRecordsMin is the minimum delivery size when records are split among waiting workers.
	// Smaller deliveries would send the same batch to many workers.
	deliveryRecordsMin = 16

	// grantsPerSubscriptionMax bounds a lease subscription's deliveries in flight on a shard: those
	// being read, waiting for their frame, or not yet written to the socket.
	grantsPerSubscriptionMax = 16

	// settleRangesWaitMax bounds a partition's settled ranges that are waiting for the disk, or for a
	// transaction to end.
	settleRangesWaitMax = 64 << 10

	// expiryCheckInterval is the minimum interval between scans of a window for expired leases and
	// delays.
	expiryCheckInterval = 10 * time.Millisecond

	// departedSlack is how many ended consumers are kept without checking whether they still hold
	// leases.
	departedSlack = 16

	// disconnectGrace is how long a record on its final attempt waits for a disconnected worker. A
	// worker that reconnects in time may still settle the record.
	disconnectGrace = 5 * time.Second

	// failoverGrace is how long workers have to claim the previous leader's leases once they have reached the
	// new one (roll_call.go). It covers their round trip and their own pauses, so it doesn't follow the failure timeout.
	failoverGrace = time.Second

	// finalAttemptGrace replaces failoverGrace and the backoff for a job on its final attempt, after a restart or a
	// failover. Its worker may still be running it, and clients may need this long to resume (guarantee C8).
	finalAttemptGrace = 30 * time.Second

	// stallDuration is how long a group waits when a read could not begin.
	stallDuration = 20 * time.Millisecond
)

// queueGroup is a queue group in one partition: its windows and the workers that lease from them.
// The types of its parts are in group_parts.go.
type queueGroup struct {
	partition *Partition
	name      string
	index     int      // in partition.list
	levels    []*level // by priority; empty before the group starts and after deletion
	settings  core.QueueGroupConfig
	clock     port.DelayClock

	workers  groupWorkers
	pending  pendingFrame
	wakeup   wakeup
	filter   groupFilter
	takeover takeover
	archived archive.GroupState
	download deliveryDownload
	drain    drain
	pieces   port.Pieces // of a large archived job that is being imported

	permits *permits       // nil without group-wide limits
	gaps    *gapCounter    // nil until the partition has transactions or the group has a filter
	turn    *isolationTurn // nil unless jobs run alone or wait to
	sweeper *sweeper       // nil until it is needed

	rollCall *rollCall // nil unless the group waits for the previous leader's workers

	counts      progress.QueueCounts
	failed      int64          // jobs passed to failPermanently
	exhausted   []window.Range // reused buffer
	notedMemory int            // see noteMemory

	// These fields are only flags, and share one word.
	breaker breakerState
	storing changesInFlight
	dropped bool
}

// queueFor returns a group's state in the partition, creating it if needed.
func (p *Partition) queueFor(group string) *queueGroup {
	if q := p.byName[group]; q != nil {
		return q
	}
	if !p.registered {
		p.registered, p.shard.partitions = true, append(p.shard.partitions, p)
		p.starter.begin(p)
		p.surveyArchive()
	}
	if p.byName == nil {
		p.byName = make(map[string]*queueGroup)
	}
	q := &queueGroup{partition: p, name: group, settings: core.QueueGroupDefaults(),
		index: len(p.list), clock: p.Shard.NewDelayClock()}
	q.workers.members, q.workers.idleSince = make(map[string]*consumer), p.Shard.Now
	q.workers.ready.Init(p.Shard, &p.shard.Leasable, q)
	q.loadLevels()
	q.breaker.open, q.breaker.failing = q.breaker.stored, q.breaker.stored
	q.configure(p.shard.settingsOf(group))
	q.loadFilters()
	q.noteMemory()
	p.byName[group] = q
	p.list = append(p.list, q)
	return q
}

// release drops the group if it has no windows, consumers or pending work.
func (q *queueGroup) release() {
	if q.dropped || q.started() || len(q.workers.consumers) > 0 || len(q.pending.ops) > 0 || len(q.pending.settles) > 0 ||
		len(q.pending.grants) > 0 {
		return
	}
	q.dropped = true
	q.noteMemory()
	q.endPermits()
	q.endSweep()
	q.dropRollCall()
	q.endTurn()
	q.download.wait.Cancel()
	q.shard().Wheel.Disarm(&q.download.timer)
	m, p := q.shard(), q.partition
	m.Wheel.Disarm(&q.wakeup.timer)
	delete(p.byName, q.name)
	p.byName = core.ShrinkMap(p.byName, &p.peak)
	last := len(p.list) - 1
	p.list[q.index], p.list[last].index = p.list[last], q.index
	p.list[last] = nil
	p.list = core.ShrinkSlice(p.list[:last])
}

func (q *queueGroup) shard() *Shard { return q.partition.shard }

// config returns the topic's settings. For those that a group can override, use q.settings.Retry.
func (q *queueGroup) config() *core.QueueConfig { return &q.partition.Topic.Config.Queue }

// attemptsMax returns the maximum number of deliveries per record, or 0 for no limit.
func (q *queueGroup) attemptsMax() uint16 {
	if n := q.settings.Retry.DeliveriesMax(q.config()); n < window.AttemptsMax {
		return uint16(n)
	}
	return 0
}

// backoff returns the backoff after a lost lease, in nanoseconds.
func (q *queueGroup) backoff(attempts uint16) int64 {
	return int64(q.settings.Retry.Backoff(q.config()).After(int(attempts)))
}

// hasDeadLetterTopic reports whether the group's failed jobs have a topic to go to.
func (q *queueGroup) hasDeadLetterTopic() bool {
	return q.settings.Retry.DeadLetterTopic(q.partition.Topic) != ""
}

// started reports whether the group has windows in this partition.
func (q *queueGroup) started() bool { return len(q.levels) > 0 }

// high returns the highest offset that the group's windows have reached.
func (q *queueGroup) high() (offset int64) {
	for _, v := range q.levels {
		offset = max(offset, v.window.High())
	}
	return offset
}

// enqueue is called after any change. It reports to the limiter, and schedules the group on its
// shard if workers are waiting or it needs to scan.
func (q *queueGroup) enqueue() {
	for _, v := range q.levels {
		v.charge()
	}
	if q.permits != nil {
		q.permits.report()
	}
	if q.needsSweep() {
		q.armSweep(sweepInterval)
	}
	if !q.wakeup.stalled && !q.dropped && q.started() && (q.workers.ready.Len() > 0 || q.needsScan()) {
		q.workers.ready.Enqueue()
	}
}

// onHold reports whether deliveries are blocked, even if records are available.
func (q *queueGroup) onHold() bool {
	return q.partition.Draining || q.partition.Retired || q.settings.Paused || q.lacksLevels() || q.awaitsPermits() ||
		q.backedUp() || q.searching() || q.recoveringLocks() || q.download.holdsAll() ||
		q.partition.Offsets.ChangeWaits(q.name) || q.storing.imported || port.Demoted(q.partition.Topic)
}

// claimable reports whether any record can be leased now.
func (q *queueGroup) claimable() bool {
	return q.started() && !q.onHold() && slices.ContainsFunc(q.levels, func(v *level) bool {
		limits := v.claimLimits(1)
		return v.window.Claimable(&limits)
	})
}

// markDirty marks the group dirty, so that the partition writes a frame in this turn.
func (q *queueGroup) markDirty() {
	if p := q.partition; !q.pending.dirty {
		if len(p.dirty) == 0 {
			p.shard.dirty = append(p.shard.dirty, p)
		}
		q.pending.dirty, p.dirty = true, append(p.dirty, q)
	}
}

// arm sets the timer for the next deadline.
func (q *queueGroup) arm() {
	at := q.nextDue()
	if q.wakeup.stalled || at == math.MaxInt64 || q.wakeup.timer.Armed && q.wakeup.due <= at {
		return
	}
	q.wakeup.due = at
	q.shard().Wheel.Arm(&q.wakeup.timer, q, at)
}

// nextDue returns when Expire may next have work, or math.MaxInt64 if there is no deadline.
func (q *queueGroup) nextDue() int64 {
	m, at := q.shard(), min(cmp.Or(q.wakeup.searchUntil, math.MaxInt64), cmp.Or(q.wakeup.skipsDue, math.MaxInt64))
	if q.wakeup.lostAcksDue != 0 {
		at = min(at, q.wakeup.lostAcksDue)
	}
	if q.drain.polls {
		at = min(at, m.Now+int64(isolationCheckInterval))
	}
	if q.settings.Paused && len(q.workers.consumers) > 0 {
		at = min(at, m.Now+int64(pausedCheckInterval))
	}
	for _, v := range q.levels {
		lease, delay := v.window.Due()
		if at = min(at, lease); delay != math.MaxInt64 {
			at = min(at, q.clock.Due(delay))
		}
		if q.workers.ready.Len() > 0 && v.outOfCapacity() {
			at = min(at, m.Now+int64(capacityCheckInterval))
		}
	}
	return at
}

// stall pauses the group for stallDuration, or until the backoff after a disk error ends.
func (q *queueGroup) stall() {
	m := q.shard()
	q.wakeup.stalled = true
	q.wakeup.due = max(m.Now+int64(stallDuration), q.wakeup.readRetryAt)
	m.Wheel.Arm(&q.wakeup.timer, q, q.wakeup.due)
}
