package read

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A partition that moves to another shard gives its readers back to their reactors, as the requests with which
// they continue. The reactor gets such a request after the reader's last records, so none are reordered.

// giveBack ends a fetch of one partition. A response that has begun simply ends early.
func (f *fetch) giveBack() {
	if f.moreFollows {
		f.respondEmpty()
		return
	}
	r := mail.Request{Kind: mail.RequestFetch, Reactor: f.reactor, Conn: f.conn, ID: f.id, Received: f.received,
		Partition: f.partition.ID, LeaderEpoch: f.partition.resumeEpoch(), Offset: f.requested, LastEpoch: f.lastEpoch,
		BytesMin: uint32(f.bytesMin), BytesMax: uint32(f.bytesLeft), RecordsMax: uint32(f.recordsLeft),
		Wait: f.deadline - f.received, Gaps: f.gaps, Uncommitted: f.uncommitted}
	if f.offset != f.requested { // lastEpoch is that of a later offset
		r.LastEpoch = -1
	}
	f.partition.Shard.RejectNow(&r, mail.ErrMoved)
	f.end()
}

// giveBack ends a partition's pushes on this shard.
func (h *subscribedPartition) giveBack() {
	r := h.subscription.Request()
	r.Kind, r.Body, r.Partition = mail.RequestSubscribe, mail.Resubscribe{}, h.partition.ID
	r.LeaderEpoch, r.Offset, r.LastEpoch = h.partition.resumeEpoch(), h.offset, h.lastEpoch
	h.partition.Shard.RejectNow(&r, mail.ErrMoved)
	h.end()
}

// resumeEpoch returns the leader epoch with which a reader continues. It has already passed the check of its own.
func (p *Partition) resumeEpoch() core.LeaderEpoch {
	if p.Follower {
		return proto.LeaderEpochAnyReplica
	}
	return -1
}
