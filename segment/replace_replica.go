package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A replica whose files are too corrupt to open starts over without them, and copies the log from
// its leader (ADR 101). It must be suspect from the moment that the files are gone. The journal
// can't show that, because it may know nothing about entries that went directly to a segment. An
// empty marker file therefore exists from before the move until a checkpoint has the suspect flag:
//
//	quarantine/partition-<id>.suspect

const suspectMarkerFormat = "partition-%d.suspect"

func suspectMarkerPath(id core.PartitionID) string {
	return path.Join(datadir.QuarantineDir, fmt.Sprintf(suspectMarkerFormat, id))
}

// ReplaceReplica is for a replicated log that OpenLogs has rejected. If a segment's header is beyond
// repair, it moves the log's files into quarantine and opens the log without them, as a suspect replica
// that keeps its promise. It updates q. The caller must know that other replicas have the log's entries.
//
// Other errors are left to the operator, because one mistake can cause them on every node while the
// segments stay intact. Replacing all replicas would restart the partition empty.
//
// A replica that was set aside is left alone, because it may have the only copy of some messages.
func (s *Store) ReplaceReplica(q *LogRequest) {
	id := q.Identity.Partition
	if !errors.Is(q.Err, format.ErrFileHeader) ||
		s.replay.Partitions[id].Checkpoint.Flags&format.CheckpointSetAside != 0 {
		return
	}
	to, err := "", s.markSuspect(id)
	if err == nil {
		to, err = s.dataDir.QuarantineLog(q.Identity.dir(), id, s.journal.sequence)
	}
	if err != nil {
		q.Err = fmt.Errorf("%w; its files cannot be quarantined: %w", q.Err, err)
		return
	}
	s.stats.Corruptions++
	s.log.Error("quarantined a replica that cannot be opened; it will be copied from its leader",
		"log", q.Identity.String(), "to", to, "error", q.Err)
	q.Log, q.Err = s.openAgain(q.Identity, q.Options, q.Owner)
}

// markSuspect durably creates a replica's marker.
func (s *Store) markSuspect(id core.PartitionID) error {
	files := s.ports.FS
	if !s.replay.marked[id] {
		if err := files.MakeDir(datadir.QuarantineDir); err != nil {
			return err
		}
		f, err := files.Create(suspectMarkerPath(id))
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
		s.replay.marked[id] = true
	}
	return errors.Join(files.SyncDir(datadir.QuarantineDir), files.SyncDir("."))
}

// listSuspectMarkers finds the markers that earlier startups have left. It is called once, before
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
	if !s.replay.marked[l.id.Partition] {
		return
	}
	l.replica.suspect = true
	remove := &removeFilesJob{environment: s.environment, dir: datadir.QuarantineDir,
		names: []string{suspectMarkerPath(l.id.Partition)}}
	s.logs.checkpointFirst(l, func() { s.jobs.submit(remove) })
}
