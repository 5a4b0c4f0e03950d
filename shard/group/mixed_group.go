package group

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A native client claims a partition before it reads, which fences the previous owner. Kafka's
// protocol has no such request. So in a group that has had native members, a fetch of stable offsets
// claims the partition for its current holder. Otherwise a stalled native member could commit a
// transaction after its Kafka successor had read the old offset.

// transactionsInUse reports whether any client has ever initialized a transactional producer.
func (m *Shard) transactionsInUse() bool { return m.FindTopic(core.TransactionsTopic) != nil }

// noteNativeMember records that the group has a native member.
func (e *groupState) noteNativeMember() {
	e.hadNativeMember = e.Kind == Stream
	e.stopIndex()
	e.updateFetchesClaim()
}

// updateFetchesClaim sets fetchesClaim if it is needed. The caller must store the changed group.
func (e *groupState) updateFetchesClaim() {
	if e.hadNativeMember && !e.fetchesClaim && e.coordinator.shard().transactionsInUse() {
		e.fetchesClaim, e.Dirty = true, true
	}
}

// claimEpochs returns the owner epoch under which a fetch claims each of its partitions, or 0 for a
// partition that no member reads. It returns nil if the fetch claims nothing.
func (e *groupState) claimEpochs(b *mail.GroupOffsets) []int64 {
	if !b.Stable || b.Op != mail.OffsetsFetch || len(e.Members) == 0 {
		return nil
	}
	if e.updateFetchesClaim(); !e.fetchesClaim {
		return nil
	}
	epochs := make([]int64, len(b.Offsets))
	subscribed, known := e.subscribed()
	for i, o := range b.Offsets {
		if p := e.partition(topicPartition{o.Topic.ID, int32(o.Number)}); p.Holder != nil {
			epochs[i] = p.Epoch
		} else if e.classic != nil && (subscribed[o.Topic.Name] || !known) {
			epochs[i] = e.Epoch // all native members left before the last rebalance
		}
	}
	return epochs
}
