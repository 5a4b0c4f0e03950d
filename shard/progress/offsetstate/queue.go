package offsetstate

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Window returns a queue group's window for the lowest priority level, or nil if the group has not
// started or is not a queue group.
func (t *Table) Window(group string) *window.Window {
	if levels := t.Windows(group); levels != nil {
		return levels[0]
	}
	return nil
}

// Windows returns a queue group's windows for all priority levels. The slice is read-only.
func (t *Table) Windows(group string) []*window.Window {
	if p := t.byGroup[group]; p != nil {
		return p.levels
	}
	return nil
}

// AllWindows iterates over the windows of all queue groups, at every priority level.
func (t *Table) AllWindows(each func(*window.Window) bool) {
	for _, p := range t.windows {
		for _, w := range p.levels {
			if !each(w) {
				return
			}
		}
	}
}

// Restored is called when the log may have lost committed entries. It gives every window a new
// producer identity for dead-lettering. Dead-letter topics remember the sequence numbers used by
// the lost entries, and would otherwise drop the window's next messages as duplicates.
func (t *Table) Restored(era int64) {
	for w := range t.AllWindows {
		w.Restored(era)
	}
}

// low returns the offset below which every job is finished, at all priority levels.
func (p *groupEntry) low() int64 {
	low := p.levels[0].Low()
	for _, w := range p.levels[1:] {
		low = min(low, w.Low())
	}
	return low
}

// OldestUnfinished returns the offset below which every queue group has finished every job. A dead job
// that can be requeued is unfinished. The result is math.MaxInt64 if there is no queue group.
func (t *Table) OldestUnfinished() int64 {
	oldest := int64(math.MaxInt64)
	for w := range t.AllWindows {
		oldest = min(oldest, w.Start())
	}
	return oldest
}

// UnfinishedBytes estimates the size of a queue group's unfinished jobs. Those that have been delivered
// are assumed to be as large as their finished neighbors. bytesFrom returns the size of the log from an
// offset on.
func (t *Table) UnfinishedBytes(group string, bytesFrom func(offset int64) int64) int64 {
	start, high, jobs := int64(math.MaxInt64), int64(math.MaxInt64), 0
	for _, w := range t.Windows(group) {
		start, high, jobs = min(start, w.Start()), min(high, w.High()), jobs+w.Size()
	}
	bytes := bytesFrom(high)
	if start < high {
		bytes += int64(float64(bytesFrom(start)-bytes) * min(1, float64(jobs)/float64(high-start)))
	}
	return bytes
}

// reset restarts a queue group at an offset, and drops all priority levels but the lowest.
func (t *Table) reset(p *groupEntry, offset int64) {
	t.dropLevels(p, 1)
	w := p.levels[0]
	if w.Reset(offset); w.Sparse {
		w.Failures = window.Failures{}
		w.Failures.Skip(w)
	}
}

func (p *groupEntry) makeSparse(op *window.Op) {
	for _, w := range p.levels {
		if !w.Sparse {
			p.levels[0].Failures.Skip(w)
		}
		w.Apply(op, 0)
	}
}

// Queues is how many groups have a window.
func (t *Table) Queues() int { return len(t.windows) }

// offsetBytesSpare is how much the committed offsets can still grow when the windows have taken all
// they may.
const offsetBytesSpare = 1 << 20

// queueBytesReserved returns the most that the windows can take without getting more records.
func (t *Table) queueBytesReserved() int {
	bytes, _ := t.total.Reserved()
	return bytes + t.overhead + t.requeue.bytes() + core.QueueTextBytesMax + core.QueuePositionsBytesMax
}

// CheckQueues returns an error if the totals differ from the sums of the windows.
func (t *Table) CheckQueues() error {
	overhead := 0
	for _, p := range t.windows {
		overhead += len(p.levels) * (queueBytes + len(p.group))
	}
	if overhead != t.overhead {
		return fmt.Errorf("the windows' overhead is counted as %d bytes, want %d", t.overhead, overhead)
	}
	return t.total.Check(t.AllWindows)
}

// QueueRoom returns how many more bytes of records the windows may hold. Growth is what entries that
// are being written may add to the committed offsets.
func (t *Table) QueueRoom(growth int) int {
	limit := core.QueueBytesMax
	if _, sparse := t.total.Reserved(); sparse {
		limit = max(limit, core.ProgressBytesMax-t.bytes-growth-offsetBytesSpare)
	}
	return limit - t.queueBytesReserved()
}

// BytesMax returns the limit for Bytes.
func (t *Table) BytesMax() int {
	return min(core.StateFrameBytesMax, core.ProgressBytesMax-t.queueBytesReserved())
}

