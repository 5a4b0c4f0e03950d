package segment

import (
	"hash/fnv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// checkpointWrite is a queued checkpoint of a replicated or moving log. One is queued when the replica
// makes an election promise, starts a new generation or is dropped, and when a store claims or releases a
// log. The checkpoint captures the log's state at the time it is added to a journal group.
type checkpointWrite struct {
	log   *Log
	flags format.CheckpointFlags
	done  func() // called once it is durable; may be nil
}

// checkpoint queues a checkpoint. No later frame of its log reaches the journal before it.
func (s *logLists) checkpoint(w checkpointWrite) {
	w.log.replica.queuedCheckpoints++
	w.log.replica.unsyncedCheckpoints++
	s.checkpoints = append(s.checkpoints, w)
}

// checkpointFirst is like checkpoint, but also keeps later frames out of the segment until the
// checkpoint is durable.
func (s *logLists) checkpointFirst(l *Log, done func()) {
	if l.opening == 0 || l.opening > l.index {
		l.opening = l.index + 1
	}
	s.checkpoint(checkpointWrite{log: l, done: done})
}

// checkpoint returns the log's state that the journal must preserve.
func (l *Log) checkpoint() format.Checkpoint {
	if l.standsFor != nil {
		return *l.standsFor
	}
	c := format.Checkpoint{
		Partition: l.id.Partition, Term: l.term, Commit: l.durableIndex, Generation: l.generation,
		GenerationStart: l.generationStart, LogStart: l.start, Sealed: l.sealed,
		Durable: l.durableIndex,
	}
	if r := l.replica; r != nil {
		c.LogStart = max(c.LogStart, r.pendingStart)
		if c.Commit = r.applied; l.swapping() {
			c = format.Checkpoint{Partition: c.Partition,
				Flags: format.CheckpointDropped | format.CheckpointCopied}
		}
		c.Term, c.Vote = r.promise.Epoch, uint32(r.promise.Leader)
		c.Flags |= format.CheckpointReplicated
		if r.suspect || r.trustAt != 0 {
			c.Flags |= format.CheckpointSuspect
		}
		if l.stateLost {
			c.Flags |= format.CheckpointStateLost
		}
		if r.setAside {
			c.Flags |= format.CheckpointSetAside
		}
	}
	return c
}

// addCheckpoints adds as many queued checkpoints to a group as fit.
func (j *journal) addCheckpoints(g *journalGroup) {
	waiting := j.logs.checkpoints
	if len(waiting) == 0 {
		return
	}
	// Leave room for the journal's own entry.
	room := g.limit - g.used - format.FrameHeaderBytes - format.CheckpointEntryBytes
	kept, entries := waiting[:0], j.entries[:0]
	for _, w := range waiting {
		l := w.log
		if l.replica.predecessor != nil || len(entries)+format.CheckpointEntryBytes > room {
			kept = append(kept, w)
			continue
		}
		c := l.checkpoint()
		if w.flags&(format.CheckpointDropped|format.CheckpointReleased) != 0 {
			c = format.Checkpoint{Partition: c.Partition, Flags: w.flags}
		}
		entries = format.AppendCheckpoint(entries, &c)
		l.replica.queuedCheckpoints--
		j.recordUsage(l, 0, 0)
		g.checkpoints = append(g.checkpoints, w)
	}
	clear(waiting[len(kept):])
	j.logs.checkpoints, j.entries = kept, entries
	if len(entries) == 0 {
		return
	}
	// Record the new boot ID only when no checkpoints remain queued. After a reboot, some of them
	// mark logs as possibly missing entries, and those must reach the journal before the new boot
	// ID does.
	if boot := bootNumber(j.options.BootID); len(kept) == 0 && j.boot != boot {
		j.boot = boot
		entries = format.AppendCheckpoint(entries, format.JournalCheckpoint(0, boot))
	}
	j.addRecord(g, nil, format.FrameCheckpoint, 0, entries)
	g.sync = true
}

// notifyCheckpoints resumes the work that waited for a group's checkpoints to become durable.
func (g *journalGroup) notifyCheckpoints() {
	for _, w := range g.checkpoints {
		l := w.log
		if l.replica.unsyncedCheckpoints--; l.replica.unsyncedCheckpoints == 0 && l.standsFor == nil {
			l.opening = 0
			g.journal.logs.kick(l)
			g.journal.logs.markLater(l)
		}
		if w.done != nil {
			w.done()
		}
	}
	clear(g.checkpoints)
	g.checkpoints = g.checkpoints[:0]
}

// truncate records that a log's frames in the journal are valid only up to an index, so that
// recycling does not wait for later ones to reach the segment.
func (j *journal) truncate(l *Log, last core.Index) {
	lower := func(usages []logUsage) {
		for i := range usages {
			if t := &usages[i]; t.log == l {
				t.last = min(t.last, last)
			}
		}
	}
	for _, f := range j.live {
		lower(f.usages)
	}
	lower(j.recycler.waiting)
}

// bootNumber hashes Options.BootID for the journal. 0 means unknown.
func bootNumber(id string) uint64 {
	if id == "" {
		return 0
	}
	h := fnv.New64a()
	h.Write([]byte(id))
	return h.Sum64() | 1
}
