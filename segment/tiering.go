package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// This file has queries about a log whose oldest records may be only in the bucket:
//
//	log start        local start        remote end        log end
//	    |---- bucket ----|------ both ------|---- local ----|
//
// The log start and the remote end are replicated. Each replica has its own local start.

// TieredOwner is a LogOwner whose records may be uploaded to a bucket.
type TieredOwner interface {
	// Manifest returns the manifest in the state that Snapshot would save, or nil.
	Manifest() *object.Manifest
	// BucketUsable reports whether this node has recently seen its cluster's data in the bucket, and
	// has no reason to doubt that the manifest's objects are there.
	BucketUsable() bool
	// RemotePage returns the entries of a page of the manifest. If they are not in memory, it starts
	// to download them and returns false.
	RemotePage(page *object.Entry) (object.Entries, bool)
}

// manifest returns the applied manifest, or nil.
func (l *Log) manifest() *object.Manifest {
	if owner, ok := l.owner.(TieredOwner); ok {
		return owner.Manifest()
	}
	return nil
}

// offloadLimit returns the offset below which the bucket may stand in for the local segments. It is 0
// unless the applied manifest offloads.
func (l *Log) offloadLimit() core.Offset {
	if m := l.manifest(); m != nil && m.Offloads {
		return m.Next
	}
	return 0
}

// remoteOffsets returns the offsets below offloadLimit that come after all records which the bucket is known to lack.
func (l *Log) remoteOffsets() (r format.OffsetRange) {
	if r.Next = l.offloadLimit(); r.Next > 0 {
		r.First = l.manifest().MissingNext
	}
	return r
}

// MayOffload reports whether this replica may give up local records that are in the bucket. That
// requires the topic to be tiered still and not compacted, this node to see the bucket, and the bucket to
// have them all.
func (l *Log) MayOffload() bool {
	return l.options.offloads() && l.offloadLimit() > l.start && l.owner.(TieredOwner).BucketUsable() &&
		!l.HasMissingRecords()
}

// HasMissingRecords reports whether this replica may have records that the bucket is known to lack.
// Replicas offload at different times, so a follower can have some that the leader could not upload again.
func (l *Log) HasMissingRecords() bool {
	m := l.manifest()
	return m != nil && l.LocalStart() < m.MissingNext
}

// DoubtedOffsets returns the uploaded offsets that the bucket may lack, because the leader has missed an object. While
// the leader uploads such records again, the manifest doesn't say which they are.
func (l *Log) DoubtedOffsets() OffsetSet {
	r := l.remoteOffsets()
	if m := l.manifest(); r.Next > 0 && l.options.Tiered && m.Verified == object.Unverified && !m.Fenced {
		return OffsetsIn(l.start, r.Next)
	}
	return OffsetsIn(l.start, r.First)
}

// LocalStart returns the first offset that this replica can read from its own disk. The offsets from
// StartOffset up to it are only in the bucket.
func (l *Log) LocalStart() core.Offset { return max(l.start, l.firstStored()) }

// firstStored returns the first offset in the log's segments or memory, which may be before the log
// start.
func (l *Log) firstStored() core.Offset {
	if len(l.segments) > 0 {
		return l.segments[0].header.BaseOffset
	}
	return l.memoryStart()
}

// TotalBytes estimates the size of the log, including the part that is only in the bucket. It equals
// SizeBytes while no record is offloaded.
func (l *Log) TotalBytes() int64 {
	if l.firstStored() <= l.start || l.offloadLimit() <= l.start {
		return l.SizeBytes()
	}
	return l.TotalBytesFrom(l.start)
}

// TotalBytesFrom estimates how much of TotalBytes is at or after an offset.
func (l *Log) TotalBytesFrom(offset core.Offset) int64 {
	if l.firstStored() <= offset || l.offloadLimit() <= offset {
		return l.BytesFrom(offset)
	}
	m := l.manifest()
	n := l.BytesFrom(m.Next)
	for _, e := range m.Entries.From(offset) {
		n += bytesFrom(offset, e.Base, e.Next, e.RecordBytes)
	}
	return n
}

// BytesFrom estimates how much of SizeBytes is at or after an offset.
func (l *Log) BytesFrom(offset core.Offset) int64 {
	n, unwritten := l.SizeBytes(), l.firstStored()
	after := int64(0)
	for _, g := range l.segments {
		after += bytesFrom(offset, g.header.BaseOffset, g.next, g.bytes())
		n, unwritten = n-g.bytes(), g.next
	}
	return after + bytesFrom(offset, unwritten, l.end, n)
}

// PinnedBytes estimates how much space a trim to an offset can't free, because it is in that offset's segment.
func (l *Log) PinnedBytes(offset core.Offset) int64 {
	g := l.segmentAt(offset)
	if g == nil {
		return 0
	}
	return g.bytes() - bytesFrom(offset, g.header.BaseOffset, g.next, g.bytes())
}

// bytesFrom returns the part of n bytes that is at or after an offset, if they are spread evenly over
// the offsets [base, next).
func bytesFrom(offset, base, next core.Offset, n int64) int64 {
	switch {
	case offset <= base:
		return n
	case offset >= next:
		return 0
	}
	return int64(float64(n) * float64(next-offset) / float64(next-base))
}
