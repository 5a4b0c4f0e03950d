package format

import (
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// QuarantinedFramesDir holds the data of partitions that could not be opened.
const QuarantinedFramesDir = "held"

// QuarantinedFramesPath returns the path of one of a partition's quarantined files.
func QuarantinedFramesPath(id core.PartitionID, number uint64) string {
	return path.Join(QuarantinedFramesDir, fmt.Sprintf("partition-%d-%d%s", id, number, QuarantinedExtension))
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
