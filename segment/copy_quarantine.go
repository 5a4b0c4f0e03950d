package segment

import (
	"math"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A replica that ends before its leader's local log begins can't keep its records in a copy, and can't lead to upload
// them. If the bucket is known to lack some of them, the copy moves the old directory to quarantine/. So does
// a copy that lacks the records in one of the replica's bad sectors.

// quarantineMarker is the file in a copy's directory that names the old directory's destination. It needs
// core.LevelIntegrity.
const quarantineMarker = "quarantine"

const msgQuarantineLagging = "quarantining a lagging replica, because it may have the only copy of messages that are missing from the bucket"

// lastCopies returns the log's offsets that a finished copy lacks, and that may exist nowhere else. The message says
// why. The remote argument is the same as for checkCoverage.
func (c *Copy) lastCopies(remote format.OffsetRange) (_ OffsetSet, message string) {
	l := c.log
	if c.Diverged {
		return nil, ""
	}
	missing := OffsetsIn(max(l.LocalStart(), c.piece.State.LogStart), min(l.replica.appliedOffset, remote.First))
	if len(missing) > 0 && l.replica.appliedOffset < c.dataDir.Segments[0].Header.BaseOffset {
		return missing, msgQuarantineLagging
	}
	var unreadable []format.OffsetRange
	for _, g := range l.segments {
		unreadable = append(unreadable, g.unreadableOffsets()...)
	}
	return NewOffsetSet(unreadable...).Without(c.covered(remote)), msgQuarantineUnreadable
}

// markForQuarantine writes the marker, and then continues the installation.
func (c *Copy) markForQuarantine(offsets OffsetSet, message string) {
	s, l, files := c.store, c.log, c.dataDir.Files
	to := s.newQuarantineDir(l)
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
			s.reportQuarantine(l, message, offsets, to)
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
