package format

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// GroupHeaderBytes is the size of a journal group's header.
	GroupHeaderBytes = 64

	GroupMagic   uint32 = 0x504d5147 // "PMQG"
	groupVersion uint8  = 1
)

var (
	// ErrGroupMagic reports bytes that are not a group.
	ErrGroupMagic = errors.New("journal write: wrong magic number")
	// ErrGroupHeader reports a group header whose checksum does not match.
	ErrGroupHeader = errors.New("journal write: header checksum mismatch")
	// ErrGroupBody reports a group whose body is cut short or does not match its checksum.
	ErrGroupBody = errors.New("journal write: body checksum mismatch")
	// ErrGroupUnknown reports a group of a version that this build does not know.
	ErrGroupUnknown = errors.New("journal write: unknown version")
)

// GroupFlags mark special journal groups.
type GroupFlags uint8

const (
	// GroupRestart marks the first group written after startup. Its Synced field is the sequence
	// number of the last group that recovery accepted. Its own sequence number may be any higher
	// value. Recovery discarded the groups between those two numbers, and they must never be
	// replayed.
	GroupRestart GroupFlags = 1 << iota
	// GroupClean marks the last group of a clean shutdown. All earlier groups are synced.
	GroupClean
)

// GroupHeader is the header of a journal group.
//
//	0 magic u32 | 4 version u8 | 5 flags u8 | 6 shard u16 | 8 layout u32 | 12 file generation u32 |
//	16 sequence u64 | 24 synced sequence u64 | 32 body bytes u32 | 36 body crc u32 | 40 salt u64 |
//	48 zero 12 | 60 header crc u32
type GroupHeader struct {
	Flags          GroupFlags
	Shard          core.ShardID
	Layout         uint32
	FileGeneration uint32 // rises with every recycling of the file
	Sequence       uint64 // rises by one per group of the shard; never reused
	Synced         uint64 // the highest sequence known durable when this group was issued
	Bytes          uint32 // of the body: whole frames, without the padding to 4 KiB
	BodyCRC        uint32
	Salt           uint64 // copied from the file header
}

// Put encodes the header into the first 64 bytes of b.
func (h *GroupHeader) Put(b []byte) {
	b = b[:GroupHeaderBytes]
	clear(b)
	binary.BigEndian.PutUint32(b[0:], GroupMagic)
	b[4] = groupVersion
	b[5] = uint8(h.Flags)
	binary.BigEndian.PutUint16(b[6:], uint16(h.Shard))
	binary.BigEndian.PutUint32(b[8:], h.Layout)
	binary.BigEndian.PutUint32(b[12:], h.FileGeneration)
	binary.BigEndian.PutUint64(b[16:], h.Sequence)
	binary.BigEndian.PutUint64(b[24:], h.Synced)
	binary.BigEndian.PutUint32(b[32:], h.Bytes)
	binary.BigEndian.PutUint32(b[36:], h.BodyCRC)
	binary.BigEndian.PutUint64(b[40:], h.Salt)
	binary.BigEndian.PutUint32(b[60:], crc32.Checksum(b[:60], Castagnoli))
}

// ParseGroupHeader decodes and verifies a group's header; the body is not looked at.
func ParseGroupHeader(b []byte) (GroupHeader, error) {
	var h GroupHeader
	if len(b) < GroupHeaderBytes || binary.BigEndian.Uint32(b) != GroupMagic {
		return h, ErrGroupMagic
	}
	if binary.BigEndian.Uint32(b[60:]) != crc32.Checksum(b[:60], Castagnoli) {
		return h, ErrGroupHeader
	}
	h = GroupHeader{
		Flags:          GroupFlags(b[5]),
		Shard:          core.ShardID(binary.BigEndian.Uint16(b[6:])),
		Layout:         binary.BigEndian.Uint32(b[8:]),
		FileGeneration: binary.BigEndian.Uint32(b[12:]),
		Sequence:       binary.BigEndian.Uint64(b[16:]),
		Synced:         binary.BigEndian.Uint64(b[24:]),
		Bytes:          binary.BigEndian.Uint32(b[32:]),
		BodyCRC:        binary.BigEndian.Uint32(b[36:]),
		Salt:           binary.BigEndian.Uint64(b[40:]),
	}
	if b[4] != groupVersion || h.Flags&^(GroupRestart|GroupClean) != 0 || !AllZero(b[48:60]) {
		return h, ErrGroupUnknown
	}
	return h, nil
}

// ParseGroup decodes the group at the start of b and verifies its body, which is
// returned as a view into b.
func ParseGroup(b []byte) (GroupHeader, []byte, error) {
	h, err := ParseGroupHeader(b)
	if err != nil {
		return h, nil, err
	}
	if uint64(len(b)) < GroupHeaderBytes+uint64(h.Bytes) {
		return h, nil, ErrGroupBody
	}
	body := b[GroupHeaderBytes : GroupHeaderBytes+int(h.Bytes)]
	if crc32.Checksum(body, Castagnoli) != h.BodyCRC {
		return h, nil, ErrGroupBody
	}
	return h, body, nil
}

// EachFrame calls the given function for every frame in a group's body, in order, and passes the
// frame's position in the body.
//
// A frame unknown to this build is passed with ErrFrameUnknown and no payload. It stops the
// recovery of its own partition only. A frame with a corrupt payload is passed with ErrFramePayload
// and no payload. A valid group can contain such a frame, because changing the shard count copies
// frames into new groups even if they are corrupt.
func EachFrame(body []byte, each func(position int, h *FrameHeader, payload []byte,
	err error) error) error {
	for position := 0; position < len(body); {
		h, payload, err := ParseFrame(body[position:])
		if err != nil && !errors.Is(err, ErrFrameUnknown) && !errors.Is(err, ErrFramePayload) {
			return fmt.Errorf("entry at byte %d of a journal write: %w", position, err)
		}
		if int64(position)+FrameHeaderBytes+int64(h.Bytes) > int64(len(body)) {
			return fmt.Errorf("entry at byte %d of a journal write: %w", position, ErrFrameShort)
		}
		if e := each(position, &h, payload, err); e != nil {
			return e
		}
		position += FrameHeaderBytes + int(h.Bytes)
	}
	return nil
}

// NewestGroup returns the salt and file generation of the group with the highest sequence in a
// file. Groups from earlier uses of the file have lower sequences.
// It searches around unreadable blocks, and returns the first read error along with its result. The newest
// group may then be among those blocks.
func NewestGroup(w *ScanWindow, layout uint32, shard core.ShardID) (salt uint64, generation uint32,
	found bool, readErr error) {
	var sequence uint64
	for at := int64(FileHeaderBytes); at < w.Size && (readErr == nil || !w.Exhausted()); at += core.DiskAlignment {
		b, err := w.View(at, GroupHeaderBytes)
		if err != nil {
			readErr = cmp.Or(readErr, err)
			continue
		}
		h, err := ParseGroupHeader(b)
		if err == nil && h.Layout == layout && h.Shard == shard && h.Sequence > sequence {
			salt, generation, sequence = h.Salt, h.FileGeneration, h.Sequence
		}
	}
	return salt, generation, sequence > 0, readErr
}
