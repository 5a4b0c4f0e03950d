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

// HeldDir holds the data of partitions that could not be opened.
const HeldDir = "held"

// HeldPath returns the path of one of a partition's held files.
func HeldPath(id core.PartitionID, number uint64) string {
	return path.Join(HeldDir, fmt.Sprintf("partition-%d-%d%s", id, number, HeldExtension))
}

// HeldWholeBytesMax is the size of the largest file in HeldDir that the offline tools inspect. They
// read the whole file into memory.
const HeldWholeBytesMax = 1 << 30

// HeldFrames verifies a complete held file and returns its frames.
func HeldFrames(b []byte) ([]byte, error) {
	end := len(b) - HeldEndBytes
	if end < FileHeaderBytes || binary.BigEndian.Uint64(b[end:]) != uint64(end) ||
		binary.BigEndian.Uint32(b[end+8:]) != proto.CRC(b[:end]) {
		return nil, fmt.Errorf("%w: its checksum does not match", ErrHeld)
	}
	return b[FileHeaderBytes:end], nil
}

// ErrHeld reports a corrupt file in held/.
var ErrHeld = errors.New("the partition's saved journal data is corrupt")

// ParseHeldName parses a file name produced by HeldPath.
func ParseHeldName(name string) (id core.PartitionID, number uint64, ok bool) {
	stem, found := strings.CutSuffix(name, HeldExtension)
	stem, prefixed := strings.CutPrefix(stem, "partition-")
	first, second, both := strings.Cut(stem, "-")
	if !found || !prefixed || !both {
		return 0, 0, false
	}
	n, err := strconv.ParseUint(first, 10, 64)
	number, e := strconv.ParseUint(second, 10, 64)
	return core.PartitionID(n), number, err == nil && e == nil &&
		HeldPath(core.PartitionID(n), number) == path.Join(HeldDir, name)
}

const (
	HeldExtension = ".frames"
	HeldEndBytes  = 12
)
