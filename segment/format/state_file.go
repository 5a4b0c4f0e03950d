package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// A state file holds a partition's derived state. It is a file header with the partition's IDs and
// the segment, followed by
//
//	0 index u64 | 8 term u32 | 12 generation u32 | 16 position i64 | 24 next offset i64 |
//	32 log start i64 | 40 epoch table | owner bytes u32 | owner... | expired i64 | known trim i64 |
//	crc u32 over the file header and all of this
//
// The known trim is left out if it is 0, and the expired count if both are.
//
// A state may describe any point in its segment. Each segment has one state file, which is replaced
// atomically. The partition's newest state is in the file with the highest point, and an older
// state remains with the previous segment.
const (
	StateHeadBytes = 40

	StateFileBytesMax = FileHeaderBytes + StateHeadBytes + 4 + EpochTableMax*EpochStartBytes + 4 +
		core.StateOwnerBytesMax + 8 + 8 + 4
)

var (
	// ErrStateFile reports a state file that is truncated, corrupt or inconsistent.
	ErrStateFile = errors.New("state file: corrupt")
	// ErrStateReadBack reports a state file that did not read back as written.
	ErrStateReadBack = errors.New("state file: the data read back differs from the data written")
	// ErrStateUnusable reports that none of the state files is usable. The partition must not start
	// unless its log still reaches back to its first frame.
	ErrStateUnusable = errors.New("no usable state file")
)

// State is a partition's derived state at one point in its log: the result of applying all earlier
// frames.
type State struct {
	Index      core.Index // of the last frame that is part of the state
	Term       core.Term  // of that frame
	Generation core.Generation
	Segment    core.SegmentNumber
	Position   int64 // in the segment: the first byte that is not part of the state, 4 KiB aligned
	NextOffset core.Offset
	LogStart   core.Offset
	Epochs     EpochTable
	Owner      []byte // the result of LogOwner.Snapshot: producers, committed offsets, queues and so on
	// Expired counts the offsets directly before LogStart that retention has passed and no trim has. Any other
	// value than 0 requires core.LevelHandover.
	Expired core.Offset
	// KnownTrim is the offset of the newest ControlTrim or ControlEviction, and at most LogStart. Any other value
	// than 0 requires core.LevelProgress.
	KnownTrim core.Offset
}

// Sealed returns the point in the log at which the state was taken. A scan can start there.
func (s *State) Sealed() SealedPoint {
	return SealedPoint{Segment: s.Segment, Position: s.Position, Index: s.Index,
		NextOffset: s.NextOffset}
}

// AppendStateFile encodes s as a state file and appends it to b. The segment argument is the header
// of the segment file that contains the point at which s was taken.
func AppendStateFile(b []byte, segment *FileHeader, s *State) []byte {
	core.Assert(segment.Segment == s.Segment, "a state file must belong to the segment that it refers to")
	core.Assert(len(s.Owner) <= core.StateOwnerBytesMax, "the owner's state must be within its size limit")
	start := len(b)
	b = slices.Grow(b, stateFileBytes(s))[:start+FileHeaderBytes]
	h := *segment
	h.Kind = FileState
	h.Put(b[start:])
	b = binary.BigEndian.AppendUint64(b, uint64(s.Index))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Term))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Generation))
	b = binary.BigEndian.AppendUint64(b, uint64(s.Position))
	b = binary.BigEndian.AppendUint64(b, uint64(s.NextOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(s.LogStart))
	b = AppendEpochTable(b, &s.Epochs)
	b = binary.BigEndian.AppendUint32(b, uint32(len(s.Owner)))
	b = append(b, s.Owner...)
	if s.Expired != 0 || s.KnownTrim != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(s.Expired))
	}
	if s.KnownTrim != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(s.KnownTrim))
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], Castagnoli))
}

