package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/object"
)

// This file implements segment.TransactionOwner, segment.RetentionHolder and segment.TieredOwner.

// Transactions returns the committed state's aborted ranges and stable offset.
func (r *localReplica) Transactions() (recent *aborted.Table, stable core.Offset) {
	t := r.applied.Transactions
	if t == nil {
		return nil, 0
	}
	return t.Aborted(), t.ReadLimit()
}

// RetentionHold returns the first offset that retention by age must keep. It uses the committed
// state, because every future leader starts from that.
func (r *localReplica) RetentionHold() core.Offset {
	return min(r.applied.RetentionHold(), r.transactionHold())
}

// SizeHold implements segment.SizeHolder.
func (r *localReplica) SizeHold() core.Offset { return min(r.applied.SizeHold(), r.transactionHold()) }

// JobHold implements segment.JobHolder.
func (r *localReplica) JobHold() core.Offset { return r.applied.JobHold() }

// ExpiredCopies implements segment.CopyOwner. It ignores the topic's TTL, which counts from the copy.
func (r *localReplica) ExpiredCopies(firstAppended int64) core.Offset {
	p := &r.applied.Partition
	c := &p.Topic.Config
	if c.MirrorState.SourceAges == "" {
		return 0
	}
	expired := func(at int64) bool { return p.Shard.Age(at) > int64(c.RetentionTime) }
	return min(r.committedEnd(), c.MirrorState.StoredBy(p.Number, firstAppended, expired))
}

// transactionHold returns the first offset that retention must keep for transactions. Only the serving
// copy knows the runs that are not applied yet.
func (r *localReplica) transactionHold() core.Offset {
	hold := r.applied.transactionHold()
	if r.serving != nil {
		hold = min(hold, r.serving.transactionHold())
	}
	return hold
}

// Manifest returns the manifest of the committed state, or nil.
func (r *localReplica) Manifest() *object.Manifest { return r.applied.Manifest }

// BucketUsable reports whether this node has recently seen its cluster's data in the bucket, and a
// leader has verified the manifest since the cluster was last resumed.
func (r *localReplica) BucketUsable() bool {
	status, m := r.machine().RemoteStatus(), r.applied.Manifest
	return status.Usable(r.machine().Now) && m != nil && m.Verified == status.Resumed
}

// RemotePage returns a page's entries for retention, which runs only on the leader.
func (r *localReplica) RemotePage(page *object.Entry) (object.Entries, bool) {
	if r.serving == nil {
		return nil, false
	}
	return r.serving.RemotePage(page)
}
