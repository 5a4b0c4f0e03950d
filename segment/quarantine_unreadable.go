package segment

import (
	"fmt"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A copy or an upload skips a confirmed bad sector, but the disk may read that sector again later. A segment that has
// one therefore goes to quarantine/ when its replica leaves the node, or when it is offloaded.

const msgQuarantineUnreadable = "quarantining a segment instead of deleting it, because it may have the only copy of messages that could not be read"

// unreadableOffsets returns the offsets after the log start that are in a segment's bad sectors.
func (g *segment) unreadableOffsets() OffsetSet {
	var ranges []format.OffsetRange
	for _, h := range g.badSectors.Holes() {
		ranges = append(ranges, format.OffsetRange{First: max(h.OffsetFirst, g.log.start), Next: h.OffsetNext})
	}
	return NewOffsetSet(ranges...)
}

// noteSkipped remembers that a copy or an upload may have skipped a segment's bad sectors. The segment forgets a bad
// sector when it recovers or the broker restarts, but that doesn't fill the gap in the replacement.
func (s *Store) noteSkipped(g *segment, skippable format.BadSectors) {
	if len(skippable.Holes()) > 0 {
		s.keepSegment(g)
	}
}

// mayHaveSkippedRecords reports whether a replacement may lack records that the segment has. The ranges from before a
// restart count until a scrub has checked them, because their causes are unknown.
func (g *segment) mayHaveSkippedRecords() bool {
	unchecked := slices.ContainsFunc(g.log.scrub.remembered, func(d CorruptRange) bool {
		return d.Start < g.next && d.Next > g.header.BaseOffset
	})
	return g.keep || g.next > g.log.start && (unchecked || len(g.unreadableOffsets()) > 0)
}

// newQuarantineDir returns an unused path for some of a log's files.
func (s *environment) newQuarantineDir(l *Log) string {
	return path.Join(datadir.QuarantineDir, fmt.Sprintf("partition-%d-%d", l.id.Partition, s.wall))
}

// KeepUnreadable makes the DropLog that follows quarantine the segments that have had bad sectors. It is for a
// replica whose partition still exists.
func (s *Store) KeepUnreadable(l *Log) {
	s.keepUnreadable(l, l.segments)
	if slices.ContainsFunc(l.segments, func(g *segment) bool { return g.quarantineDir != "" }) {
		s.scrubber.saved.leaving = append(s.scrubber.saved.leaving, l)
	}
}

// keepUnreadable marks the segments that must be quarantined when they are removed.
func (s *environment) keepUnreadable(l *Log, segments []*segment) {
	for _, g := range segments {
		if !g.mayHaveSkippedRecords() {
			continue
		}
		g.quarantineDir = s.newQuarantineDir(l)
		s.reportQuarantine(l, msgQuarantineUnreadable, OffsetsIn(g.header.BaseOffset, g.next), g.quarantineDir)
	}
}

// finishDrop removes the directory of a replica whose drop a crash has interrupted. It is no longer known which
// segments had bad sectors, so it quarantines them all if the replica had any corrupt range.
func (s *Store) finishDrop(id LogIdentity) error {
	entries, err := s.ports.FS.List(id.dir())
	if format.IgnoreMissing(err) != nil {
		return err
	}
	if len(entries) == 0 || !s.dataDir.MayListCorruption(id.Partition) {
		return removeDir(s.ports.FS, id.dir())
	}
	to, err := s.dataDir.QuarantineLog(id.dir(), id.Partition, uint64(s.ports.Clock.Now()))
	if err == nil {
		s.log.Error(msgQuarantineUnreadable, "log", id.String(), "offsets", "unknown", "to", to)
	}
	return err
}

func (s *environment) reportQuarantine(l *Log, message string, offsets OffsetSet, to string) {
	s.stats.Quarantined++
	s.log.Error(message, append(l.logAttrs(), "offsets", offsets.String(), "to", to)...)
}

// quarantinedSegment is a segment's file and the directory that it goes to. Without a directory, nothing moves.
type quarantinedSegment struct{ file, to string }

func (g *segment) quarantined() quarantinedSegment {
	return quarantinedSegment{g.path, g.quarantineDir}
}

// move durably moves the file. It may be repeated after an error.
func (q quarantinedSegment) move(files core.FS) error {
	if q.to == "" {
		return nil
	}
	return runSteps(
		func() error { return files.MakeDir(q.to) },
		func() error { return format.SyncDirs(files, datadir.QuarantineDir, ".") },
		func() error { return format.IgnoreMissing(files.Rename(q.file, path.Join(q.to, path.Base(q.file)))) },
		func() error { return files.SyncDir(q.to) },
	)
}
