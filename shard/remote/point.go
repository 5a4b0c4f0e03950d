package remote

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// points tracks a session's restore points.
type points struct {
	// nonce is in the key of each of them. Their indexes rise strictly, so the keys still differ.
	nonce uint64
	dueAt int64 // monotonic; no state is saved before then
	// wantedIndex is the entry that the next state must include, or 0 if no state is due.
	wantedIndex core.Index

	next   *nextPoint        // from saving its state until it is in the bucket
	newest *storedPoint      // nil before the first, and while a corrupt one is being replaced
	spare  *object.PointName // the other one that is kept, or nil
	// These are deleted once there is a newest one.
	obsolete, corrupt []object.PointName
	deleting          bool
	rejected          int // uploads in a row that could not be read back
}

// retire marks a restore point, which may be nil, for deletion.
func (q *points) retire(name *object.PointName) {
	if name != nil && len(q.obsolete) < pointKeysMax {
		q.obsolete = append(q.obsolete, *name)
	}
}

// storedPoint is what a session remembers of its newest restore point.
type storedPoint struct {
	name     object.PointName
	size     int   // 0 if it is not known
	wall     int64 // when its state was saved, in milliseconds
	logStart core.Offset
	logEnd   core.Offset
	manifest *object.Manifest // nil for the groups topic
	rewrites int              // how many the session had started when the manifest was committed
}

// nextPoint is a restore point in the making.
type nextPoint struct {
	storedPoint
	state        *format.State // its owner's part lacks the manifest
	stateBytes   int64         // as charged to the budget
	changedSince int64         // the monotonic time of the oldest change that only it includes
	tailTooLarge bool          // an export has found that the records after the manifest don't fit
	sealed       bool          // it is being built or uploaded, and its builder owns its memory

	archiveFrom, archiveTo int64 // see Host.ArchivedRange
}

// waiting returns the restore point that waits for the manifest to catch up with its state, or nil.
func (p *points) waiting() *nextPoint {
	if p.next == nil || p.next.sealed {
		return nil
	}
	return p.next
}

// adoptPoints takes over the restore points of earlier sessions. Only the groups topic commits no
// manifest first, so only its newest restore point can still be current.
func (s *session) adoptPoints(found []object.PointName) {
	q := &s.points
	if n := len(found); n > 0 && s.isGroups() && found[n-1].Index >= s.changedIndex {
		q.newest, found = &storedPoint{name: found[n-1], wall: s.Shard.WallMillis()}, found[:n-1]
		s.changedSince = never
	}
	if n := len(found); n > 0 {
		q.spare, found = new(found[n-1]), found[:n-1]
	}
	q.obsolete = found
}

// awaitPoint records in the draft manifest since when leaders have been trying to upload a restore
// point. If the previous leader never succeeded, its time still counts. Otherwise frequent leader
// changes would hide that the partition is unprotected.
func (s *session) awaitPoint() {
	d := s.manifest.draft
	if found := s.points.spare; d.AwaitedIndex == 0 || found != nil && found.Index >= d.AwaitedIndex {
		d.AwaitedIndex, d.AwaitedSince = s.Replica.LastIndex()+1, s.Shard.Stamp
		return
	}
	s.changedSince = min(s.changedSince, s.Shard.Now-s.Shard.Age(d.AwaitedSince))
}

// stepPoint moves the next restore point along.
func (s *session) stepPoint() {
	s.deleteObsoletePoints()
	if s.points.next == nil {
		s.saveState()
	}
	p := s.points.waiting()
	if p == nil || s.awaitsArchive(p.archiveTo) || s.Replica.DecidedOffset() < p.state.NextOffset || s.pointNeedsObject() ||
		s.objects.uploads.Len() > 0 || !s.manifestSettled() || !s.mayExport() {
		return
	}
	tailBytes := s.shared.options().PointTailBytes
	if !s.reserveBuffers(tailBytes) {
		return
	}
	p.sealed, p.logStart, p.manifest, p.rewrites = true, p.state.LogStart, s.Manifest, s.rewrites.started
	if s.isGroups() { // its restore points have only the coordinator's state, even after a fence
		p.manifest = nil
	}
	from := s.uploadFrom()
	if s.mode == modeCron { // the sweep must not go by the state's log start, which tiering would lower again
		from, p.logStart = p.state.NextOffset, s.Replica.LogStartOffset()
	}
	s.export(&segment.Export{From: from, Limit: p.state.NextOffset, BytesMax: tailBytes,
		Sink: &pointBuilder{session: s, point: p, topic: s.Topic.ID, partition: s.ID, stamp: s.Shard.Stamp,
			bufferBytes: tailBytes}})
}

