package segment

import (
	"fmt"
	"math"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A replica that ends before its leader's local log begins can't keep its records in a copy, and can't lead to upload
// them. If the bucket is known to lack some of them, the copy moves the old directory to quarantine/.

// quarantineMarker is the file in a copy's directory that names the old directory's destination. It needs
// core.LevelIntegrity.
const quarantineMarker = "quarantine"

// lastCopies returns the log's offsets that a finished copy lacks, and that the bucket may lack too. The remote
// argument is the same as for checkCoverage.
func (c *Copy) lastCopies(remote format.OffsetRange) OffsetSet {
	l := c.log
	if c.Diverged || l.replica.appliedOffset >= c.dataDir.Segments[0].Header.BaseOffset {
		return nil
	}
	return OffsetsIn(max(l.LocalStart(), c.piece.State.LogStart), min(l.replica.appliedOffset, remote.First))
}

// markForQuarantine writes the marker, and then continues the installation.
func (c *Copy) markForQuarantine(offsets OffsetSet) {
	s, l, files := c.store, c.log, c.dataDir.Files
	to := path.Join(datadir.QuarantineDir, fmt.Sprintf("partition-%d-before-%d", l.id.Partition, l.replica.appliedOffset))
	s.jobs.submit(&funcJob{
		run: func() error {
			return runSteps(
				func() error {
					return format.WriteFile(files, path.Join(c.dataDir.Dir, quarantineMarker), []byte(to), true)
				},
				func() error { return files.SyncDir(c.dataDir.Dir) })
		},
		done: func(err error) {
			if err != nil {
				s.log.Warn("cannot write data copied from another replica; will retry", append(l.logAttrs(), "error", err)...)
				c.fail(err)
				return
			}
			s.log.Error("quarantining a lagging replica, because it may have the only copy of messages that are missing from the bucket",
				append(l.logAttrs(), "partition_id", l.id.Partition, "offsets", offsets.String(), "to", to)...)
			c.quarantines = true
			s.installing = append(s.installing, c)
		}})
}

// quarantineIfMarked durably moves a log's directory to the place that its copy's marker names. It may be repeated
// after an error or a crash.
func quarantineIfMarked(files core.FS, dir, copied string) error {
	marker := path.Join(copied, quarantineMarker)
	to, err := format.ReadFile(files, marker, math.MaxInt32)
	if err != nil {
		return format.IgnoreMissing(err)
	}
	return runSteps(
		func() error { return format.MakeTopDir(files, datadir.QuarantineDir) },
		func() error { return format.IgnoreMissing(files.Rename(dir, string(to))) },
		func() error { return format.SyncDirs(files, datadir.QuarantineDir, path.Dir(dir)) },
		func() error { return files.Remove(marker) },
		func() error { return files.SyncDir(copied) },
	)
}