// QueueNames are the groups with a window, in ascending order.
func (t *Table) QueueNames() (names []string) {
	for _, p := range t.windows {
		names = append(names, p.group)
	}
	slices.Sort(names)
	return names
}

// queueBytes is a window's overhead in a snapshot, excluding its contents and its group's name.
const queueBytes = 2 + 8 + 4

// QueueBytes returns the maximum size of the windows' snapshot, excluding its header. It is
// computed on demand, because a window also grows when its jobs are claimed for delivery.
func (t *Table) QueueBytes() (bytes int) {
	for w := range t.AllWindows {
		bytes += w.Bytes()
	}
	return t.overhead + bytes + t.requeue.bytes()
}

// QueueGrowth returns how many bytes starting a group's window adds to the table's snapshot and to
// the windows' snapshot.
func (t *Table) QueueGrowth(group string) (table, windows int) {
	p := t.byGroup[group]
	if p == nil {
		table = entryBytes + len(group)
	}
	if p == nil || p.levels == nil {
		windows = queueBytes + len(group) + (&window.Window{Sparse: true}).Bytes()
	}
	return table, windows
}

// textCapacity returns how many more bytes of workers' error text the windows may keep for dead
// jobs.
func (t *Table) textCapacity() int {
	room := core.QueueTextBytesMax
	for w := range t.AllWindows {
		room -= w.TextBytes()
	}
	return room
}

// limitDeadRanges makes a window drop its oldest ranges of dead jobs if the windows together exceed
// their limit.
func (t *Table) limitDeadRanges(w *window.Window) {
	ranges := 0
	for w := range t.AllWindows {
		ranges += w.DeadRangeCount()
	}
	if over := ranges - core.QueuePositionsMax; over > 0 {
		w.TrimDeadRanges(w.DeadRangeCount() - over)
	}
}

// StartEpoch returns the owner epoch of the member that started a queue group, or -1.
func (t *Table) StartEpoch(group string) int64 {
	if p := t.byGroup[group]; p != nil && p.levels != nil {
		return p.startEpoch
	}
	return -1
}

// addWindow adds the window for a group's next priority level. startEpoch is used only if this is
// the group's first window.
func (t *Table) addWindow(p *groupEntry, w *window.Window, startEpoch int64) {
	if p.levels == nil {
		p.startEpoch, t.windows = startEpoch, append(t.windows, p)
	}
	p.levels = append(p.levels, w)
	t.total.Add(w)
	t.overhead += queueBytes + len(p.group)
}

// dropLevels removes a group's windows from a priority level on, and its planned requeue.
func (t *Table) dropLevels(p *groupEntry, from int) {
	if t.requeue != nil && t.requeue.group == p.group {
		t.requeue = nil
	}
	for _, w := range p.levels[from:] {
		t.total.Remove(w)
		t.overhead -= queueBytes + len(p.group)
	}
	p.levels = slices.Clone(p.levels[:from])
}

// ApplyQueue applies a queue group's durable entry. It returns Stale if the window has since been
// reset to another offset or deleted.
func (t *Table) ApplyQueue(group string, head window.Header, ops []window.Op) Outcome {
	state, known := t.Get(group)
	if len(ops) > 0 && ops[0].Kind == window.Begin { // alone in its entry, or followed by MakeSparse
		outcome := t.beginQueue(group, state, head, &ops[0])
		if outcome == Done && len(ops) > 1 && ops[1].Kind == window.MakeSparse {
			t.byGroup[group].makeSparse(&ops[1])
		}
		return outcome
	}
	p := t.byGroup[group]
	if !known || p.levels == nil || head.Owner != p.Owner {
		return Stale
	}
	var ranges [core.QueuePrioritiesMax]int
	for i, w := range p.levels {
		ranges[i] = w.DeadRangeCount()
	}
	var failuresWanted int64
	for i := range ops {
		op, room, failuresMax := &ops[i], 0, 0
		if failuresWanted > 0 && op.Fails() {
			failuresMax = p.levels[0].Failures.RangesAllowed(failuresWanted, t.textCapacity())
		}
		if op.Text != "" || op.Kind == window.HandOff {
			room = t.textCapacity()
		}
		t.noteRequeue(group, op)
		if level := int(op.Level); op.Kind == window.MakeSparse {
			p.makeSparse(op)
		} else if op.Kind == window.AllowFailures {
			failuresWanted = op.Next
		} else if level < len(p.levels) && op.Kind != window.PlanRequeue {
			if lowest := p.levels[0]; lowest.Sparse {
				lowest.Failures.Apply(p.levels[level], op, head.Time, failuresMax)
			}
			p.levels[level].Apply(op, room)
		} else if level == len(p.levels) && op.Kind == window.AddLevel {
			w := window.New(op.Base, op.Identity)
			w.Since, w.Sparse = op.Base, p.levels[0].Sparse
			t.addWindow(p, w, p.startEpoch)
		}
	}
	for i, w := range p.levels {
		if w.DeadRangeCount() > ranges[i] {
			t.limitDeadRanges(w)
		}
	}
	p.Offset, p.Time = p.low(), max(p.Time, head.Time)
	return Done
}

