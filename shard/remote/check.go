package remote

import (
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// pointKeysMax limits the keys of old restore points that a session remembers. Later checks find the
// rest.
const pointKeysMax = 1000

// takeOver notes how long the log was before this copy served. A single broker keeps its epoch across
// a clean restart, so a fenced log may since have grown past the foreign restore point. No restore
// point can be trusted then.
func (p *Part) takeOver() {
	if !p.tookOver && (p.Manifest == nil || !p.Manifest.Fenced) {
		p.knownIndex = p.Replica.AppliedIndex()
	}
	p.tookOver = true
}

// storeFence records the fence in the manifest, which also stops every replica from offloading. If the
// log is busy, its next entry causes another attempt.
func (p *Part) storeFence() {
	if !p.manifestApplied() || p.Manifest != nil && p.Manifest.Fenced {
		return
	}
	m := p.Manifest.Clone()
	m.Fenced, m.Verified = true, object.Unverified
	if index, err := p.Replica.AppendControl(format.FrameManifest, m.Append(nil), core.DurabilitySync); err == nil {
		p.manifestIndex = index
	}
}

// checkFirst runs the check that precedes everything else in the bucket.
func (s *session) checkFirst() {
	s.checkPoints(func(found []object.PointName) {
		if s.Shard.RemoteMode() == port.RemoteFenced {
			return // a resume starts a new session
		}
		s.resuming = false
		if s.mode == modeCleanUp {
			if s.hasOffloaded() {
				found = nil // see last_point.go
			}
			s.delete(s.pointKeys(found), func() { s.checked = true })
			return
		}
		s.checked = true
		s.adoptPoints(found)
	})
}

// checkPoints lists the restore points. If the newest one is from this log, it calls passed with the
// newest ones in ascending order. Otherwise it fences the partition.
//
// If the newest restore point is not from the log's history, the log has lost entries or another
// cluster writes to the bucket. Uploading or deleting could then destroy the only copy of some records.
func (s *session) checkPoints(passed func([]object.PointName)) {
	var found []object.PointName
	s.list(object.PointPrefix(s.cluster, s.ID), "", func(keys []core.BucketKey, next func()) {
		for _, k := range keys {
			if name, ok := object.ParsePointKey(s.cluster, s.ID, k.Key); ok {
				found = append(found, name)
			}
		}
		found = found[max(0, len(found)-pointKeysMax):]
		next()
	}, func() {
		own := len(found)
		for own > 0 && !s.isFromThisLog(found[own-1]) {
			own--
		}
		if own == len(found) {
			passed(found)
		} else { // a deposed leader sees its successor's restore points, and must stay quiet
			s.Confirm(0, &foreignPoints{s, s.pointKeys(found[own:])})
		}
	})
}

// isFromThisLog reports whether a restore point is this leader's own, or is of an entry that the log
// had when the leader took over.
func (s *session) isFromThisLog(p object.PointName) bool {
	return p.Index <= s.knownIndex && hasEntry(s.Replica.Epochs(), p.Epoch, p.Index)
}

// hasEntry reports whether the entry at an index has a term. If the table has forgotten the term of
// that index, any term that it could have had passes.
func hasEntry(epochs *format.EpochTable, term core.Term, index core.Index) bool {
	starts := epochs.Starts
	n := sort.Search(len(starts), func(i int) bool { return starts[i].Index > index })
	switch {
	case n == 0:
		return len(starts) > 0 && term <= starts[0].Term
	case n == 1 && len(starts) == format.EpochTableMax: // the first entry merges several terms
		return term < starts[1].Term
	}
	return starts[n-1].Term == term
}

func (s *session) pointKeys(names []object.PointName) []string {
	keys := make([]string, len(names))
	for i, name := range names {
		keys[i] = object.PointKey(s.cluster, s.ID, name)
	}
	return keys
}

// foreignPoints waits for a quorum to confirm the leader that has found restore points of another
// history.
type foreignPoints struct {
	session *session
	keys    []string // ascending
}

// Committed fences the partition, or deletes the restore points if an operator has asked for that.
func (f *foreignPoints) Committed() {
	s, newest := f.session, f.keys[len(f.keys)-1]
	switch {
	case s.ended:
	case s.resuming:
		s.Shard.Ports.Log.Warn("deleting the restore points that fenced a partition, as an operator has asked",
			s.logAttrs("count", len(f.keys), "key", newest)...)
		s.delete(f.keys, s.endSession)
	default:
		s.Shard.Ports.Log.Error("a partition is fenced, because the bucket has a restore point that is not from its log; it uploads and deletes nothing until you run pulsectl remote resume",
			s.logAttrs("key", newest)...)
		s.fencedBy = newest
		s.verified.abort(errFenced)
		s.endSession()
	}
}

// Failed does nothing, because the partition has stopped serving.
func (*foreignPoints) Failed(*proto.Error) {}
