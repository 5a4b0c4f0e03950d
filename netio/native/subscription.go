package native

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// subscriptionsMax bounds the subscriptions of a connection.
	subscriptionsMax = core.SubscriptionsPerConnectionMax
	// subscriptionBytes is what a subscription reserves. The shards count the memory of its partitions.
	subscriptionBytes = 1 << 10

	// subscriptionPartitionsMax bounds the partitions of a subscription.
	subscriptionPartitionsMax = core.PartitionsPerNodeMax
)

// subscription is a set of partitions whose records are pushed to the client, up to its credit.
// SUBSCRIBE creates one that pushes all records, and LEASE one that pushes the records leased to a
// queue group member. The two kinds have different implementations of the credit and additions
// interfaces.
type subscription struct {
	session *session
	leases  bool
	id      uint64 // client-visible ID, unique per kind
	// key identifies the subscription to shards. Unlike id, it is never reused, so a late response
	// cannot reach a different subscription.
	key        uint64
	partitions map[core.PartitionID]*subscribedPartition
	peak       int   // of partitions; see core.ShrinkMap
	perShard   []int // number of partitions, by shard
	credit     credit
	quota      netio.QuotaReader

	group, member string // LEASE only: the holder of the leases
	release       bool   // LEASE only: the member is shutting down gracefully

	change  *subscriptionChange // in progress
	changes core.ElasticQueue[*subscriptionChange]
}

// credit tracks how much the client allows to be pushed, and lends that to the shards.
type credit interface {
	// add adds credit from the client.
	add(n uint64)
	// lend gives credit to the shards that need it, unless the client is not reading.
	lend()
	// handleResponse handles a push or a credit message from a shard. The at argument is nil if the
	// partition is not in the subscription, or is still being added.
	handleResponse(shard core.ShardID, a *mail.Response, at *subscribedPartition)
	// removed is called when the client removes a partition.
	removed(id core.PartitionID)
	// idle is called when a shard has no partitions left in the subscription.
	idle(shard core.ShardID)
	// drop releases pushes that have not been sent.
	drop()
	// trim frees the memory that has not been needed since the previous call, or that a shard needs back.
	trim()
}

// subscribedPartition is one partition of a subscription.
type subscribedPartition struct {
	topic   core.TopicID
	number  uint32
	cookie  uint32 // SUBSCRIBE only
	shard   core.ShardID
	part    int  // index in the adding change, while waiting
	waiting bool // not yet confirmed by the shard; pushes until then are stale
}

// subscriptionID is how a client names a subscription.
type subscriptionID struct {
	leases bool
	id     uint64
}

// subscription finds a subscription by its client-visible ID.
func (s *session) subscription(leases bool, id uint64) *subscription {
	return s.subscriptionsByID[subscriptionID{leases, id}]
}

// subscriptionIndex finds a subscription by its key. Keys rise in creation order.
func (s *session) subscriptionIndex(key uint64) (int, bool) {
	return slices.BinarySearchFunc(s.subscriptions, key, func(sub *subscription, key uint64) int {
		return cmp.Compare(sub.key, key)
	})
}

func unknownSubscription(id uint64) *proto.Error {
	return proto.CodeUnknownSubscription.Errorf("the connection has no subscription %d", id)
}

// find looks a partition up by its topic, which may have been deleted meanwhile.
func (sub *subscription) find(topic core.TopicID, number uint32) (core.PartitionID, *subscribedPartition) {
	if t := sub.session.reactor.View().TopicByID(topic); t != nil {
		if uint64(number) < uint64(len(t.Partitions)) {
			id := t.Partitions[number].ID
			return id, sub.partitions[id]
		}
		return 0, nil
	}
	for id, at := range sub.partitions {
		if at.topic == topic && at.number == number {
			return id, at
		}
	}
	return 0, nil
}

// remove stops pushing a partition.
func (sub *subscription) remove(id core.PartitionID, at *subscribedPartition) {
	sub.unsubscribe(at.shard, id)
	sub.forget(id, at)
	sub.credit.removed(id)
}

// forget drops a partition that the shard no longer pushes.
func (sub *subscription) forget(id core.PartitionID, at *subscribedPartition) {
	delete(sub.partitions, id)
	sub.partitions = core.ShrinkSmallMap(sub.partitions, &sub.peak)
	sub.perShard[at.shard]--
	if sub.perShard[at.shard] == 0 {
		sub.credit.idle(at.shard)
	}
}

