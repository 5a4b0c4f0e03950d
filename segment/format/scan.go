package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// ScanWindowBytes is how much a scanner reads at a time.
	ScanWindowBytes = 1 << 20

	// FramePayloadBytesMax limits a frame's payload, because a frame is written from a single
	// memory buffer (a slab).
	FramePayloadBytesMax = core.SlabBytesMax

	// ScanUnreadableMax is the number of unreadable blocks after which a scan gives up. Each may
	// take as long as the device's timeout.
	ScanUnreadableMax = 256
)

var (
	// ErrFileForeign reports a file from another data directory, partition or segment.
	ErrFileForeign = errors.New("file belongs to another data directory, partition or segment")
	// ErrFrameForeign reports a valid frame of another partition inside a segment.
	ErrFrameForeign = errors.New("log entry: belongs to another partition")
	// ErrFrameBytes reports a header that claims more bytes than any frame has.
	ErrFrameBytes = errors.New("log entry: exceeds the maximum size")
	// ErrPadding reports bytes that are not zero between a write's end and the next 4 KiB boundary.
	ErrPadding = errors.New("padding is not zero")
	// ErrWriteMissing reports zeros where a write is missing although a later write is present.
	ErrWriteMissing = errors.New("found zeros where data should have been written")
	// ErrUnreadable reports a block that the device could not read.
	ErrUnreadable = errors.New("block cannot be read")
)

// Hole is a range of a segment that contains no valid frame, although data was or should have been
// written there.
type Hole struct {
	Start, End int64 // positions in the file, [Start, End)
	Cause      error // why the hole's first bytes were rejected

	// [IndexFirst, IndexNext) and [OffsetFirst, OffsetNext) are the lost log indexes and offsets,
	// inferred from the surrounding frames. Both ranges are empty if only a write mark or padding
	// is corrupt. No valid frame follows the hole in Scanner.Tail, so there IndexNext and
	// OffsetNext are only lower bounds, taken from the frame headers that are still readable.
	IndexFirst, IndexNext   core.Index
	OffsetFirst, OffsetNext core.Offset
}

func (h Hole) String() string {
	return fmt.Sprintf("positions [%d, %d): %v; indexes [%d, %d), offsets [%d, %d)",
		h.Start, h.End, h.Cause, h.IndexFirst, h.IndexNext, h.OffsetFirst, h.OffsetNext)
}

// Scanner iterates over the frames of one segment file, from a position to the end. It reports
// frames and holes. Recovery decides whether a hole is corruption or a torn tail, because that
// requires the durable index across all of the partition's files.
//
// A scan fails at the first block that it needs and can't read, unless Skip covers that block.
//
// A scanner can be reopened for another file and keeps its window.
type Scanner struct {
	// Header is the file's header.
	Header FileHeader

	// Frame, Payload and Position describe the frame that Scan found last. Payload is a view into
	// the scanner's window and is valid until the scan continues.
	Frame    FrameHeader
	Payload  []byte
	Position int64

	// Holes are the holes that are followed by a valid frame, in order.
	Holes []Hole

	// End is the 4 KiB boundary after the last valid frame. It is set once the scan has ended.
	End int64

	// Torn is set if there are nonzero bytes after End, and Tail describes them. A tail whose Cause
	// is ErrUnreadable must not be truncated, because its contents are unknown.
	Torn bool
	Tail Hole

	// Durable is the highest index that a write mark recorded as durable.
	Durable core.Index

	// Anchors are known frame positions from a verified index, in ascending order. Open clears
	// them.
	Anchors []int64

	// IndexLimit is the first index to ignore in the file, where the scan ends. 0 means no limit.
	IndexLimit core.Index

	// Skip has the unreadable blocks that become holes instead of failing the scan. Open clears it.
	Skip BadSectors

	window   ScanWindow
	skipped  failedBlocks
	err      error
	At       int64       // next position to look at
	index    core.Index  // of the last frame accepted
	next     core.Offset // the offset after that frame
	indexed  bool        // index and next are known
	hole     Hole        // open while HoleOpen; its End is -1 until something valid follows
	HoleOpen bool
	Done     bool
}

