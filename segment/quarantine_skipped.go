package segment

import (
	"path"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A queue, the scheduler, a copy or an upload may give up the messages in a confirmed corrupt range. The disk may read them
// again later, so their segment goes to quarantine/ when it would be deleted. An empty file next to the segment records
// that for later startups. It needs core.LevelSafeDefaults.

// KeepSegments makes the store quarantine the segments with the offsets [first, next), instead of deleting them.
func (s *Store) KeepSegments(l *Log, first, next core.Offset) {
	for _, g := range l.segments {
		if g.header.BaseOffset < next && first < g.next {
			s.keepSegment(g)
		}
	}
}

// keepSegment marks a segment, and starts writing its file. After a failure, the next call tries again.
func (s *Store) keepSegment(g *segment) {
	g.keep = true
	if g.keepFile || g.removing || g.log.state == logDropped || g.log.swapping() || !s.hasLevel(core.LevelSafeDefaults) {
		return
	}
	files, name, dir := s.workerFS.states, g.stem()+format.KeepExtension, g.dir()
	g.keepFile = true
	g.readers++
	s.jobs.submit(&funcJob{
		run: func() error {
			return runSteps(
				func() error { return format.WriteFile(files, name, nil, true) },
				func() error { return files.SyncDir(dir) })
		},
		done: func(err error) {
			if err != nil {
				g.keepFile = false
				s.log.Error("cannot mark a corrupt segment for quarantine; copy it before the next restart", "file", g.path, "error", err)
			}
			s.removals.unpin(g)
		}})
}

// keptSegments returns the stems of a directory's segments that have such a file.
func keptSegments(dir string, entries []core.DirEntry) map[string]bool {
	kept := make(map[string]bool)
	for _, e := range entries {
		if stem, ok := strings.CutSuffix(e.Name, format.KeepExtension); ok {
			kept[path.Join(dir, stem)] = true
		}
	}
	return kept
}

// quarantineIfKept chooses the directory for a segment that is being removed, if keepSegment has marked it.
func (s *environment) quarantineIfKept(g *segment) {
	if g.keep && g.quarantineDir == "" {
		g.quarantineDir = s.newQuarantineDir(g.log)
		s.reportQuarantine(g.log, msgQuarantineUnreadable, OffsetsIn(g.header.BaseOffset, g.next), g.quarantineDir)
	}
}
