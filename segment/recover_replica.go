package segment

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file has the additional recovery steps for replicated logs.

// finishDirChange completes a directory swap or removal that the journal has recorded.
func (r *recovery) finishDirChange() error {
	files, id := r.store.ports.FS, r.log.id
	switch flags := r.journal.Checkpoint.Flags; {
	case flags&format.CheckpointCopied != 0:
		return swapDirs(files, format.CopyDir(id.Partition), id.dir())
	case flags&format.CheckpointDropped != 0:
		return r.store.finishDrop(id)
	}
	return nil
}

// keepsLostEnd reports whether recovery marks durable entries that are missing from the log's end
// as a corrupt range, so that their offsets are not reused. It does so only if no other replica can
// restore the entries and an intact entry precedes them. The lost entries take their term from that
// entry.
func (r *recovery) keepsLostEnd() bool {
	return r.log.options.OnlyReplica && (r.log.index > 0 || len(r.accepted) > 0)
}

// truncateLostEnd ends a replicated log after its last intact frame. It does not mark the lost
// durable entries as a corrupt range. If it did, the replica would report having entries that it
// cannot serve, and would never fetch them again.
func (r *recovery) truncateLostEnd(expected core.Index) (core.Index, core.Offset) {
	l := r.log
	last, end := l.index, l.end
	if n := len(r.accepted); n > 0 {
		last, end = r.accepted[n-1].Index, r.accepted[n-1].Next()
	}
	if durable := max(r.durable, expected-1); durable > last {
		l.replica.suspect = true
		l.corruptRanges = slices.DeleteFunc(l.corruptRanges, func(d CorruptRange) bool {
			return d.IndexFirst > last
		})
		r.store.stats.Corruptions++
		r.store.log.Error("a log has lost durable data at its end; it will be restored from another replica if there is one",
			append(l.logAttrs(), "offset", end, "entries", durable-last)...)
	}
	return last + 1, end
}

// removeLostStates removes the state files that point past the end of a log that lost data. Their
// positions will be reused for other frames.
func (r *recovery) removeLostStates() error {
	l, files := r.log, r.store.ports.FS
	if l.replica == nil {
		return nil
	}
	for _, st := range r.unusable {
		if g := l.segmentByNumber(st.Segment); g != nil && st.Index > l.index {
			if err := format.RemoveIfExists(files, g.statePath()); err != nil {
				return err
			}
			if err := files.SyncDir(g.dir()); err != nil {
				return err
			}
		}
	}
	return nil
}

// knownCommit returns the highest index known to be committed. The whole log is committed if a
// standalone broker wrote it or it is the only replica.
func (r *recovery) knownCommit() core.Index {
	if r.log.replica == nil || r.log.options.OnlyReplica {
		return indexMax
	}
	c := &r.journal.Checkpoint
	commit, replicated := c.Commit, c.Flags&format.CheckpointReplicated != 0
	for i := range r.accepted {
		f := &r.accepted[i]
		commit = max(commit, impliedCommit(f.Kind, f.Index))
		replicated = replicated || f.Kind == format.FrameMembership
	}
	if !replicated && r.store.replay.Corruptions == 0 {
		return indexMax
	}
	return commit
}

// replay hands a frame to the owner, or keeps it until it is known to be committed.
func (r *recovery) replay(h *format.FrameHeader, f *recoveredFrame, committed bool) {
	l := r.log
	move := trim{index: h.Index, start: f.logStart, kind: f.startKind}
	if !committed {
		l.replica.unapplied.pushExcerpt(*h, f.excerpt)
		l.addTrim(move)
		return
	}
	r.loggedStart, l.trimmed = move.after(r.loggedStart, l.trimmed)
	l.start, l.knownTrim = max(l.start, r.loggedStart), move.knownAfter(l.knownTrim)
	l.setApplied(h.Index, h.Next())
	l.owner.Replay(h, f.excerpt)
}

// setApplied sets the applied and commit points. No frames may be waiting to be applied.
func (l *Log) setApplied(index core.Index, next core.Offset) {
	if r := l.replica; r != nil {
		r.applied, r.appliedOffset, r.commit, r.commitOffset = index, next, index, next
	}
}

// finishReplica starts a new generation, as every startup does, and decides whether the log is
// suspect.
func (r *recovery) finishReplica() error {
	s, l, c := r.store, r.log, &r.journal.Checkpoint
	// A write mark may name a generation whose checkpoint never became durable.
	if l.generation = max(l.generation, r.generation); l.generation == ^core.Generation(0) {
		return fmt.Errorf("%w: generation %d", ErrTermsExhausted, l.generation)
	}
	l.generation, l.generationStart = l.generation+1, l.index+1
	l.term, l.start = l.lastTerm(), min(l.start, l.replica.appliedOffset)
	l.trimmed = min(l.trimmed, l.start)
	if c.Vote != 0 {
		l.replica.promise = Promise{Epoch: c.Term, Leader: core.NodeID(c.Vote)}
	}
	held := s.replay.quarantined[l.id.Partition]
	boot := bootNumber(s.options.BootID)
	cacheLost := !s.replay.Clean && (boot == 0 || boot != s.replay.Boot) || len(held) > 0
	// A gap before the journal's last frame is normally a write that was still in flight. But if the
	// log's directory was removed after a crash, the missing entries may have been acknowledged.
	gap := len(r.frames) > 0 && r.frames[len(r.frames)-1].Index > l.index
	cacheLost = cacheLost || r.dirMissing && gap
	if c.Flags&format.CheckpointSuspect != 0 || s.replay.Corruptions > 0 || len(l.corruptRanges) > 0 ||
		cacheLost && c.Vote != 0 && l.options.Durability != core.DurabilitySync {
		l.replica.suspect = true
	}
	l.replica.suspect = l.replica.suspect || s.replay.suspectAll
	l.replica.setAside = c.Flags&format.CheckpointSetAside != 0
	if c.Flags&format.CheckpointStateLost != 0 {
		s.RecordLostState(l)
	}
	if s.replay.marked[l.id.Partition] {
		s.applySuspectMarker(l)
	}
	if len(held) == 0 || l.chunks.len() > 0 {
		s.logs.checkpointFirst(l, nil)
		return nil
	}
	// Remove the log's files from format.QuarantinedFramesDir only after a checkpoint has put the
	// replica's Promise (its epoch and leader) back in the journal.
	remove := &removeFilesJob{removals: &s.removals, dir: format.QuarantinedFramesDir}
	for _, f := range held {
		remove.names = append(remove.names, f.path)
	}
	delete(s.replay.quarantined, l.id.Partition)
	s.logs.checkpointFirst(l, func() { s.jobs.submit(remove) })
	return nil
}

// dropUnopened drops from the journal the replicas that startup did not open. They have left this
// node, and may return with the same ID.
func (s *Store) dropUnopened() {
	for _, id := range slices.Sorted(maps.Keys(s.replay.Partitions)) {
		p := s.replay.Partitions[id]
		if !p.OpenFailed && s.logs.byID[id] == nil &&
			p.Checkpoint.Flags&format.CheckpointReplicated != 0 {
			l := &Log{id: LogIdentity{Partition: id}, state: logDropped, replica: &logReplica{}}
			s.logs.checkpoint(checkpointWrite{log: l, flags: format.CheckpointDropped})
		}
		if !p.Opened {
			s.unopened[id] = true
		}
	}
}