// Open starts a scan after the file header. If want is not nil, the file's directory ID, topic,
// partition, number and segment must match it.
func (s *Scanner) Open(r io.ReaderAt, size int64, want *FileHeader) error {
	s.reset(r, size)
	s.window.Sparse() // scans often resume far past the header
	b, err := s.window.View(0, FileHeaderBytes)
	if err != nil {
		return s.fail(err)
	}
	h, err := ParseFileHeader(b)
	if err != nil {
		return s.fail(err)
	}
	if h.Kind != FileSegment {
		return s.fail(fmt.Errorf("%w: found file kind %d where a segment (%d) is expected", ErrFileForeign,
			h.Kind, FileSegment))
	}
	if want != nil {
		if err := CheckOwner(&h, want); err != nil {
			return s.fail(err)
		}
	}
	s.begin(&h)
	return nil
}

// OpenKnown is like Open for a file whose header is known. It also succeeds if the header can't be read, because
// that block has no entries.
func (s *Scanner) OpenKnown(r io.ReaderAt, size int64, h *FileHeader) error {
	err := s.Open(r, size, h)
	if errors.Is(err, ErrUnreadable) {
		s.OpenAs(r, size, h)
		return nil
	}
	return err
}

// OpenAs starts a scan of a file whose header is corrupt, using h in its place.
func (s *Scanner) OpenAs(r io.ReaderAt, size int64, h *FileHeader) {
	s.reset(r, size)
	s.begin(h)
}

func (s *Scanner) begin(h *FileHeader) {
	s.Header = *h
	s.At, s.End = FileHeaderBytes, FileHeaderBytes
	if h.BaseIndex > 0 {
		s.index, s.next, s.indexed = h.BaseIndex-1, h.BaseOffset, true
	}
}

// Seek moves the scan to p, which must be a position in this segment where a frame or a write is
// known to begin.
func (s *Scanner) Seek(p SealedPoint) {
	core.Assert(p.Position >= FileHeaderBytes, "a scan must start after the file header")
	s.At = p.Position
	s.End = AlignUp(p.Position)
	s.index, s.next, s.indexed = p.Index, p.NextOffset, true
	s.HoleOpen, s.Done = false, s.err != nil
}

// SeekMark continues the scan at the first write that begins at or after a position. Unlike Seek,
// it accepts any position, and is not misled by record bytes that look like frames. The next Scan reports a
// read error.
func (s *Scanner) SeekMark(position int64) {
	core.Assert(position >= FileHeaderBytes, "a scan must start after the file header")
	s.At, s.indexed, s.HoleOpen, s.Done = position, false, false, s.err != nil
	s.resync(ErrWriteMissing, position-1)
	s.HoleOpen = false
}

// ErrStopScan is returned by the callback of Scan to stop without an error.
var ErrStopScan = errors.New("the scan was stopped")

// Scan calls each for the remaining valid frames, write marks included. It returns the first error of each, an
// ErrUnreadable or an ErrFrameUnknown. After ErrStopScan it returns nil, and another call continues the scan.
func (s *Scanner) Scan(each func(h *FrameHeader, payload []byte) error) error {
	for s.advance() {
		if err := each(&s.Frame, s.Payload); err == ErrStopScan {
			return nil
		} else if err != nil {
			return err
		}
	}
	return s.err
}

// ScanEntries is like Scan, but omits frames that are not log entries, such as write marks.
func (s *Scanner) ScanEntries(each func(h *FrameHeader, payload []byte) error) error {
	return s.Scan(func(h *FrameHeader, payload []byte) error {
		if !FrameIndexed(h.Kind) {
			return nil
		}
		return each(h, payload)
	})
}

// Release lets another scanner use this one's memory.
func (s *Scanner) Release() { s.window.Release() }

func (s *Scanner) reset(r io.ReaderAt, size int64) {
	w := s.window
	w.Reset(r, size)
	*s = Scanner{window: w, Holes: s.Holes[:0]}
}

func (s *Scanner) fail(err error) error {
	s.err, s.Done = err, true
	return err
}

