package offsetstate

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// An intent is a staged entry: an offset or a set of job acks that takes effect only if its
// transaction commits.
//
// Invariants: the group of an intent is in the table. An intent takes more space than it adds when
// it commits, so a marker never needs space. A staged offset is discarded as soon as it is stale.

// positionBytes is the size of an intent's term, index and position in a snapshot.
const positionBytes = 4 + 8 + 4

func intentBytes(e *Entry) int { return positionBytes + len(e.Append(nil)) }

// Intents returns a group's intents in log order. The slice is read-only.
func (t *Table) Intents(group string) []*Entry {
	if p := t.byGroup[group]; p != nil {
		return p.intents
	}
	return nil
}

// ReservedJobs returns the Hold ops of an intent, or nil for a staged offset.
func (e *Entry) ReservedJobs() []window.Op {
	if e.Kind != Queue {
		return nil
	}
	_, ops, _ := window.Parse(e.Queue, nil)
	return ops
}

// holdsJobs reports whether the body of a Queue entry has only Hold ops.
func holdsJobs(body []byte) bool {
	_, ops, err := window.Parse(body, nil)
	return err == nil &&
		!slices.ContainsFunc(ops, func(op window.Op) bool { return op.Kind != window.Reserve })
}

// Superseded reports whether a commit or seek would be rejected because of its epoch.
func (s *State) Superseded(e *Entry) bool {
	if e.Kind == Seek {
		return e.Epoch <= s.Owner
	}
	return e.Epoch != s.Owner || *s == None
}

// stage stores an intent, unless its entry is already stale.
func (t *Table) stage(e *Entry) Outcome {
	now, _ := t.Get(e.Group)
	switch {
	case t.intents[e.Intent] != nil:
		return Stale
	case e.Kind == Queue:
		if outcome := t.applyQueueEntry(e); outcome != Done {
			return outcome
		}
	case now.Superseded(e) || t.Window(e.Group) != nil:
		return Stale
	default:
		t.put(e.Group, now)
	}
	t.addIntent(e)
	return Done
}

func (t *Table) addIntent(e *Entry) {
	in, p := new(*e), t.byGroup[e.Group]
	in.Queue = slices.Clone(e.Queue)
	if t.intents == nil {
		t.intents = make(map[core.IntentID]*Entry)
	}
	t.intents[in.Intent], p.intents = in, append(p.intents, in)
	t.bytes += intentBytes(in)
}

// discardIntents removes the group's intents that the filter accepts.
func (t *Table) discardIntents(p *groupEntry, which func(*Entry) bool) {
	p.intents = core.ShrinkSlice(slices.DeleteFunc(p.intents, func(in *Entry) bool {
		if !which(in) {
			return false
		}
		t.forgetIntent(in)
		return true
	}))
}

func (t *Table) forgetIntent(in *Entry) {
	delete(t.intents, in.Intent)
	t.intents = core.ShrinkMap(t.intents, &t.intentsPeak)
	t.bytes -= intentBytes(in)
}

// EndIntent applies a transaction's marker to one intent. It returns the intent, or nil if the
// intent was discarded, and whether it changed a group.
func (t *Table) EndIntent(id core.IntentID, commit bool) (in *Entry, applied bool) {
	if in = t.intents[id]; in == nil {
		return nil, false
	}
	if in.Kind == Mark {
		t.endMark(in, commit)
		return in, false
	}
	p := t.byGroup[in.Group]
	i := slices.Index(p.intents, in)
	p.intents = core.ShrinkSlice(slices.Delete(p.intents, i, i+1))
	t.forgetIntent(in)
	switch {
	case in.Kind == Queue:
		t.endHolds(p, in, commit)
		return in, commit
	case commit && p.levels == nil:
		// Two commits of one offset may differ in their metadata, and a marker lists intents in any
		// order. The later commit wins.
		t.discardIntents(p, func(other *Entry) bool {
			earlier := other.Intent.Index < id.Index ||
				other.Intent.Index == id.Index && other.Intent.Position < id.Position
			return earlier && in.Kind == Commit && other.Intent.Producer == id.Producer &&
				other.Offset == in.Offset
		})
		plain := *in
		plain.Intent = core.IntentID{}
		return in, t.Apply(&plain) == Done
	case p.State == None && p.levels == nil && len(p.intents) == 0:
		t.remove(in.Group) // it existed only for its intents
	}
	return in, false
}

// endHolds acknowledges or releases an intent's jobs.
func (t *Table) endHolds(p *groupEntry, in *Entry, commit bool) {
	for _, op := range in.ReservedJobs() {
		if int(op.Level) >= len(p.levels) {
			continue
		}
		w := p.levels[op.Level]
		ranges := w.DeadRangeCount()
		if w.EndReservation(op.Base, op.Next, commit); w.DeadRangeCount() > ranges {
			t.limitDeadRanges(w)
		}
		p.Offset = p.low()
	}
}

// appendIntents appends the intents of the named groups, the states of dead letters and the partition count
// to a snapshot.
func (t *Table) appendIntents(b []byte, groups []string) []byte {
	var entries []*Entry
	for _, group := range groups {
		entries = append(entries, t.byGroup[group].intents...)
	}
	for _, in := range slices.Concat(entries, t.snapshotMarks(), t.snapshotPartitionCount()) {
		b = binary.BigEndian.AppendUint32(b, uint32(in.Intent.Term))
		b = binary.BigEndian.AppendUint64(b, uint64(in.Intent.Index))
		b = in.Append(binary.BigEndian.AppendUint32(b, in.Intent.Position))
	}
	return b
}

// restoreIntents loads the output of appendIntents, and reports whether it is valid.
func (t *Table) restoreIntents(b []byte) bool {
	for len(b) > positionBytes {
		var e Entry
		rest, err := t.parseEntry(&e, b[positionBytes:])
		e.Intent.Term = core.Term(binary.BigEndian.Uint32(b))
		e.Intent.Index = core.Index(binary.BigEndian.Uint64(b[4:]))
		e.Intent.Position = binary.BigEndian.Uint32(b[12:])
		switch {
		case err != nil || t.intents[e.Intent] != nil:
			return false
		case e.Kind == Mark:
			t.applyMark(&e)
		case e.Kind == PartitionCount:
			t.applyPartitionCount(&e)
		case !e.Staged() || t.byGroup[e.Group] == nil:
			return false
		default:
			t.addIntent(&e)
		}
		b = rest
	}
	return len(b) == 0
}