// PartitionMoved implements netio.ShardBound.
func (s *session) PartitionMoved(id core.PartitionID, from, to core.ShardID) {
	for _, sub := range s.subscriptions {
		if at := sub.partitions[id]; at != nil && at.shard == from {
			at.shard = to
			sub.perShard[to]++
			if sub.perShard[from]--; sub.perShard[from] == 0 {
				sub.credit.idle(from)
			}
			sub.credit.lend()
		}
	}
}

// StillSubscribed implements netio.ShardBound. A partition that the client has removed and added again continues
// at its new offset.
func (s *session) StillSubscribed(request *mail.Request) bool {
	i, open := s.subscriptionIndex(request.ID)
	if _, resumed := request.Body.(mail.Resubscribe); !open || !resumed {
		return open
	}
	at := s.subscriptions[i].partitions[request.Partition]
	return at != nil && !at.waiting
}

// submit sends a shard a request about this subscription. The request is never rejected, even if
// the shard's backlog is full.
func (sub *subscription) submit(shard core.ShardID, request mail.Request) {
	request.ID = sub.key
	sub.session.conn.Submit(shard, &request)
}

// unsubscribe makes a shard stop pushing a partition, or the whole subscription if id is 0.
func (sub *subscription) unsubscribe(shard core.ShardID, id core.PartitionID) {
	request := mail.Request{Kind: mail.RequestUnsubscribe, Partition: id}
	if sub.leases {
		request.Kind = mail.RequestUnlease
	}
	if sub.release {
		request.Body = mail.ReleaseLeases{}
	}
	sub.submit(shard, request)
}

// close ends the subscription.
func (sub *subscription) close() {
	for shard := range sub.perShard {
		sub.unsubscribe(core.ShardID(shard), 0) // even a shard without partitions may have leases
	}
	sub.credit.drop()
	s := sub.session
	i, _ := s.subscriptionIndex(sub.key)
	s.subscriptions = slices.Delete(s.subscriptions, i, i+1)
	delete(s.subscriptionsByID, subscriptionID{sub.leases, sub.id})
	if len(s.subscriptions) < cap(s.subscriptions)/4 { // no budget counts the unused space
		s.subscriptions, s.subscriptionsByID = append([]*subscription(nil), s.subscriptions...), core.CompactMap(s.subscriptionsByID)
	}
	s.reactor.Memory.Subscriptions.Shrink(&s.subscribed, subscriptionBytes)
	s.reactor.Stats.Subscriptions--
}

// canPush reports whether the client is reading, its quota allows a push, and the broker is not shutting down.
func (sub *subscription) canPush() bool {
	s := sub.session
	return s.state == stateOpen && s.reactor.Phase() == netio.Serving && !s.conn.FullFor(&sub.quota)
}

// respondToSubscription handles a shard's response for a subscription.
func (s *session) respondToSubscription(shard core.ShardID, a *mail.Response) {
	i, open := s.subscriptionIndex(a.ID)
	if !open {
		s.reactor.Return(shard, a.Batches)
		return
	}
	sub := s.subscriptions[i]
	at := sub.partitions[a.Partition]
	if a.Kind == mail.ResponseSubscribe || a.Kind == mail.ResponseLease {
		s.reactor.Return(shard, a.Batches)
		sub.added(at, a)
		return
	}
	if at != nil && at.waiting {
		at = nil
	}
	sub.credit.handleResponse(shard, a, at)
}

// added handles a shard's response to adding a partition, and reports the result to the
// subscription change in progress.
func (sub *subscription) added(at *subscribedPartition, a *mail.Response) {
	if at == nil || !at.waiting || sub.change == nil {
		return
	}
	at.waiting = false
	part := at.part
	if a.Err != nil {
		sub.forget(a.Partition, at)
	} else if sub.leases { // other subscriptions can still fail on their first read
		sub.session.readResumed(at.topic)
	}
	sub.change.scatter.onResponse(part, a)
}

// drop removes a partition that its shard has stopped pushing because of an error.
func (sub *subscription) drop(id core.PartitionID, at *subscribedPartition, e *proto.Error) {
	sub.forget(id, at)
	sub.session.reactor.Stats.Fail(e.Code)
	sub.session.readFailed(at.topic, e)
}

// send sends a push with its records.
func (sub *subscription) send(m recordsMessage, shard core.ShardID, batches *mail.Batches) {
	sub.session.sendRecords(sub.id, m, netio.Records{Shard: shard, Batches: batches, Push: true, Reader: &sub.quota})
}
