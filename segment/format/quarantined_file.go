package format

import (
	"errors"
	"fmt"
	"path"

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
	_, err := fmt.Sscanf(name, "partition-%d-%d", &id, &number)
	return id, number, err == nil && name == path.Base(QuarantinedFramesPath(id, number))
}

const (
	QuarantinedExtension = ".frames"
	QuarantinedEndBytes  = 12
)
