package queue

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/group/cursor"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// opBatch holds one group's ops in a frame, and the requests and deliveries that wait for them.
type opBatch struct {
	queue   *queueGroup
	header  window.Header
	ops     []window.Op
	settles []*settlement
	grants  []*grant
	next    *opBatch // the next group in the same frame
}

var opBatches = port.NewPool[opBatch]()

// release returns the opBatch to its pool.
func (t *opBatch) release() {
	shard := t.queue.partition.Shard
	clear(t.ops)
	clear(t.settles)
	clear(t.grants)
	*t = opBatch{ops: t.ops[:0], settles: t.settles[:0], grants: t.grants[:0]}
	opBatches.Put(shard, t)
}

// encode appends an entry with as many ops as fit in the payload, and returns their number.
func (q *queueGroup) encode(payload []byte, header window.Header) ([]byte, int) {
	sortOps(q)
	m := q.shard()
	body, previous, n := header.Append(m.body[:0]), int64(0), 0
	for ; n < len(q.ops) && len(payload)+len(body) < group.CursorFrameBytesMax; n++ {
		body = q.ops[n].Append(body, previous)
		previous = q.ops[n].Next
	}
	m.body = body
	if n == 0 {
		return payload, 0
	}
	e := cursor.Entry{Kind: cursor.Queue, Group: q.name, Queue: body}
	return e.Append(payload), n
}

// sortOps sorts a turn's ops by level and offset, and merges adjacent ones. Reordering is safe
// because no two ops affect the same record.
func sortOps(q *queueGroup) {
	byBase := func(a, b window.Op) int {
		if a.Level != b.Level {
			return cmp.Compare(a.Level, b.Level)
		}
		return cmp.Compare(a.Base, b.Base)
	}
	if slices.IsSortedFunc(q.ops, byBase) {
		return
	}
	slices.SortStableFunc(q.ops, byBase)
	merged := q.ops[:0]
	for _, op := range q.ops {
		merged = window.Add(merged, op)
	}
	clear(q.ops[len(merged):])
	q.ops = merged
}

// header returns the header for the turn's ops.
func (q *queueGroup) header() window.Header {
	s, _ := q.partition.Cursors.Table.Get(q.name)
	return window.Header{Owner: s.Owner, Time: q.shard().StampMillis()}
}

// FrameEntries appends each group's pending state changes (ops) to the payload of a log entry. Each
// group notes how many of its ops were included. FrameAppended removes those ops once the log has
// accepted the entry.
func (p *Partition) FrameEntries(payload []byte) []byte {
	// A dirty group has no ops if its window has been replaced.
	p.keepDirty(func(q *queueGroup) bool { return len(q.ops) > 0 })
	for _, q := range p.dirty {
		if q.framed = 0; len(payload) < group.CursorFrameBytesMax {
			q.framedHeader = q.header()
			payload, q.framed = q.encode(payload, q.framedHeader)
		}
	}
	return payload
}

// FrameAppended moves the ops that were just appended from the groups to the frame.
func (p *Partition) FrameAppended() group.QueueBatch {
	var first, last *opBatch
	for _, q := range p.dirty {
		if q.framed == 0 {
			continue
		}
		t := opBatches.Get(p.Shard)
		t.queue, t.header = q, q.framedHeader
		if q.framed == len(q.ops) {
			t.ops, q.ops = q.ops, t.ops[:0]
			t.settles, q.settles = q.settles, t.settles[:0]
			t.grants, q.grants = q.grants, t.grants[:0]
		} else { // waiters stay with the group until its last op is in a frame
			t.ops = append(t.ops, q.ops[:q.framed]...)
			q.ops = slices.Delete(q.ops, 0, q.framed)
		}
		if last == nil {
			first = t
		} else {
			last.next = t
		}
		last = t
	}
	p.keepDirty(func(q *queueGroup) bool { return len(q.ops) > 0 })
	return first
}

// HasPendingEntries reports whether ops are waiting for another frame.
func (p *Partition) HasPendingEntries() bool { return len(p.dirty) > 0 }

