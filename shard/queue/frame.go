package queue

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// opBatch holds one group's ops in the progress log, and the requests and deliveries that wait for them.
type opBatch struct {
	progress.Write
	queue   *queueGroup
	settles []*settlement
	grants  []*grant
}

var opBatches = port.NewPool[opBatch]()

// release returns a finished opBatch to its pool, and drops its group if nothing else needs it.
func (t *opBatch) release() {
	q := t.queue
	t.countWriting(-1)
	clear(t.Ops)
	clear(t.settles)
	clear(t.grants)
	*t = opBatch{Write: progress.Write{Ops: t.Ops[:0], Entry: offsetstate.Entry{Queue: t.Entry.Queue[:0]}},
		settles: t.settles[:0], grants: t.grants[:0]}
	opBatches.Put(q.partition.Shard, t)
	q.release()
}

// sortOps sorts a turn's ops by level and offset, and merges adjacent ones. Reordering is safe
// because no two ops affect the same record, except for hand-offs, which stay in front.
func sortOps(q *queueGroup) {
	byBase := func(a, b window.Op) int {
		switch {
		case a.Kind == window.HandOff && b.Kind != window.HandOff:
			return -1
		case a.Kind != window.HandOff && b.Kind == window.HandOff:
			return 1
		case a.Level != b.Level:
			return cmp.Compare(a.Level, b.Level)
		}
		return cmp.Compare(a.Base, b.Base)
	}
	if slices.IsSortedFunc(q.pending.ops, byBase) {
		return
	}
	slices.SortStableFunc(q.pending.ops, byBase)
	merged := q.pending.ops[:0]
	for _, op := range q.pending.ops {
		merged = window.Add(merged, op)
	}
	clear(q.pending.ops[len(merged):])
	q.pending.ops = merged
}

// header returns the header for the turn's ops.
func (q *queueGroup) header() window.Header {
	s, _ := q.partition.Offsets.Table.Get(q.name)
	return window.Header{Owner: s.Owner, Time: q.shard().StampMillis()}
}

// Flush leases the turn's new jobs, and hands the turn's ops to the partitions' progress logs.
func (m *Shard) Flush() {
	newJobs := m.leaseNewJobs()
	acksDue, deferredDue := m.endAckWait(newJobs), m.endDeferral(newJobs)
	m.dirty = slices.DeleteFunc(m.dirty, func(p *Partition) bool {
		if !p.Retired && (p.holdsOps() || p.acksWait(acksDue, deferredDue)) {
			return false
		}
		p.leasedEarly = false
		p.dirty = slices.DeleteFunc(p.dirty, func(q *queueGroup) bool {
			if len(q.pending.ops) > 0 && !p.Retired { // it has none if its window has been replaced
				q.write()
			}
			q.pending.dirty = len(q.pending.ops) > 0 && !p.Retired
			return !q.pending.dirty
		})
		return len(p.dirty) == 0
	})
}

// holdsOps reports whether the partition's ops wait for a write in flight, so that they share one frame
// instead of needing one per turn. A lease waits only for other leases, and an early lease never waits.
func (p *Partition) holdsOps() bool {
	if slices.ContainsFunc(p.dirty, func(q *queueGroup) bool { return len(q.pending.grants) > 0 }) {
		return p.leasing > 0 && !p.leasedEarly
	}
	return p.writing > 0
}

// write writes an entry with as many of the group's ops as fit in a frame.
func (q *queueGroup) write() {
	sortOps(q)
	if n := q.config().FailureRanges; n > core.QueueFailureRangesMin && slices.ContainsFunc(q.pending.ops, fails) {
		q.pending.ops = slices.Insert(q.pending.ops, 0, window.Op{Kind: window.AllowFailures, Next: int64(n)})
	}
	p := q.partition
	t := opBatches.Get(p.Shard)
	t.queue, t.Waiter, t.Header = q, t, q.header()
	t.Growth = q.addEmptyFilter()
	body, previous, n := t.Header.Append(t.Entry.Queue), int64(0), 0
	for ; n < len(q.pending.ops) && len(body) < progress.FrameBytesMax; n++ {
		body = q.pending.ops[n].Append(body, previous)
		previous = q.pending.ops[n].Next
	}
	t.Entry = offsetstate.Entry{Kind: offsetstate.Queue, Group: q.name, Queue: body}
	if n == len(q.pending.ops) {
		t.Ops, q.pending.ops = q.pending.ops, t.Ops
		t.settles, q.pending.settles = q.pending.settles, t.settles
		t.grants, q.pending.grants = q.pending.grants, t.grants
	} else { // waiters stay with the group until its last op is written
		t.Ops = append(t.Ops, q.pending.ops[:n]...)
		q.pending.ops = slices.Delete(q.pending.ops, 0, n)
	}
	t.countWriting(1)
	p.Offsets.Write(&t.Write)
}

// countWriting adds n to the counts of entries in flight that include this one.
func (t *opBatch) countWriting(n int) {
	p := t.queue.partition
	p.writing += n
	if len(t.grants) > 0 {
		p.leasing += n
	} else if len(t.settles) > 0 {
		p.shard.ackWait.writing += n
	}
}

