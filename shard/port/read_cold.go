package port

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/object"
)

// ColdReader reads the records that are only in the bucket. It never blocks. Package cold implements
// it.
type ColdReader interface {
	// Read finishes a read immediately. If the records are not cached, its error is a *Download.
	Read(p *Partition, r *segment.Read)
	// Page returns the entries of a page. If it is not cached, Page starts a download and returns false.
	Page(id core.PartitionID, page *object.Entry) (object.Entries, bool)
}

// ErrCorruptInBucket is in the chain of a segment.CorruptError for offloaded records.
var ErrCorruptInBucket = errors.New("in tiered storage")

var errOffloadedOnFollower = &proto.Error{Code: proto.CodeNotLeader,
	Text: "these records are in tiered storage, which only the partition's leader reads"}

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

// readCold serves a read of offloaded records.
func (p *Partition) readCold(r *segment.Read) {
	r.Reset()
	r.Next = r.Offset
	switch {
	case p.Follower:
		r.Err = errOffloadedOnFollower
	case r.Offset < r.Limit:
		p.Shard.Cold.Read(p, r)
	}
}

// coldError returns the protocol error for a failed read from the bucket, or nil for other errors.
func coldError(err error) *proto.Error {
	switch err := err.(type) {
	case *proto.Error:
		return err
	case *Download:
		if err.Failure != nil {
			return err.Failure
		}
		return ErrDownloading
	}
	return nil
}
