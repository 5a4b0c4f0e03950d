package remote

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// An audit is a full sweep that runs while no replica offloads, because the manifest is not verified.
// That is so after an operator has resumed the cluster or the partition, and after a sweep has missed
// an object whose records are still on the disk. The local start therefore stays where it is until
// those records are in the bucket again.
//
// A leader cannot upload records that it has offloaded, but a follower may still have some of them. The
// manifest's MissingNext makes that follower keep them. Every new leader looks for them at once, to
// report them and to upload those that it has.

// repair describes a rewrite of the part of an offloading log that is still on the leader's disk.
type repair struct {
	kept object.Entries // the entries below from
	from core.Offset
}

// unverified reports whether the committed manifest keeps the replicas from offloading, and the next
// one will too.
func (s *session) unverified() bool {
	return s.mode == modeUpload && !s.isGroups() && s.Manifest.Verified != s.resumed &&
		s.manifest.draft.Verified != s.resumed
}

// pointInDoubt reports whether the newest restore point may list missing objects that the leader is
// about to look for or to upload again.
func (s *session) pointInDoubt() bool {
	if s.isGroups() { // it has no objects, and may adopt a restore point before it has a draft manifest
		return false
	}
	r, w := &s.rewrites, s.sweeps.running
	repairable := r.repair != nil || !s.manifest.draft.Offloads && s.missingObjects() > 0
	return s.sweeps.wantAudit || w != nil && (w.audit || w.dry && !w.flushes && !w.requested) ||
		repairable && s.rewriteAt <= s.Shard.Now || s.points.newest.rewrites < r.lastRepair
}

// actOnMissing stops offloading, asks for a repair or lets offloading continue, after a full sweep. A
// log that doesn't offload needs no repair, because any missing object causes a rewrite.
func (w *sweep) actOnMissing() {
	m := &w.manifest
	var r *repair
	if m.draft.Offloads && w.mode == modeUpload {
		r = w.findRepair(w.basis.Entries, w.Replica.LocalStart())
		w.rewrites.repair, w.rewrites.wanted = nil, false
	}
	if m.draft.Offloads {
		w.recordMissing(r)
	}
	switch {
	case w.mode != modeUpload || w.isGroups():
	case !w.audit:
		if r != nil {
			m.draft.Verified, m.dirty, w.sweeps.wantAudit = object.Unverified, true, true
		}
	case r == nil:
		m.draft.Verified, m.dirty = w.resumed, true
	default:
		w.rewrites.repair = r
	}
}

// recordMissing notes in the manifest which records stay missing after a repair, which may be nil.
func (w *sweep) recordMissing(r *repair) {
	m, limit := &w.manifest, core.Offset(math.MaxInt64)
	if r != nil {
		limit = r.from
	}
	if next := w.missing.offsets.EndBelow(limit); next != m.draft.MissingNext {
		m.draft.MissingNext, m.dirty = next, true
	}
}

// findRepair cuts entries off at the first missing record at or after the local start. It returns nil
// if there is no such record.
func (w *sweep) findRepair(entries object.Entries, localStart core.Offset) *repair {
	for i, e := range entries {
		var r *repair
		switch found, reached := w.reached[keyOf(e)]; {
		case e.Next <= localStart || !reached:
		case found.listed:
			r = w.findRepair(w.children[e.Name], localStart)
		case e.Base >= localStart:
			r = &repair{from: e.Base}
		default: // the offloaded part keeps its entry, because an operator may still put the object back
			e.Cut(localStart)
			r = &repair{kept: object.Entries{e}, from: localStart}
		}
		if r != nil {
			r.kept = slices.Concat(entries[:i], r.kept)
			return r
		}
	}
	return nil
}
