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
		b = binary.BigEndian.AppendUint64(append(b, 1), uint64(s.Index))
		b = binary.BigEndian.AppendUint32(b, uint32(s.Term))
		b = appendBytes(s.Members.Append(b), s.State)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(w.Entries)))
	for i := range w.Entries {
		e := &w.Entries[i]
		b = binary.BigEndian.AppendUint64(b, uint64(e.Index))
		b = binary.BigEndian.AppendUint32(b, uint32(e.Term))
		b = appendBytes(append(b, byte(e.Kind)), e.Payload)
	}
	return b
}

func appendBytes(b, bytes []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(bytes))), bytes...)
}

// ParseWrite decodes the output of Append. The result does not alias b.
func ParseWrite(b []byte) (*Write, error) {
	r := storedReader{rest: slices.Clone(b)}
	w := &Write{HardState: HardState{Term: core.Term(r.u32()), Vote: core.NodeID(r.u32()),
		Commit: core.Index(r.u64())}}
	has := r.take(1)
	r.short = r.short || has[0] > 1
	if !r.short && has[0] == 1 {
		s := &Snapshot{Index: core.Index(r.u64()), Term: core.Term(r.u32())}
		var err error
		if s.Members, r.rest, err = ParseMembers(r.rest); err != nil {
			return nil, ErrStoredMalformed
		}
		s.State = r.bytes()
		w.Snapshot = s
	}
	for n := r.u32(); n > 0 && !r.short; n-- {
		e := Entry{Index: core.Index(r.u64()), Term: core.Term(r.u32())}
		if kind := r.take(1); len(kind) == 1 {
			e.Kind = EntryKind(kind[0])
		}
		e.Payload = r.bytes()
		w.Entries = append(w.Entries, e)
	}
	if r.short || len(r.rest) > 0 {
		return nil, ErrStoredMalformed
	}
	return w, nil
}

type storedReader struct {
	rest  []byte
	short bool
}

func (r *storedReader) take(n int) []byte {
	if r.short || n > len(r.rest) {
		r.short, r.rest = true, nil
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *storedReader) u32() uint32 {
	if b := r.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (r *storedReader) u64() uint64 {
	if b := r.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (r *storedReader) bytes() []byte { return r.take(int(r.u32())) }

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
