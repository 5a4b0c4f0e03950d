package offsetstate

import (
	"encoding/binary"
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// plannedRequeue is the intent to remove jobs from a group's archive. The batch that requeues them carries it out,
// so every prefix of the log has each job either in the archive or in a batch (ADR 21).
//
// A partition requeues one batch at a time, so a table has at most one plan. If its batch never comes, the plan
// stays without effect until any group's spans change, or the group is reset or deleted.
type plannedRequeue struct {
	group string
	op    window.Op // a window.PlanRequeue
}

// plannedRequeueBytes bounds a plan's size in a snapshot, excluding its group's name and its op's text.
const plannedRequeueBytes = 48

// AwaitsRequeue reports whether a batch can change the table.
func (t *Table) AwaitsRequeue() bool { return t.requeue != nil }

// ReplayBatch carries out the planned requeue, if this is its batch.
func (t *Table) ReplayBatch(producer core.ProducerID, sequence int32) {
	if plan := t.requeue; plan != nil {
		if op, due := plan.op.ReplacementFor(producer, sequence); due {
			t.ApplyQueue(plan.group, window.Header{Owner: t.byGroup[plan.group].Owner}, []window.Op{op})
		}
	}
}

// noteRequeue begins or ends a plan, if a group's op does so.
func (t *Table) noteRequeue(group string, op *window.Op) {
	switch op.Kind {
	case window.PlanRequeue:
		t.requeue = &plannedRequeue{group, *op}
	case window.SetSpans:
		t.requeue = nil
	}
}

func (r *plannedRequeue) bytes() int {
	if r == nil {
		return 0
	}
	return plannedRequeueBytes + len(r.group) + len(r.op.Text)
}

func (r *plannedRequeue) append(b []byte) []byte {
	if r == nil {
		return b
	}
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(r.group))), r.group...)
	return r.op.Append(window.Header{}.Append(b), 0)
}

// restoreRequeue reads the rest of a snapshot, after the windows have been restored.
func (t *Table) restoreRequeue(d *core.Decoder) error {
	group := readText(d)
	_, ops, err := window.Parse(d.Take(len(d.Rest)), nil)
	if err != nil || len(ops) != 1 || ops[0].Kind != window.PlanRequeue || t.Window(group) == nil {
		return errors.New("the bytes after the windows are not a planned requeue")
	}
	t.noteRequeue(group, &ops[0])
	return nil
}
