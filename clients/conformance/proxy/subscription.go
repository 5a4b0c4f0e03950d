package proxy

import (
	"maps"

	"github.com/pulsemq/pulsemq/proto"
)

// A caught-up consumer waits in a subscription and sends no FETCH that a fault could reject. The proxy
// therefore tracks subscribed partitions, and evicts them with an error in a DELIVER, as a broker does.
// It doesn't send the broker a removal of its own, because that request could exceed the client's window.

// refundID is the request ID of the proxy's own CREDIT frames.
const refundID = 1 << 62

type subscribedKey struct {
	subscription uint64
	partition    proto.TopicPartition
}

// subscribed is one addition of a partition to a subscription.
type subscribed struct {
	subscribedKey
	cookie    uint32 // the client's cookie
	request   uint64 // the SUBSCRIBE that added it
	confirmed bool   // the response has been forwarded
	evicted   bool   // the client got an error, but the broker keeps pushing
}

func (s *subscribed) active() bool { return s.confirmed && !s.evicted }

// subscriptions has the subscribed partitions of a link.
type subscriptions struct {
	current map[subscribedKey]*subscribed
	// The broker's cookie is an index into additions, because a client may reuse its cookie after an error.
	additions []*subscribed
}

// subscribe records a SUBSCRIBE that is about to be forwarded.
func (s *subscriptions) subscribe(f *frame) {
	var m proto.SubscribeRequest
	if f.Command != proto.CommandSubscribe || m.Decode(f.payload) != nil {
		return
	}
	id := m.Subscription
	if id == 0 {
		id = f.RequestID
	}
	if m.Close {
		maps.DeleteFunc(s.current, func(key subscribedKey, _ *subscribed) bool { return key.subscription == id })
	}
	for _, partition := range m.Remove {
		delete(s.current, subscribedKey{id, partition})
	}
	for i, add := range m.Add {
		key := subscribedKey{id, proto.TopicPartition{TopicID: add.TopicID, Partition: add.Partition}}
		if old := s.current[key]; old != nil && old.evicted {
			m.Remove = append(m.Remove, key.partition)
		}
		m.Add[i].Cookie = uint32(len(s.additions))
		s.current[key] = &subscribed{subscribedKey: key, cookie: add.Cookie, request: f.RequestID}
		s.additions = append(s.additions, s.current[key])
	}
	f.payload = m.AppendTo(nil)
}

// confirm records a SUBSCRIBE response that has been forwarded.
func (l *link) confirm(f *frame) {
	var m proto.SubscribeResponse
	if !f.Answer || f.Command != proto.CommandSubscribe || m.Decode(f.payload) != nil {
		return
	}
	rejected := map[proto.TopicPartition]bool{}
	for _, e := range m.Errors {
		rejected[proto.TopicPartition{TopicID: e.TopicID, Partition: e.Partition}] = true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, s := range l.subscriptions.current {
		if s.request == f.RequestID {
			s.confirmed = !rejected[key.partition] && key.partition.Partition < missingPartition
		}
	}
	l.checkSubscribed()
}

// deliver restores the client's cookie in a DELIVER, and reports whether to forward the frame.
func (l *link) deliver(f *frame) bool {
	var m proto.DeliverPush
	if f.Command != proto.CommandDeliver || m.Decode(f.payload) != nil {
		return f.RequestID != refundID
	}
	s := l.subscriptions.additions[m.Cookie]
	if s.evicted {
		if len(m.Batches) > 0 { // the client can't return credit for a push that it never gets
			l.server.Write(proto.AppendFrame(nil, refundID,
				&proto.CreditRequest{Subscription: s.subscription, Bytes: uint64(len(m.Batches))}))
		}
		return false
	}
	if m.Error != nil && l.subscriptions.current[s.subscribedKey] == s {
		delete(l.subscriptions.current, s.subscribedKey)
	}
	m.Cookie = s.cookie
	f.payload = m.AppendTo(nil)
	return true
}

// checkSubscribed evicts each subscribed partition whose FETCH would now be rejected.
func (l *link) checkSubscribed() {
	for _, s := range l.subscriptions.current {
		if !s.active() {
			continue
		}
		if rejection := l.notLeader(); rejection != nil {
			l.evict(s, rejection)
		} else if f := l.nextFault(proto.CommandFetch); f != nil && f.order["do"] == "refuse" && f.trigger() {
			l.evict(s, f.rejection())
		}
	}
}

func (l *link) evict(s *subscribed, rejection *proto.Error) {
	s.evicted = true
	l.client.Write(proto.AppendFrame(nil, s.subscription, &proto.DeliverPush{TopicID: s.partition.TopicID,
		Partition: s.partition.Partition, Cookie: s.cookie, LeaderEpoch: -1, HighWatermark: -1, LogStartOffset: -1,
		Error: rejection}))
}
