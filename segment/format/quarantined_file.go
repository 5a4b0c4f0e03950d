package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// QuarantinedFramesDir holds the data of partitions that could not be opened.
const QuarantinedFramesDir = "held"

// QuarantinedFramesPath returns the path of one of a partition's quarantined files.
func QuarantinedFramesPath(id core.PartitionID, number uint64) string {
	return path.Join(QuarantinedFramesDir, fmt.Sprintf("partition-%d-%d%s", id, number, QuarantinedExtension))
}

// QuarantinedWholeBytesMax is the size of the largest file in QuarantinedFramesDir that the offline
// tools inspect. They read the whole file into memory.
const QuarantinedWholeBytesMax = 1 << 30

// QuarantinedFrames verifies a complete quarantined file and returns its frames.
func QuarantinedFrames(b []byte) ([]byte, error) {
	end := len(b) - QuarantinedEndBytes
	if end < FileHeaderBytes || binary.BigEndian.Uint64(b[end:]) != uint64(end) ||
		binary.BigEndian.Uint32(b[end+8:]) != proto.CRC(b[:end]) {
		return nil, fmt.Errorf("%w: its checksum does not match", ErrQuarantinedFile)
	}
	return b[FileHeaderBytes:end], nil
}

// ErrQuarantinedFile reports a corrupt file in held/.
var ErrQuarantinedFile = errors.New("the partition's saved journal data is corrupt")

// ParseQuarantinedName parses a file name produced by QuarantinedFramesPath.
func ParseQuarantinedName(name string) (id core.PartitionID, number uint64, ok bool) {
	stem, found := strings.CutSuffix(name, QuarantinedExtension)
	stem, prefixed := strings.CutPrefix(stem, "partition-")
	first, second, both := strings.Cut(stem, "-")
	if !found || !prefixed || !both {
		return 0, 0, false
	}
	n, err := strconv.ParseUint(first, 10, 64)
	number, e := strconv.ParseUint(second, 10, 64)
	return core.PartitionID(n), number, err == nil && e == nil &&
		QuarantinedFramesPath(core.PartitionID(n), number) == path.Join(QuarantinedFramesDir, name)
}

const (
	QuarantinedExtension = ".frames"
	QuarantinedEndBytes  = 12
)
