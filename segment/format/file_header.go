package format

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// FileKind identifies the contents of a file in the data directory.
type FileKind uint8

const (
	// FileJournal is one file of a shard's journal.
	FileJournal FileKind = 1
	// FileSegment is one segment of a partition's log.
	FileSegment FileKind = 2
	// FileIndex is the sparse index of a segment.
	FileIndex FileKind = 3
	// FileState is a partition's derived state at one point in a segment.
	FileState FileKind = 4
	// FileMeta is a file of meta/.
	FileMeta FileKind = 5
	// FileQuarantinedFrames is the journal data of a partition that could not be opened.
	FileQuarantinedFrames FileKind = 6
)

const (
	// FileHeaderBytes is the size of the header that every file starts with.
	FileHeaderBytes = 4096

	fileMagic   uint32 = 0x504d5144 // "PMQD"
	fileVersion uint16 = 1
	FileUsed           = 248 // Bytes of the header in use; the rest is zero
)

// ErrFileHeader reports a file that does not start with a valid header.
var ErrFileHeader = errors.New("file header: bad magic or checksum")

// FileHeader is the first 4 KiB of every file: its kind and the IDs of its owner. Fields that a
// kind does not use are zero.
//
//	0 magic u32 | 4 version u16 | 6 kind u8 | 7 zero | 8 directory ID 16 | 24 topic 16 |
//	40 partition u64 | 48 number u32 (of the partition in its topic) | 52 segment u32 |
//	56 base offset u64 | 64 base index u64 | 72 layout u32 | 76 shard u16 | 78 zero u16 |
//	80 file number u32 | 84 file generation u32 | 88 salt u64 | 96 replaces next u64 |
//	104 clean points, 8 of next offset i64 and time i64 | 232 applied i64 | 240 dropped i64 | 4092 crc u32
type FileHeader struct {
	Kind           FileKind
	DirectoryID    [16]byte // of the data directory; used to reject foreign files
	Topic          core.TopicID
	Partition      core.PartitionID
	Number         core.PartitionNumber
	Segment        core.SegmentNumber
	BaseOffset     core.Offset
	BaseIndex      core.Index
	Layout         uint32
	Shard          core.ShardID
	FileNumber     uint32
	FileGeneration uint32
	Salt           uint64

	// ReplacesNext is zero unless compaction wrote the segment. Such a segment replaces all older
	// segments whose base index is in [BaseIndex, ReplacesNext).
	ReplacesNext core.Index
	// Clean records how far compaction got, and when. See CleanPoint.
	Clean  CleanPoints
	Bounds CompactionBounds
}

// Put encodes the header into the first 4 KiB of b.
func (h *FileHeader) Put(b []byte) {
	b = b[:FileHeaderBytes]
	clear(b)
	binary.BigEndian.PutUint32(b[0:], fileMagic)
	binary.BigEndian.PutUint16(b[4:], fileVersion)
	b[6] = uint8(h.Kind)
	copy(b[8:], h.DirectoryID[:])
	copy(b[24:], h.Topic[:])
	binary.BigEndian.PutUint64(b[40:], uint64(h.Partition))
	binary.BigEndian.PutUint32(b[48:], uint32(h.Number))
	binary.BigEndian.PutUint32(b[52:], uint32(h.Segment))
	binary.BigEndian.PutUint64(b[56:], uint64(h.BaseOffset))
	binary.BigEndian.PutUint64(b[64:], uint64(h.BaseIndex))
	binary.BigEndian.PutUint32(b[72:], h.Layout)
	binary.BigEndian.PutUint16(b[76:], uint16(h.Shard))
	binary.BigEndian.PutUint32(b[80:], h.FileNumber)
	binary.BigEndian.PutUint32(b[84:], h.FileGeneration)
	binary.BigEndian.PutUint64(b[88:], h.Salt)
	binary.BigEndian.PutUint64(b[96:], uint64(h.ReplacesNext))
	for i, c := range h.Clean {
		binary.BigEndian.PutUint64(b[104+16*i:], uint64(c.Next))
		binary.BigEndian.PutUint64(b[112+16*i:], uint64(c.Time))
	}
	binary.BigEndian.PutUint64(b[232:], uint64(h.Bounds.Applied))
	binary.BigEndian.PutUint64(b[240:], uint64(h.Bounds.Dropped))
	binary.BigEndian.PutUint32(b[FileHeaderBytes-4:],
		crc32.Checksum(b[:FileHeaderBytes-4], Castagnoli))
}

// Write writes the header to the start of a file.
func (h *FileHeader) Write(f core.File) error {
	b := core.HeapSlabs{}.Get(FileHeaderBytes).Bytes[:FileHeaderBytes]
	h.Put(b)
	_, err := f.WriteAt(b, 0)
	return err
}

// Rewrite durably replaces the header of an existing file.
func (h *FileHeader) Rewrite(files core.FS, name string) error {
	f, err := files.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := h.Write(f); err != nil {
		return err
	}
	return f.Sync()
}

