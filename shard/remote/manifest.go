package remote

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// manifestWriter prepares and appends a session's manifest frames, one at a time.
//
// Invariant: every object in draft is in the bucket, and so is every page unless pages is above 0.
type manifestWriter struct {
	draft *object.Manifest // nil before the session's first step
	dirty bool             // the draft has changes that are not in the log
	pages int              // uploads of pages in flight
	// addedTo is the offset at which the draft's next object must begin, unless the log starts later.
	addedTo core.Offset

	// A session commits a manifest before anything else. Its restore points then have higher indexes
	// than those of an earlier session, even one in the same epoch.
	announcing bool
	// needsPoint is set if the next manifest frame counts as a change that needs a restore point.
	needsPoint bool
}

// announced reports whether the session's first manifest is committed.
func (m *manifestWriter) announced() bool { return m.draft != nil && !m.announcing }

// manifestSettled reports whether the committed manifest is the draft.
func (s *session) manifestSettled() bool { return !s.manifest.dirty && s.manifestApplied() }

// stepManifest adds the uploaded objects to the draft, drops the expired ones, and appends it.
func (s *session) stepManifest() {
	m := &s.manifest
	if m.draft == nil {
		s.startDraft()
	}
	if !s.manifestApplied() || m.pages > 0 {
		return
	}
	m.announcing = m.announcing && m.dirty
	if m.draft.Fenced && s.checked {
		m.draft.Fenced, m.dirty = false, true
	}
	if !m.dirty || s.rewrites.running { // otherwise new pages could postpone the frame forever
		if s.addUploaded(); s.ended {
			return
		}
	}
	if m.pages > 0 || s.rewrites.running && !s.finishRewrite() {
		return
	}
	s.dropExpired()
	if m.dirty {
		s.appendManifest()
	}
}

// startDraft continues from the committed manifest, if that suits the topic's cleanup policy.
// Offloaded records must stay in the manifest whatever the policy is.
func (s *session) startDraft() {
	m := &s.manifest
	if m.draft = s.Manifest.Clone(); s.mode == modeCleanUp || s.isGroups() {
		m.dirty = m.draft.AwaitedIndex != 0
		m.draft.AwaitedIndex, m.draft.AwaitedSince = 0, 0
		return
	}
	offloads := !s.isSchedule() && !s.Topic.Config.Cleanup.Compacts()
	if s.mode == modeCron || m.draft.Offloads != offloads && !s.hasOffloaded() {
		m.draft = &object.Manifest{Offloads: offloads}
	}
	if m.draft.Offloads && !offloads {
		s.Shard.Ports.Log.Warn("a topic became compacted after it had offloaded messages, so only its local messages are compacted; copy it to a new topic to free the bucket",
			s.logAttrs()...)
	}
	if len(m.draft.Entries) == 0 {
		m.draft.Verified = s.resumed
	}
	s.sweeps.wantAudit = m.draft.Verified != s.resumed || s.Replica.LogStartOffset() < m.draft.MissingNext ||
		s.onlyInherited()
	s.awaitPoint()
	m.dirty, m.announcing, m.needsPoint = true, true, true
	s.objects.next, m.addedTo = m.draft.Next, m.draft.Next
}

// onlyInherited reports whether the partition has offloaded records, but has uploaded no object since it
// was restored. A restore doesn't look for those objects.
func (s *session) onlyInherited() bool {
	origins := s.manifest.draft.Origins
	return s.hasOffloaded() && len(origins) > 0 && origins[len(origins)-1].Cluster != s.cluster
}

// hasOffloaded reports whether the draft lists records that may be only in the bucket.
func (s *session) hasOffloaded() bool {
	d := s.manifest.draft
	return d.Offloads && len(d.Entries.From(s.Replica.LogStartOffset())) > 0
}

// addUploaded adds the objects that are in the bucket to the draft, in order, and uploads the pages
// that they complete.
func (s *session) addUploaded() {
	m, queue := &s.manifest, &s.objects.uploads
	for queue.Len() > 0 && (*queue.Front()).stored {
		u := queue.Pop()
		if err := s.checkContinues(&u.entry); err != nil {
			s.rejectDraft(err)
			return
		}
		m.dirty, m.addedTo = true, u.entry.Next
		m.addGaps(u)
		s.sweeps.oldest = min(s.sweeps.oldest, u.entry.Next)
		for _, page := range m.draft.Add(u.entry, u.lastIndex, object.Paging{Partition: s.ID,
			Entries: s.shared.options().PageEntries, Nonce: s.Shard.Ports.Nonce}) {
			m.pages++
			op := core.BucketOp{Kind: core.BucketPut, Key: page.Entry.Key(s.ID), Data: [][]byte{page.Data}}
			s.send(&request{BucketOp: op, done: func(*core.BucketOp) { m.pages-- }})
		}
	}
}

// dropExpired removes the entries that neither the log nor a waiting restore point needs. With
// tiering turned off, that is all of them unless they are offloaded.
func (s *session) dropExpired() {
	m, start := &s.manifest, s.Replica.LogStartOffset()
	if p := s.points.next; p != nil && p.state != nil { // it goes back to waiting if its export fails
		start = p.state.LogStart
	}
	switch d := m.draft; {
	case s.mode == modeCleanUp && !s.hasOffloaded():
		if d.Offloads || d.Next > 0 {
			m.draft, m.dirty = &object.Manifest{Fenced: d.Fenced}, true
		}
	case len(d.Entries) > 0 && d.Entries[0].Next <= start:
		d.DropBelow(start)
		m.dirty = true
	}
}

// appendManifest appends the draft to the log, or tries again later if the log is busy.
func (s *session) appendManifest() {
	m := &s.manifest
	index, err := s.Replica.AppendControl(format.FrameManifest, m.draft.Append(nil), core.DurabilitySync)
	if err != nil {
		s.due(s.retryTime(1))
		return
	}
	if s.manifestIndex, m.dirty = index, false; m.needsPoint {
		m.needsPoint, s.points.dueAt = false, s.Shard.Now
		s.markChanged(index)
	}
}
