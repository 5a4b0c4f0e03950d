package transfer

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Piece is a part of a copy. Its encoding on a link is big-endian:
//
//	flags u8 | first index u64 | first offset i64 | frame bytes u32 | frames | bounds | state | crc u32
//	bounds, with their flag: applied i64 | dropped i64
//	state, with its flag: index u64 | next offset i64 | log start i64 | known trim | epoch table | owner's part
//	known trim, with its flag, which needs core.LevelProgress: i64
type Piece struct {
	// First is where the source's log begins, or has index 0 if it is not set. If it is set, the
	// receiver discards all earlier pieces.
	First Point
	// Compacted is set if the entries come from a compacted segment. They may then lack records,
	// and one entry may represent several indexes.
	Compacted bool
	// Bounds are those of that compacted segment.
	Bounds format.CompactionBounds
	// AfterLoss is set if the source has lost entries before Frames, which may have included a
	// transaction marker. The indexes of a compacted piece do not show that. It needs
	// core.LevelTransactions.
	AfterLoss bool
	// Frames are contiguous. Corruption at the source appears as a gap before the first frame.
	Frames []byte
	// Next is the index after Frames. It is not encoded, so only the source knows it.
	Next core.Index
	// State is the log's derived state after Frames. It is nil unless the copy can end there.
	State *format.State
	// StateLost is set if State is incomplete, and another replica may be able to repair it. It needs
	// core.LevelJobs.
	StateLost bool
	// KeepPausing is set if the copy will end at a fixed index, and the source doesn't need the receiver's
	// acks to commit. It needs core.LevelJobs.
	KeepPausing bool
}

// Point is where an entry begins.
type Point struct {
	Index  core.Index
	Offset core.Offset
}

// follows reports whether a frame is the one at p, or a compacted frame that covers it.
func (p Point) follows(h *format.FrameHeader, compacted bool) bool {
	return h.BaseOffset <= p.Offset && (compacted || h.Index == p.Index)
}

const (
	pieceCompacted = 1 << iota
	pieceState
	pieceAfterLoss
	pieceStateLost
	pieceBounds
	pieceKeepPausing
	pieceKnownTrim
	pieceFlagsEnd

	pieceHeadBytes = 1 + 8 + 8 + 4
	boundsBytes    = 2 * 8
	stateHeadBytes = 3 * 8
)

// ErrPiece reports a malformed piece.
var ErrPiece = errors.New("invalid part of a replica copy")

// Append appends the piece's encoding.
func (p *Piece) Append(b []byte) []byte {
	start, flags := len(b), byte(0)
	if p.Compacted {
		flags |= pieceCompacted
	}
	if p.AfterLoss {
		flags |= pieceAfterLoss
	}
	if p.StateLost {
		flags |= pieceStateLost
	}
	if p.KeepPausing {
		flags |= pieceKeepPausing
	}
	if p.Bounds.Applied != 0 {
		flags |= pieceBounds
	}
	if p.State != nil {
		flags |= pieceState
		if p.State.KnownTrim != 0 {
			flags |= pieceKnownTrim
		}
	}
	b = binary.BigEndian.AppendUint64(append(b, flags), uint64(p.First.Index))
	b = binary.BigEndian.AppendUint64(b, uint64(p.First.Offset))
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(p.Frames))), p.Frames...)
	if flags&pieceBounds != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(p.Bounds.Applied))
		b = binary.BigEndian.AppendUint64(b, uint64(p.Bounds.Dropped))
	}
	if s := p.State; s != nil {
		b = binary.BigEndian.AppendUint64(b, uint64(s.Index))
		b = binary.BigEndian.AppendUint64(b, uint64(s.NextOffset))
		b = binary.BigEndian.AppendUint64(b, uint64(s.LogStart))
		if s.KnownTrim != 0 {
			b = binary.BigEndian.AppendUint64(b, uint64(s.KnownTrim))
		}
		b = append(format.AppendEpochTable(b, &s.Epochs), s.Owner...)
	}
	return binary.BigEndian.AppendUint32(b, proto.CRC(b[start:]))
}