// EndsInDiscardedFrame reports whether a finished scan's torn tail begins at the given position, with
// the start of a frame that comes after index last. Recovery leaves such a frame after a torn write,
// because it can't rewrite a block that has durable bytes. A corrupt entry looks the same, so the
// caller must know that the segment really ends at last.
func (s *Scanner) EndsInDiscardedFrame(at int64, last core.Index) bool {
	if !s.Torn || s.Tail.Start != at || errors.Is(s.Tail.Cause, ErrUnreadable) {
		return false
	}
	rest, err := s.window.View(at, int(AlignUp(at)-at))
	if err != nil {
		return false
	}
	if len(rest) < FrameHeaderBytes { // the block ends inside the header
		n := min(len(rest), len(FrameMagicBytes))
		return n > 0 && bytes.HasPrefix(rest, FrameMagicBytes[:n])
	}
	h, err := ParseFrameHeader(rest)
	return err == nil && h.Partition == s.Header.Partition && FrameIndexed(h.Kind) && h.Index > last
}

// advance finds the next valid frame, write marks included.
func (s *Scanner) advance() bool {
	for !s.Done {
		switch h, payload, err := s.parse(s.At); {
		case s.err != nil:
		case err == nil && s.IndexLimit > 0 && FrameIndexed(h.Kind) && h.Index >= s.IndexLimit:
			s.Done = true
		case err == nil:
			s.found(h, payload)
			return true
		case errors.Is(err, ErrFrameUnknown):
			s.fail(fmt.Errorf("%w: version or kind %d, flags %#x, index %d at position %d",
				ErrFrameUnknown, h.Kind, h.Flags, h.Index, s.At))
		case errors.Is(err, errScanPadding):
			s.At = AlignUp(s.At)
		case errors.Is(err, errScanZeros):
			s.resync(ErrWriteMissing, s.At)
		case errors.Is(err, ErrFramePayload):
			// The header is valid, so its length is too. If valid data follows, only this frame is
			// lost.
			behind := s.At + FrameHeaderBytes + int64(h.Bytes)
			s.open(err)
			s.hole.IndexNext = max(s.hole.IndexNext, h.Index+1)
			s.hole.OffsetNext = max(s.hole.OffsetNext, h.Next())
			if _, _, e := s.parse(behind); e == nil || errors.Is(e, errScanPadding) ||
				errors.Is(e, ErrFramePayload) || errors.Is(e, ErrFrameUnknown) {
				s.At = behind
			} else {
				s.resync(err, s.At)
			}
		case s.markLost():
			s.open(err)
			s.At += FrameHeaderBytes
		default:
			s.resync(err, s.At)
		}
	}
	return false
}

var (
	errScanPadding = errors.New("zero padding up to the block boundary")
	errScanZeros   = errors.New("a block of zeros or the end of the file")
)

// parse examines one position. In addition to the frame errors, it distinguishes padding within a
// block (errScanPadding) from a block that starts with zeros (errScanZeros).
func (s *Scanner) parse(at int64) (FrameHeader, []byte, error) {
	if at >= s.window.Size {
		return FrameHeader{}, nil, errScanZeros
	}
	rest := s.view(at, int(AlignUp(at+1)-at)) // up to the end of the block
	if AllZero(rest) {
		if at%core.DiskAlignment == 0 || s.hasSkipped(at, at+1) {
			return FrameHeader{}, nil, errScanZeros
		}
		return FrameHeader{}, nil, errScanPadding
	}
	h, err := ParseFrameHeader(s.view(at, FrameHeaderBytes))
	if err == nil || errors.Is(err, ErrFrameUnknown) {
		if h.Partition != s.Header.Partition {
			return h, nil, ErrFrameForeign
		}
	}
	if err != nil {
		if errors.Is(err, ErrFrameMagic) && at%core.DiskAlignment != 0 &&
			AllZero(rest[:min(4, len(rest))]) {
			err = ErrPadding
		}
		return h, nil, err
	}
	if h.Kind == FrameWriteMark {
		if s.hasSkipped(at, at+FrameHeaderBytes) {
			return h, nil, ErrFrameMagic
		}
		return h, nil, CheckMark(&h, s.Header.Salt, at)
	}
	if h.Bytes > FramePayloadBytesMax {
		return h, nil, ErrFrameBytes
	}
	payload := s.view(at+FrameHeaderBytes, int(h.Bytes))
	if len(payload) < int(h.Bytes) || s.hasSkipped(at, at+FrameHeaderBytes+int64(h.Bytes)) ||
		crc32.Checksum(payload, Castagnoli) != h.PayloadCRC {
		return h, nil, ErrFramePayload
	}
	return h, payload, nil
}