// saveState saves the committed state for a restore point, if one is due.
func (s *session) saveState() {
	q := &s.points
	if s.changedSince == never {
		s.flushing = false
		return
	}
	if q.wantedIndex == 0 && (s.flushing || s.due(q.dueAt)) {
		s.flushing, q.wantedIndex = false, s.changedIndex
		s.Replica.Sync()
	}
	if q.wantedIndex == 0 || s.Replica.AppliedIndex() < q.wantedIndex || !s.maySaveState() {
		return
	}
	state := s.Replica.AppliedState()
	if s.mode == modeCron {
		state.Owner, state.LogStart = s.host.CronState(), state.NextOffset
	} else {
		state.Owner = s.host.PointState()
	}
	q.next = &nextPoint{state: state, changedSince: s.changedSince,
		stateBytes: int64(cap(state.Owner) + len(state.Epochs.Starts)*format.EpochStartBytes),
		storedPoint: storedPoint{wall: s.Shard.WallMillis(), logEnd: state.NextOffset,
			name: object.PointName{Epoch: state.Term, Index: state.Index, Nonce: q.nonce}}}
	q.next.archiveFrom, q.next.archiveTo = s.host.ArchivedRange()
	s.ArchiveHold = min(s.ArchiveHold, q.next.archiveFrom)
	s.shared.budget.stateBytes += q.next.stateBytes
	q.wantedIndex, q.dueAt, s.changedSince = 0, s.Shard.Now+s.pointInterval(), never
	if s.changedIndex > state.Index {
		s.changedSince = s.Shard.Now
	}
}

func (p *Part) pointInterval() int64 {
	return int64(cmp.Or(p.shared.options().RestorePointInterval, p.RemoteConfig().RestorePointTime))
}

// followLogStart adapts a waiting restore point to a log start that has moved, or starts over.
//
// A scheduler's state refers to records that it may have trimmed since. Its restore point therefore
// keeps the log start of its state, as long as the trimmed records are in objects. The same goes for a
// state whose dead jobs may have moved to the archive since.
func (s *session) followLogStart() {
	p, start := s.points.waiting(), s.Replica.LogStartOffset()
	if p == nil || start == p.state.LogStart {
		return
	}
	_, archiveTo := s.host.ArchivedRange()
	switch keepsStart := s.isSchedule() || archiveTo != p.archiveTo; {
	case start > p.state.NextOffset, keepsStart && (start > s.objects.next || s.rewrites.running):
		s.abandonPoint()
	case !keepsStart:
		p.state.LogStart, p.state.KnownTrim = start, s.Replica.KnownTrim()
	}
}

// pointNeedsObject reports whether the waiting restore point would carry too many records.
func (s *session) pointNeedsObject() bool {
	p := s.points.waiting()
	if p == nil || s.mode == modeCron {
		return false
	}
	waiting := s.waitingBytes(s.uploadLimit())
	return waiting > s.shared.options().PointTailBytes || waiting > 0 && p.tailTooLarge
}

// abandonPoint gives up the next restore point. Its changes are due again at once.
func (s *session) abandonPoint() {
	if p := s.points.next; p != nil {
		s.points.next, s.points.dueAt = nil, s.Shard.Now
		if s.changedSince = min(s.changedSince, p.changedSince); !p.sealed {
			s.shared.budget.releaseState(p.stateBytes)
		}
	}
}

// pointStored is called when the next restore point is in the bucket.
func (s *session) pointStored() {
	q, stored := &s.points, s.points.next.storedPoint
	s.ArchiveHold = q.next.archiveFrom
	if previous := q.newest; previous != nil {
		q.retire(q.spare)
		if q.spare = &previous.name; previous.logStart < stored.logStart {
			// The spare may have deleted records, so a sweep must replace it even if no object has expired.
			s.sweeps.oldest = min(s.sweeps.oldest, stored.logStart)
		}
	}
	if q.next, q.newest = nil, &stored; q.rejected > 0 {
		q.rejected, s.lastError = 0, nil
	}
}

// deleteObsoletePoints deletes the restore points that the newest one and the spare have replaced.
func (s *session) deleteObsoletePoints() {
	if q := &s.points; q.newest != nil && len(q.obsolete)+len(q.corrupt) > 0 && !q.deleting {
		keys := s.pointKeys(slices.Concat(olderThan(q.obsolete, q.newest.name), q.corrupt))
		q.obsolete, q.corrupt, q.deleting = nil, nil, true
		s.delete(keys, func() { q.deleting = false })
	}
}

// compareEntries orders restore points by the log entries that they end with.
func compareEntries(a, b object.PointName) int {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Index, b.Index))
}

// olderThan returns the restore points of earlier entries. Two of the same entry must not delete each
// other, because a delete may take effect late.
func olderThan(names []object.PointName, newest object.PointName) []object.PointName {
	return slices.DeleteFunc(slices.Clone(names), func(n object.PointName) bool { return compareEntries(n, newest) >= 0 })
}
