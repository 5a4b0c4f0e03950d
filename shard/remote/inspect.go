package remote

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// inspectBytes is the most that a sweep downloads at a time, unless a single block is larger.
func (s *Shard) inspectBytes() int64 {
	return min(4<<20, max(object.BlockBytes, s.options().MemoryBytes/12))
}

// CountMemory adds the download buffer of a running sweep, which is on the heap.
func (p *Part) CountMemory(to *ledger.Usage) {
	if s := p.session; s != nil && s.sweeps.running != nil {
		to[ledger.Partitions] += cap(s.sweeps.running.buffer)
	}
}

// inspect follows the listing of a sweep. A full sweep replaces the pages that it could not read, and
// downloads the objects whose contents are in question. A corrupt object then counts as missing.
func (w *sweep) inspect() {
	switch {
	case !w.full:
		w.finish()
	case len(w.unlisted) > 0 && w.basis.Offloads: // any other log is uploaded again
		w.describeUnlisted(nil, true)
	default:
		w.readObjects()
	}
}

// describeUnlisted reads the headers of the keys among the offsets of the unread pages.
func (w *sweep) describeUnlisted(found object.Entries, first bool) {
	if len(w.unlisted) == 0 {
		w.replacePages(found)
		return
	}
	listed := w.unlisted[0]
	op := core.BucketOp{Kind: core.BucketGet, Key: listed.Key(w.ID),
		Data: [][]byte{make([]byte, max(object.DescribeBytes(listed.Size), 1))}}
	w.send(&request{BucketOp: op, done: func(op *core.BucketOp) {
		e, err := object.Describe(op.Data[0][:op.Bytes], w.Topic.ID, w.ID, listed)
		if err == nil {
			found = append(found, e)
		}
		again := err != nil && first
		if !again {
			w.unlisted = w.unlisted[1:]
		}
		w.describeUnlisted(found, !again)
	}})
}

// replacePages puts the entries of the unread pages into the manifest itself, if the candidates have
// all of their offsets. Like a rewrite, that needs a new restore point before the next sweep.
func (w *sweep) replacePages(candidates object.Entries) {
	m := &w.manifest
	entries, changed := w.withoutUnread(m.draft.Entries, candidates)
	if !changed {
		w.readObjects()
		return
	}
	w.Shard.Ports.Log.Warn("a page of a manifest is missing or corrupt in the bucket, and has been recovered from its objects",
		w.logAttrs("error", w.err)...)
	m.draft.Entries, m.dirty, m.needsPoint = entries, true, true
	w.rewrites.started++
	w.startOver()
}

// withoutUnread replaces the unread pages that can be rebuilt, and the pages above them, with their entries.
func (w *sweep) withoutUnread(entries, candidates object.Entries) (result object.Entries, changed bool) {
	for _, e := range entries.From(w.logStart) {
		children, replace := w.withoutUnread(w.children[e.Name], candidates)
		if slices.Contains(w.unread, keyOf(e)) {
			children = w.basis.RebuildPage(&e, candidates, w.logStart)
			replace = children != nil
		}
		if !replace {
			children = object.Entries{e}
		}
		result, changed = append(result, children...), changed || replace
	}
	return result, changed
}

// inQuestion reports whether a sweep downloads a listed object. A requested sweep downloads them all.
// Others check what an earlier sweep may have found corrupt. After a leader change, only the manifest
// tells which objects those may be.
func (w *sweep) inQuestion(key dataKey, e reachedEntry) bool {
	m := w.Manifest
	local := e.offsets.Next > w.Replica.LocalStart()
	return e.listed && !e.isPage && (w.requested || w.verified.corrupt[key] || e.offsets.Next == m.MissingNext ||
		local && (e.offsets.First < m.MissingNext || m.Verified == object.Unverified))
}

// readObjects checks the contents of the objects in question, one at a time, and then finishes the sweep.
func (w *sweep) readObjects() {
	r := &objectReader{sweep: w, corrupt: map[dataKey]bool{}, scrub: w.planScrub()}
	r.retry.expire = r.submit
	r.keys = slices.DeleteFunc(slices.Collect(maps.Keys(w.reached)), func(key dataKey) bool {
		return !w.inQuestion(key, w.reached[key])
	})
	slices.SortFunc(r.keys, func(a, b dataKey) int {
		return cmp.Compare(w.reached[a].offsets.First, w.reached[b].offsets.First)
	})
	r.download()
}

// objectReader downloads objects in parts, and verifies each part on a worker.
type objectReader struct {
	*sweep
	keys    []dataKey // the first is being read
	corrupt map[dataKey]bool
	scrub   *scrub // it follows the keys; may be nil

	blocks  []object.Block // the first object's that are left; nil until its header has been read
	count   int            // of the blocks in buffer
	problem error          // of the part in buffer
	failed  bool           // the previous download of that part was corrupt
	retry   timer
}

func (r *objectReader) entry() *object.Entry {
	key := r.keys[0]
	e := r.reached[key]
	return &object.Entry{Cluster: key.cluster, Name: key.Name, Base: e.offsets.First, Size: e.size}
}

// download requests the next part: a header, or some blocks.
func (r *objectReader) download() {
	if len(r.keys) == 0 && r.scrub != nil {
		r.keys = r.nextDue(r.scrub)
	}
	if len(r.keys) == 0 {
		r.verified.corrupt = r.corrupt
		r.finish()
		r.wake()
		return
	}
	from, to := int64(0), int64(object.HeaderBytes)
	if r.blocks != nil {
		from, r.count = r.blocks[0].Position, 1
		for r.count < len(r.blocks) && r.blocks[r.count].End-from <= r.shared.inspectBytes() {
			r.count++
		}
		to = r.blocks[r.count-1].End
	}
	r.buffer = slices.Grow(r.buffer[:0], int(to-from))[:to-from]
	op := core.BucketOp{Kind: core.BucketGet, Key: r.entry().Key(r.ID), Position: from, Data: [][]byte{r.buffer}}
	r.send(&request{BucketOp: op, done: func(op *core.BucketOp) {
		clear(r.buffer[op.Bytes:])
		if r.problem = op.Err; r.problem == nil && r.blocks != nil {
			r.submit()
			return
		}
		if r.problem == nil {
			var h *object.Header
			if h, r.problem = object.ParseHeader(r.buffer, r.ID, r.entry()); r.problem == nil {
				r.blocks, r.count = h.Blocks, 0
			}
		}
		r.Done()
	}})
}

func (r *objectReader) submit() {
	if !r.ended && !r.Shard.Ports.Workers.Submit(r) {
		r.shared.setTimer(&r.retry, r.retryTime(1))
	}
}

// Run verifies the downloaded blocks on a worker.
func (r *objectReader) Run() {
	from := r.blocks[0].Position
	for _, b := range r.blocks[:r.count] {
		r.problem = cmp.Or(r.problem, b.Verify(r.buffer[b.Position-from:b.End-from], r.ID))
	}
}

// Done moves on to the next part. An object is corrupt only if the same part is so in two downloads.
func (r *objectReader) Done() {
	if r.ended {
		return
	}
	switch key := r.keys[0]; {
	case r.problem == nil:
		if r.blocks = r.blocks[r.count:]; len(r.blocks) == 0 {
			r.keys, r.blocks = r.keys[1:], nil
		}
	case r.failed:
		e := r.reached[key]
		e.listed, e.hasObjects = false, true // most of its frames may be intact
		r.reached[key], r.corrupt[key] = e, true
		r.keys, r.blocks = r.keys[1:], nil
	}
	r.failed = r.problem != nil && !r.failed
	r.download()
}
