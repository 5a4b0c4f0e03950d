package inspect

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// quarantinedWholeBytesMax is the size of the largest file in format.QuarantinedFramesDir that the offline
// tools inspect. They read the whole file into memory.
const quarantinedWholeBytesMax = 1 << 30

// quarantinedFrames verifies a complete quarantined file and returns its frames.
func quarantinedFrames(b []byte) ([]byte, error) {
	end := len(b) - format.QuarantinedEndBytes
	if end < format.FileHeaderBytes || binary.BigEndian.Uint64(b[end:]) != uint64(end) ||
		binary.BigEndian.Uint32(b[end+8:]) != proto.CRC(b[:end]) {
		return nil, fmt.Errorf("%w: its checksum does not match", format.ErrQuarantinedFile)
	}
	return b[format.FileHeaderBytes:end], nil
}
