package group

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A native client claims a partition before it reads, which fences the previous owner. Kafka's
// protocol has no such request. So in a group that has had native members, a fetch of offsets
// claims the partition for its current holder. Otherwise a stalled native member could commit
// after its Kafka successor had read the old offset.
//
// The coordinator can't distinguish a consumer's fetch from a lag tool's. Both claim under the holder's own epoch,
// which never fences the holder.

// claims has the owner epoch under which each of some partitions is claimed.
type claims map[core.PartitionID]int64

// transactionsInUse reports whether any client has ever initialized a transactional producer.
func (m *Shard) transactionsInUse() bool { return m.FindTopic(core.TransactionsTopic) != nil }

// noteNativeMember records that a member is a native client. The caller must store the changed group.
func (e *groupState) noteNativeMember(m *Member) {
	m.claimsItself, e.hadNativeMember = true, e.Kind == Stream
	e.stopIndex()
	if e.hadNativeMember && !e.fetchesClaim {
		e.fetchesClaim, e.Dirty = true, true
	}
}

// claimsOfFetch returns the claims that a fetch must make.
func (e *groupState) claimsOfFetch(b *mail.GroupOffsets) claims {
	if !e.fetchesClaim || b.Op != mail.OffsetsFetch {
		return nil
	}
	return e.claimsFor(b.Offsets)
}

// claimsFor returns a claim for each of the partitions that a Kafka member may be reading, or nil if there is none.
func (g *Group) claimsFor(offsets []mail.GroupOffset) (all claims) {
	if len(g.Members) == 0 {
		return nil
	}
	subscribed, known := g.subscribed()
	for _, o := range offsets {
		var epoch int64
		switch p := g.partition(topicPartition{o.Topic.ID, int32(o.Number)}); {
		case p.Holder != nil && (p.Holder.consumer != nil || !p.Holder.claimsItself):
			epoch = p.Epoch
		case g.classic != nil && (subscribed[o.Topic.Name] || !known):
			epoch = g.Epoch // all native members left before the last rebalance
		default:
			continue
		}
		if all == nil {
			all = make(claims)
		}
		all[partitionOf(&o).ID] = epoch
	}
	return all
}

// mayEndClaims reports whether a group that has only Kafka members should try to fence all its former native members.
// Its fetches then no longer claim, so the index can serve them while a partition is offline.
//
// A former member may have read a topic in which it has never committed, and which the group doesn't read at present.
// The index can't show that topic. If that member may be in a transaction, the group therefore keeps claiming.
func (e *groupState) mayEndClaims() bool {
	return e.fetchesClaim && e.index.on() && len(e.Members) > 0 && !e.coordinator.shard().transactionsInUse()
}

// finalClaims returns all partitions that the group reads, and their claims. It returns nothing unless they are all
// available, and include every partition with an offset.
func (e *groupState) finalClaims(view core.View) ([]mail.GroupOffset, claims) {
	if !e.mayEndClaims() || !e.index.complete() || e.index.hasDeferred() || !e.Stable() {
		return nil, nil
	}
	var offsets []mail.GroupOffset
	subscribed, available := e.subscribed()
	view.TopicsAfter("", func(t *core.Topic) bool {
		for i := 0; subscribed[t.Name] && i < len(t.Partitions); i++ {
			available = available && !e.coordinator.shard().offline(&t.Partitions[i])
			offsets = append(offsets, mail.GroupOffset{Topic: t, Number: core.PartitionNumber(i), Offset: -1, LastEpoch: -1})
		}
		return available
	})
	all := e.claimsFor(offsets)
	if !available || len(all) < len(offsets) {
		return nil, nil
	}
	for id := range e.index.entries { // the order doesn't matter
		if all[id] == 0 {
			return nil, nil
		}
	}
	return offsets, all
}
