package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// An operator can discard a replica that the node won't replace by itself, because it may have the only
// copy of some messages. The request is an empty file (format.DiscardPath). The next startup
// quarantines the replica's files, and removes the request once the journal has the outcome.

// listDiscards finds the requests. Startup doesn't know yet which of them are for this shard.
func (s *Store) listDiscards() error {
	s.replay.discards = make(map[core.PartitionID]bool)
	entries, err := s.ports.FS.List(".")
	if err != nil {
		return fmt.Errorf("cannot list the data directory: %w", err)
	}
	for _, e := range entries {
		if id, ok := format.ParseDiscardPath(e.Name); ok {
			s.replay.discards[id] = true
		}
	}
	return nil
}

// discards reports whether a log that is being opened must start over. An only replica never does.
func (s *Store) discards(l *Log) bool {
	return s.replay.discards[l.id.Partition] && l.replica != nil && !l.options.OnlyReplica
}

// discardIfRequested leaves nothing of a log but its promise.
func (r *recovery) discardIfRequested() error {
	s, id := r.store, r.log.id
	if !s.discards(r.log) {
		return nil
	}
	held := s.replay.quarantined[id.Partition]
	r.journal.Frames = nil
	r.journal.Checkpoint.Flags &^= format.CheckpointSetAside | format.CheckpointStateLost
	r.journal.Checkpoint.Flags |= format.CheckpointSuspect
	if _, err := s.ports.FS.List(id.dir()); r.journal.FilesMoved || errors.Is(err, fs.ErrNotExist) && len(held) == 0 {
		return nil
	}
	if err := s.ports.FS.MakeDir(id.dir()); err != nil {
		return err
	}
	to, err := s.dataDir.QuarantineLog(id.dir(), id.Partition, s.journal.sequence)
	for i := 0; i < len(held) && err == nil; i++ {
		err = s.saveHeld(held[i], to)
	}
	if err == nil {
		r.journal.FilesMoved = true
		s.log.Warn("discarded a replica as requested; it will be copied from its leader", "log", id.String(), "to", to)
	}
	return err
}

// saveHeld puts a discarded replica's held file into a directory. An intact file is copied, because it
// may be deleted only after a checkpoint has the promise that it contains.
func (s *Store) saveHeld(f *quarantinedFile, dir string) error {
	files, to := s.ports.FS, path.Join(dir, path.Base(f.path))
	if !f.read {
		return errors.Join(files.Rename(f.path, to), files.SyncDir(dir), files.SyncDir(format.QuarantinedFramesDir))
	}
	b, err := format.ReadFile(files, f.path, math.MaxInt32)
	if err != nil {
		return err
	}
	return errors.Join(format.WriteFile(files, to, b, true), files.SyncDir(dir))
}

// endDiscards removes the requests, also those that name no replica, so that none applies later.
func (s *Store) endDiscards() {
	for _, id := range slices.Sorted(maps.Keys(s.replay.discards)) {
		if !s.owns(id) {
			continue
		}
		remove := func() { s.removals.removeFiles(".", format.DiscardPath(id)) }
		if l := s.logs.byID[id]; l != nil && s.discards(l) {
			s.logs.checkpointFirst(l, remove)
		} else {
			s.log.Warn("ignored a request to discard a replica; it is the only one, or this node doesn't have it open",
				"partition_id", id)
			remove()
		}
	}
}
