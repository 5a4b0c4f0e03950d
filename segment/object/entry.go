package object

import (
	"cmp"
	"fmt"
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

// levelCut is set in the encoded level of an entry that has a StoredNext.
const levelCut = 0x80

// Entry describes an object, or a page and all the objects below it.
type Entry struct {
	// Level is 0 for an object. A page is one level above the entries that it holds.
	Level uint8
	// Cluster owns the prefix of the key. After a restore, that may be an earlier cluster.
	Cluster string
	Name
	Base core.Offset
	// StoredNext is 0 unless the entry has been cut. It is then the end of the object or page itself, and
	// later entries have the offsets from Next on.
	StoredNext core.Offset
	// Size is the size of the object or page itself.
	Size int64
	// RecordBytes is the size of the frames in all of its objects.
	RecordBytes int64
	// MaxTimestamp is the greatest record timestamp in milliseconds. See Block.MaxTimestamp.
	MaxTimestamp int64
	// FirstAppendTime and LastAppendTime are those of its frames, in Unix nanoseconds.
	FirstAppendTime, LastAppendTime int64
}

// IsPage reports whether the entry describes a page.
func (e *Entry) IsPage() bool { return e.Level > 0 }

// Key returns the key of the object or page.
func (e *Entry) Key(id core.PartitionID) string { return DataKey(e.Cluster, id, e.StoredName()) }

// StoredName returns the name in the key and the header of the object or page.
func (e *Entry) StoredName() Name {
	return Name{Next: max(e.Next, e.StoredNext), Epoch: e.Epoch, Nonce: e.Nonce}
}

// Cut makes the entry end at an offset between Base and Next. Its key doesn't change.
func (e *Entry) Cut(next core.Offset) {
	e.RecordBytes = int64(float64(e.RecordBytes) * float64(next-e.Base) / float64(e.Next-e.Base))
	e.StoredNext, e.Next = e.StoredName().Next, next
}

// Entries are in offset order, and don't overlap.
type Entries []Entry

// From returns the entries that end after an offset. Entries below the log start may already have
// been deleted from the bucket, so anything that walks a manifest or a page starts with this.
func (s Entries) From(offset core.Offset) Entries {
	return s[sort.Search(len(s), func(i int) bool { return s[i].Next > offset }):]
}

// Find returns the entry that has an offset, or nil.
func (s Entries) Find(offset core.Offset) *Entry {
	if s = s.From(offset); len(s) == 0 || s[0].Base > offset {
		return nil
	}
	return &s[0]
}

// RecordBytes returns the size of the frames in all of the entries.
func (s Entries) RecordBytes() (n int64) {
	for i := range s {
		n += s[i].RecordBytes
	}
	return n
}

func (s Entries) append(b []byte) []byte {
	b = be.AppendUint16(b, uint16(len(s)))
	for i, e := range s {
		if i > 0 && e.Cluster == s[i-1].Cluster {
			e.Cluster = ""
		}
		if e.StoredNext != 0 {
			e.Level |= levelCut
		}
		b = appendName(appendText(append(b, e.Level), e.Cluster), e.Name)
		b = be.AppendUint32(appendInt(b, e.Base), uint32(e.Size))
		b = appendInt(appendInt(b, e.RecordBytes), e.MaxTimestamp)
		b = appendInt(appendInt(b, e.FirstAppendTime), e.LastAppendTime)
		if e.StoredNext != 0 {
			b = appendInt(b, e.StoredNext)
		}
	}
	return b
}

// entries reads a list of entries, which must end the input.
func (d *decoder) entries() (s Entries, err error) {
	var last Entry
	for n := d.U16(); n > 0; n-- {
		e := Entry{Level: d.U8(), Cluster: d.text(), Name: d.name(), Base: d.offset(), Size: int64(d.U32()),
			RecordBytes: d.i64(), MaxTimestamp: d.i64(), FirstAppendTime: d.i64(), LastAppendTime: d.i64()}
		cut := e.Level&levelCut != 0
		if cut {
			e.Level, e.StoredNext = e.Level&^levelCut, d.offset()
		}
		e.Cluster = cmp.Or(e.Cluster, last.Cluster)
		if d.Failed || !ValidCluster(e.Cluster) || e.Base < last.Next || e.Next <= e.Base ||
			cut && e.StoredNext <= e.Next || e.RecordBytes < 0 || !e.validSize() {
			return nil, fmt.Errorf("%w: entry %d is invalid", ErrCorrupt, len(s))
		}
		s, last = append(s, e), e
	}
	if !d.Finished() {
		return nil, fmt.Errorf("%w: the list of entries has the wrong length", ErrCorrupt)
	}
	return s, nil
}

func (e *Entry) validSize() bool {
	if e.IsPage() {
		return e.Size > 0 && e.Size <= PageBytesMax
	}
	return e.Size > HeaderBytes && e.Size <= HeaderBytes+core.SlabBytesMax
}