// LimitOffset replaces a queue group's committed offset with the result of limit, until the group's next
// ops are applied.
func (t *Table) LimitOffset(group string, limit func(offset int64) int64) {
	p := t.byGroup[group]
	p.Offset = limit(p.Offset)
}

// beginQueue creates a group's window, unless it already exists.
func (t *Table) beginQueue(group string, state State, head window.Header, op *window.Op) Outcome {
	switch {
	case head.Owner < state.Owner:
		return Stale
	case t.Window(group) != nil:
		return Done
	}
	if state.Offset < 0 { // otherwise the offset was set before the group started
		state.Offset = op.Base
	}
	state.Time = max(state.Time, head.Time)
	t.put(group, state)
	t.addWindow(t.byGroup[group], window.New(state.Offset, op.Identity), head.Owner)
	return Done
}

// queueSnapshotVersion is the version of the layout of the windows' snapshot:
//
//	version u16 | windows u32 | in the order of names: name u16+bytes | start epoch i64 | window: length u32, bytes
//
// A group with priority levels (core.LevelQueues) appears once per level, in ascending order.
// Higher levels store their Since instead of the start epoch.
//
// From core.LevelIntegrity on, a planned requeue may follow:
//
//	group u16+bytes | the body of a queue entry with that one op
const queueSnapshotVersion = 1

// AppendQueues appends the windows to b.
func (t *Table) AppendQueues(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, queueSnapshotVersion)
	var windows uint32
	for range t.AllWindows {
		windows++
	}
	b = binary.BigEndian.AppendUint32(b, windows)
	for _, group := range t.QueueNames() {
		startEpoch := t.byGroup[group].startEpoch
		for level, w := range t.Windows(group) {
			if level > 0 {
				startEpoch = w.Since
			}
			b = binary.BigEndian.AppendUint16(b, uint16(len(group)))
			b = append(b, group...)
			b = binary.BigEndian.AppendUint64(b, uint64(startEpoch))
			b = append(b, 0, 0, 0, 0)
			start := len(b)
			b = w.AppendSnapshot(b)
			binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
		}
	}
	return t.requeue.append(b)
}

// CloneQueues adds copies of another table's windows to a table that was restored from its snapshot.
func (t *Table) CloneQueues(from *Table) {
	t.requeue = from.requeue
	for _, p := range from.windows {
		for _, w := range p.levels {
			t.addWindow(t.byGroup[p.group], w.Clone(), p.startEpoch)
		}
	}
}

// RestoreQueues adds the windows that AppendQueues wrote to a restored table.
func (t *Table) RestoreQueues(b []byte) error {
	bad := func(why string) error {
		n := len(t.windows)
		*t = Table{}
		return fmt.Errorf("queue state of %d bytes: corrupt after the first %d groups: %s", len(b),
			n, why)
	}
	if len(b) < 6 || binary.BigEndian.Uint16(b) != queueSnapshotVersion {
		*t = Table{}
		return fmt.Errorf("queue state of %d bytes: unsupported format; this build reads version %d",
			len(b), queueSnapshotVersion)
	}
	d := core.Decoder{Rest: b[2:]}
	for range d.U32() {
		group, startEpoch, size := readText(&d), int64(d.U64()), d.U32()
		if !d.Require(uint64(size) <= uint64(len(d.Rest))) {
			return bad("it is truncated")
		}
		window, err := window.Restore(d.Take(int(size)))
		if err != nil {
			return bad(err.Error())
		}
		p := t.byGroup[group]
		if p == nil || len(p.levels) == core.QueuePrioritiesMax {
			return bad("a queue window belongs to no group, or appears twice")
		}
		if p.levels != nil {
			window.Since = startEpoch
		}
		t.addWindow(p, window, startEpoch)
	}
	for _, p := range t.windows {
		if p.Offset != p.low() {
			return bad(fmt.Sprintf("a window starts at offset %d, which is not its group's offset",
				p.low()))
		}
		p.levels[0].SkipDead()
		p.Offset = p.low()
	}
	if len(d.Rest) > 0 {
		if err := t.restoreRequeue(&d); err != nil {
			return bad(err.Error())
		}
	}
	if !d.Finished() {
		return bad("bytes behind its end")
	}
	return nil
}