// ParsePiece decodes a piece, which keeps views into b. Its frames are verified when written.
func ParsePiece(b []byte) (*Piece, error) {
	end := len(b) - 4
	if end < pieceHeadBytes || binary.BigEndian.Uint32(b[end:]) != proto.CRC(b[:end]) {
		return nil, fmt.Errorf("%w: the checksum is missing or wrong (%d bytes received)", ErrPiece, len(b))
	}
	flags, n, rest := b[0], int64(binary.BigEndian.Uint32(b[17:])), b[pieceHeadBytes:end]
	stateAt := n
	if flags&pieceBounds != 0 {
		stateAt += boundsBytes
	}
	if flags >= pieceFlagsEnd || stateAt > int64(len(rest)) ||
		flags&pieceState == 0 && (stateAt != int64(len(rest)) || flags&pieceKnownTrim != 0) {
		return nil, fmt.Errorf("%w: invalid flags (%#x) or length (it declares %d bytes of log entries, and %d bytes were received)", ErrPiece, flags, n,
			len(b))
	}
	p := &Piece{Compacted: flags&pieceCompacted != 0, Frames: rest[:n], First: Point{
		core.Index(binary.BigEndian.Uint64(b[1:])), core.Offset(binary.BigEndian.Uint64(b[9:]))}}
	p.AfterLoss, p.StateLost = flags&pieceAfterLoss != 0, flags&pieceStateLost != 0
	p.KeepPausing = flags&pieceKeepPausing != 0
	if flags&pieceBounds != 0 {
		p.Bounds.Applied = core.Offset(binary.BigEndian.Uint64(rest[n:]))
		p.Bounds.Dropped = core.Offset(binary.BigEndian.Uint64(rest[n+8:]))
		if p.Bounds.Applied <= 0 || p.Bounds.Dropped < 0 {
			return nil, fmt.Errorf("%w: invalid compaction bounds %+v", ErrPiece, p.Bounds)
		}
	}
	if flags&pieceState == 0 {
		return p, nil
	}
	var err error
	p.State, err = parseState(rest[stateAt:], flags&pieceKnownTrim != 0)
	return p, err
}

func parseState(b []byte, hasKnownTrim bool) (s *format.State, err error) {
	headBytes := stateHeadBytes
	if hasKnownTrim {
		headBytes += 8
	}
	if len(b) < headBytes {
		return nil, fmt.Errorf("%w: a state of %d bytes is truncated", ErrPiece, len(b))
	}
	s = &format.State{Index: core.Index(binary.BigEndian.Uint64(b)),
		NextOffset: core.Offset(binary.BigEndian.Uint64(b[8:])),
		LogStart:   core.Offset(binary.BigEndian.Uint64(b[16:]))}
	if hasKnownTrim {
		s.KnownTrim = core.Offset(binary.BigEndian.Uint64(b[stateHeadBytes:]))
		if s.KnownTrim <= 0 || s.KnownTrim > s.LogStart {
			return nil, fmt.Errorf("%w: a trim to offset %d, but the log starts at %d", ErrPiece, s.KnownTrim, s.LogStart)
		}
	}
	if s.Epochs, s.Owner, err = format.ParseEpochTable(b[headBytes:]); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPiece, err)
	}
	last, ok := s.Epochs.Last()
	if !ok || last.Index > s.Index || last.Offset > s.NextOffset || last.Term > core.TermMax ||
		s.LogStart < 0 || s.LogStart > s.NextOffset || len(s.Owner) > core.StateOwnerBytesMax {
		return nil, fmt.Errorf("%w: the state is inconsistent (%d bytes, index %d, offsets [%d, %d), last epoch %+v)",
			ErrPiece, len(s.Owner), s.Index, s.LogStart, s.NextOffset, last)
	}
	s.Term = last.Term
	return s, nil
}

// Gap returns the number of indexes missing between a point and the piece's frames.
func (p *Piece) Gap(at Point) core.Index {
	h, err := format.ParseFrameHeader(p.Frames)
	if err != nil || h.Index < at.Index || at.follows(&h, p.Compacted && !p.AfterLoss) {
		return 0
	}
	return h.Index - at.Index
}
