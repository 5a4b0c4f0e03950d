package shard

import (
	"github.com/pulsemq/pulsemq/segment/object"
)

// This file implements segment.TieredOwner.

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
