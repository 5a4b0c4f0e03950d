package state

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Table is the state of one schedule topic. The zero value corresponds to an empty log.
//
// Invariant: a message that is neither released nor canceled is in exactly one run if it is in the
// Sorted set. Otherwise it is stored only at the log offset where it was produced.
type Table struct {
	Runs             []*Run
	Sorted, Released Frontier
	Outbox           []Staged // sorted by offset
	Sequence         int64
	Cancels          Cancels
	Schedules        []*Recurring // sorted by name
	Copy             Copy
}

// Recurring is a recurring schedule. Message.DueMs is its next due time.
type Recurring struct {
	proto.RecurringSchedule
	Bytes int // encoded size
}

// Apply applies ops. An op that refers to something unknown is ignored, because an earlier op may
// have been lost to corruption.
func (t *Table) Apply(ops Ops) error {
	for len(ops) > 0 {
		x, err := ops.next()
		if err == nil {
			err = t.apply(&x)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) apply(x *op) error {
	n := &x.numbers
	offset := func(i int) core.Offset { return core.Offset(n[i]) }
	switch x.kind {
	case opBlock:
		if t.Run(n[0]) == nil {
			t.Runs = append(t.Runs, &Run{ID: n[0]})
		}
		t.Run(n[0]).add(Block{offset(1), n[2], n[3], Position{n[4], offset(5)}})
	case opConsume:
		if r := t.Run(n[0]); r != nil {
			r.consume(Location{offset(1), n[2]})
			t.Runs = slices.DeleteFunc(t.Runs, func(r *Run) bool { return len(r.Blocks) == 0 })
		}
	case opSorted:
		t.Sorted.add(Mark{offset(0), Position{n[1], offset(2)}})
	case opReleased:
		t.Released.add(Mark{offset(0), Position{n[1], offset(2)}})
	case opStage, opStageIndex, opStageLane:
		s := Staged{Offset: offset(0), Partition: core.PartitionNumber(n[1]), Count: n[2], Due: n[3]}
		if x.kind != opStage {
			s.Index, s.LastDue = offset(4), n[5]
		}
		if x.kind == opStageLane {
			if n[6] >= int64(Lanes) {
				return errOp
			}
			s.Lane = Lane(n[6])
		}
		i, _ := t.searchOutbox(s.Offset)
		t.Outbox = slices.Insert(t.Outbox, i, s)
	case opDelivered:
		if i, found := t.searchOutbox(offset(0)); found {
			t.Outbox = slices.Delete(t.Outbox, i, i+1)
		}
	case opSequence:
		t.Sequence = n[0]
	case opCancel:
		if n[1] > byOffset {
			return errOp
		}
		t.Cancels.add(cancel{n[1], string(x.text), offset(0)})
	case opForget:
		t.Cancels.forget(n[0])
	case opSet:
		return t.set(x.text)
	case opCopy:
		return t.setCopy(x)
	case opDrop:
		*t = t.WithoutMessages(offset(0))
	case opRecur:
		if s := t.Schedule(string(x.text)); s != nil && s.Message.DueMs == n[0] {
			s.Message.DueMs = n[1]
		}
	}
	return nil
}

// WithoutMessages returns a table that has only the recurring schedules, for a log that ends at an offset. It keeps
// the sequence, because the topic's partitions would drop messages with earlier numbers as duplicates. A standby
// starts its copy over.
func (t *Table) WithoutMessages(end core.Offset) Table {
	return Table{Sorted: Frontier{{Below: end, UpTo: End}}, Sequence: t.Sequence, Schedules: t.Schedules,
		Copy: Copy{Source: t.Copy.Source}}
}

func (t *Table) searchOutbox(offset core.Offset) (int, bool) {
	return slices.BinarySearchFunc(t.Outbox, offset, func(s Staged, offset core.Offset) int {
		return cmp.Compare(s.Offset, offset)
	})
}

func (t *Table) set(encoded []byte) error {
	var r proto.AlterScheduleRequest
	if r.Decode(bytes.Clone(encoded)) != nil {
		return errOp
	}
	i, found := t.search(r.Schedule.Name)
	if found {
		t.Schedules = slices.Delete(t.Schedules, i, i+1)
	}
	if !r.Remove {
		t.Schedules = slices.Insert(t.Schedules, i, &Recurring{r.Schedule, len(encoded)})
	}
	return nil
}

func (t *Table) search(name string) (int, bool) {
	return slices.BinarySearchFunc(t.Schedules, name, func(s *Recurring, name string) int {
		return strings.Compare(s.Name, name)
	})
}

// Schedule returns the recurring schedule with a name, or nil.
func (t *Table) Schedule(name string) *Recurring {
	if i, found := t.search(name); found {
		return t.Schedules[i]
	}
	return nil
}

// Run returns the run with an ID, or nil if it has been fully consumed.
func (t *Table) Run(id int64) *Run {
	for _, r := range t.Runs {
		if r.ID == id {
			return r
		}
	}
	return nil
}

// InRuns returns the total message count and size of all runs.
func (t *Table) InRuns() (count, bytes int64) {
	for _, r := range t.Runs {
		count += r.Count
		bytes += r.Bytes
	}
	return count, bytes
}

// Needed returns the first log offset that is still needed.
func (t *Table) Needed() core.Offset {
	first := t.Sorted.Floor()
	for _, r := range t.Runs {
		first = min(first, r.Blocks[0].Offset)
	}
	if len(t.Outbox) > 0 {
		first = min(first, t.Outbox[0].Offset)
	}
	return first
}

// Snapshot appends the ops that rebuild this table from an empty one.
func (t *Table) Snapshot(b []byte) []byte {
	o := Ops(b)
	for _, r := range t.Runs {
		for _, block := range r.Blocks {
			o.Block(r.ID, block)
		}
		o.Consume(r.ID, r.First())
	}
	for _, m := range t.Sorted {
		o.Sorted(m)
	}
	for _, m := range t.Released {
		o.Released(m)
	}
	for _, s := range t.Outbox {
		o.Stage(s)
	}
	o.Sequence(t.Sequence)
	for _, c := range t.Cancels.list {
		o.add(opCancel, c.value, int64(c.below), c.by)
	}
	for _, s := range t.Schedules {
		o.Set(s.RecurringSchedule, false)
	}
	if t.Standby() {
		o.Copy(t.Copy)
	}
	return o
}
