package queue

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// queueGrantRecordsMax bounds the records of one delivery, queueGrantBytes what is read for
	// it unless the first batch is larger.
	queueGrantRecordsMax = 1024
	queueGrantBytes      = 256 << 10

	// queueShareMin is how many records a delivery takes at least while others wait too: shares
	// below that would send the same batch to many.
	queueShareMin = 16

	// grantsPerSubscriptionMax bounds the deliveries of one lease subscription on a shard that are
	// being read, wait for their frame or have not left for the socket.
	grantsPerSubscriptionMax = 16

	// settleRangesWaitMax bounds the outcomes of one partition that wait for the disk, in ranges.
	settleRangesWaitMax = 64 << 10

	// queueLookEvery is how often a window is looked through at most for leases and delays that
	// are over.
	queueLookEvery = 10 * time.Millisecond

	// leftSpare is how many shares that have ended are kept without a look at whether they still
	// have leases.
	leftSpare = 16

	// queueGrace is how long a record on its last delivery waits for its member when the
	// member's connection is gone: one that comes back within it may still settle the record.
	queueGrace = 5 * time.Second

	// failoverGrace is how long a new leader waits for the outcomes of what the one before has
	// leased, so that most work in flight is not done twice.
	failoverGrace = time.Second

	// queuePause is how long a group waits when a read could not begin.
	queuePause = 20 * time.Millisecond
)

// queueGroup is a queue group in one partition: its windows, and who leases from it.
//
// Invariants: ops, settles and grants are in no frame yet, and for the window as it is;
// Shares are those that have not ended; it is dirty while it is among those of its partition.
type queueGroup struct {
	partition *Partition
	name      string
	levels    []*level // by priority; none before it is begun, and when it is forgotten

	settings      core.QueueGroupConfig
	permits       *permits // nil while nothing is counted over all partitions
	failing       bool     // it has a circuit breaker, and the latest outcome was a failure
	breakerOpen   bool     // as it was last heard of
	breakerStored bool     // as the window has it, once the ops under way are stored
	addingLevels  bool     // their ops are under way
	searchUntil   int64    // see searching; 0 when that is over

	ops     []window.Op
	settles []*settlement // to be answered when ops are durable
	grants  []*grant      // to be pushed then
	// how many of ops are in the frame that is being made, and what it says of them together
	framed     int
	framedHead window.Head

	shares  []*leaseShare
	left    []*leaseShare           // that have ended, and may have leases out
	members map[string]*leaseShare  // of both, the newest of each member
	ready   push.Round[*leaseShare] // those whose waiting is set
	holders uint32                  // ids given out

	sweeper *sweeper // nil until it is needed
	timer   port.Timer
	due     int64 // of timer, when it is armed; monotonic
	stalled bool  // until timer
	dirty   bool
	dropped bool
	spent   []window.Range // used again
	counts  group.QueueCounts
	place   int // in partition.list

	leftLook int // as many of left make forgetLeft look at the window
}

// queueFor is a group's part of the partition; it is made when there is none.
func (p *Partition) queueFor(group string) *queueGroup {
	if q := p.byName[group]; q != nil {
		return q
	}
	if p.byName == nil {
		p.byName = make(map[string]*queueGroup)
	}
	q := &queueGroup{partition: p, name: group, members: make(map[string]*leaseShare),
		settings: core.QueueGroupDefaults(), place: len(p.list)}
	q.ready.Begin(p.Shard, &p.shard.Leasable, q)
	q.loadLevels()
	q.breakerOpen, q.failing = q.breakerStored, q.breakerStored
	q.configure(p.shard.settingsOf(group))
	p.byName[group] = q
	p.list = append(p.list, q)
	return q
}

// release forgets a group that is nothing any more.
func (q *queueGroup) release() {
	if q.dropped || q.begun() || len(q.shares) > 0 || len(q.ops) > 0 || len(q.settles) > 0 ||
		len(q.grants) > 0 {
		return
	}
	q.dropped = true
	q.endPermits()
	q.endSweep()
	m, p := q.shard(), q.partition
	m.Wheel.Disarm(&q.timer)
	delete(p.byName, q.name)
	p.byName = core.ShrinkMap(p.byName, &p.peak)
	last := len(p.list) - 1
	p.list[q.place], p.list[last].place = p.list[last], q.place
	p.list[last] = nil
	p.list = core.ShrinkSlice(p.list[:last])
}

func (q *queueGroup) shard() *Shard { return q.partition.shard }

func (q *queueGroup) config() *core.QueueConfig { return &q.partition.Topic.Config.Queue }

// attemptsMax is how often a record is delivered; 0 without a limit.
func (q *queueGroup) attemptsMax() uint16 {
	if n := q.config().DeliveriesMax; n < window.AttemptsMax {
		return uint16(n)
	}
	return 0
}

// rest is how long a record waits whose delivery has failed, nanoseconds.
func (q *queueGroup) rest(attempts uint16) int64 {
	return int64(q.config().Backoff.After(int(attempts)))
}

// begun says that the group has windows here.
func (q *queueGroup) begun() bool { return len(q.levels) > 0 }

// enqueue goes on after any change: the limiter hears of it, and the group is put into the round of
// its shard when somebody waits for records.
func (q *queueGroup) enqueue() {
	if q.permits != nil {
		q.permits.report()
	}
	if q.sweeps() {
		q.armSweep(sweepEvery)
	}
	if !q.stalled && !q.dropped && q.begun() && (q.ready.Len() > 0 || q.scans()) {
		q.ready.Enqueue()
	}
}

// withholds says that nothing is delivered now, whatever the windows have.
func (q *queueGroup) withholds() bool {
	return q.partition.Gone || q.settings.Paused || q.lacksLevels() || q.awaitsPermits() ||
		q.backedUp() || q.searching() || q.findsLocks()
}

// claimable says whether there is something to lease to some member.
func (q *queueGroup) claimable() bool {
	return q.begun() && !q.withholds() && slices.ContainsFunc(q.levels, func(v *level) bool {
		limits := v.claimLimits(1)
		return v.window.Claimable(&limits)
	})
}

// list has the partition write a frame in this turn.
func (q *queueGroup) list() {
	if !q.dirty {
		q.dirty = true
		q.partition.dirty = append(q.partition.dirty, q)
	}
	q.partition.Cursors.ListDirty()
}

// arm sets the timer to when something is over.
func (q *queueGroup) arm() {
	at := q.nextDue()
	if q.stalled || at == math.MaxInt64 || q.timer.Armed && q.due <= at {
		return
	}
	q.due = at
	q.shard().Wheel.Arm(&q.timer, q, at)
}

// nextDue is when Expire may find something; math.MaxInt64 when nothing waits for a time.
func (q *queueGroup) nextDue() int64 {
	m, at := q.shard(), cmp.Or(q.searchUntil, math.MaxInt64)
	if q.settings.Paused && len(q.shares) > 0 {
		at = min(at, m.Now+int64(pausedLookEvery))
	}
	for _, v := range q.levels {
		lease, delay := v.window.Due()
		if at = min(at, lease); delay != math.MaxInt64 {
			at = min(at, m.Due(delay))
		}
	}
	return at
}

// stall lets the group rest for a moment.
func (q *queueGroup) stall() {
	m := q.shard()
	q.stalled = true
	q.due = m.Now + int64(queuePause)
	m.Wheel.Arm(&q.timer, q, q.due)
}
