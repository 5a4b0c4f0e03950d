package metadata

import (
	"cmp"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// Only the controller uploads the metadata, so it gives up its role if it can't reach the bucket. When an upload is
// overdue, the other nodes check the bucket, and those that reach it offer to take over. Without an offer, the
// controller eventually hands over to the next node anyway.

const (
	// offerIntervals is after how many snapshot intervals an upload is overdue. A healthy controller may wait for one.
	offerIntervals = 2
	// handOverIntervals is for how many check intervals a controller without an offer fails to upload a change
	// before it lets another node try.
	handOverIntervals = 5
	// handOverAgainIntervals applies if the role has come back to the node in the same outage, because the
	// bucket is then probably unavailable to all nodes.
	handOverAgainIntervals = 30
)

// uploadHandover is a node's state for moving the controller's role to a node that can upload.
type uploadHandover struct {
	// failingSince is when this controller first failed to upload the pending change, or 0.
	failingSince int64
	handedOverIn core.Term   // the term of its first handover without an offer in this outage, or 0
	successor    core.NodeID // the node that has last offered to take over from this controller, or 0

	checkedAt int64 // when the last round began
	// failedAfter is the epoch of the newest snapshot when this node last could list the bucket, but not upload.
	// It makes no offer until there is a newer one, or the role would circle while the bucket is read-only.
	failedAfter uint64
}

// awaitsUpload reports whether an active cluster has changes that are not in the bucket.
func (r *remoteControl) awaitsUpload() bool {
	state := r.service.state
	return state.Remote().Mode == cluster.RemoteActive && !state.Uploaded()
}

// mayOffer reports whether this node could upload the pending change in place of the controller.
func (r *remoteControl) mayOffer() bool {
	return r.term == 0 && r.awaitsUpload() && r.handover.failedAfter != r.service.state.Remote().Uploaded
}

// overdueAt returns when the upload of the pending change is overdue.
func (r *remoteControl) overdueAt() int64 {
	return r.status.PendingSince + offerIntervals*int64(r.shard.Options.Remote.SnapshotInterval)
}

// nextOfferAt returns when this node should check the bucket for an offer.
func (r *remoteControl) nextOfferAt() int64 {
	return max(r.overdueAt(), r.handover.checkedAt+int64(r.shard.Options.Remote.SnapshotInterval))
}

// offerIfOverdue runs after this node has found its cluster's snapshot in the bucket.
func (r *remoteControl) offerIfOverdue() {
	if r.mayOffer() && r.shard.Now >= r.overdueAt() {
		r.service.decider.offerToUpload()
	}
}

// receiveOffer records an offer on the controller. It takes effect only if the controller fails once more,
// because the bucket may have returned for all nodes.
func (r *remoteControl) receiveOffer(from core.NodeID) {
	if r.awaitsUpload() {
		r.handover.successor = from
	}
}

// handOverIfFailing keeps the uploaded metadata current if only the controller can't reach the bucket.
func (r *remoteControl) handOverIfFailing() {
	h, decider, now := &r.handover, r.service.decider, r.shard.Now
	intervals := int64(handOverIntervals)
	if h.handedOverIn != 0 && h.handedOverIn != r.term {
		intervals = handOverAgainIntervals
	}
	successor := h.successor
	h.successor = 0
	switch {
	case r.status.Problem == "":
		h.failingSince, h.handedOverIn = 0, 0
	case r.term == 0 || !r.awaitsUpload():
	case successor != 0 && decider.handOverTo(successor):
		r.logHandover()
	case h.failingSince == 0:
		h.failingSince = now
	case now-h.failingSince >= intervals*int64(r.shard.Options.Remote.CheckInterval):
		if decider.handOver() {
			h.failingSince, h.handedOverIn = now, cmp.Or(h.handedOverIn, r.term)
			r.logHandover()
		}
	}
}

func (r *remoteControl) logHandover() {
	r.shard.Ports.Log.Warn("the controller cannot upload the metadata, and hands over to another node")
}
