package consensus

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// ErrStoredMalformed reports bytes that are not a valid Write, or a Write that does not follow from
// the earlier ones.
var ErrStoredMalformed = errors.New("this node's stored metadata log is malformed")

// Write and Stored share one encoding. Integers are big-endian.
//
//	term u32 | vote u32 | commit u64
//	| has snapshot u8 (, index u64, term u32, members, state)
//	| entries: count u32, (index u64, term u32, kind u8, payload)...
//
// where state and payload are a u32 length and the bytes.

// Append appends the encoding of a write.
func (w *Write) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(w.HardState.Term))
	b = binary.BigEndian.AppendUint32(b, uint32(w.HardState.Vote))
	b = binary.BigEndian.AppendUint64(b, uint64(w.HardState.Commit))
	if s := w.Snapshot; s == nil {
		b = append(b, 0)
	} else {
		b = appendPosition(append(b, 1), position{s.Index, s.Term})
		b = appendBytes(s.Members.Append(b), s.State)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(w.Entries)))
	for _, e := range w.Entries {
		b = appendPosition(b, position{e.Index, e.Term})
		b = appendBytes(append(b, byte(e.Kind)), e.Payload)
	}
	return b
}

func appendBytes(b, bytes []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(bytes))), bytes...)
}

// ParseWrite decodes the output of Append. The result does not alias b.
func ParseWrite(b []byte) (*Write, error) {
	r := core.Decoder{Rest: slices.Clone(b)}
	w := &Write{HardState: HardState{Term: core.Term(r.U32()), Vote: core.NodeID(r.U32()),
		Commit: core.Index(r.U64())}}
	if has := r.U8(); r.Require(has <= 1) && has == 1 {
		s := &Snapshot{Index: core.Index(r.U64()), Term: core.Term(r.U32())}
		var err error
		if s.Members, r.Rest, err = ParseMembers(r.Rest); err != nil {
			return nil, ErrStoredMalformed
		}
		s.State = readBytes(&r)
		w.Snapshot = s
	}
	for n := r.U32(); n > 0 && !r.Failed; n-- {
		e := Entry{Index: core.Index(r.U64()), Term: core.Term(r.U32())}
		e.Kind = EntryKind(r.U8())
		e.Payload = readBytes(&r)
		w.Entries = append(w.Entries, e)
	}
	if !r.Finished() {
		return nil, ErrStoredMalformed
	}
	return w, nil
}

// readBytes reads what appendBytes wrote.
func readBytes(r *core.Decoder) []byte {
	if n := int(r.U32()); r.Require(n <= len(r.Rest)) {
		return r.Take(n)
	}
	return nil
}

// Apply applies a write. Its snapshot replaces everything, and its entries replace those from their
// first index on. On error nothing changes.
func (k *Stored) Apply(w *Write) error {
	snapshot, entries := k.Snapshot, k.Entries
	if w.Snapshot != nil {
		snapshot, entries = *w.Snapshot, nil
	}
	added := w.Entries
	for len(added) > 0 && added[0].Index <= snapshot.Index {
		added = added[1:]
	}
	if len(added) > 0 {
		before := int64(added[0].Index) - int64(snapshot.Index) - 1
		if before > int64(len(entries)) {
			return ErrStoredMalformed
		}
		for i := range added {
			if added[i].Index != added[0].Index+core.Index(i) {
				return ErrStoredMalformed
			}
		}
		entries = replaceFrom(entries, int(before), added)
	}
	commit := max(k.HardState.Commit, w.HardState.Commit)
	k.Snapshot, k.Entries, k.HardState = snapshot, entries, w.HardState
	k.HardState.Commit = commit
	return nil
}

// Compact replaces the entries up to a snapshot's index with that snapshot. It ignores a snapshot
// older than the current one.
func (k *Stored) Compact(s Snapshot) {
	if s.Index < k.Snapshot.Index {
		return
	}
	k.Entries = slices.Clone(k.Entries[min(int(s.Index-k.Snapshot.Index), len(k.Entries)):])
	k.Snapshot = s
}

// Append appends the encoding of k, as a single write.
func (k *Stored) Append(b []byte) []byte {
	w := Write{HardState: k.HardState, Entries: k.Entries}
	if k.Snapshot.Index > 0 {
		w.Snapshot = &k.Snapshot
	}
	return w.Append(b)
}