// ParseStateFile decodes and verifies a whole state file. Owner is a view into b.
func ParseStateFile(b []byte) (FileHeader, *State, error) {
	h, err := ParseFileHeader(b)
	if err != nil {
		return h, nil, err
	}
	if h.Kind != FileState {
		return h, nil, fmt.Errorf("%w: found file kind %d where a state file (%d) is expected", ErrFileForeign,
			h.Kind, FileState)
	}
	if len(b) < FileHeaderBytes+StateHeadBytes+4+4+4 {
		return h, nil, fmt.Errorf("%w: truncated to %d bytes", ErrStateFile, len(b))
	}
	if binary.BigEndian.Uint32(b[len(b)-4:]) != crc32.Checksum(b[:len(b)-4], Castagnoli) {
		return h, nil, fmt.Errorf("%w: checksum mismatch", ErrStateFile)
	}
	p := b[FileHeaderBytes : len(b)-4]
	s := &State{
		Index:      core.Index(binary.BigEndian.Uint64(p)),
		Term:       core.Term(binary.BigEndian.Uint32(p[8:])),
		Generation: core.Generation(binary.BigEndian.Uint32(p[12:])),
		Segment:    h.Segment,
		Position:   int64(binary.BigEndian.Uint64(p[16:])),
		NextOffset: core.Offset(binary.BigEndian.Uint64(p[24:])),
		LogStart:   core.Offset(binary.BigEndian.Uint64(p[32:])),
	}
	if s.Position < FileHeaderBytes || s.Position%core.DiskAlignment != 0 || s.NextOffset < 0 ||
		s.LogStart < 0 || s.LogStart > s.NextOffset {
		return h, nil, fmt.Errorf("%w: invalid position %d or offset range [%d, %d)", ErrStateFile, s.Position,
			s.LogStart, s.NextOffset)
	}
	if s.Epochs, p, err = ParseEpochTable(p[StateHeadBytes:]); err != nil {
		return h, nil, fmt.Errorf("%w: %w", ErrStateFile, err)
	}
	if len(p) < 4 || uint64(binary.BigEndian.Uint32(p)) > uint64(len(p)-4) {
		return h, nil, fmt.Errorf("%w: the partition state section (%d bytes) is invalid", ErrStateFile,
			len(p))
	}
	end := 4 + int(binary.BigEndian.Uint32(p))
	s.Owner = p[4:end]
	if err := s.parseStartCauses(p[end:]); err != nil {
		return h, nil, err
	}
	return h, s, nil
}

// parseStartCauses decodes the optional fields that say what moved the log start.
func (s *State) parseStartCauses(b []byte) error {
	valid := len(b) == 0
	switch len(b) {
	case 8:
		s.Expired = core.Offset(binary.BigEndian.Uint64(b))
		valid = s.Expired > 0
	case 16:
		s.Expired, s.KnownTrim = core.Offset(binary.BigEndian.Uint64(b)), core.Offset(binary.BigEndian.Uint64(b[8:]))
		valid = s.Expired >= 0 && s.KnownTrim > 0
	}
	if !valid || max(s.Expired, s.KnownTrim) > s.LogStart {
		return fmt.Errorf("%w: its last %d bytes have %d expired offsets and a trim to %d, but the log starts at %d",
			ErrStateFile, len(b), s.Expired, s.KnownTrim, s.LogStart)
	}
	return nil
}

// StateWrite is the worker job that makes a state durable. It writes a temporary file, syncs it,
// reads it back, renames it and syncs the directory. Only then may the journal or segment data that
// the state replaces be removed.
type StateWrite struct {
	Files    core.FS
	TempPath string     // the temporary name, from StateTempPath
	Segment  FileHeader // of the segment that contains the state's point
	State    State      // Owner and Epochs are copies

	Err error // the outcome

	Buf []byte // reusable buffer for the file and its read-back copy
}

// StateTempPath returns the temporary name of a segment's state file: the segment's path without
// its extension, plus a suffix that marks the file as incomplete.
func StateTempPath(stem string) string { return stem + StateExtension + TempSuffix }

// Path is the file that the job writes.
func (w *StateWrite) Path() string { return strings.TrimSuffix(w.TempPath, TempSuffix) }

// Run writes the file. The old file stays intact until the new one is verified.
func (w *StateWrite) Run() {
	size := stateFileBytes(&w.State)
	w.Buf = AppendStateFile(slices.Grow(w.Buf[:0], 2*size), &w.Segment, &w.State)
	b, room := w.Buf, w.Buf[size:2*size]
	name, fresh := w.Path(), w.TempPath
	// Verify the file under its temporary name, before it replaces anything.
	if w.Err = writeVerified(w.Files, fresh, b, room); w.Err != nil {
		w.Err = errors.Join(w.Err, RemoveIfExists(w.Files, fresh))
		return
	}
	w.Err = RenameDurably(w.Files, fresh, name)
}

