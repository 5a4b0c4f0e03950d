package port

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/lookup"
	"github.com/pulsemq/pulsemq/segment/object"
)

// ColdReader reads the records that are only in the bucket. It never blocks. Package cold implements
// it.
type ColdReader interface {
	// Read finishes a read immediately. If the records are not cached, its error is a *Download.
	Read(p *Partition, r *segment.Read)
	// Page returns the entries of a page. If it is not cached, Page starts a download and returns false.
	Page(id core.PartitionID, page *object.Entry) (object.Entries, bool)
	// Lookup searches the offloaded records for a better result than the local log's.
	Lookup(p *Partition, q lookup.Query, local segment.Lookup, owner ColdLookupOwner)
}

// ColdLookupOwner receives the result of a lookup in the bucket.
type ColdLookupOwner interface {
	// ColdLookupDone is called once. StorageError converts the error.
	ColdLookupDone(found segment.Lookup, err error)
	// Expired reports whether nobody waits for the result anymore.
	Expired() bool
}

// PatientReader is a segment.ReadOwner that must not skip records which are corrupt in the bucket. It gets a
// failed Download for them. Records that were already corrupt when they were uploaded remain a
// segment.CorruptError.
type PatientReader interface{ AwaitsIntactObject() }

// ErrCorruptInBucket is in the chain of a segment.CorruptError for offloaded records.
var ErrCorruptInBucket = errors.New("in tiered storage")

// Offloaded reports whether this replica can read an offset only from the bucket.
func (p *Partition) Offloaded(offset core.Offset) bool {
	return offset < p.OffloadedEnd() && offset >= p.Replica.LogStartOffset()
}

// OffloadedEnd returns the end of the offsets that are only in the bucket, or 0. Any other offset
// that the local log lacks is corrupt.
func (p *Partition) OffloadedEnd() core.Offset {
	if m := p.Manifest; m != nil && m.Offloads {
		return min(m.Next, p.Replica.LocalStart())
	}
	return 0
}

// RemotePage returns the entries of a page of the manifest. If they are not in memory, it starts to
// download them and returns false.
func (p *Partition) RemotePage(page *object.Entry) (object.Entries, bool) {
	return p.Shard.Cold.Page(p.ID, page)
}

// inBucket reports whether the bucket can stand in for the local log at an offset.
func (p *Partition) inBucket(offset core.Offset) bool {
	m := p.Manifest
	return m != nil && m.Offloads && offset < m.Next && offset >= p.Replica.LogStartOffset()
}

// readTiered finishes a read of records that the local log doesn't have, and reports whether it did.
// If both the log and the bucket have them, it prepares the read to fall back on the bucket.
func (p *Partition) readTiered(r *segment.Read) bool {
	switch {
	case p.Follower: // its manifest may be out of date after a crash
		if r.Offset < p.Replica.LogStartOffset() || r.Offset >= p.Replica.LocalStart() {
			return false
		}
		r.Reset()
		r.Next, r.Err = r.Offset, mail.ErrOffloadedOnFollower
		return true
	case p.Offloaded(r.Offset):
		p.readCold(r)
		return true
	case p.inBucket(r.Offset):
		f := fallbacks.Get(p.Shard)
		f.partition, f.owner, r.Owner = p, r.Owner, f
	}
	return false
}

func (p *Partition) readCold(r *segment.Read) {
	r.Reset()
	if r.Next = r.Offset; r.Offset < r.Limit {
		p.Shard.Cold.Read(p, r)
	}
}

// fallback stands in for the owner of a local read whose records are also in the bucket.
type fallback struct {
	partition *Partition
	owner     segment.ReadOwner
}

var fallbacks = NewPool[fallback]()

// ReadDone reads from the bucket if the local records are corrupt or unreadable. A consumer would
// otherwise skip them, or wait for the disk.
func (f *fallback) ReadDone(r *segment.Read) {
	p := f.partition
	r.Owner = f.owner
	*f = fallback{}
	fallbacks.Put(p.Shard, f)
	_, corrupt := errors.AsType[*segment.CorruptError](r.Err)
	if (corrupt || errors.Is(r.Err, segment.ErrReadFailed)) && !p.Retired && p.inBucket(r.Offset) {
		r.Release()
		p.readCold(r)
	}
	r.Owner.ReadDone(r)
}
