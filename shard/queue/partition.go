package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
)

// Partition is the port.Part for a partition's queue groups. Each group's progress (its window) is
// kept in the partition's progress log, so leases and acks share frames with offset commits.
type Partition struct {
	*port.Partition
	shard   *Shard
	Offsets *progress.Log

	byName     map[string]*queueGroup
	peak       int
	list       []*queueGroup // the groups in byName
	dirty      []*queueGroup // groups with ops for this turn's frame
	writing    int           // entries of ops that the progress log has not stored yet
	leasing    int           // those of them that deliveries wait for
	settles    int           // ranges in pending SETTLE requests
	registered bool          // in Shard.partitions
	awaitsView bool          // Start is postponed until there is metadata
	starter    groupStarter
	archiver   *archive.Archiver // nil until there are dead jobs, or a replay's keys are checked
	replayed   replayedBacklog

	// archiveSettles counts the requests that are requeuing or discarding archived jobs. One that started over on
	// another shard would report too few.
	archiveSettles int

	notedMemory int // the sum for its groups

	forwarders map[port.Caller]bool // whose outcomes are being written

	appended    bool        // in Shard.appended
	earlyEnd    core.Offset // uncommitted jobs below this offset may be leased
	leasedEarly bool        // this turn's ops lease an uncommitted job

	settingsEpoch uint64 // the metadata epoch of the groups' current settings
	appending     int64  // during BatchAppended, the offsets of the batch
}

// NewPartition creates the queue state of the partition that the committed offsets belong to.
func (m *Shard) NewPartition(offsets *progress.Log) *Partition {
	p := &Partition{Partition: offsets.Partition, shard: m, Offsets: offsets}
	offsets.Queues = p
	return p
}

// Replay looks for the batch of a planned requeue. p.Offsets applies the state frames, including the queue ops.
func (p *Partition) Replay(h *format.FrameHeader, excerpt []byte) error {
	for h.Kind == format.FrameData && len(excerpt) > 0 && p.Offsets.Table.AwaitsRequeue() {
		var batch proto.Batch
		batch, _, excerpt = port.NextBatchExcerpt(excerpt)
		header := port.HeaderOf(batch)
		p.Offsets.Table.ReplayBatch(header.Producer, header.Sequence)
	}
	return nil
}

// AppendState appends the windows.
func (p *Partition) AppendState(b []byte) []byte {
	if p.Offsets.Table.Queues() == 0 {
		return b
	}
	return p.Offsets.Table.AppendQueues(b)
}

// Restore loads the windows, after the committed offsets have been restored.
func (p *Partition) Restore(state []byte) error { return p.Offsets.Table.RestoreQueues(state) }

// CloneFrom implements port.Cloner.
func (p *Partition) CloneFrom(committed port.Part) {
	p.Offsets.Table.CloneQueues(&committed.(*Partition).Offsets.Table)
}

// Restored is called when the log may have lost committed entries. It gives each window a new
// identity, derived from era, a number that rises with each such loss (see port.EraCounter).
func (p *Partition) Restored(era int64) { p.Offsets.Table.Restored(era) }

// RetentionHold returns the offset of the oldest job that a group has not finished, if the topic
// keeps such jobs. Otherwise, it returns that of the oldest failed job that is yet to be copied.
func (p *Partition) RetentionHold() core.Offset {
	if !p.Topic.Config.KeepsUnfinished() {
		return p.failedJobsHold()
	}
	return core.Offset(p.Offsets.Table.OldestUnfinished())
}

// Receive handles a worker's or an operator's request.
func (p *Partition) Receive(r mail.Request) {
	p.refreshSettings() // an outcome must follow a retry policy that was just acknowledged
	switch r.Kind {
	case mail.RequestLease:
		p.Lease(&r)
	case mail.RequestSettle:
		p.Settle(&r)
	case mail.RequestCopyJobs:
		p.copyJobs(&r)
	default:
		p.Describe(&r)
	}
}