// markLost reports whether the corruption at a block boundary is limited to the write mark there.
// That is the case if the frame after the mark is valid and has the next log index.
func (s *Scanner) markLost() bool {
	if s.At%core.DiskAlignment != 0 || !s.indexed {
		return false
	}
	h, _, err := s.parse(s.At + FrameHeaderBytes)
	return err == nil && FrameIndexed(h.Kind) && h.Index == s.index+1
}

// found accepts the frame at s.At.
func (s *Scanner) found(h FrameHeader, payload []byte) {
	s.Frame, s.Payload, s.Position = h, payload, s.At
	if s.HoleOpen && s.hole.End < 0 {
		s.hole.End = s.At
	}
	s.At += FrameHeaderBytes + int64(h.Bytes)
	s.End = AlignUp(s.At)
	if h.Kind == FrameWriteMark {
		s.Durable = max(s.Durable, h.Index)
	}
	if !FrameIndexed(h.Kind) {
		return
	}
	if s.HoleOpen {
		s.hole.IndexNext = max(h.Index, s.hole.IndexFirst)
		s.hole.OffsetNext = max(h.BaseOffset, s.hole.OffsetFirst)
		s.blameSkipped(&s.hole, s.hole.End)
		s.Holes = append(s.Holes, s.hole)
		s.HoleOpen = false
	}
	s.index, s.next, s.indexed = h.Index, h.Next(), true
}

// open starts a hole at s.At, or extends the current hole if no valid frame has ended it yet.
func (s *Scanner) open(cause error) {
	if s.HoleOpen {
		s.hole.End = -1
		return
	}
	s.HoleOpen = true
	s.hole = Hole{Start: s.At, End: -1, Cause: cause, IndexFirst: s.index + 1, OffsetFirst: s.next}
	s.hole.IndexNext, s.hole.OffsetNext = s.hole.IndexFirst, s.hole.OffsetFirst
}

// resync skips invalid data by searching for this file's next write mark. It tries every byte
// position, because a long write may have marks between its frames. The scan can also resume at a
// frame listed in s.Anchors. If resync finds neither, the scan ends.
func (s *Scanner) resync(cause error, from int64) {
	dirty := cause != ErrWriteMissing
	anchor := s.anchor(from)
	for at := from + 1; at < s.window.Size; {
		// Chunks overlap by one byte less than a header, so that no header is missed between two.
		b := s.view(at, int(AlignUp(at+resyncBytes+FrameHeaderBytes-1)-at))
		if s.err != nil {
			return
		}
		if anchor >= 0 && anchor < at+resyncBytes {
			if i := FindMark(&s.Header, b, at); i < 0 || at+int64(i) > anchor {
				s.open(cause)
				s.At = anchor
				return
			}
		}
		if AllZero(b) {
			// Jump to the next written range, starting after the bytes just read. Reading a
			// preallocated block makes the file system report it as written.
			if at += int64(len(b)); anchor < 0 {
				at, _ = s.window.extent(at)
			}
			continue
		}
		dirty = true
		if i := FindMark(&s.Header, b, at); i >= 0 {
			s.open(cause)
			s.At = at + int64(i)
			return
		}
		at += resyncBytes
	}
	s.Done = true
	if dirty || s.hasSkipped(from, s.window.Size) {
		s.open(cause)
	}
	if s.HoleOpen {
		s.Torn = true
		s.Tail = s.hole
		s.Tail.End = s.window.Size
		s.blameSkipped(&s.Tail, s.Tail.End)
		s.End = AlignUp(s.Tail.Start)
	}
}

