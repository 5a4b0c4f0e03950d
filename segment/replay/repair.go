package replay

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A flipped bit in a journal header would lose everything that the header describes, so recovery
// tries to repair it. It tries every one-byte change until the header matches its stored checksum.
// One garbage block in 2^18 could pass as a header this way, but it then fails the checksum of the
// body. A header that can't be repaired counts as corruption. Trying two bytes would give a wrong
// result for about one in 50 headers that have more corrupt bytes.

// repairTriesMax limits repair attempts per file. Each attempt computes 16,000 checksums.
const repairTriesMax = 64

// repairHeader repairs a 64-byte header in which one byte was changed. at is the position of its
// checksum, and sum recomputes it. If repairHeader returns false, the header is unchanged.
func repairHeader(b []byte, at int, sum func([]byte) uint32) bool {
	b = b[:format.FrameHeaderBytes]
	stored, have := binary.BigEndian.Uint32(b[at:]), sum(b)
	for shift := 0; shift < 32; shift += 8 {
		if (stored^have)&^(0xff<<shift) == 0 { // only the checksum itself is corrupt
			binary.BigEndian.PutUint32(b[at:], have)
			return true
		}
	}
	for i := range b {
		if i >= at && i < at+4 {
			continue
		}
		was := b[i]
		for change := 1; change < 256; change++ {
			if b[i] = was ^ byte(change); sum(b) == stored {
				return true
			}
		}
		b[i] = was
	}
	return false
}

func groupHeaderCRC(b []byte) uint32 { return proto.CRC(b[:format.GroupHeaderBytes-4]) }

// repairable reports whether b may be the corrupt header of a group (one journal write) in this
// file. With only one corrupt byte, such a header still has its magic number or the file's salt.
func repairable(b []byte, file *format.FileHeader) bool {
	return len(b) >= format.GroupHeaderBytes &&
		(binary.BigEndian.Uint32(b) == format.GroupMagic ||
			binary.BigEndian.Uint64(b[40:]) == file.Salt)
}

// repairGroup repairs the header of a group of this file. It returns false if the bytes are not
// such a header, or if more than one byte is corrupt.
func repairGroup(view func(at int64, n int) []byte, at int64, file *format.FileHeader) (format.GroupHeader,
	bool) {
	var b [format.GroupHeaderBytes]byte
	if copy(b[:], view(at, format.GroupHeaderBytes)) < format.GroupHeaderBytes ||
		!repairHeader(b[:], format.GroupHeaderBytes-4, groupHeaderCRC) {
		return format.GroupHeader{}, false
	}
	h, err := format.ParseGroupHeader(b[:])
	if err != nil || h.Salt != file.Salt || h.FileGeneration != file.FileGeneration ||
		h.Layout != file.Layout || h.Shard != file.Shard ||
		h.Bytes > core.JournalGroupBytesMax {
		return h, false
	}
	body := view(at+format.GroupHeaderBytes, int(h.Bytes))
	return h, len(body) == int(h.Bytes) && proto.CRC(body) == h.BodyCRC
}

// repairBody repairs the frame headers in a group's body in place, and reports whether the body
// then matches its checksum.
func repairBody(body []byte, want uint32) bool {
	for at := 0; at+format.FrameHeaderBytes <= len(body); {
		h, err := format.ParseFrameHeader(body[at:])
		if err != nil && err != format.ErrFrameUnknown {
			if !repairHeader(body[at:], 8, format.FrameHeaderCRC) {
				return false
			}
			if h, err = format.ParseFrameHeader(body[at:]); err != nil {
				return false
			}
		}
		at += format.FrameHeaderBytes + int(h.Bytes)
	}
	return proto.CRC(body) == want
}
