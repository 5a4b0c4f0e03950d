package replica

import (
	"errors"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// StateMachine is the state that a replicated log's committed entries are applied to. Its Advanced
// and RolledBack methods are called after the replicator has handled the event.
type StateMachine interface {
	segment.LogOwner
	segment.RetentionHolder
	segment.SizeHolder
	segment.JobHolder
	segment.CopyOwner
	segment.TransactionOwner
	segment.TieredOwner
}

// Replicated owns a storage engine log and connects it to a replicator. It implements Log for the
// replicator and segment.ReplicaOwner for the store.
type Replicated struct {
	StateMachine
	Slot          Slot
	replicator    *Replicator
	store         *segment.Store
	log           *segment.Log
	synced        bool  // its topic uses fsync
	copyAt        int64 // monotonic; no copy starts before this
	repairAt      int64 // the same for repairs
	repairBackoff int64
	recreateAt    int64 // monotonic; the replica is not deleted for space before this
	removed       bool  // its slot may have been reused

	comparedUntil int64 // monotonic; see LossesWereCompared
}

// NewReplicated returns the owner with which to create or open a replicated log.
func NewReplicated(state StateMachine) *Replicated { return &Replicated{StateMachine: state} }

// Replicate adds a new or recovered log to the replicator. l must be the log's owner.
func (r *Replicator) Replicate(l *Replicated, id core.PartitionID, store *segment.Store,
	log *segment.Log, level core.Durability) {
	l.replicator, l.store, l.log, l.synced = r, store, log, level == core.DurabilitySync
	l.Slot = r.Add(id, l,
		Options{SavedPromise: Promise(log.Promise()), Suspect: log.Suspect(), Synced: l.synced})
	l.State().commit = log.CommitIndex()
	p := l.partition()
	p.stored, r.store = l, store
	if l.synced && log.IsSetAside() {
		p.setAsideIn = max(p.Promise.Epoch, 1)
	} else {
		store.SetAside(log, false)
	}
}

// Remove removes the log from its replicator.
func (l *Replicated) Remove() {
	l.replicator.Remove(l.Slot)
	l.removed = true
}

func (l *Replicated) partition() *partition { return &l.replicator.partitions[l.Slot] }

// State returns the protocol state. The pointer is valid until the next call to the replicator.
func (l *Replicated) State() *State { return &l.partition().State }

// Replica returns the shard's view of the log. It accepts appends only while this node leads the
// currently promised epoch.
func (l *Replicated) Replica() Replica {
	return Replica{store: l.store, log: l.log, replicated: l, epoch: l.log.Promise().Epoch}
}

// SetDurability applies a change to the topic's durability.
func (l *Replicated) SetDurability(level core.Durability) {
	l.synced = level == core.DurabilitySync
	p := l.partition()
	if p.synced = l.synced; !p.synced && p.setAsideIn != 0 {
		l.replicator.setAside(p, 0)
		// While the replica refused to follow, it withheld its response to the leader (see
		// awaitsCopy). The leader sends no entries until it gets that response, so send it now.
		if c := p.leader.peer; c != nil && c.Node == p.Promise.Leader {
			p.leader.responseDue = true
		}
	}
	l.replicator.Advanced(l.Slot)
}

// LeadsOrOpens reports whether this node leads the epoch that it has durably promised, or has been
// assigned to lead it and is only waiting for the other replicas.
func (l *Replicated) LeadsOrOpens() bool {
	p := l.partition()
	return p.role != roleFollower && p.savedPromise == p.Promise
}

// MayServe reports whether this node leads and has applied all entries of earlier epochs.
func (l *Replicated) MayServe() bool {
	p := l.partition()
	return p.leading() && l.log.AppliedIndex() >= p.epochStart
}

// Advanced is called by the log when entries were written, committed or applied.
func (l *Replicated) Advanced(log *segment.Log) {
	if l.log != nil && !l.removed { // the log also calls this while it recovers
		l.replicator.Advanced(l.Slot)
		l.StateMachine.Advanced(log)
	}
}

// FrameClosed is called by the log with each frame that this leader has completed.
func (l *Replicated) FrameClosed(term core.Term, index core.Index, frame []byte, slab *core.Slab) {
	l.replicator.FrameClosed(l.Slot, Position{Term: term, Index: index}, frame, slab)
}

// ClearSuspect clears the suspect flag on disk, once the log's current entries are durable.
func (l *Replicated) ClearSuspect() { l.store.ClearSuspect(l.log) }

// RolledBack is called by the log when a write has failed. Lost entries are fetched again from the
// other replicas, if they have them.
func (l *Replicated) RolledBack(log *segment.Log, next core.Offset, err error) {
	l.lostTail()
	l.StateMachine.RolledBack(log, next, err)
}

// lostTail reports that the log has lost its tail, possibly including acked entries.
func (l *Replicated) lostTail() {
	if s := l.State(); l.log.Suspect() {
		s.Suspect, s.catchUpTarget = true, 0
	}
	l.replicator.LostTail(l.Slot)
}

// applyCommitted passes the commit index on to the storage engine, which applies the entries.
func (p *partition) applyCommitted() {
	if l := p.stored; l != nil && p.commit > l.log.CommitIndex() {
		l.store.Commit(l.log, p.commit)
	}
}

// Resign closes the log to this node's own appends.
func (l *Replicated) Resign() { l.store.StepDown(l.log) }

// Last returns the position of the last appended entry.
func (l *Replicated) Last() Position {
	epoch, _ := l.log.Epochs().Last()
	return Position{epoch.Term, l.log.LastIndex()}
}

// TermAt returns the term of an entry.
func (l *Replicated) TermAt(index core.Index) core.Term {
	starts := l.TermStarts()
	i := len(starts)
	if i > 0 && index < starts[i-1].Index {
		i = sort.Search(i, func(i int) bool { return starts[i].Index > index })
	}
	if i == 0 || index > l.log.LastIndex() {
		return 0
	}
	return starts[i-1].Term
}

// TermStarts returns where each term begins.
func (l *Replicated) TermStarts() []format.EpochStart { return l.log.Epochs().Starts }

// DurableIndex returns the last index stored at the topic's durability. A transaction marker counts
// only once it is fsynced.
func (l *Replicated) DurableIndex() core.Index {
	if l.synced || l.log.AwaitsMarkerSync() {
		return l.log.DurableIndex()
	}
	return l.log.WrittenIndex()
}

// OpenEpoch appends the first entry of an epoch.
//
// A forced recovery, which abandons lost nodes, skips a large range of epoch numbers. If the new
// epoch is that far ahead of the log's last entry, the new entry is marked as restored. The mark
// means that the log may have lost committed entries. If a crash or a new leader removes the marked
// entry, the gap in the epoch numbers reappears, so the next epoch's first entry is marked too.
func (l *Replicated) OpenEpoch(epoch core.Term, voters *Voters) (core.Index, bool) {
	if l.refilling(epoch) {
		return 0, false
	}
	// The threshold is half of the range that a forced recovery skips. The lost nodes may have led
	// epochs that the surviving metadata does not know about, and entries from those epochs make
	// the gap look smaller.
	restored := epoch-l.Last().Term >= core.LeaderEpochGap/2
	payload := format.AppendOpening(nil, voters[:voters.Count()], restored)
	if !l.synced {
		payload = format.AppendUnsynced(payload)
	}
	index, err := l.store.OpenEpoch(l.log, epoch, payload)
	return index, err == nil
}

// AppendReplicated appends an entry of another replica.
func (l *Replicated) AppendReplicated(h *format.FrameHeader, payload []byte) bool {
	return l.store.AppendReplicated(l.log, h, payload) == nil
}

// Truncate removes the entries from index next on.
func (l *Replicated) Truncate(next core.Index) bool {
	done := l.store.Truncate(l.log, next)
	l.State().Suspect = l.State().Suspect || l.log.Suspect()
	return done
}

// SavePromise writes a promise to disk. It writes nothing for a replica that is being removed,
// because the replica's directory is about to be deleted. The cluster metadata on this node's disk
// then serves as the record of the promise.
func (l *Replicated) SavePromise(p Promise) {
	if p.Leader == 0 {
		return
	}
	l.store.Promise(l.log, segment.Promise(p), func(saved segment.Promise) {
		if !l.removed {
			l.replicator.PromiseSaved(l.Slot, Promise(saved))
		}
	})
}

// Read reads frames from memory or disk.
func (l *Replicated) Read(from core.Index, bytesMax int, id ReadID) {
	l.store.ReadFrames(l.log, from, bytesMax, func(frames []byte, slab *core.Slab, err error) {
		if id.node != nil {
			l.noteReadFor(id.node.id, err)
		}
		if err != nil && !errors.Is(err, segment.ErrFramesUnavailable) {
			l.replicator.ReadFailed(id)
			return
		}
		l.replicator.ReadDone(id, frames, slab)
	})
}
