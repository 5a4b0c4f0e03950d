package remote

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// rewrites tracks the uploads of a whole log, each of which replaces the manifest in one frame. They
// remove from the bucket what compaction has removed from the log.
//
// A rewrite must see one state of the log. If compaction dropped a tombstone between two of its
// objects, or two leaders each uploaded a part, a restore could bring back a deleted key.
type rewrites struct {
	wanted  bool // no more objects start until the rewrite does
	running bool // the draft is the new manifest, which must not be committed yet
	holding bool // compaction is on hold
	limit   core.Offset
	repair  *repair // what the next rewrite keeps of a manifest that offloads

	started      int    // counts the session's rewrites
	lastRepair   int    // the count at the last one that replaced missing objects
	compactionID uint64 // the log's CompactionID at the start of the last one
	finishedAt   int64  // monotonic; before the first rewrite, the partition's last turn
	checkAt      int64  // monotonic; when to look at the effect of compaction again
}

// compacts reports whether compaction runs on the log.
func (s *session) compacts() bool {
	return s.Topic.Config.Cleanup.Compacts() && !s.manifest.draft.Offloads
}

// needsFirstRewrite reports whether the next object would be the first of a compacted log. Replicas
// have compacted that log independently until now, so one leader must upload all of it.
func (s *session) needsFirstRewrite() bool {
	return s.compacts() && !s.rewrites.running && len(s.manifest.draft.Entries) == 0
}

// rewriteDue reports whether the manifest should be replaced.
func (s *session) rewriteDue() bool {
	r, d, o := &s.rewrites, s.manifest.draft, s.shared.options()
	inherited := func(origin object.Origin) bool { return origin.Cluster != s.cluster }
	switch {
	case !s.due(s.rewriteAt):
		return false
	case d.Offloads || len(d.Entries) == 0:
		s.rewriteErr = nil // no objects are left to replace
		return r.repair != nil
	case slices.ContainsFunc(d.Origins, inherited), s.missingObjects() > 0, s.rewriteErr != nil:
		return true
	case !s.compacts() || !s.due(r.checkAt):
		return false
	case s.forSweep.element != nil: // a rewrite would cost the sweep its place, and only sweeps free space
		return false
	}
	r.checkAt = s.Shard.Now + int64(o.CompactionCheckInterval)
	s.due(r.checkAt)
	return s.Replica.CompactionID() != r.compactionID &&
		(d.Bytes(s.Replica.LogStartOffset()) >= 2*s.Replica.SizeBytes() ||
			s.Shard.Now >= r.finishedAt+int64(o.RewriteInterval))
}

// stepRewrite starts a rewrite once the other uploads, the sweep and compaction have finished.
func (s *session) stepRewrite() {
	r := &s.rewrites
	// A verification can take hours, and no object would be uploaded while a rewrite waits for it.
	if w := s.sweeps.running; r.running || w != nil && w.requested {
		return
	}
	if r.wanted = r.wanted || s.rewriteDue(); !r.wanted || s.sweeps.running != nil ||
		s.exporting || s.objects.uploads.Len() > 0 || !s.manifestSettled() {
		return
	}
	if r.holding = true; !s.Replica.PauseCompaction() {
		s.due(s.Shard.Now + int64(s.shared.options().BackoffMin))
		return
	}
	r.limit, r.compactionID = s.uploadLimit(), s.Replica.CompactionID()
	r.wanted, r.running = false, true
	r.started++
	old := s.manifest.draft
	draft, from := &object.Manifest{AwaitedIndex: old.AwaitedIndex, AwaitedSince: old.AwaitedSince}, core.Offset(0)
	if r.repair != nil || s.missingObjects() > 0 {
		r.lastRepair = r.started
	}
	if r.repair != nil {
		draft, from = old, r.repair.from
		draft.Entries, r.repair, s.sweeps.wantAudit = r.repair.kept, nil, true // to report what stays lost
		draft.Gaps = slices.DeleteFunc(draft.Gaps, func(g format.OffsetRange) bool { return g.Next > from })
		draft.DropBelow(s.Replica.LogStartOffset())
		s.rewriteAt = s.Shard.Now + int64(s.shared.options().SweepInterval) // the bucket may keep losing objects
	}
	s.manifest.draft, s.manifest.dirty, draft.Verified = draft, true, s.resumed
	s.objects.next, s.objects.exhausted, s.manifest.addedTo = from, 0, from
	s.wake() // the log may be empty
}

// finishRewrite ends the rewrite if the draft has all of its objects, and reports whether it did.
func (s *session) finishRewrite() bool {
	if s.exporting || s.objects.uploads.Len() > 0 || s.waitingBytes(s.rewrites.limit) > 0 {
		return false
	}
	if err := s.checkRewrite(); err != nil {
		s.rejectDraft(err)
		return false
	}
	s.endRewrite()
	s.rewrites.finishedAt, s.manifest.needsPoint, s.rewriteErr = s.Shard.Now, true, nil
	s.sweeps.wantFull, s.verified.missing = true, missingObjects{}
	return true
}

// abandonRewrite goes back to the committed manifest, and postpones the next rewrite by at least delay. The new
// session must get to its first sweep before then, or the objects of every failed attempt would stay in the bucket.
func (s *session) abandonRewrite(delay time.Duration) {
	s.rewriteAt = s.Shard.Now + int64(max(delay, 2*s.shared.options().SweepInterval))
	s.endSession()
}

func (s *session) endRewrite() {
	r := &s.rewrites
	if r.holding {
		s.Replica.ResumeCompaction()
	}
	r.running, r.holding = false, false
}
