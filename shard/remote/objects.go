package remote

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

const (
	// uploadsMax limits a partition's objects that are built but not in the draft manifest.
	uploadsMax = 8
	// bufferBytesMax is the size of the slabs that hold an object. They all have one size, so that
	// the arena cannot fragment.
	bufferBytesMax = 256 << 10
)

// objects tracks the records that wait for an upload, and the uploads.
type objects struct {
	next    core.Offset         // the end of the last object that was built
	uploads core.Queue[*upload] // in offset order

	// The log's AppliedBytes minus counted is the size of the frames after countedFrom. That is only
	// an estimate until an export has reached the end of the log.
	counted     int64
	countedFrom core.Offset
	// exhausted is the limit of the last export that found no frame left below it.
	exhausted    core.Offset
	waitingSince int64 // the monotonic append time of the oldest waiting record, or never
	frameBytes   int64 // the size of the next frame, if it didn't fit in the last export's buffers
}

// uploadFrom returns the offset at which the next object begins.
func (s *session) uploadFrom() core.Offset { return max(s.objects.next, s.Replica.LogStartOffset()) }

// waitingBytes estimates the size of the applied frames from uploadFrom to a limit.
func (s *session) waitingBytes(limit core.Offset) int64 {
	o, r := &s.objects, &s.Replica
	from, applied := s.uploadFrom(), r.AppliedOffset()
	if limit <= max(from, o.exhausted) {
		return 0
	}
	if from != o.countedFrom || r.AppliedBytes() <= o.counted {
		o.countedFrom, o.counted = from, r.AppliedBytes()-max(1, r.BytesFrom(from))
	}
	return max(1, int64(float64(r.AppliedBytes()-o.counted)*(float64(limit-from)/float64(applied-from))))
}

// uploadLimit returns the offset at which objects must stop for now.
func (s *session) uploadLimit() core.Offset {
	if s.rewrites.running {
		return s.rewrites.limit
	}
	if p := s.points.waiting(); p != nil {
		return min(s.Replica.DecidedOffset(), p.state.NextOffset)
	}
	return s.Replica.DecidedOffset()
}

// objectAge returns how long a record may wait for an object. Compaction stays below the remote end,
// so a compacted topic must not wait longer than it would for a new segment.
func (s *session) objectAge() int64 {
	age := int64(s.shared.options().ObjectAge)
	if c := &s.Topic.Config; s.compacts() {
		age = min(age, int64(c.SegmentTime), int64(c.CompactionLagMax)/2)
	}
	return age
}

// stepObjects starts to build an object if one is due.
func (s *session) stepObjects() {
	o, limit := &s.objects, s.uploadLimit()
	if !s.mayExport() || o.uploads.Len() >= uploadsMax || s.rewrites.wanted {
		return
	}
	waiting, objectBytes := s.waitingBytes(limit), s.shared.options().ObjectBytes
	if waiting == 0 {
		return
	}
	o.waitingSince = min(o.waitingSince, s.Shard.Now)
	if waiting < objectBytes && !s.rewrites.running && !s.pointNeedsObject() &&
		!s.due(o.waitingSince+s.objectAge()) {
		return
	}
	if s.needsFirstRewrite() {
		s.rewrites.wanted = true
		s.wake()
		return
	}
	bufferBytes := int64(core.SlabClassBytes(int(min(objectBytes, bufferBytesMax))))
	bytes := object.HeaderBytes + max(min(waiting+waiting/8, objectBytes), o.frameBytes)
	if buffers := (bytes + bufferBytes - 1) / bufferBytes; s.reserveBuffers(buffers * bufferBytes) {
		s.buildObject(limit, buffers, bufferBytes)
	}
}

// upload is an object from its export until it is in the draft manifest.
type upload struct {
	session *session
	builder object.Builder
	slabs   []*core.Slab
	// appliedBytes is the log's AppliedBytes at the start of an export that goes to the end of the
	// log, and otherwise -1.
	appliedBytes int64
	bufferBytes  int64
	rejected     int64 // the size of the frame that didn't fit
	invalid      bool  // it has failed its check

	entry     object.Entry
	lastIndex core.Index
	skipped   []format.OffsetRange
	stored    bool
}

func (s *session) buildObject(limit core.Offset, buffers, bufferBytes int64) {
	o, from := s.shared.options(), s.uploadFrom()
	u := &upload{session: s, appliedBytes: -1, bufferBytes: bufferBytes, builder: object.Builder{
		Topic: s.Topic.ID, Partition: s.ID, Base: from, BlockBytes: int(o.BlockBytes), DataBytes: int(o.ObjectBytes)}}
	if limit == s.Replica.AppliedOffset() {
		u.appliedBytes = s.Replica.AppliedBytes()
	}
	for range buffers {
		slab := s.Shard.Ports.UploadSlabs.Get(int(bufferBytes))
		if slab == nil { // the object is larger than the whole arena
			slab = s.Shard.Ledger.Slabs.Get(int(bufferBytes))
		}
		u.slabs, u.builder.Buffers = append(u.slabs, slab), append(u.builder.Buffers, slab.Bytes)
	}
	s.export(&segment.Export{From: from, Limit: limit, BytesMax: o.ObjectBytes, Sink: u})
}

// Add copies a frame into the object.
func (u *upload) Add(h *format.FrameHeader, payload []byte, filter aborted.Filter) bool {
	if !u.builder.Add(h, payload, filter) {
		u.rejected = format.FrameHeaderBytes + int64(len(payload))
		return false
	}
	return true
}

// Finish checks the object. It doesn't complete it, because only the shard can draw its nonce.
func (u *upload) Finish(e *segment.Export) {
	if err := u.check(e); err != nil {
		u.invalid, e.Err, e.Complete = true, err, false
	}
}

// Exported uploads the object.
func (u *upload) Exported(e *segment.Export) {
	s, o := u.session, &u.session.objects
	if s.exported(e); s.ended {
		u.keepSlabs(0)
		return
	}
	if o.frameBytes = u.rejected; e.Complete {
		o.exhausted = e.Limit
	}
	if u.builder.Empty() || u.invalid {
		u.keepSlabs(0)
		return
	}
	var data [][]byte
	u.entry, data = u.builder.Finish(s.cluster, s.epoch, s.Shard.Ports.Nonce())
	u.lastIndex, u.skipped = u.builder.Last.Index, e.Skipped
	u.keepSlabs(len(data))
	o.uploads.Push(u)
	o.next, o.countedFrom, o.waitingSince = u.entry.Next, u.entry.Next, never
	if o.counted += e.Bytes; e.Complete && u.appliedBytes >= 0 {
		o.counted = u.appliedBytes
	}
	if p := s.points.waiting(); p != nil {
		p.tailTooLarge = false
	}
	s.send(&request{BucketOp: core.BucketOp{Kind: core.BucketPut, Key: u.entry.Key(s.ID), Data: data},
		done: func(*core.BucketOp) { u.stored = true }, release: func() { u.keepSlabs(0) }})
}

// keepSlabs releases all but the first n slabs.
func (u *upload) keepSlabs(n int) {
	for _, slab := range u.slabs[n:] {
		slab.Release()
	}
	u.session.shared.budget.releaseBuffers(int64(len(u.slabs)-n) * u.bufferBytes)
	u.slabs = u.slabs[:n]
}