// ParseFileHeader decodes and verifies a file's first 4 KiB.
func ParseFileHeader(b []byte) (FileHeader, error) {
	var h FileHeader
	if len(b) < FileHeaderBytes {
		return h, fmt.Errorf("%w: the file is %d bytes long, but its header alone needs %d", ErrFileHeader, len(b),
			FileHeaderBytes)
	}
	b = b[:FileHeaderBytes]
	if binary.BigEndian.Uint32(b) != fileMagic ||
		binary.BigEndian.Uint32(b[FileHeaderBytes-4:]) != crc32.Checksum(b[:FileHeaderBytes-4],
			Castagnoli) {
		return h, ErrFileHeader
	}
	if v := binary.BigEndian.Uint16(b[4:]); v != fileVersion {
		return h, fmt.Errorf("file header: found format version %d, but this build reads version %d", v,
			fileVersion)
	}
	if b[7] != 0 || b[78] != 0 || b[79] != 0 ||
		!AllZero(b[FileUsed:FileHeaderBytes-4]) {
		return h, fmt.Errorf("%w: unused bytes are not zero", ErrFileHeader)
	}
	h.Kind = FileKind(b[6])
	copy(h.DirectoryID[:], b[8:])
	copy(h.Topic[:], b[24:])
	h.Partition = core.PartitionID(binary.BigEndian.Uint64(b[40:]))
	h.Number = core.PartitionNumber(binary.BigEndian.Uint32(b[48:]))
	h.Segment = core.SegmentNumber(binary.BigEndian.Uint32(b[52:]))
	h.BaseOffset = core.Offset(binary.BigEndian.Uint64(b[56:]))
	h.BaseIndex = core.Index(binary.BigEndian.Uint64(b[64:]))
	h.Layout = binary.BigEndian.Uint32(b[72:])
	h.Shard = core.ShardID(binary.BigEndian.Uint16(b[76:]))
	h.FileNumber = binary.BigEndian.Uint32(b[80:])
	h.FileGeneration = binary.BigEndian.Uint32(b[84:])
	h.Salt = binary.BigEndian.Uint64(b[88:])
	h.ReplacesNext = core.Index(binary.BigEndian.Uint64(b[96:]))
	for i := range h.Clean {
		h.Clean[i].Next = core.Offset(binary.BigEndian.Uint64(b[104+16*i:]))
		h.Clean[i].Time = int64(binary.BigEndian.Uint64(b[112+16*i:]))
	}
	h.Bounds.Applied = core.Offset(binary.BigEndian.Uint64(b[232:]))
	h.Bounds.Dropped = core.Offset(binary.BigEndian.Uint64(b[240:]))
	return h, nil
}

// String names the kind of file as the offline tools print it.
func (k FileKind) String() string {
	switch k {
	case FileJournal:
		return "journal"
	case FileSegment:
		return "segment"
	case FileIndex:
		return "index"
	case FileState:
		return "state"
	case FileMeta:
		return "meta"
	case FileQuarantinedFrames:
		return "held"
	}
	return fmt.Sprintf("kind-%d", uint8(k))
}

// SegmentsOverlap reports whether two segments conflict in a way that the broker never produces.
// The segments must be neighbors in order of base index, with segment a before segment b. Normally
// segment numbers increase in that order. Only a segment written by compaction may have a higher
// number than its successor. Any other file with such a number would cut off the entries of the
// segment before it and replace them with its own.
func SegmentsOverlap(a, b *FileHeader) bool {
	return a.Segment == b.Segment || a.BaseOffset > b.BaseOffset ||
		a.Segment > b.Segment && a.ReplacesNext == 0
}

// SupersededSegments reports, for each of a partition's segment headers, whether that segment is
// obsolete. Recovery removes such segments without reading them. Files matched by IsUnfinished are
// removed beforehand.
//
// A compacted segment replaces the older segments that begin in its range, unless it is obsolete itself. A failed
// swap can leave an output that never became part of the log. Later outputs may then replace only some of its
// inputs, and the others are still needed.
func SupersededSegments(headers []FileHeader) []bool {
	var outputs []int // newest first
	for i := range headers {
		if headers[i].ReplacesNext > 0 {
			outputs = append(outputs, i)
		}
	}
	slices.SortStableFunc(outputs, func(a, b int) int { return cmp.Compare(headers[b].Segment, headers[a].Segment) })
	obsolete := make([]bool, len(headers))
	for _, i := range outputs {
		if obsolete[i] = obsolete[i] || neverSwappedIn(headers, obsolete, &headers[i]); obsolete[i] {
			continue
		}
		for j := range headers {
			obsolete[j] = obsolete[j] || headers[j].Segment < headers[i].Segment && headers[i].spans(&headers[j])
		}
	}
	return obsolete
}

// spans reports whether another segment begins in the range of a compacted one.
func (h *FileHeader) spans(other *FileHeader) bool {
	return h.BaseIndex <= other.BaseIndex && other.BaseIndex < h.ReplacesNext
}

// neverSwappedIn reports whether a newer output begins inside an output whose first input still exists. Without
// that input, the output is the only copy of the entries before the newer one.
func neverSwappedIn(headers []FileHeader, obsolete []bool, output *FileHeader) bool {
	split, hasInput := false, false
	for i := range headers {
		h := &headers[i]
		split = split || !obsolete[i] && h.ReplacesNext > 0 && h.Segment > output.Segment && output.spans(h)
		hasInput = hasInput || h.Segment < output.Segment && h.BaseIndex == output.BaseIndex
	}
	return split && hasInput
}
