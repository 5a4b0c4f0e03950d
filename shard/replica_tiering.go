package shard

import (
	"github.com/pulsemq/pulsemq/segment/object"
)

// This file implements segment.TieredOwner.

// Manifest returns the manifest of the committed state, or nil.
func (r *localReplica) Manifest() *object.Manifest { return r.applied.Manifest }

// BucketUsable reports whether this node has recently seen its cluster's data in the bucket.
func (r *localReplica) BucketUsable() bool { return r.machine().BucketUsable() }

// RemotePage returns a page's entries for retention, which runs only on the leader.
func (r *localReplica) RemotePage(page *object.Entry) (object.Entries, bool) {
	if r.serving == nil {
		return nil, false
	}
	return r.serving.RemotePage(page)
}
