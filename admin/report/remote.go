package report

import "time"

// The modes of a cluster's use of its bucket.
const (
	RemoteUnused = "unused"
	RemoteActive = "active"
	RemoteFenced = "fenced"
)

// The reasons for a fence.
const (
	FencedAsCopy    = "copy"
	FencedByOther   = "other-cluster"
	FencedByRestore = "restored"
)

// Remote is one node's view of the bucket.
type Remote struct {
	Node    uint32   `json:"node"`
	URL     string   `json:"url" doc:"The node's bucket or directory. Empty if it has none."`
	Mode    string   `json:"mode" doc:"The cluster's use of the bucket: unused, active or fenced. Empty if the node did not respond."`
	Usable  bool     `json:"usable" doc:"True if the mode is active and the node has recently seen the cluster's data in the bucket."`
	Problem string   `json:"problem,omitempty" doc:"Why the node's last check of the bucket failed."`
	Foreign []string `json:"foreign,omitempty" doc:"The first keys that another cluster has written, while this cluster is fenced."`
	Error   string   `json:"error,omitempty" doc:"Why the node did not respond."`

	FenceReason string `json:"fence_reason,omitempty" doc:"Why the cluster is fenced, if known: copy if the data directory is a copy, other-cluster if another cluster with the same ID has written to the bucket, or restored if the cluster has been restored elsewhere."`

	Controller    bool      `json:"controller,omitempty" doc:"True on the node that uploads the metadata."`
	Epoch         uint64    `json:"metadata_epoch" doc:"The version of the node's metadata."`
	UploadedEpoch uint64    `json:"uploaded_epoch" doc:"The version of the metadata in the bucket."`
	Uploaded      time.Time `json:"uploaded,omitzero" required:"false" doc:"When that version was uploaded."`
	Pending       bool      `json:"pending,omitempty" doc:"True if the metadata has changes that are not in the bucket yet."`

	Holds []RemoteHold `json:"holds,omitempty" doc:"The restored clusters for which this cluster keeps objects, even after they expire."`
}

// RemoteHold is a restored cluster's claim on some of this cluster's objects.
type RemoteHold struct {
	Holder string    `json:"restored_cluster" doc:"The ID to pass to pulsemq remote release."`
	Since  time.Time `json:"since" doc:"When the restore began."`
}
