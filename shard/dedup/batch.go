package dedup

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// eachID calls each for every record that has an ID, with its key and position in the batch.
func eachID(it *proto.RecordIterator, b proto.Batch, each func(k key, position int64)) {
	for it.Reset(b, core.DecompressedBytesMax); it.Next(); {
		// A replayed job repeats the ID of its original on purpose.
		headers := it.Record().Headers
		if a, _ := proto.AttributesOf(headers); len(a.ID) > 0 &&
			len(proto.ReplayGroupOf(headers)) == 0 {
			each(keyOf(a.ID), it.Record().Offset-b.BaseOffset())
		}
	}
}

// Admission is a batch that is about to be appended.
type Admission struct {
	Batch    proto.Batch
	Base     core.Offset // the base offset that it will get
	Time     int64       // of its append
	Capacity int         // how many new IDs the shard has memory for
}

// Admit adds a batch's new IDs, and returns its duplicates, including those within the batch. If
// there is no room for all new IDs, it adds none and ok is false.
func (t *Table) Admit(it *proto.RecordIterator, a Admission) (found []proto.DuplicateRecord,
	ok bool) {
	room := max(0, min(a.Capacity, core.IDsPerPartitionMax-t.Len()))
	eachID(it, a.Batch, func(k key, position int64) {
		if first, known := t.find(k); known {
			found = append(found, proto.DuplicateRecord{Position: uint32(position), Offset: first})
		} else if room--; room >= 0 {
			t.add(entry{k, int64(a.Base) + position, a.Time})
		}
	})
	if room < 0 {
		t.Truncate(a.Base)
		return nil, false
	}
	return found, true
}

// Duplicates returns the duplicates that Admit found in the batch stored at offset base. It omits
// those whose IDs are no longer in the table.
func (t *Table) Duplicates(it *proto.RecordIterator, b proto.Batch,
	base core.Offset) (found []proto.DuplicateRecord) {
	eachID(it, b, func(k key, position int64) {
		if first, known := t.find(k); known && first < int64(base)+position {
			found = append(found, proto.DuplicateRecord{Position: uint32(position), Offset: first})
		}
	})
	return found
}

// WithoutDuplicates returns a copy of a batch without its duplicates. It spans the same offsets and
// sequences.
func WithoutDuplicates(b proto.Batch, duplicates []proto.DuplicateRecord) proto.Batch {
	var filter proto.BatchFilter
	out, _, err := filter.Append(nil, b, core.DecompressedBytesMax, func(r *proto.Record) bool {
		if len(duplicates) == 0 || r.Offset-b.BaseOffset() != int64(duplicates[0].Position) {
			return true
		}
		duplicates = duplicates[1:]
		return false
	})
	core.Assert(err == nil, "the records of a batch with attributes have been validated")
	return out
}

const excerptIDBytes = keyBytes + 8

// AppendExcerpt appends the data that Replay needs from a stored batch.
func AppendExcerpt(dst []byte, it *proto.RecordIterator, b proto.Batch) []byte {
	eachID(it, b, func(k key, position int64) {
		dst = binary.BigEndian.AppendUint64(append(dst, k[:]...), uint64(b.BaseOffset()+position))
	})
	return dst
}

// Replay adds the IDs in an excerpt.
func (t *Table) Replay(excerpt []byte, time int64) {
	for rest := excerpt; len(rest) > 0; rest = rest[excerptIDBytes:] {
		t.add(entry{key(rest), int64(binary.BigEndian.Uint64(rest[keyBytes:])), time})
	}
}
