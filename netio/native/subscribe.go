package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// subscribe creates, changes or closes a subscription that pushes all records.
func (s *session) subscribe(id uint64, m *proto.SubscribeRequest) *proto.Error {
	c := &subscriptionChange{id: id, subscription: m.Subscription, close: m.Close,
		remove: m.Remove, credit: m.CreditBytes, additions: (*subscribeAdditions)(m)}
	return c.begin(s, false, newByteCredit)
}

// subscribeAdditions are the partitions that a SUBSCRIBE adds.
type subscribeAdditions proto.SubscribeRequest

func (a *subscribeAdditions) count() int { return len(a.Add) }

func (a *subscribeAdditions) partition(i int) (topic [16]byte, number, cookie uint32) {
	add := &a.Add[i]
	return add.TopicID, add.Partition, add.Cookie
}

func (a *subscribeAdditions) build(_ *subscription, i int, q *mail.Request) *proto.Error {
	add := &a.Add[i]
	if add.Offset < 0 {
		return negativeOffset(add.Offset)
	}
	q.Kind = mail.RequestSubscribe
	q.Offset = core.Offset(add.Offset)
	q.LeaderEpoch = core.LeaderEpoch(add.LeaderEpoch)
	q.LastEpoch = core.LeaderEpoch(add.LastEpoch)
	return nil
}

func (a *subscribeAdditions) response(subscription uint64,
	errors []proto.PartitionError) proto.Message {
	return &proto.SubscribeResponse{Subscription: subscription, Errors: errors}
}

// credit adds credit to a subscription. It has no response unless it fails.
func (s *session) credit(id uint64, p []byte) {
	m := &s.reactor.encode.creditRequest
	if err := m.Decode(p); err != nil {
		s.fail(id, proto.AsError(err))
		return
	}
	sub := s.subscription(false, m.Subscription)
	switch {
	case sub == nil:
		s.fail(id, unknownSubscription(m.Subscription))
	case m.Bytes == 0:
		s.fail(id, proto.CodeInvalidRequest.Errorf("the credit must be at least 1 byte"))
	default:
		sub.credit.add(m.Bytes)
	}
}
