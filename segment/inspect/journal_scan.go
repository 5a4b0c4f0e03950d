package inspect

import (
	"errors"
	"fmt"
	"io"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

var (
	// ErrGroupStale reports a group from an earlier use of a recycled file, or from another file.
	ErrGroupStale = errors.New("journal write: left over from an earlier use of the file")
	// ErrGroupSequence reports a valid group that does not have the next expected sequence number.
	ErrGroupSequence = errors.New("journal write: unexpected sequence number")

	errScanZeros = errors.New("a block of zeros or the end of the file")
)

// JournalHole is a range of a journal file that is missing groups which a later group records as
// synced. It is always corruption, never a torn tail.
type JournalHole struct {
	Start, End int64  // positions, [Start, End)
	First      uint64 // missing sequences, [First, Next); First is 0 if unknown
	Next       uint64
	Cause      error
}

func (h JournalHole) String() string {
	return fmt.Sprintf("positions [%d, %d): journal writes [%d, %d): %v", h.Start, h.End, h.First,
		h.Next, h.Cause)
}

// JournalScanner iterates over the groups of one journal file. It accepts only groups with the
// file's own generation and salt: older groups are left over from recycling, and client data never
// contains the salt.
//
//	for js.Next() { use js.Group, js.Body, js.Position; format.EachFrame(js.Body, ...) }
//
// The status of the last group depends on the next file. If that file's first group records
// js.Expected as synced, an end that looks torn or clean here is corruption.
type JournalScanner struct {
	Header format.FileHeader

	// Group, Body and Position describe the group found by the last call to Next. Body is a view
	// into the window and is valid until the next call.
	Group    format.GroupHeader
	Body     []byte
	Position int64

	// Holes are the corrupt ranges, each followed by a valid group.
	Holes []JournalHole

	// Once Next has returned false, End is the boundary after the last group returned, and Expected
	// is the next sequence (0 if the file has no groups).
	End      int64
	Expected uint64
	// Torn is set if the data after End is not a complete group. Nothing in this file records that
	// data as synced.
	Torn      bool
	TornCause error
	// Beyond counts the valid groups after the torn group. They were issued before the torn group's
	// write had completed, so they were never acknowledged and are dropped too.
	Beyond int
	// Cut counts complete groups that were discarded by the recovery at an earlier restart.
	Cut int
	// SyncedMax is the highest sequence that any valid group in the file records as synced,
	// including groups beyond the torn end.
	SyncedMax uint64

	window  format.ScanWindow
	readErr error // of the last view that failed
	readEnd int64 // the highest end of such a view
	err     error
	at      int64
	started bool
	done    bool
}

// Open starts a scan after the file header. If want is not nil, the file's directory ID, layout,
// shard and file number must match it.
func (s *JournalScanner) Open(r io.ReaderAt, size int64, want *format.FileHeader) error {
	s.window.Reset(r, size)
	*s = JournalScanner{window: s.window, Holes: s.Holes[:0]}
	b, err := s.window.View(0, format.FileHeaderBytes)
	if err != nil {
		return s.fail(fmt.Errorf("%w: %w", format.ErrFileHeader, err))
	}
	h, err := format.ParseFileHeader(b)
	if err != nil {
		return s.fail(err)
	}
	if h.Kind != format.FileJournal {
		return s.fail(fmt.Errorf("%w: found file kind %d where a journal (%d) is expected", format.ErrFileForeign,
			h.Kind, format.FileJournal))
	}
	switch {
	case want == nil:
	case h.DirectoryID != want.DirectoryID:
		return s.fail(fmt.Errorf("%w: the file has directory ID %x, but this data directory has %x", format.ErrFileForeign,
			h.DirectoryID, want.DirectoryID))
	case h.Layout != want.Layout || h.Shard != want.Shard || h.FileNumber != want.FileNumber:
		return s.fail(fmt.Errorf("%w: found layout %d, shard %d, file %d, but expected layout %d, shard %d, file %d",
			format.ErrFileForeign,
			h.Layout, h.Shard, h.FileNumber, want.Layout, want.Shard, want.FileNumber))
	}
	s.Header = h
	s.at, s.End = format.FileHeaderBytes, format.FileHeaderBytes
	return nil
}

// Salvage opens a journal file whose header is lost, using its newest group to tell which groups
// belong together. It returns false if there is no group.
func (s *JournalScanner) Salvage(r io.ReaderAt, size int64, want *format.FileHeader) bool {
	s.window.Reset(r, size)
	*s = JournalScanner{window: s.window, Holes: s.Holes[:0], Header: *want, at: format.FileHeaderBytes,
		End: format.FileHeaderBytes}
	var found bool
	s.Header.Salt, s.Header.FileGeneration, found, _ = format.NewestGroup(&s.window, want.Layout, want.Shard) // Next reports read errors
	s.done = !found
	return found
}

// Expect sets the sequence number that this file's first group should have, based on where the
// previous file ended.
func (s *JournalScanner) Expect(sequence uint64) {
	core.Assert(s.Position == 0, "the first sequence number must be set before the first journal write is read")
	s.Expected, s.started = sequence, true
}

func (s *JournalScanner) fail(err error) error {
	s.err, s.done = err, true
	return err
}

// Err returns the error that ended the scan early: a group of an unknown version, or an unreadable
// device.
func (s *JournalScanner) Err() error { return s.err }

// Next finds the next group.
func (s *JournalScanner) Next() bool {
	if s.done {
		return false
	}
	h, err := s.parse(s.at)
	if err == nil && s.started && h.Sequence != s.Expected && !s.restarts(&h) {
		err = fmt.Errorf("%w: found %d where %d is expected", ErrGroupSequence, h.Sequence, s.Expected)
	}
	at := s.at
	if err != nil {
		at, h, err = s.resync(err)
		if err != nil {
			s.done = true
			return false
		}
	}
	// Looking beyond a hole may have moved the window.
	if s.Body, err = s.window.View(at+format.GroupHeaderBytes, int(h.Bytes)); err != nil {
		s.fail(err)
		return false
	}
	s.Group, s.Position, s.started = h, at, true
	s.SyncedMax = max(s.SyncedMax, h.Synced)
	s.Expected = h.Sequence + 1
	s.at = format.AlignUp(at + format.GroupHeaderBytes + int64(h.Bytes))
	s.End = s.at
	return true
}

// restarts reports whether h is the first group after a restart whose recovery accepted none of the
// groups after the scan's current point. Any groups between that point and h are then invalid.
func (s *JournalScanner) restarts(h *format.GroupHeader) bool {
	return h.Flags&format.GroupRestart != 0 && h.Sequence >= s.Expected && h.Synced < s.Expected
}

// view returns no bytes after a read error, and keeps the error as the cause of the hole or torn end.
func (s *JournalScanner) view(at int64, n int) []byte {
	b, err := s.window.View(at, n)
	if err != nil {
		s.readErr, s.readEnd = err, max(s.readEnd, at+int64(n))
	}
	return b
}

// parse checks whether a complete, valid journal write that carries this file's salt starts at a
// position, and returns its header.
func (s *JournalScanner) parse(at int64) (format.GroupHeader, error) {
	b := s.view(at, core.DiskAlignment)
	if format.AllZero(b) {
		return format.GroupHeader{}, errScanZeros
	}
	h, err := format.ParseGroupHeader(b)
	if errors.Is(err, format.ErrGroupUnknown) && h.Salt == s.Header.Salt {
		s.fail(fmt.Errorf("%w: at position %d", format.ErrGroupUnknown, at))
	}
	if err != nil {
		return h, err
	}
	if h.FileGeneration != s.Header.FileGeneration || h.Salt != s.Header.Salt ||
		h.Layout != s.Header.Layout || h.Shard != s.Header.Shard {
		return h, ErrGroupStale
	}
	if h.Bytes > core.JournalGroupBytesMax {
		return h, format.ErrGroupBody
	}
	_, _, err = format.ParseGroup(s.view(at, format.GroupHeaderBytes+int(h.Bytes)))
	return h, err
}

// resync searches the rest of the file when the next group is not where it should be. The scan
// continues at a later group in two cases. If that group records the missing one as synced, the gap
// is corruption. If it is the first group after a restart, an earlier recovery discarded the
// missing one. Otherwise the log ends here.
func (s *JournalScanner) resync(cause error) (int64, format.GroupHeader, error) {
	torn := !errors.Is(cause, errScanZeros) && !errors.Is(cause, ErrGroupStale)
	var found format.GroupHeader
	foundAt := int64(-1)
	beyond := 0
	for at := s.at; at < s.window.Size && s.err == nil && !s.window.Exhausted(); {
		h, err := s.parse(at)
		if err != nil || s.started && h.Sequence < s.Expected {
			at += core.DiskAlignment
			continue
		}
		if s.started && s.restarts(&h) {
			s.Cut += beyond
			return at, h, nil
		}
		torn = true
		beyond++
		if foundAt < 0 {
			found, foundAt = h, at
		}
		// If the file's first sequence number is unknown, so is the number of missing groups. At
		// least one is missing: the predecessor of the first valid group found.
		missing := max(found.Sequence-1, 1)
		if s.started {
			missing = s.Expected
		}
		if s.SyncedMax = max(s.SyncedMax, h.Synced); s.SyncedMax >= missing &&
			(s.started || found.Flags&format.GroupRestart == 0) {
			if s.readEnd > s.at {
				cause = s.readErr
			}
			s.Holes = append(s.Holes, JournalHole{Start: s.at, End: foundAt, First: s.Expected,
				Next: found.Sequence, Cause: cause})
			return foundAt, found, nil
		}
		if !s.started && found.Flags&format.GroupRestart != 0 {
			return foundAt, found, nil
		}
		at = format.AlignUp(at + format.GroupHeaderBytes + int64(h.Bytes))
	}
	if s.window.Exhausted() {
		s.fail(fmt.Errorf("more than %d blocks are unreadable; last error: %w", format.ScanUnreadableMax, s.readErr))
	}
	if s.err != nil {
		return 0, found, s.err
	}
	if s.readEnd > s.at {
		cause = s.readErr
		torn = true
	}
	s.Torn, s.Beyond = torn, beyond
	if torn {
		s.TornCause = cause
	}
	return 0, found, cause
}