// anchor returns the first position in s.Anchors that is after from and holds a frame with a higher
// log index than those read so far. It returns -1 if there is none.
func (s *Scanner) anchor(from int64) int64 {
	i, _ := slices.BinarySearch(s.Anchors, from+1)
	for ; i < len(s.Anchors); i++ {
		h, _, err := s.parse(s.Anchors[i])
		if (err == nil || errors.Is(err, ErrFramePayload)) && FrameIndexed(h.Kind) &&
			(!s.indexed || h.Index > s.index) {
			return s.Anchors[i]
		}
	}
	return -1
}

// resyncBytes is how much of a file is searched for a mark at a time.
const resyncBytes = 64 << 10

// FindMark returns the position in b of the first write mark that belongs to a segment, or -1. b
// was read from the given file position.
func FindMark(segment *FileHeader, b []byte, position int64) int {
	for from := 0; from+FrameHeaderBytes <= len(b); {
		i := bytes.Index(b[from:], FrameMagicBytes)
		if i < 0 || from+i+FrameHeaderBytes > len(b) {
			return -1
		}
		from += i
		h, err := ParseFrameHeader(b[from:])
		if err == nil && h.Kind == FrameWriteMark && h.Partition == segment.Partition &&
			CheckMark(&h, segment.Salt, position+int64(from)) == nil {
			return from
		}
		from++
	}
	return -1
}

var FrameMagicBytes = binary.BigEndian.AppendUint32(nil, FrameMagic)

// FrameIndexed reports whether frames of this kind use an index in the partition's log, as opposed
// to being local to a file.
func FrameIndexed(k FrameKind) bool {
	return k != FrameWriteMark && k != FrameGeneration && k != FrameCheckpoint
}

// CheckOwner checks a file's header against the expected owner.
func CheckOwner(got, want *FileHeader) error {
	switch {
	case got.DirectoryID != want.DirectoryID:
		return fmt.Errorf("%w: the file has directory ID %x, but this data directory has %x", ErrFileForeign,
			got.DirectoryID, want.DirectoryID)
	case got.Topic != want.Topic:
		return fmt.Errorf("%w: topic %s, expected %s", ErrFileForeign, got.Topic, want.Topic)
	case got.Partition != want.Partition:
		return fmt.Errorf("%w: partition id %d, expected %d", ErrFileForeign, got.Partition,
			want.Partition)
	case got.Number != want.Number:
		return fmt.Errorf("%w: partition number %d, expected %d", ErrFileForeign, got.Number,
			want.Number)
	case got.Segment != want.Segment:
		return fmt.Errorf("%w: segment number %d, expected %d", ErrFileForeign, got.Segment,
			want.Segment)
	}
	return nil
}

// AlignUp rounds up to the disk block size.
func AlignUp(n int64) int64 {
	return (n + core.DiskAlignment - 1) &^ (core.DiskAlignment - 1)
}

// ZeroBlock is one disk block of zeros.
var ZeroBlock [core.DiskAlignment]byte

// AllZero reports whether b contains only zeros.
func AllZero(b []byte) bool {
	for len(b) > len(ZeroBlock) {
		if !bytes.Equal(b[:len(ZeroBlock)], ZeroBlock[:]) {
			return false
		}
		b = b[len(ZeroBlock):]
	}
	return bytes.Equal(b, ZeroBlock[:len(b)])
}

// Salvage opens a segment whose header is lost, taking the partition ID and salt from its first
// write mark. It returns false if that mark is lost too.
func (s *Scanner) Salvage(f core.File, size int64) bool {
	s.reset(f, size)
	h, err := ParseFrameHeader(s.view(FileHeaderBytes, FrameHeaderBytes))
	if err != nil || h.Kind != FrameWriteMark {
		return false
	}
	s.Header = FileHeader{Kind: FileSegment, Partition: h.Partition,
		Salt: uint64(h.AppendTime ^ MarkSeal(0, FileHeaderBytes))}
	s.At, s.End = FileHeaderBytes, FileHeaderBytes
	return true
}
