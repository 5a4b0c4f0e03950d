package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A log moves to another shard's store without its files being read or copied (ADR 8):
//
//	old store                          new store
//	Settle, until it returns true
//	Detach
//	                                   Claim
//	Release, once that is durable
//	                                   Attach, once that is durable
//
// Between Detach and Attach, the log doesn't change, and its segments have all of its frames. Each journal
// that has the log keeps restating its checkpoint meanwhile, so a crash at any point leaves at least one.

// DetachedLog is a log that belongs to no store. Its memory is all on the heap.
type DetachedLog struct {
	log        *Log
	checkpoint format.Checkpoint
	// These stand for the log in the old and in the new journal. Each belongs to its store's thread.
	leaving, arriving *Log
}

// CanMove reports whether a log could settle soon.
func (s *Store) CanMove(l *Log) bool {
	if r := l.replica; r != nil && (r.copy != nil || r.paused || r.predecessor != nil || r.suspect || r.setAside) {
		return false
	}
	if slices.ContainsFunc(l.segments, func(g *segment) bool { return len(g.suspectHoles) > 0 }) {
		return false // only this store checks those holes
	}
	if s.awaitRebuilds(l.segments...) != nil {
		return false // only this store builds those indexes again
	}
	if s.removals.unfinished[l].waiting > 0 {
		return false // only this store retries those removals
	}
	return s.CanClaim() && l.state == logServing && l.writing.retryAt == 0 && len(l.corruptRanges) == 0 && !l.stateLost
}

// CanClaim reports whether the store could take over another log now.
func (s *Store) CanClaim() bool { return !s.full && !s.stopping && !s.journal.pinned }

// WriteBack starts writing a log's frames up to an index to its segment. It reports whether they are there, and
// no long job is using the log.
func (s *Store) WriteBack(l *Log, upTo core.Index) bool {
	s.logs.requestFlush(l, upTo)
	return l.sealed.Index >= upTo && s.compactor.target != l && !l.scrub.requested
}

// Settle finishes a log's I/O and closes its files, and reports whether that is done. The caller must have
// stopped its appends and reads.
func (s *Store) Settle(l *Log) bool {
	l.writing.awaitedIndex = l.index
	if !s.WriteBack(l, l.index) || !s.CanMove(l) {
		return false
	}
	if r := l.replica; r != nil && (r.unsyncedCheckpoints > 0 || r.trustAt != 0) {
		return false
	}
	scanning := slices.ContainsFunc(l.segments, func(g *segment) bool { return g.scanningExpiry })
	return l.opening == 0 && len(l.trims) == 0 && l.retention.lastRemoval == nil && !scanning && s.closeFiles(l)
}

// Detach takes a log out of the store, in the same turn in which Settle has returned true. From then on, l
// behaves like a dropped log.
func (s *Store) Detach(l *Log) *DetachedLog {
	for l.chunks.len() > 0 {
		s.tails.dropFirst(l, l.chunks.at(0))
	}
	s.tails.reset(l)
	s.snapshots.charge(l, 0)
	for _, g := range l.segments {
		s.positions.invalidate(g)
	}
	d := &DetachedLog{log: l.settledCopy(), checkpoint: l.checkpoint()}
	d.leaving = d.newStandIn()
	l.replaceInJournal(d.leaving)
	l.state, l.segments = logDropped, nil
	delete(s.logs.byID, l.id.Partition)
	s.logs.writeback.dropped(l)
	return d
}

// settledCopy returns a copy of a settled log that refers to nothing of its store. Jobs and lists of that store
// may still refer to l and its segments.
func (l *Log) settledCopy() *Log {
	c := new(*l)
	c.owner, c.journal, c.listed = nil, logJournal{}, logListed{}
	c.chunks, c.pending, c.epochs = chunkDeque{}, pendingRing{}, l.epochs.Clone()
	c.writing = logWriting{rollWanted: l.writing.rollWanted, minimalExtent: l.writing.minimalExtent}
	c.retention.pages, c.retention.swept = nil, false
	if l.replica != nil {
		c.replica = new(*l.replica)
		c.replica.owner, c.applier = nil, &c.replica.logApplier
	} else if l.applier != nil {
		c.applier = new(*l.applier)
	}
	if a := c.applier; a != nil {
		a.unapplied.frames, a.unapplied.excerpts = slices.Clone(a.unapplied.frames), slices.Clone(a.unapplied.excerpts)
	}
	c.segments = make([]*segment, len(l.segments))
	for i, g := range l.segments {
		c.segments[i] = new(*g)
		c.segments[i].log = c
	}
	return c
}

// newStandIn returns a log that has nothing but the detached log's checkpoint.
func (d *DetachedLog) newStandIn() *Log {
	return &Log{id: d.log.id, sealed: d.checkpoint.Sealed, replica: &logReplica{}, standsFor: new(d.checkpoint)}
}

// Claim records a detached log in this store's journal, and calls done once that is durable.
func (s *Store) Claim(d *DetachedLog, done func()) {
	core.Assert(d.arriving == nil && s.logs.byID[d.log.id.Partition] == nil, "a store claims a log once")
	d.arriving = d.newStandIn()
	s.logs.checkpoint(checkpointWrite{log: d.arriving, done: done})
}

// Release voids this journal's records of a log that it has detached, and calls done once that is durable. The
// new store's claim must be durable.
func (s *Store) Release(d *DetachedLog, done func()) {
	d.leaving.state = logDropped
	release := checkpointWrite{log: d.leaving, flags: format.CheckpointReleased}
	first := release
	first.done = func() {
		// If the release stayed the journal's last write, a bad sector could undo it and look like a torn write.
		s.logs.checkpoint(release)
		done()
	}
	s.logs.checkpoint(first)
}

// Attach adds a log that this store has claimed and its old store has released. The owner must have the state
// that the previous one had.
func (s *Store) Attach(d *DetachedLog, owner LogOwner) *Log {
	l := d.log
	if l.owner = owner; l.replica != nil {
		l.replica.owner = owner.(ReplicaOwner)
	}
	d.arriving.replaceInJournal(l)
	l.usedAt = s.mono
	s.logs.byID[l.id.Partition] = l
	s.scrubber.add(l.id.Partition)
	s.scrubber.rescanLater(l)
	s.logs.activate(l)
	s.logs.markLater(l) // a later write lets recovery tell a corrupt claim from a torn one
	return l
}

// replaceInJournal passes the journal's references to l on to another log, which must have none.
func (l *Log) replaceInJournal(with *Log) {
	f, i := l.journal.file, l.journal.usageIndex
	with.journal.file, with.journal.usageIndex = f, i
	l.redirectUsages(with)
}
