package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// An index file is a file header with the segment's IDs and salt, followed by
//
//	0 entries u32 | 4 state frame bytes u32 | 8 end i64 | 16 next offset i64 | 24 last index u64 |
//	32 max timestamp i64 | 40 max timestamp offset i64 | 48 last append time i64 |
//	56 entries... | markers, if any (see the package comment) | crc u32 over the file header and all of this
//
// where each entry is
//
//	0 offset i64 | 8 index u64 | 16 position i64 | 24 max timestamp i64 | 32 term u32
//
// State frame bytes (the size of the state frames) saturate at the maximum u32. Builds that did not
// count state frame bytes wrote zero, and retention treats those bytes as record data.
//
// The salt ties the index to one segment file, so an index left over from another file with the
// same name does not match.
const (
	indexHeadBytes  = 56
	indexEntryBytes = 36
)

// ErrIndexFile reports an index file that is truncated, corrupt or inconsistent.
var ErrIndexFile = errors.New("index file: corrupt")

// AppendIndexFile encodes x as an index file and appends it to b. The segment argument is the
// header of the segment file that x describes.
func AppendIndexFile(b []byte, segment *FileHeader, x *Index) []byte {
	start := len(b)
	b = slices.Grow(b,
		FileHeaderBytes+indexHeadBytes+len(x.Entries)*indexEntryBytes+4)[:start+FileHeaderBytes]
	h := *segment
	h.Kind = FileIndex
	h.Put(b[start:])
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.Entries)))
	b = binary.BigEndian.AppendUint32(b, uint32(min(x.StateFrameBytes, math.MaxUint32)))
	b = binary.BigEndian.AppendUint64(b, uint64(x.End))
	b = binary.BigEndian.AppendUint64(b, uint64(x.NextOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(x.LastIndex))
	b = binary.BigEndian.AppendUint64(b, uint64(x.MaxTimestamp))
	b = binary.BigEndian.AppendUint64(b, uint64(x.MaxTimestampOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(x.AppendTimeLast))
	for i := range x.Entries {
		e := &x.Entries[i]
		b = binary.BigEndian.AppendUint64(b, uint64(e.Offset))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Index))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Position))
		b = binary.BigEndian.AppendUint64(b, uint64(e.MaxTimestamp))
		b = binary.BigEndian.AppendUint32(b, uint32(e.Term))
	}
	b = x.Markers.append(b)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], Castagnoli))
}

// ParseIndexFile decodes and verifies a whole index file.
func ParseIndexFile(b []byte) (FileHeader, *Index, error) {
	h, err := ParseFileHeader(b)
	if err != nil {
		return h, nil, err
	}
	if h.Kind != FileIndex {
		return h, nil, fmt.Errorf("%w: the file kind is %d, but an index (%d) is expected", ErrFileForeign,
			h.Kind, FileIndex)
	}
	if len(b) < FileHeaderBytes+indexHeadBytes+4 {
		return h, nil, fmt.Errorf("%w: truncated to %d bytes", ErrIndexFile, len(b))
	}
	p := b[FileHeaderBytes:]
	n := binary.BigEndian.Uint32(p)
	if want := FileHeaderBytes + indexHeadBytes + int64(n)*indexEntryBytes +
		4; int64(len(b)) < want {
		return h, nil, fmt.Errorf("%w: the file has %d bytes, but %d entries need %d", ErrIndexFile, len(b), n, want)
	}
	if binary.BigEndian.Uint32(b[len(b)-4:]) != crc32.Checksum(b[:len(b)-4], Castagnoli) {
		return h, nil, fmt.Errorf("%w: checksum mismatch", ErrIndexFile)
	}
	x := &Index{
		Entries:            make([]IndexEntry, n),
		StateFrameBytes:    int64(binary.BigEndian.Uint32(p[4:])),
		End:                int64(binary.BigEndian.Uint64(p[8:])),
		NextOffset:         core.Offset(binary.BigEndian.Uint64(p[16:])),
		LastIndex:          core.Index(binary.BigEndian.Uint64(p[24:])),
		MaxTimestamp:       int64(binary.BigEndian.Uint64(p[32:])),
		MaxTimestampOffset: core.Offset(binary.BigEndian.Uint64(p[40:])),
		AppendTimeLast:     int64(binary.BigEndian.Uint64(p[48:])),
	}
	if x.StateFrameBytes > max(0, x.End) {
		return h, nil, fmt.Errorf("%w: it records %d bytes of committed offsets in a segment of only %d bytes", ErrIndexFile, x.StateFrameBytes,
			x.End)
	}
	p = p[indexHeadBytes:]
	last := IndexEntry{Position: FileHeaderBytes - 1, MaxTimestamp: TimestampNone}
	for i := range x.Entries {
		e := IndexEntry{
			Offset:       core.Offset(binary.BigEndian.Uint64(p)),
			Index:        core.Index(binary.BigEndian.Uint64(p[8:])),
			Position:     int64(binary.BigEndian.Uint64(p[16:])),
			MaxTimestamp: int64(binary.BigEndian.Uint64(p[24:])),
			Term:         core.Term(binary.BigEndian.Uint32(p[32:])),
		}
		// A valid checksum does not prove that the contents are consistent.
		if e.Position <= last.Position || e.Position >= x.End || e.Offset < last.Offset ||
			e.MaxTimestamp < last.MaxTimestamp {
			return h, nil, fmt.Errorf("%w: entry %d is out of order", ErrIndexFile, i)
		}
		x.Entries[i], last = e, e
		p = p[indexEntryBytes:]
	}
	if !x.Markers.parse(p[:len(p)-4]) {
		return h, nil, fmt.Errorf("%w: the %d bytes after the entries are not a valid list of transaction markers",
			ErrIndexFile, len(p)-4)
	}
	if n > 0 {
		x.LastEntry = last.Position
	}
	x.Framed = x.End
	return h, x, nil
}

