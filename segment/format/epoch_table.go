package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

// EpochStart records where a leader epoch begins in a partition's log.
type EpochStart struct {
	Term   core.Term
	Index  core.Index  // of its first frame
	Offset core.Offset // the next offset at that frame
}

// EpochTableMax limits the table's size. Each unclean startup adds an epoch, so this covers years
// of crashes. When the table is full, the two oldest epochs are merged. A reader of the very oldest
// records then has to reset its position instead of continuing.
const EpochTableMax = 4096

const EpochStartBytes = 20

// EpochTable lists a partition's leader epochs. It lets a reader with an old epoch find where its
// log diverged from this one.
//
// Invariants: Term and Index strictly increase, Offset never decreases, and there are at most
// EpochTableMax entries.
type EpochTable struct {
	Starts []EpochStart
}

// Add records the first frame of a term and ignores later frames of a known term. It reports
// whether the table grew.
func (t *EpochTable) Add(term core.Term, index core.Index, offset core.Offset) bool {
	if n := len(t.Starts); n > 0 {
		last := &t.Starts[n-1]
		if term <= last.Term {
			return false
		}
		core.Assert(index > last.Index && offset >= last.Offset, "an epoch must not start before the previous epoch")
	}
	if len(t.Starts) >= EpochTableMax {
		// Merge the two oldest epochs by removing the second. Its offsets now map to the oldest
		// term, so a reader that saw the removed term has to recheck its position.
		t.Starts = append(t.Starts[:1], t.Starts[2:]...)
	}
	t.Starts = append(t.Starts, EpochStart{Term: term, Index: index, Offset: offset})
	return true
}

// Last returns the newest epoch, or false if the log never had a frame.
func (t *EpochTable) Last() (EpochStart, bool) {
	if len(t.Starts) == 0 {
		return EpochStart{}, false
	}
	return t.Starts[len(t.Starts)-1], true
}

// TermAt returns the term of the frame that contains offset, or false if offset precedes the table.
func (t *EpochTable) TermAt(offset core.Offset) (core.Term, bool) {
	i := sort.Search(len(t.Starts), func(i int) bool { return t.Starts[i].Offset > offset })
	if i == 0 {
		return 0, false
	}
	return t.Starts[i-1].Term, true
}

// End lets a reader check whether its log has diverged from this one. The term argument is the term
// of the reader's last record. End returns this log's greatest term that is not above it, and the
// offset where that term ends (logEnd for the newest term). A reader beyond that offset has read
// records that this log no longer has. End returns false if the log has no term that old.
func (t *EpochTable) End(term core.Term, logEnd core.Offset) (core.Term, core.Offset, bool) {
	i := sort.Search(len(t.Starts), func(i int) bool { return t.Starts[i].Term > term })
	if i == 0 {
		return 0, 0, false
	}
	end := logEnd
	if i < len(t.Starts) {
		end = t.Starts[i].Offset
	}
	return t.Starts[i-1].Term, end, true
}

// Truncate removes the epochs that begin at or after index, when the log is truncated there.
func (t *EpochTable) Truncate(index core.Index) {
	i := sort.Search(len(t.Starts), func(i int) bool { return t.Starts[i].Index >= index })
	t.Starts = t.Starts[:i]
}

// Trim removes the epochs that end at or before logStart. It keeps the epoch in which the log
// starts, and the newest epoch.
func (t *EpochTable) Trim(logStart core.Offset) {
	n := sort.Search(len(t.Starts), func(i int) bool { return t.Starts[i].Offset > logStart })
	t.Starts = append(t.Starts[:0], t.Starts[max(n-1, 0):]...)
}

// TrimIndex removes the epochs that end before index.
func (t *EpochTable) TrimIndex(index core.Index) {
	n := sort.Search(len(t.Starts), func(i int) bool { return t.Starts[i].Index > index })
	t.Starts = append(t.Starts[:0], t.Starts[max(n-1, 0):]...)
}

// Clone returns a copy that a worker may keep.
func (t *EpochTable) Clone() EpochTable {
	return EpochTable{Starts: append([]EpochStart(nil), t.Starts...)}
}

// ErrEpochTable reports an encoded table with inconsistent entries.
var ErrEpochTable = errors.New("epoch table: entries out of order")

// AppendEpochTable appends count u32 and the entries: term u32, index u64, offset u64.
func AppendEpochTable(b []byte, t *EpochTable) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(t.Starts)))
	for _, e := range t.Starts {
		b = binary.BigEndian.AppendUint32(b, uint32(e.Term))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Index))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Offset))
	}
	return b
}

// ParseEpochTable decodes a table at the start of b and also returns the remaining bytes.
func ParseEpochTable(b []byte) (EpochTable, []byte, error) {
	var t EpochTable
	if len(b) < 4 {
		return t, nil, fmt.Errorf("%w: truncated to %d bytes", ErrEpochTable, len(b))
	}
	n := binary.BigEndian.Uint32(b)
	b = b[4:]
	if n > EpochTableMax || uint64(len(b)) < uint64(n)*EpochStartBytes {
		return t, nil, fmt.Errorf("%w: found %d entries in %d bytes; the limit is %d entries",
			ErrEpochTable, n, len(b), EpochTableMax)
	}
	for i := range int(n) {
		e := EpochStart{
			Term:   core.Term(binary.BigEndian.Uint32(b)),
			Index:  core.Index(binary.BigEndian.Uint64(b[4:])),
			Offset: core.Offset(binary.BigEndian.Uint64(b[12:])),
		}
		if last, ok := t.Last(); ok && (e.Term <= last.Term || e.Index <= last.Index || e.Offset < last.Offset) {
			return t, nil, fmt.Errorf("%w: entry %d", ErrEpochTable, i)
		}
		t.Starts = append(t.Starts, e)
		b = b[EpochStartBytes:]
	}
	return t, b, nil
}
