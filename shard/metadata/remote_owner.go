package metadata

import (
	"errors"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/shard/port"
)

var errRestored = errors.New("this cluster has been restored elsewhere, and the restored cluster needs its objects")

// ownership is what a node knows about whether its cluster is the bucket's owner. See ADR 24.
type ownership struct {
	readyEpoch uint64 // the metadata epoch at which this process became ready
	adopted    bool   // the data directory is a copy that has replaced its original
	// warnsOther is set if the last check has found another cluster, and it is unclear which of the two
	// is the copy. Only then may a fenced cluster make the other one fence itself.
	warnsOther bool
}

// copied reports whether the data directory is a copy whose original may still exist.
func (r *remoteControl) copied() bool {
	return r.shard.Options.Remote.AdoptCopy != nil && !r.ownership.adopted
}

// forced reports whether cluster.force-controller has taken effect, and no upload has followed. It may have taken
// effect in an earlier startup, such as one that has migrated the data.
func (r *remoteControl) forced() bool {
	c := r.shard.Options.Cluster
	return c != nil && c.ForceController != 0 && r.service.state.SkippedSinceUpload()
}

// adoptCopy accepts a copied data directory if the cluster has nothing in the bucket, or has uploaded
// a snapshot since this node joined it. A controller that is a copy uploads only if an operator resumes
// it, so a whole cluster of copies never gets there by itself. A cluster's controller usually
// accepts the copy before that (raft_adoption.go).
func (r *remoteControl) adoptCopy() {
	remote := r.service.state.Remote()
	if !r.copied() || remote.Mode == cluster.RemoteFenced ||
		remote.Mode == cluster.RemoteActive && remote.Uploaded <= r.ownership.readyEpoch {
		return
	}
	r.adopt()
}

// mayAcceptCopy reports whether this node, as the controller, can tell a copy that it has joined the bucket's owner.
func (r *remoteControl) mayAcceptCopy() bool {
	return !r.copied() && r.service.state.Remote().Mode == cluster.RemoteActive && r.status.FenceReason == ""
}

// adopt records that the copy has replaced its original.
func (r *remoteControl) adopt() {
	r.ownership.adopted, r.checkAt = true, 0
	r.shard.Ports.Log.Info("the copy of the data directory has replaced its original")
	job := &bucketJob{shard: r.shard}
	job.work(r.shard.Options.Remote.AdoptCopy, func() {})
}

// awaitAdoption handles a copied data directory on a node that is not the controller. If no upload is
// pending, it causes one by committing a token.
func (d *round) awaitAdoption() {
	if d.control.service.state.Uploaded() {
		d.addToken(cluster.RemoteClaim, d.retry)
	} else {
		d.retry()
	}
}

// judgeOwner records why a complete list would fence the cluster, and whether it would warn the other
// one. A cluster that knows that it is the copy, or whose own snapshot is long gone, writes nothing.
func (d *round) judgeOwner() {
	r := d.control
	switch {
	case d.restored:
		r.status.FenceReason = port.FencedByRestore
	case len(d.foreign) > 0:
		r.status.FenceReason = port.FencedByOther
	case r.copied():
		r.status.FenceReason = port.FencedAsCopy
	default:
		r.status.FenceReason = ""
	}
	r.ownership.warnsOther = r.status.FenceReason == port.FencedByOther && !r.copied() && !r.forced() &&
		d.newest >= max(1, d.expected)
}
