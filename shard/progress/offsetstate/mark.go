package offsetstate

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// This file stores the states of a dead-letter topic's messages. A Mark entry always takes effect,
// because the leader writes it only if no other entry in progress has the same messages.

// markBytes is the size of one range in an entry and in a snapshot.
const markBytes = 8 + 8 + 1

// Marks returns the replayed and discarded messages. The slice is read-only.
func (t *Table) Marks() deadletter.Marks { return t.marks }

// StagedMarks returns the Mark entries of open transactions. The slice is read-only.
func (t *Table) StagedMarks() []*Entry { return t.stagedMarks }

// Empty reports whether the table has nothing to store.
func (t *Table) Empty() bool { return len(t.byGroup)+len(t.marks)+len(t.stagedMarks) == 0 }

func (e *Entry) appendMarks(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(e.Offset))
	for _, r := range e.Marks {
		b = binary.BigEndian.AppendUint64(b, uint64(r.BaseOffset))
		b = append(binary.BigEndian.AppendUint64(b, uint64(r.NextOffset)), byte(r.State))
	}
	return b
}

// parseMarks decodes the body of a Mark entry, and reports whether it is valid.
func (e *Entry) parseMarks(body []byte) bool {
	if len(body)%markBytes != 8 || e.Group != "" {
		return false
	}
	e.Offset = int64(binary.BigEndian.Uint64(body))
	for b := range slices.Chunk(body[8:], markBytes) {
		e.Marks = append(e.Marks, proto.DeadLetterRange{BaseOffset: int64(binary.BigEndian.Uint64(b)),
			NextOffset: int64(binary.BigEndian.Uint64(b[8:])), State: proto.DeadLetterState(b[16])})
	}
	return ValidMarks(e.Marks)
}

// ValidMarks reports whether ranges are in order, don't overlap, and are replayed or discarded.
func ValidMarks(ranges []proto.DeadLetterRange) bool {
	next := int64(0)
	for _, r := range ranges {
		if r.BaseOffset < next || r.NextOffset <= r.BaseOffset ||
			r.State != proto.DeadLetterStateReplayed && r.State != proto.DeadLetterStateDiscarded {
			return false
		}
		next = r.NextOffset
	}
	return true
}

func (t *Table) applyMark(e *Entry) Outcome {
	if !e.Staged() {
		before := len(t.marks)
		t.marks = slices.Delete(t.marks, 0, before-len(t.marks.From(e.Offset)))
		for _, r := range e.Marks {
			t.marks.Set(r)
		}
		t.marks = core.ShrinkSlice(t.marks)
		t.bytes += markBytes * (len(t.marks) - before)
		return Done
	}
	if t.intents[e.Intent] != nil {
		return Stale
	}
	if t.intents == nil {
		t.intents = make(map[core.IntentID]*Entry)
	}
	in := new(*e)
	t.intents[in.Intent], t.stagedMarks = in, append(t.stagedMarks, in)
	t.bytes += intentBytes(in)
	return Done
}

// endMark applies a transaction's marker to a staged Mark entry.
func (t *Table) endMark(in *Entry, commit bool) {
	i := slices.Index(t.stagedMarks, in)
	t.stagedMarks = core.ShrinkSlice(slices.Delete(t.stagedMarks, i, i+1))
	if t.forgetIntent(in); commit {
		t.applyMark(&Entry{Kind: Mark, Offset: in.Offset, Marks: in.Marks})
	}
}

// snapshotMarks returns the entries that restore the states and the staged changes.
func (t *Table) snapshotMarks() []*Entry {
	if len(t.marks) == 0 {
		return t.stagedMarks
	}
	return append([]*Entry{{Kind: Mark, Marks: t.marks}}, t.stagedMarks...)
}