// keepDirty keeps only the dirty groups for which the filter returns true.
func (p *Partition) keepDirty(which func(*queueGroup) bool) {
	kept := p.dirty[:0]
	for _, q := range p.dirty {
		if q.dirty = which(q); q.dirty {
			kept = append(kept, q)
		}
	}
	clear(p.dirty[len(kept):])
	p.dirty = kept
}

// Committed applies a frame's ops and continues the requests and deliveries that waited for them.
func (t *opBatch) Committed() {
	for t != nil {
		next := t.next
		t.apply()
		t = next
	}
}

// apply is Committed for one group.
func (t *opBatch) apply() {
	q := t.queue
	p := q.partition
	outcome := p.Cursors.Table.ApplyQueue(q.name, t.header, t.ops)
	stale := outcome == cursor.Stale
	if !stale {
		q.countDead(t.ops)
		if slices.ContainsFunc(t.ops, addsLevel) {
			q.loadLevels()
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
	q.done(t)
}

// windowsChanged resumes the work that a stored change to the windows may have unblocked.
func (q *queueGroup) windowsChanged() {
	for _, v := range q.levels {
		if int64(v.trimmed) <= v.window.Low() {
			v.trimmed = 0
		}
	}
	q.arm()
	q.writeDeadLetters()
	q.enqueue()
}

func addsLevel(op window.Op) bool { return op.Kind == window.AddLevel }

// countDead counts the records that have failed permanently.
func (q *queueGroup) countDead(ops []window.Op) {
	for i := range ops {
		n := uint64(ops[i].Next - ops[i].Base)
		switch ops[i].Kind {
		case window.MarkDying:
			q.count(group.QueueCounts{Dying: n})
		case window.MarkDead:
			q.count(group.QueueCounts{Dead: n})
		}
	}
}

// Failed fails the frame's waiters. The partition has stopped, so its windows are not used again.
func (t *opBatch) Failed(err *proto.Error) {
	for t != nil {
		next := t.next
		failWaiters(t.settles, t.grants, err)
		t.queue.done(t)
		t = next
	}
}

func failWaiters(settles []*settlement, grants []*grant, err *proto.Error) {
	for _, g := range grants {
		g.abort()
	}
	for _, s := range settles {
		s.fail(err)
	}
}

func (q *queueGroup) done(t *opBatch) {
	t.release()
	q.release()
}

// Fail drops all ops that are not in a frame yet, and fails their waiters.
func (p *Partition) Fail(err *proto.Error) {
	p.keepDirty(func(*queueGroup) bool { return false })
	for _, q := range slices.Clone(p.list) {
		settles, grants := q.settles, q.grants
		q.ops, q.settles, q.grants = nil, nil, nil
		failWaiters(settles, grants, err)
	}
}

// discardOps drops the ops that are not in a frame yet because their window is gone, and ends their
// waiters.
func (q *queueGroup) discardOps() {
	settles, grants := q.settles, q.grants
	q.ops, q.settles, q.grants = nil, nil, nil
	for _, g := range grants {
		g.stored(true)
	}
	for _, s := range settles {
		s.stored(true)
	}
}

// Changed is called when a stored change to a group's offsets (a cursor entry) starts the group,
// resets its offsets or deletes it.
func (p *Partition) Changed(e *cursor.Entry) {
	w := p.Cursors.Table.Window(e.Group)
	q := p.byName[e.Group]
	if q == nil {
		if w == nil {
			return
		}
		q = p.queueFor(e.Group)
	}
	switch {
	case e.Kind == cursor.Queue:
		if !q.started() {
			q.loadLevels()
		}
	case w == nil && !q.started():
		return
	case w == nil:
		q.endDeadLetters()
		q.loadLevels()
		q.discardOps()
		q.failConsumers(proto.CodeUnknownGroup.Errorf("group %s was deleted, or expired after a long time without activity",
			core.Quote(q.name)))
		q.dropDeparted()
	default:
		q.endDeadLetters()
		q.loadLevels()
		q.discardOps()
		q.levels[0].trimmed = 0
		q.levels[0].expiries = jobExpiries{}
		for _, s := range slices.Clone(q.consumers) {
			if s.started && s.owner < e.Epoch {
				s.fail(group.StaleOwner(q.name, p.Partition, s.owner, e.Epoch))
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
	for _, s := range slices.Clone(q.consumers) {
		if s.started {
			s.fail(err)
		}
	}
}