// stateFileBytes returns the size of a state's file.
func stateFileBytes(s *State) int {
	n := FileHeaderBytes + StateHeadBytes + 4 + len(s.Epochs.Starts)*EpochStartBytes + 4 + len(s.Owner) + 4
	switch {
	case s.KnownTrim != 0:
		n += 16
	case s.Expired != 0:
		n += 8
	}
	return n
}

// writeVerified writes b to a file and syncs it, then reads the file back and compares it with b.
// It reads into the room buffer, which must be as long as b.
func writeVerified(files core.FS, name string, b, room []byte) error {
	if err := WriteFile(files, name, b, true); err != nil {
		return err
	}
	got, err := readInto(files, name, room, int64(len(room)))
	if err != nil {
		return fmt.Errorf("state file: cannot read back %s: %w", name, err)
	}
	if string(got) != string(b) {
		return fmt.Errorf("%w: %s", ErrStateReadBack, name)
	}
	return nil
}

// StateCandidate is a state file found in a partition's directory.
type StateCandidate struct {
	Name  string
	State *State // nil when Err is set
	Err   error
}

// ListStates reads the state files in a partition's directory. It returns the valid ones by
// descending index, followed by the invalid ones with their errors. want identifies the partition;
// its Segment is not compared.
func ListStates(files core.FS, dir string, want *FileHeader) ([]StateCandidate, error) {
	entries, err := files.List(dir)
	if err != nil {
		return nil, err
	}
	var found []StateCandidate
	for _, entry := range entries {
		base, number, extension, ok := ParseSegmentName(entry.Name)
		if !ok || extension != StateExtension || entry.IsDir {
			continue
		}
		c := StateCandidate{Name: entry.Name}
		owner := *want
		owner.Segment = number
		c.State, c.Err = LoadState(files, path.Join(dir, entry.Name), &owner, base)
		found = append(found, c)
	}
	sort.SliceStable(found, func(i, j int) bool {
		a, b := found[i].State, found[j].State
		switch {
		case a == nil || b == nil:
			return a != nil
		case a.Index != b.Index:
			return a.Index > b.Index
		}
		return a.Generation > b.Generation
	})
	return found, nil
}

// LoadState reads one state file and checks that it belongs to the expected segment.
func LoadState(files core.FS, name string, want *FileHeader, base core.Offset) (*State, error) {
	b, err := ReadFile(files, name, StateFileBytesMax)
	if err != nil {
		return nil, err
	}
	h, s, err := ParseStateFile(b)
	if err != nil {
		return nil, err
	}
	if err := CheckOwner(&h, want); err != nil {
		return nil, err
	}
	if h.BaseOffset != base {
		return nil, fmt.Errorf("%w: the file's header has base offset %d, but its name indicates %d", ErrFileForeign,
			h.BaseOffset, base)
	}
	return s, nil
}

// LatestValidState returns the newest valid state that the usable callback accepts. The callback
// must check that the state's segment is present and that no later generation discarded its frames.
// Corrupt files are skipped and returned in bad. A nil state without an error means that no state
// was ever written. ErrStateUnusable means that files exist but none is usable.
func LatestValidState(files core.FS, dir string, want *FileHeader,
	usable func(*State) bool) (state *State, bad []StateCandidate, err error) {
	found, err := ListStates(files, dir, want)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range found {
		switch {
		case c.Err != nil:
			bad = append(bad, c)
		case state == nil && usable(c.State):
			state = c.State
		}
	}
	if state == nil && len(found) > 0 {
		return nil, bad, fmt.Errorf("%w among the %d found in %s", ErrStateUnusable, len(found), dir)
	}
	return state, bad, nil
}

// IsUnfinished reports whether name is a temporary file that was never renamed into place. Recovery
// removes such files.
func IsUnfinished(name string) bool { return strings.HasSuffix(name, TempSuffix) }
