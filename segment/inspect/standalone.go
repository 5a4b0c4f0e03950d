package inspect

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// nodeOriginName is a file that only a cluster node writes. It may be missing after a failed write.
const nodeOriginName = "NODE_ORIGIN"

// IsStandalone reports whether a stopped broker has no sign of a cluster, neither in its data directory nor in the
// journal entries of a partition. It returns false if it can't read them.
func IsStandalone(files, journalFiles core.FS, id core.PartitionID) bool {
	if clustered, err := format.FileExists(files, nodeOriginName); clustered || err != nil {
		return false
	}
	e := &exporter{files: files, id: id}
	return e.readJournal(journalFiles) == nil && e.journal.Checkpoint.Flags&format.CheckpointReplicated == 0
}