// Written continues the requests and deliveries that waited for the ops, which have been applied.
func (t *opBatch) Written(_ *progress.Write, outcome offsetstate.Outcome) {
	q, stale := t.queue, outcome == offsetstate.Stale
	for i := range t.Ops {
		if op := &t.Ops[i]; op.Kind == window.NoteKeys && int(op.Level) < len(q.levels) {
			q.levels[op.Level].notingKeys = false
		}
	}
	if !stale {
		q.countDead(t.Ops)
		if slices.ContainsFunc(t.Ops, addsLevel) {
			q.loadLevels()
		} else if q.levels[0].scanner != nil && slices.ContainsFunc(t.Ops, requeues) {
			q.rescan() // the keys of dead jobs are not kept
		}
	}
	for _, g := range t.grants {
		g.stored(stale)
	}
	for _, s := range t.settles {
		s.stored(stale)
	}
	if q.started() {
		q.windowsChanged()
	}
	t.release()
}

// windowsChanged resumes the work that a stored change to the windows may have unblocked.
func (q *queueGroup) windowsChanged() {
	if p := q.partition; p.earlyEnd > p.HighWatermark() { // a scanner may have skipped uncommitted records
		p.Offsets.Table.LimitOffset(q.name, p.reportable)
	}
	for _, v := range q.levels {
		if v.shedding = false; int64(v.trimmed) <= v.window.Low() {
			v.trimmed = 0
		}
		v.watchDead()
	}
	q.storeFilters()
	q.arm()
	q.writeDeadLetters()
	q.enqueue()
}

func fails(op window.Op) bool { return op.Fails() }

func addsLevel(op window.Op) bool { return op.Kind == window.AddLevel }

// countDead counts the records that have failed permanently.
func (q *queueGroup) countDead(ops []window.Op) {
	for i := range ops {
		n := uint64(ops[i].Next - ops[i].Base)
		switch ops[i].Kind {
		case window.MarkDeadLettering:
			q.count(progress.QueueCounts{DeadLettering: n})
		case window.MarkDead:
			q.count(progress.QueueCounts{Dead: n})
		}
	}
}

// Failed fails the frame's waiters. The partition has stopped, so its windows are not used again.
func (t *opBatch) Failed(_ *progress.Write, err *proto.Error) {
	if q := t.queue; t.Header.Owner == q.header().Owner { // otherwise the group has been reset
		q.noteLostAcks(t.Ops)
	}
	failWaiters(t.settles, t.grants, err)
	t.release()
}

func failWaiters(settles []*settlement, grants []*grant, err *proto.Error) {
	for _, g := range grants {
		g.abort()
	}
	for _, s := range settles {
		s.fail(err)
	}
}

// failPending drops all ops that are not in a frame yet, and fails their waiters.
func (p *Partition) failPending(err *proto.Error) {
	for _, q := range slices.Clone(p.list) {
		q.noteLostAcks(q.pending.ops)
		settles, grants := q.pending.settles, q.pending.grants
		q.pending.ops, q.pending.settles, q.pending.grants = nil, nil, nil
		failWaiters(settles, grants, err)
	}
}

// discardOps drops the ops that are not in a frame yet because their window is gone, and ends their
// waiters.
func (q *queueGroup) discardOps() {
	settles, grants := q.pending.settles, q.pending.grants
	q.pending.ops, q.pending.settles, q.pending.grants = nil, nil, nil
	for _, g := range grants {
		g.stored(true)
	}
	for _, s := range settles {
		s.stored(true)
	}
}

// Changed is called when a stored change to a group's offsets (an offset entry) starts the group,
// resets its offsets or deletes it.
func (p *Partition) Changed(e *offsetstate.Entry) {
	w := p.Offsets.Table.Window(e.Group)
	if w == nil && p.byName[e.Group] == nil {
		return
	}
	q := p.queueFor(e.Group)
	switch {
	case e.Kind == offsetstate.Queue:
		if !q.started() {
			q.loadLevels()
			q.loadFilters()
		}
	case w == nil && !q.started():
		return
	default:
		q.forgetArchived()
		q.endDeadLetters()
		q.loadLevels()
		q.discardOps()
		q.dropLostAcks()
		q.loadFilters()
		if w == nil {
			q.failConsumers(proto.CodeUnknownGroup.Errorf("group %s was deleted, or expired after a long time without activity",
				core.Quote(q.name)))
			q.dropDeparted()
			break
		}
		q.levels[0].trimmed, q.levels[0].shedding, q.levels[0].notingKeys = 0, false, false
		q.levels[0].expiries = jobTimes{}
		for _, s := range slices.Clone(q.workers.consumers) {
			if s.started && s.owner < e.Epoch {
				s.fail(progress.StaleOwner(q.name, p.Partition, s.owner, e.Epoch))
			}
		}
	}
	q.trim()
	q.arm()
	q.enqueue()
	q.release()
}

// failConsumers ends the group's consumers and sends their workers the error.
func (q *queueGroup) failConsumers(err *proto.Error) {
	for _, s := range slices.Clone(q.workers.consumers) {
		if s.started {
			s.fail(err)
		}
	}
}
