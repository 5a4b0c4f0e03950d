package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// A replica whose files are too corrupt to open starts over without them, once a leader is known to
// have all committed entries (ADR 14). It must be suspect from the moment that the files are gone.
// The journal can't show that, because it may know nothing about entries that went directly to a
// segment. An empty marker file therefore exists from before the move until a checkpoint has the
// suspect flag:
//
//	quarantine/partition-<id>.suspect

const suspectMarkerFormat = "partition-%d.suspect"

// corruptFileErrors are the reasons for a failure to open a log that a copy can repair.
var corruptFileErrors = []error{format.ErrFileHeader, format.ErrFileForeign, format.ErrFrameForeign,
	format.ErrUnreadable, syscall.EIO, ErrStateMissing, ErrFramesInconsistent}

func suspectMarkerPath(id core.PartitionID) string {
	return path.Join(datadir.QuarantineDir, fmt.Sprintf(suspectMarkerFormat, id))
}

// CorruptReplica is a replicated log that could not be opened, and that a copy may replace.
type CorruptReplica struct {
	// Promised is the newest epoch that the replica has promised.
	Promised core.Term

	id LogIdentity
}

// corruptReplica returns nil if a log that failed to open must be left to the operator. A replica that
// was set aside may have the only copy of some messages, and only its journal data can rule that out.
func (s *Store) corruptReplica(q *LogRequest, found *replay.Partition) *CorruptReplica {
	if !q.Options.Replicated || found.Checkpoint.Flags&format.CheckpointSetAside != 0 ||
		!slices.ContainsFunc(corruptFileErrors, func(err error) bool { return errors.Is(q.Err, err) }) ||
		slices.ContainsFunc(s.replay.quarantined[q.Identity.Partition], func(f *quarantinedFile) bool { return !f.read }) {
		return nil
	}
	return &CorruptReplica{Promised: found.Checkpoint.Term, id: q.Identity}
}

// QuarantineReplica moves a corrupt replica's files into quarantine, and then calls done with their new
// directory. After an error it may be called again, and otherwise CreateReplacement must follow. The
// caller must know that another replica has all committed entries, and that the node's metadata has
// the promised epoch or a later one.
func (s *Store) QuarantineReplica(c *CorruptReplica, done func(to string, err error)) {
	if s.journal.pinned { // the replica's journal data could still be saved after its files have moved
		done("", core.ErrDiskFull)
		return
	}
	to, sequence := "", s.journal.sequence
	s.jobs.submit(&funcJob{
		run: func() (err error) {
			to, err = s.quarantineReplica(c.id, sequence)
			return err
		},
		done: func(err error) { done(to, err) }})
}

// quarantineReplica runs on a worker.
func (s *Store) quarantineReplica(id LogIdentity, sequence uint64) (to string, err error) {
	files := s.ports.FS
	if err := files.MakeDir(id.dir()); err != nil { // an earlier attempt may have moved it
		return "", err
	}
	if err := checkRoomForReplacement(files, id.dir()); err != nil {
		return "", err
	}
	if err := markSuspect(files, id.Partition); err != nil {
		return "", err
	}
	if to, err = s.dataDir.QuarantineLog(id.dir(), id.Partition, sequence); err != nil {
		return "", err
	}
	held, err := files.List(format.QuarantinedFramesDir)
	if errors.Is(err, fs.ErrNotExist) {
		return to, nil
	}
	for _, e := range held {
		if of, _, ok := format.ParseQuarantinedName(e.Name); ok && of == id.Partition {
			err = errors.Join(err, files.Rename(path.Join(format.QuarantinedFramesDir, e.Name), path.Join(to, e.Name)))
		}
	}
	return to, errors.Join(err, files.SyncDir(to), files.SyncDir(format.QuarantinedFramesDir))
}

// checkRoomForReplacement returns an error if a copy next to the quarantined files would fill the disk.
func checkRoomForReplacement(files core.FS, dir string) error {
	entries, err := files.List(dir)
	if err != nil {
		return err
	}
	var need int64
	for _, e := range entries {
		need += e.Size + e.Size/4
	}
	_, free, err := files.Space()
	if err == nil && free < need {
		err = fmt.Errorf("its copy needs %d bytes of free disk space, but only %d are free", need, free)
	}
	return err
}

// CreateReplacement creates an empty, suspect log in place of one that QuarantineReplica has moved.
func (s *Store) CreateReplacement(c *CorruptReplica, o LogOptions, owner LogOwner) *Log {
	s.forgetFailure(c.id)
	s.stats.Corruptions++
	l := s.CreateLog(c.id, o, owner)
	s.applySuspectMarker(l)
	return l
}

// markSuspect durably creates a replica's marker.
func markSuspect(files core.FS, id core.PartitionID) error {
	if err := files.MakeDir(datadir.QuarantineDir); err != nil {
		return err
	}
	f, err := files.Create(suspectMarkerPath(id))
	if errors.Is(err, fs.ErrExist) {
		f, err = files.Open(suspectMarkerPath(id))
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), files.SyncDir(datadir.QuarantineDir), files.SyncDir("."))
}

// listSuspectMarkers finds the markers that earlier processes have left. It is called once, before
// the first log is opened.
func (s *Store) listSuspectMarkers() error {
	s.replay.marked = make(map[core.PartitionID]bool)
	entries, err := s.ports.FS.List(datadir.QuarantineDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot list the quarantined data: %w", err)
	}
	for _, e := range entries {
		var id core.PartitionID
		if _, err := fmt.Sscanf(e.Name, suspectMarkerFormat, &id); err == nil {
			s.replay.marked[id] = true
		}
	}
	return nil
}

// applySuspectMarker makes a marked replica suspect. It removes the marker once the journal has the
// suspect flag.
func (s *Store) applySuspectMarker(l *Log) {
	l.replica.suspect = true
	s.logs.checkpointFirst(l, func() { s.removals.removeFiles(datadir.QuarantineDir, suspectMarkerPath(l.id.Partition)) })
}
