package remote

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// An audit is the first full sweep after an operator has resumed the cluster or the partition. Until
// a manifest records its end in Verified, no replica offloads, so the local start stays where it is.
//
// Only an audit replaces the missing objects of a log that offloads. At other times, the operator may
// be about to put them back, and a repair can cut off an entry whose older records are not on the disk.

// repair describes a rewrite of the part of an offloading log that is still on the leader's disk.
type repair struct {
	kept object.Entries // the entries below from
	from core.Offset
}

// finishAudit lets the replicas offload again, or asks for a repair first. A log that doesn't offload
// needs no repair, because any missing object causes a rewrite.
func (w *sweep) finishAudit() {
	m := &w.manifest
	if w.mode != modeUpload || w.basis == nil || m.draft.Verified == w.resumed {
		return
	}
	if m.draft.Offloads {
		w.rewrites.repair = w.findRepair(w.basis.Entries, w.Replica.LocalStart())
	}
	if w.rewrites.repair == nil && (m.draft.Offloads || w.missing.count == 0) {
		m.draft.Verified, m.dirty = w.resumed, true
	}
}

// findRepair cuts entries off at the first missing record at or after the local start. It returns nil
// if there is no such record.
func (w *sweep) findRepair(entries object.Entries, localStart core.Offset) *repair {
	for i, e := range entries {
		var r *repair
		switch found, reached := w.reached[e.Name]; {
		case e.Next <= localStart || !reached:
		case found.listed:
			r = w.findRepair(w.local[e.Name], localStart)
		case e.Base >= localStart:
			r = &repair{from: e.Base}
		default: // the lost offsets keep an entry, so that readers get an error and sweeps report it
			e.RecordBytes = int64(float64(e.RecordBytes) * float64(localStart-e.Base) / float64(e.Next-e.Base))
			e.Next = localStart
			r = &repair{kept: object.Entries{e}, from: localStart}
		}
		if r != nil {
			r.kept = slices.Concat(entries[:i], r.kept)
			return r
		}
	}
	return nil
}