// Message handles a request from another partition.
func (p *Partition) Message(r *mail.Message) {
	switch r.Kind {
	case mail.MessageStartQueue:
		p.startGroup(r)
	case mail.MessageSettle:
		p.settleForwarded(r)
	default:
		archive.Serve(p.Partition, p, r)
	}
}

// Configured is called when the topic's settings change. It resumes blocked work, which a new
// dead-letter topic, a larger window or a higher attempt limit may have unblocked.
func (p *Partition) Configured() {
	for _, q := range p.list {
		q.stopIfHeld()
		q.retryDeadLetters()
		q.syncFilters() // a mirror may have been promoted
	}
	p.LogAdvanced()
}

// Resume continues a group's deliveries after a reset or deletion has stopped waiting.
func (p *Partition) Resume(group string) {
	if q := p.byName[group]; q != nil && !p.Retired {
		q.enqueue()
	}
}

// Drained implements port.Drainer. A job whose lease is stored but not delivered would lose an attempt, and
// wait out the next leader's failoverGrace. A permit that is neither used nor returned would lower the group's rate.
// A worker that has left must have its leases ended here, because the next leader doesn't know that it left.
func (p *Partition) Drained() bool {
	if p.archiver != nil && p.archiver.HoldsDrain() {
		return false
	}
	return len(p.dirty) == 0 && p.writing == 0 && !slices.ContainsFunc(p.list, func(q *queueGroup) bool {
		return q.permits.outstanding() || slices.ContainsFunc(q.workers.consumers, (*consumer).gone) ||
			slices.ContainsFunc(q.workers.departed, (*consumer).mustRelease) ||
			slices.ContainsFunc(q.levels, func(v *level) bool { return v.window.Claims() > 0 })
	})
}

// Stop stops all of the partition's groups and sends their workers the error.
func (p *Partition) Stop(why *proto.Error) {
	m := p.shard
	for _, q := range slices.Clone(p.list) {
		m.Wheel.Disarm(&q.wakeup.timer)
		q.endPermits()
		q.endDeadLetters()
		q.failConsumers(why)
		q.workers.stopped = slices.Clone(q.workers.departed)
		q.dropDeparted()
		q.endSweep()
		q.dropRollCall()
		q.endTurn()
		for _, v := range q.levels {
			v.charge()
		}
	}
	p.failPending(why)
	p.starter.stop()
	if p.archiver != nil {
		p.archiver.Stop(why)
	}
	if p.Retired && p.registered {
		i := slices.Index(m.partitions, p)
		m.partitions, p.registered = slices.Delete(m.partitions, i, i+1), false
	}
}

// Inherit takes over the leases of the Partition that p replaces after a lost write. Workers keep
// their leases and can extend, settle or release them. A lease still ends if its worker
// disconnects.
func (p *Partition) Inherit(previous port.Part) {
	old := previous.(*Partition)
	for _, name := range p.Offsets.Table.QueueNames() {
		windows, before := p.Offsets.Table.Windows(name), old.Offsets.Table.Windows(name)
		for i := range min(len(windows), len(before)) {
			windows[i].InheritLeases(before[i], int64(p.Replica.LogEndOffset()))
		}
		if stopped := old.byName[name]; stopped != nil {
			q := p.queueFor(name)
			q.inheritHolders(stopped)
			q.inheritLostAcks(stopped)
		}
	}
}

// inheritHolders is called when q replaces old. It copies the consumers of old that may still hold
// leases, and marks the copies as ended.
func (q *queueGroup) inheritHolders(old *queueGroup) {
	q.workers.holders = old.workers.holders
	for _, was := range old.workers.stopped {
		l := was.subscription
		s := &consumer{SubscribedPartition: push.SubscribedPartition{Ended: true}, subscription: l,
			queue: q, member: was.member, timeout: was.timeout, holder: was.holder,
			leaseDeadline: was.leaseDeadline, older: q.workers.members[was.member]}
		q.workers.members[s.member] = s
		q.workers.departed, l.departed = append(q.workers.departed, s), append(l.departed, s)
	}
}
