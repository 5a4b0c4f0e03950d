package remote

import (
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// sweeps schedules a session's sweeps.
type sweeps struct {
	running   *sweep
	startedAt int64 // monotonic; of the last sweep, or the partition's last turn
	fullAt    int64 // monotonic; when the next full sweep is due
	wantFull  bool  // the next sweep is a full one
	wantAudit bool  // a full sweep that deletes no objects is due now
	// oldest is the lowest end of the objects that the last sweep has left or that were added since.
	oldest core.Offset
	// scrubbedTo is the wall time up to which the objects that are due have been checked.
	scrubbedTo int64
}

// sweep deletes the objects below a log start. A full sweep also deletes the keys that a manifest
// doesn't reach, and looks for the objects that it does.
type sweep struct {
	*session
	buffer []byte // for the objectReader

	full  bool
	dry   bool // it deletes no objects
	audit bool // no replica offloads while it runs
	// requested is set if an operator has asked to verify the partition, and flushes if a flush waits for it.
	requested, flushes bool
	budget             *sweepBudget
	logStart           core.Offset
	basis              *object.Manifest
	held               object.Held

	pages    []object.Entry                 // not read yet
	reached  map[dataKey]reachedEntry       // the objects and pages that the basis needs
	children map[object.Name]object.Entries // of the pages that have been read
	origins  []string                       // the other clusters whose objects are reached, and not listed yet
	unread   []dataKey                      // the pages that could not be read
	unlisted object.Entries                 // the keys among the offsets of those pages
	missing  missingObjects
	// confirmed is set once the sweep has checked the bucket again, because it misses objects.
	confirmed bool
	err       error // why a page could not be read
}

// dataKey identifies an object or a page, which may be inherited from another cluster.
type dataKey struct {
	cluster string
	object.Name
}

func keyOf(e object.Entry) dataKey { return dataKey{e.Cluster, e.StoredName()} }

func offsetsOf(e object.Entry) format.OffsetRange {
	return format.OffsetRange{First: e.Base, Next: e.Next}
}

type reachedEntry struct {
	offsets format.OffsetRange
	size    int64
	isPage  bool
	listed  bool
	// hasObjects is set for an unread page if the bucket has other keys among its offsets, and for a
	// corrupt object.
	hasObjects bool
}

// sweepBasis returns the manifest and log start that a sweep must preserve, or false if the session
// may not sweep now. They are those of its own newest restore point, because the committed manifest
// may already have dropped objects that the restore point needs. Without tiering, the sweep
// first moves the restore point's log start.
func (s *session) sweepBasis() (m *object.Manifest, logStart core.Offset, ok bool) {
	if s.mode == modeCleanUp {
		return s.Manifest, s.Replica.LogStartOffset(), s.checked && s.manifestSettled()
	}
	p := s.points.newest
	if p == nil || p.rewrites != s.rewrites.started || s.rewrites.wanted {
		return nil, 0, false
	}
	return p.manifest, p.logStart, true
}

// stepSweep starts a sweep if one is due. A node's first one waits for an interval, which gives a
// cluster time to notice that it has a clone. A dry sweep need not wait.
func (s *session) stepSweep() {
	q, o, now := &s.sweeps, s.shared.options(), s.Shard.Now
	m, logStart, ok := s.sweepBasis()
	if q.running != nil || !ok {
		return
	}
	flushes := s.flushIndex != 0 && s.points.newest != nil && s.points.newest.name.Index >= s.flushIndex
	urgent := s.verified.requested || flushes || q.wantAudit && s.Manifest.Verified == s.manifest.draft.Verified
	full := urgent || q.wantFull || s.unverified() || s.due(q.fullAt)
	dueAt := max(q.startedAt, s.Shard.RemoteStatus().ActiveSince) + int64(o.SweepInterval)
	dueAt = max(dueAt, s.Shard.RemoteStatus().UncontestedAt) // the interval may be too short to notice a clone
	if !urgent && (!full && logStart < q.oldest || !s.due(dueAt)) {
		return
	}
	b, position := &s.shared.budget.sweeps, &s.forSweep
	if s.verified.requested {
		b, position = &s.shared.budget.verifications, &s.forVerification
	}
	if !b.admit(s, position, b.running < sweepsMax) {
		return
	}
	b.running++
	dry := urgent && (!s.verified.requested || now < s.Shard.RemoteStatus().UncontestedAt)
	w := &sweep{session: s, full: full, dry: dry, audit: s.unverified(),
		logStart: logStart, basis: m, reached: map[dataKey]reachedEntry{}, children: map[object.Name]object.Entries{}}
	w.budget, w.requested, w.flushes = b, s.verified.requested, flushes
	if q.running, q.wantAudit = w, q.wantAudit && !urgent; !w.dry {
		q.startedAt, q.oldest = now, math.MaxInt64
	}
	if full && !w.dry {
		q.wantFull, q.fullAt = false, s.nextFullSweep()
	}
	if full {
		s.verified.start()
	}
	own := s.points.newest
	s.confirmOwner(func(_ bool, holds []port.Hold) {
		w.readHolds(holds, func() { s.checkPoints(func(found []object.PointName) { w.deletePoints(found, own) }) })
	})
}

func (s *session) endSweep() {
	if w := s.sweeps.running; w != nil {
		s.sweeps.running = nil
		w.budget.running--
		w.budget.wakeFirst()
		s.verified.interrupt()
	}
}

// deletePoints deletes the restore points that are older than the sweep's own, and then continues.
// If its own is gone without a successor, a new session uploads another.
func (w *sweep) deletePoints(found []object.PointName, own *storedPoint) {
	if own == nil {
		w.trimLastPoint(found, len(found)-1)
	} else if older := olderThan(found, own.name); len(older) == len(found) {
		w.endSession()
	} else {
		w.securePoints(own, func() { w.deleteOlder(older) })
	}
}

func (w *sweep) deleteOlder(found []object.PointName) {
	w.delete(w.pointKeys(found), func() {
		if w.full && w.basis != nil {
			w.reach(w.basis.Entries)
		}
		w.readPages()
	})
}

// reach records the entries that the sweep must keep and look for.
func (w *sweep) reach(entries object.Entries) {
	for _, e := range entries.From(w.logStart) {
		w.addOrigin(e.Cluster)
		if w.reached[keyOf(e)] = (reachedEntry{offsets: offsetsOf(e), size: e.Size, isPage: e.IsPage()}); e.IsPage() {
			w.pages = append(w.pages, e)
		}
	}
}

func (w *sweep) addOrigin(cluster string) {
	if cluster != w.cluster && !slices.Contains(w.origins, cluster) {
		w.origins = append(w.origins, cluster)
	}
}

// readPages reads the pages one by one, and then lists the objects.
func (w *sweep) readPages() {
	if len(w.pages) == 0 {
		w.list(object.DataPrefix(w.cluster, w.ID), "", w.deleteListed, w.listInherited)
		return
	}
	e := w.pages[len(w.pages)-1]
	w.pages = w.pages[:len(w.pages)-1]
	w.readPage(e, true)
}

// readPage reads a page and continues. A page is corrupt only if it is so in two downloads.
func (w *sweep) readPage(e object.Entry, first bool) {
	op := core.BucketOp{Kind: core.BucketGet, Key: e.Key(w.ID), Data: [][]byte{make([]byte, e.Size)}}
	w.send(&request{BucketOp: op, done: func(op *core.BucketOp) {
		entries, err := object.Entries(nil), op.Err
		if err == nil {
			if entries, err = object.ParsePage(op.Data[0][:op.Bytes], w.ID, &e); err != nil && first {
				w.readPage(e, false)
				return
			}
		}
		if err != nil {
			w.err = fmt.Errorf("cannot read the manifest page %s: %w", op.Key, err)
			w.reached[keyOf(e)] = reachedEntry{offsets: offsetsOf(e), size: -1} // counts as missing even if it is listed
			w.unread = append(w.unread, keyOf(e))
			for _, cluster := range w.basis.Clusters(&e) {
				w.addOrigin(cluster)
			}
		}
		w.children[e.Name] = entries
		w.reach(entries)
		w.readPages()
	}})
}

// deleteListed deletes the obsolete keys among a page of the listing.
func (w *sweep) deleteListed(keys []core.BucketKey, next func()) {
	var obsolete []string
	for _, k := range keys {
		name, ok := object.ParseDataKey(w.cluster, w.ID, k.Key)
		switch _, reached := w.reached[dataKey{w.cluster, name}]; {
		case !ok: // not a key that a broker wrote
		case name.Next <= w.logStart, !reached && w.isOrphan(name):
			if w.held.Has(name) {
				w.postpone(name)
			} else {
				obsolete = append(obsolete, k.Key)
			}
		default:
			w.sweeps.oldest = min(w.sweeps.oldest, name.Next)
			w.markListed(dataKey{w.cluster, name}, k.Size)
			if !w.full { // the remaining keys end even later
				next = w.finish
			}
		}
	}
	if w.dry {
		obsolete = nil
	}
	w.delete(obsolete, next)
}

func (w *sweep) markListed(key dataKey, size int64) {
	if e, reached := w.reached[key]; reached {
		e.listed = size == e.size
		w.reached[key] = e
		return
	}
	for _, page := range w.unread {
		if e := w.reached[page]; e.offsets.First < key.Next && key.Next <= page.Next {
			e.hasObjects = true
			w.reached[page] = e
			w.unlisted = append(w.unlisted, object.Entry{Cluster: key.cluster, Name: key.Name, Size: size})
		}
	}
}

// listInherited looks for the objects of other clusters, and then finishes. It deletes nothing there.
func (w *sweep) listInherited() {
	if len(w.origins) == 0 {
		w.inspect()
		return
	}
	origin := w.origins[0]
	w.origins = w.origins[1:]
	w.list(object.DataPrefix(origin, w.ID), "", func(keys []core.BucketKey, next func()) {
		for _, k := range keys {
			if name, ok := object.ParseDataKey(origin, w.ID, k.Key); ok {
				w.markListed(dataKey{origin, name}, k.Size)
			}
		}
		next()
	}, w.listInherited)
}

// isOrphan reports whether a key that the manifest doesn't reach can never be listed in a later one.
// A key after the remote end may be an upload in flight, unless tiering is turned off.
func (w *sweep) isOrphan(name object.Name) bool {
	return w.full && w.err == nil && w.basis != nil && name.Epoch <= w.epoch &&
		(name.Next <= w.basis.Next || w.mode != modeUpload)
}

// finish reports the objects that a full sweep has not found.
func (w *sweep) finish() {
	if w.full && !w.confirmed && w.findMissing().count > 0 { // a volume may have been unmounted meanwhile
		w.confirmed = true
		w.confirmOwner(func(retried bool, _ []port.Hold) {
			if retried { // the list proves nothing, so a new session sweeps again
				w.endSession()
			} else {
				w.finish()
			}
		})
		return
	}
	if w.full {
		w.missing = w.findMissing()
		if w.flushes {
			w.flushIndex = 0
		}
		w.verified.finish(w.Shard.WallMillis(), w.missing, w.err)
		if w.actOnMissing(); w.missing.count > 0 {
			w.Shard.Ports.Log.Error("objects of a tiered partition are missing from the bucket or have the wrong size",
				w.logAttrs("count", w.missing.count, "key", w.missing.firstKey,
					"missing_end", w.manifest.draft.MissingNext)...)
		}
	}
	w.endSweep()
}

func (w *sweep) findMissing() missingObjects {
	var keys []string
	var offsets, lost []format.OffsetRange
	for key, e := range w.reached {
		if !e.listed {
			keys = append(keys, object.DataKey(key.cluster, w.ID, key.Name))
			if offsets = append(offsets, e.offsets); !e.hasObjects {
				lost = append(lost, e.offsets)
			}
		}
	}
	if len(keys) == 0 {
		return missingObjects{}
	}
	return missingObjects{count: len(keys), firstKey: slices.Min(keys), offsets: segment.NewOffsetSet(offsets...),
		lost: segment.NewOffsetSet(lost...)}
}
