package port

import (
	"cmp"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/cluster"
)

// The modes of the cluster's bucket.
const (
	RemoteUnused = cluster.RemoteUnused
	RemoteActive = cluster.RemoteActive
	RemoteFenced = cluster.RemoteFenced
)

// The reasons for a fence. They appear in JSON output.
const (
	FencedAsCopy    = "copy"          // the data directory is a copy, and the bucket has nothing newer
	FencedByOther   = "other-cluster" // another cluster with the same ID has uploaded a snapshot
	FencedByRestore = "restored"      // the cluster has been restored elsewhere
)

// RemoteStatus is what a node knows about its cluster's bucket. A published status never changes.
type RemoteStatus struct {
	// Remote is the replicated state, as far as this node has applied it.
	cluster.Remote
	// ClusterID is the first part of the cluster's keys.
	ClusterID string
	// Tiering is false as long as the cluster has never had a tiered topic.
	Tiering bool
	// Controller is true on the node that uploads the metadata.
	Controller bool
	// SeenUntil is the monotonic time at which this node's last sighting of a current snapshot
	// expires. It is 0 if the last check found none.
	SeenUntil int64
	// Problem says why this node's last check of the bucket or upload of the metadata failed. It is
	// empty if they succeeded.
	Problem string
	// Foreign holds the first few keys of snapshots and markers that this cluster did not upload.
	Foreign []string
	// Holds has the holds that this node's last check has found.
	Holds []Hold
	// FenceReason is the reason for a fence that this node's last check has found, or "".
	FenceReason string
	// ActiveSince is the monotonic time of the node's startup, or of a later change of the mode or resume.
	ActiveSince int64
	// UncontestedAt is the monotonic time until which a node that may be an image deletes no objects, even
	// on request. A running original needs that long to notice it.
	UncontestedAt int64
	// Pending is true if the metadata has changes that are not in the bucket yet, or if the controller
	// has yet to check its snapshot. PendingSince is the monotonic time at which that began.
	Pending      bool
	PendingSince int64
}

// Usable reports whether the node may upload, delete and offload at a monotonic time.
func (s *RemoteStatus) Usable(now int64) bool { return s.Mode == RemoteActive && now < s.SeenUntil }

// SharedRemoteStatus holds a node's newest RemoteStatus. The metadata service publishes it, and any
// thread may load it.
type SharedRemoteStatus struct {
	newest atomic.Pointer[RemoteStatus]
	// Used is set by every shard that sends a request to the bucket, and cleared by each check.
	Used atomic.Bool
}

var noRemoteStatus RemoteStatus

// Publish replaces the status.
func (s *SharedRemoteStatus) Publish(status *RemoteStatus) { s.newest.Store(status) }

// Load returns the newest status, and never nil.
func (s *SharedRemoteStatus) Load() *RemoteStatus { return cmp.Or(s.newest.Load(), &noRemoteStatus) }

// RemoteStatus returns what this node knows about the bucket.
func (s *Shard) RemoteStatus() *RemoteStatus { return s.Ports.RemoteStatus.Load() }

// RemoteMode returns the mode of the cluster's bucket.
func (s *Shard) RemoteMode() cluster.RemoteMode { return s.RemoteStatus().Mode }

// BucketUsable reports whether the mode is active, and this node has recently seen its cluster's
// current snapshot in the bucket. Nothing may be uploaded, deleted or offloaded otherwise.
func (s *Shard) BucketUsable() bool { return s.RemoteStatus().Usable(s.Now) }
