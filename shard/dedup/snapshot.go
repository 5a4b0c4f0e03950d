package dedup

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const entryBytesMax = keyBytes + 2*binary.MaxVarintLen64

var errSnapshot = errors.New("the stored deduplication state is malformed")

// AppendSnapshot appends the IDs below an offset in at most bytesMax bytes, and returns how many of
// the oldest IDs did not fit.
func (t *Table) AppendSnapshot(b []byte, below core.Offset, bytesMax int) (_ []byte, missing int) {
	end, newer := len(b)+bytesMax, entry{}
	missing = t.entries.below(int64(below))
	b = slices.Grow(b, missing*(keyBytes+4))
	for ; missing > 0 && len(b)+entryBytesMax <= end; missing-- {
		e := t.entries.at(missing - 1)
		b = append(b, e.key[:]...)
		b = binary.AppendVarint(b, e.offset-newer.offset)
		b = binary.AppendVarint(b, e.time-newer.time)
		newer = *e
	}
	return b, missing
}

// Freeze returns a table with the IDs below an offset, without copying them. The result supports only
// AppendSnapshot, which any thread may call. Those IDs must never be truncated.
func (t *Table) Freeze(below core.Offset) *Table {
	t.entries.shared = t.entries.blocks.Len()
	return &Table{entries: t.entries.prefix(t.entries.below(int64(below)))}
}

// Restore replaces the table by a snapshot.
func (t *Table) Restore(b []byte) error {
	list := make([]entry, 0, len(b)/(keyBytes+2))
	for e := (entry{}); len(b) > 0; list = append(list, e) {
		if len(b) < keyBytes || len(list) == core.IDsPerPartitionMax {
			return errSnapshot
		}
		offset, n := binary.Varint(b[keyBytes:])
		time, m := binary.Varint(b[keyBytes+max(n, 0):])
		if n <= 0 || m <= 0 {
			return errSnapshot
		}
		e, b = entry{key(b), e.offset + offset, e.time + time}, b[keyBytes+n+m:]
	}
	*t = Table{offsets: make(map[key]int64, len(list))}
	for _, e := range slices.Backward(list) {
		t.add(e)
	}
	return nil
}
