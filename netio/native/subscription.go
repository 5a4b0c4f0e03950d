package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// subscriptionsMax bounds the subscriptions of a connection.
	subscriptionsMax = 64

	// subscriptionPartitionsMax bounds the partitions of a subscription.
	subscriptionPartitionsMax = core.PartitionsPerTopicMax
)

// subscription is a list of partitions whose records are pushed to the client, as far as it has
// given credit. SUBSCRIBE makes one that pushes all records, LEASE one that pushes those that are
// leased to a member of a queue group. What differs between the two is their credit, and how a
// partition is added (additions).
type subscription struct {
	session *session
	leases  bool
	id      uint64 // of the wire, among those of its kind
	// what shards know it by: no late answer can be for another one that has the same id
	key        uint64
	partitions map[core.PartitionID]*subscribed
	perShard   []int // partitions
	credit     credit

	group, member string // of LEASE: on whose behalf records are leased
	release       bool   // of LEASE: the member shuts down gracefully

	change  *subscriptionChange // under way
	changes core.Queue[*subscriptionChange]
}

// credit is how much the client allows to be pushed, of which shards are lent what they may push.
type credit interface {
	// add takes what the client allows beside the rest.
	add(n uint64)
	// lend gives shards what they need, unless the client does not read.
	lend()
	// answer takes a push, or what else a shard says of the credit. at is nil when the partition is
	// no part of the subscription, or not yet.
	answer(shard core.ShardID, a *mail.Answer, at *subscribed)
	// removed tells of a partition that the client has taken off.
	removed(id core.PartitionID)
	// idle tells that a shard has no partition any more.
	idle(shard core.ShardID)
	// drop gives back what has been pushed and not sent.
	drop()
}

// subscribed is one partition of a subscription.
type subscribed struct {
	topic   core.TopicID
	number  uint32
	cookie  uint32 // of SUBSCRIBE
	shard   core.ShardID
	part    int  // of the change that adds it, while it waits
	waiting bool // for the shard's answer; what is pushed before it belongs to an earlier time
}

// subscription finds one by the id that the client knows.
func (s *session) subscription(leases bool, id uint64) *subscription {
	for _, sub := range s.subscriptions {
		if sub.id == id && sub.leases == leases {
			return sub
		}
	}
	return nil
}

func unknownSubscription(id uint64) *proto.Error {
	return proto.CodeUnknownSubscription.Errorf("the connection has no subscription %d", id)
}

// find looks a partition up by its topic, which may have been deleted meanwhile.
func (sub *subscription) find(topic core.TopicID, number uint32) (core.PartitionID, *subscribed) {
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

// remove ends the pushing of a partition.
func (sub *subscription) remove(id core.PartitionID, at *subscribed) {
	sub.tellEnd(at.shard, id)
	sub.forget(id, at)
	sub.credit.removed(id)
}

// forget drops a partition that the shard does not push any more.
func (sub *subscription) forget(id core.PartitionID, at *subscribed) {
	delete(sub.partitions, id)
	sub.perShard[at.shard]--
	if sub.perShard[at.shard] == 0 {
		sub.credit.idle(at.shard)
	}
}

// tell sends a shard something about the subscription that it cannot refuse.
func (sub *subscription) tell(shard core.ShardID, request mail.Request) {
	request.ID = sub.key
	sub.session.conn.Tell(shard, &request)
}

// tellEnd has a shard push no more of a partition; 0 is the whole subscription.
func (sub *subscription) tellEnd(shard core.ShardID, id core.PartitionID) {
	request := mail.Request{Kind: mail.RequestUnsubscribe, Partition: id}
	if sub.leases {
		request.Kind = mail.RequestUnlease
	}
	if sub.release {
		request.Body = mail.ReleaseLeases{}
	}
	sub.tell(shard, request)
}

// close ends the subscription.
func (sub *subscription) close() {
	for shard := range sub.perShard {
		sub.tellEnd(core.ShardID(shard), 0) // one without partitions may have leases that are out
	}
	sub.credit.drop()
	s := sub.session
	for i, other := range s.subscriptions {
		if other == sub {
			s.subscriptions = append(s.subscriptions[:i], s.subscriptions[i+1:]...)
			break
		}
	}
	s.reactor.Stats.Subscriptions--
}

// canPush says whether the client reads, and the broker goes on.
func (s *session) canPush() bool {
	return s.state == stateOpen && s.reactor.Phase() == netio.Serving && !s.conn.Full()
}

// answerSubscription takes what a shard says of a subscription.
func (s *session) answerSubscription(shard core.ShardID, a *mail.Answer) {
	var sub *subscription
	for _, other := range s.subscriptions {
		if other.key == a.ID {
			sub = other
		}
	}
	if sub == nil { // closed
		s.reactor.Return(shard, a.Batches)
		return
	}
	at := sub.partitions[a.Partition]
	if a.Kind == mail.AnswerSubscribe || a.Kind == mail.AnswerLease {
		s.reactor.Return(shard, a.Batches)
		sub.added(at, a)
		return
	}
	if at != nil && at.waiting {
		at = nil
	}
	sub.credit.answer(shard, a, at)
}

// added ends a part of the change that is under way.
func (sub *subscription) added(at *subscribed, a *mail.Answer) {
	if at == nil || !at.waiting || sub.change == nil {
		return
	}
	at.waiting = false
	part := at.part
	if a.Err != nil {
		sub.forget(a.Partition, at)
	}
	sub.change.scatter.answered(part, a)
}

// drop drops a partition whose shard pushes no more, and has said why.
func (sub *subscription) drop(id core.PartitionID, at *subscribed, e *proto.Error) {
	sub.forget(id, at)
	sub.session.reactor.Stats.Fail(e.Code)
}

// send sends a push with its records.
func (sub *subscription) send(m headed, shard core.ShardID, batches *mail.Batches) {
	sub.session.sendRecords(sub.id, m, netio.Records{Shard: shard, Batches: batches, Push: true})
}