// LoadIndex reads a segment's index file and checks it against the segment's header and the point
// up to which the segment is known to be written. After any error, the caller should rebuild this
// segment's index only.
func LoadIndex(files core.FS, path string, segment *FileHeader, sealed SealedPoint) (*Index,
	error) {
	b, err := ReadFile(files, path, IndexFileBytesMax)
	if err != nil {
		return nil, err
	}
	h, x, err := ParseIndexFile(b)
	if err != nil {
		return nil, err
	}
	if err := CheckOwner(&h, segment); err != nil {
		return nil, err
	}
	if h.Salt != segment.Salt || h.BaseOffset != segment.BaseOffset {
		return nil, fmt.Errorf("%w: it was built for a different segment file with the same name", ErrIndexStale)
	}
	// The segment file may be longer than the index says, because it can still contain frames that
	// were truncated from the log.
	if AlignUp(x.End) > AlignUp(sealed.Position) || x.LastIndex != sealed.Index ||
		x.NextOffset != sealed.NextOffset {
		return nil, fmt.Errorf("%w: it ends at position %d, index %d, offset %d, but the segment ends at position %d, index %d, offset %d",
			ErrIndexStale, x.End, x.LastIndex, x.NextOffset, sealed.Position, sealed.Index,
			sealed.NextOffset)
	}
	return x, nil
}

// OpenIndex loads the index of a sealed segment from its file. If that fails, it rebuilds the index
// by scanning the segment, and returns rebuilt as true. After a scan, scanner.Holes lists the
// segment's corrupt ranges, and the index is saved only if there are none. If saving fails, OpenIndex
// returns the error along with a valid index, and the next call rebuilds it again. The transactional
// argument says whether a corrupt range may have held a transaction marker.
func OpenIndex(files core.FS, stem string, segment *FileHeader, sealed SealedPoint,
	transactional bool, scanner *Scanner) (x *Index, rebuilt bool, err error) {
	if x, err := LoadIndex(files, stem+IndexExtension, segment, sealed); err == nil {
		return x, false, nil
	}
	f, size, err := OpenSized(files, stem+LogExtension)
	if err != nil {
		return nil, true, err
	}
	defer f.Close()
	limit := core.Index(0)
	if sealed.Position > 0 {
		size, limit = min(size, AlignUp(sealed.Position)), sealed.Index+1
	}
	if x, err = ScanIndex(scanner, f, size, segment, limit); err != nil {
		return nil, true, err
	}
	if !transactional {
		x.Markers.ForgetLoss()
	}
	if len(scanner.Skipped()) > 0 || len(scanner.Holes) > 0 {
		return x, true, nil // the next scan may find the entries that this one could not read
	}
	return x, true, SaveIndex(files, stem+IndexExtension, segment, x)
}

// ScanIndex builds the index of a segment's first size bytes. The limit is as in Scanner.IndexLimit.
// It fails during an outage of the disk. Otherwise it indexes the frames around unreadable blocks, so that readers
// can reach them. If s.Skipped returns any, the index doesn't show that an entry or a timestamp is absent.
func ScanIndex(s *Scanner, f core.File, size int64, segment *FileHeader, limit core.Index) (*Index, error) {
	x := NewIndex(segment.BaseOffset, segment.BaseIndex)
	err := s.OpenKnown(f, size, segment)
	if err == nil {
		s.IndexLimit, s.Skip = limit, EverySector()
		err = RebuildIndex(s, x)
	}
	switch {
	case len(s.Skipped()) > 0 && !s.FailsLocally():
		return nil, s.SkipError()
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrSegmentUnreadable, err)
	}
	return x, nil
}

// SaveIndex replaces a segment's index file. The file is synced before the rename, so a power
// failure leaves either the old or the new file. The directory is not synced.
func SaveIndex(files core.FS, path string, segment *FileHeader, x *Index) error {
	return WriteIndexFile(files, path+TempSuffix, AppendIndexFile(nil, segment, x))
}

// WriteIndexFile writes and fsyncs an index file under the temporary name fresh, then renames it.
func WriteIndexFile(files core.FS, fresh string, b []byte) error {
	if err := WriteFile(files, fresh, b, true); err != nil {
		return err
	}
	return files.Rename(fresh, strings.TrimSuffix(fresh, TempSuffix))
}

// ErrSegmentUnreadable reports that a segment is too corrupt to scan, so the positions of its
// records are unknown. It does not cover an outage of the disk, or a failure to open the file.
var ErrSegmentUnreadable = errors.New("the segment cannot be read")
