package native

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// subscriptionChange is one SUBSCRIBE or LEASE request, which creates, changes or closes a
// subscription. A subscription's changes are applied one at a time. Each added partition takes one
// shard request.
type subscriptionChange struct {
	sub    *subscription
	id     uint64
	topics scope

	subscription uint64 // 0 creates a subscription
	close        bool
	release      bool // closing releases the remaining leases
	remove       []proto.TopicPartition
	credit       uint64
	additions    additions

	errors  []proto.PartitionError
	scatter *scatter
}

// additions are the partitions that a change adds.
type additions interface {
	count() int
	// partition returns the i-th partition and its cookie, a number that the client chose and that
	// the partition's pushes echo. LEASE has no cookies, so it always uses 0.
	partition(i int) (topic [16]byte, number, cookie uint32)
	// build fills in the shard request, or returns a validation error.
	build(sub *subscription, i int, q *mail.Request) *proto.Error
	// response builds the response to the change.
	response(subscription uint64, errors []proto.PartitionError) proto.Message
}

// begin applies a change, or queues it after earlier ones. newCredit is used if the change creates
// a subscription.
func (c *subscriptionChange) begin(s *session, leases bool,
	newCredit func(*subscription) credit) *proto.Error {
	c.topics = s.scope()
	if e := c.find(s, leases, newCredit); e != nil {
		return e
	}
	if c.sub.change != nil {
		c.sub.changes.Push(c)
		return nil
	}
	c.apply()
	return nil
}

// find finds or creates the change's subscription.
func (c *subscriptionChange) find(s *session, leases bool,
	newCredit func(*subscription) credit) *proto.Error {
	invalid := proto.CodeInvalidRequest.Errorf
	added, removed := c.additions.count(), len(c.remove)
	switch {
	case c.close && added+removed > 0:
		return invalid("close cannot be combined with partitions to add (%d) or remove (%d): both lists must be empty",
			added, removed)
	case c.subscription != 0:
		if c.sub = s.subscription(leases, c.subscription); c.sub == nil {
			return unknownSubscription(c.subscription)
		}
		return nil
	case c.close:
		return invalid("close requires the ID of the subscription to close")
	case c.id == 0 || s.subscription(leases, c.id) != nil:
		return invalid("request ID %d cannot identify a new subscription: it is 0 or already in use",
			c.id)
	case len(s.subscriptions) >= subscriptionsMax:
		return netio.LimitError(proto.CodeTooManySubscriptions, subscriptionsMax,
			"the connection has reached its subscription limit; close a subscription first")
	case !s.conn.Reserve(&s.reactor.Memory.Subscriptions, &s.subscribed, subscriptionBytes):
		return errNoSubscriptionMemory
	}
	s.lastKey++
	c.sub = &subscription{
		session: s, leases: leases, id: c.id, key: s.lastKey,
		partitions: make(map[core.PartitionID]*subscribedPartition),
		perShard:   make([]int, s.reactor.Shards()),
	}
	c.sub.credit = newCredit(c.sub)
	s.subscriptions = append(s.subscriptions, c.sub)
	if s.subscriptionsByID == nil {
		s.subscriptionsByID = make(map[subscriptionID]*subscription)
	}
	s.subscriptionsByID[subscriptionID{leases, c.id}] = c.sub
	s.reactor.Stats.Subscriptions++
	return nil
}

var errNoSubscriptionMemory = &proto.Error{Code: proto.CodeOverloaded, WaitMs: netio.ErrOverloaded.WaitMs,
	Text: "the broker has no memory for more subscriptions: close unused ones, or raise memory.limit"}

// apply performs the change, removals first.
func (c *subscriptionChange) apply() {
	sub, s := c.sub, c.sub.session
	if c.close {
		sub.release = c.release
		sub.close()
		s.endPending(c.id)
		s.push(c.id, c.additions.response(sub.id, nil))
		for sub.changes.Len() > 0 {
			s.reject(sub.changes.Pop().id, unknownSubscription(sub.id))
		}
		return
	}
	for i := range c.remove {
		if id, at := sub.find(core.TopicID(c.remove[i].TopicID), c.remove[i].Partition); at != nil {
			sub.remove(id, at)
		}
	}
	sub.change = c
	sub.credit.add(c.credit)
	c.scatter = s.scatter(c.id, c.additions.count(), c)
	c.scatter.sent = c.sent
	c.scatter.advance()
}

func (c *subscriptionChange) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	topic, number, _ := c.additions.partition(i)
	r := c.topics
	invalid := c.additions.build(c.sub, i, q)
	_, partition, e := r.PartitionToRead(topic, number, q.LeaderEpoch)
	switch e = cmp.Or(e, invalid); {
	case e != nil:
		return 0, e
	case c.sub.partitions[partition.ID] != nil:
		return 0, proto.CodeInvalidRequest.Errorf("partition %d is already subscribed; to change its offset, remove it in the same request",
			number)
	case len(c.sub.partitions) >= subscriptionPartitionsMax:
		return 0, netio.LimitError(proto.CodeTooManySubscriptions, subscriptionPartitionsMax,
			"the subscription has reached its partition limit; remove partitions or open another subscription")
	}
	q.ID, q.Partition = c.sub.key, partition.ID
	return r.Shard(partition.ID), nil
}

func (c *subscriptionChange) sent(i int, q *mail.Request, shard core.ShardID) {
	topic, number, cookie := c.additions.partition(i)
	c.sub.partitions[q.Partition] = &subscribedPartition{topic: core.TopicID(topic), number: number,
		cookie: cookie, shard: shard, part: i, waiting: true}
	c.sub.perShard[shard]++
}

func (c *subscriptionChange) failed(i int, e *proto.Error) {
	c.sub.session.reactor.Stats.Fail(e.Code)
	topic, number, _ := c.additions.partition(i)
	c.sub.session.readFailed(topic, e)
	c.errors = append(c.errors,
		proto.PartitionError{TopicID: topic, Partition: number, Error: *e})
}

func (c *subscriptionChange) onResponse(int, *mail.Response) {}

// finish ends the change and lets the next one begin.
func (c *subscriptionChange) finish() proto.Message {
	sub := c.sub
	sub.change = nil
	sub.session.push(c.id, c.additions.response(sub.id, c.errors))
	sub.credit.lend()
	if sub.changes.Len() > 0 {
		sub.changes.Pop().apply()
	}
	return nil // already sent, because the next change may respond immediately
}
