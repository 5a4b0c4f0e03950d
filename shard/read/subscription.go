package read

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
)

// subscription is this shard's part of one SUBSCRIBE request. It serves the subscribed partitions
// that are on this shard. Its credit is counted in bytes.
//
// Invariant: the ready list holds each partition with unread data once, and no other partition.
type subscription struct {
	push.Subscription[*subscribedPartition]
	shard *Shard
	ready push.RoundRobin[*subscribedPartition]
}

type pushState uint8

const (
	pushIdle    pushState = iota // no unread data; in no queue
	pushReady                    // in subscription.ready
	pushReading                  // in the store, or waiting for a download
)

// subscribedPartition is one partition of a subscription.
type subscribedPartition struct {
	push.SubscribedPartition
	subscription *subscription
	partition    *Partition
	offset       core.Offset
	lastEpoch    core.LeaderEpoch // of the last record pushed
	state        pushState
	download     port.DownloadWait
}

// PartitionID returns the ID of the partition.
func (h *subscribedPartition) PartitionID() core.PartitionID { return h.partition.ID }

// subscription finds or creates the subscription that a request names.
func (m *Shard) subscription(r *mail.Request) *subscription {
	client := m.Connection(r)
	return port.FindSubscription(client, r.ID, func() *subscription {
		s := &subscription{shard: m}
		s.Init(m.Shard, client, r, s, deliveriesPerSubscriptionMax)
		s.ready.Init(m.Shard, &m.pushable, s)
		return s
	})
}

// Subscribe adds a partition to a subscription, or restarts it if it is already there.
func (p *Partition) Subscribe(r *mail.Request) *proto.Error {
	if err := p.CheckReadOffset(r.Offset, r.LastEpoch); err != nil {
		return err
	}
	if err := push.Reserve(p.Shard); err != nil {
		return err
	}
	s := p.shard.subscription(r)
	if r.Body != (mail.Resubscribe{}) {
		p.NewResponse(mail.ResponseSubscribe, r.Conn, r.ID, r.Received).Offset = r.Offset
		p.Shard.Send(r.Reactor)
	}
	if old := s.Find(p.ID, p.subscribers); old != nil {
		old.end()
	}
	h := &subscribedPartition{subscription: s, partition: p, offset: r.Offset, lastEpoch: r.LastEpoch}
	s.Add(h, &p.subscribers)
	h.wake()
	return nil
}

// Unsubscribe removes a partition from a subscription, or ends the subscription if p is nil.
func (m *Shard) Unsubscribe(r *mail.Request, p *Partition) {
	s := push.Lookup[*subscription](m.Shard, r)
	if s == nil {
		return
	}
	if p == nil {
		s.End()
	} else if h := s.Find(p.ID, p.subscribers); h != nil {
		h.end()
	}
	m.ReleaseConnection(s.Client)
}

// Credit lets a subscription push more. The reactor holds the client's credit and lends it to
// shards in portions. Credit lent to this shard stays here until it is used.
func (m *Shard) Credit(r *mail.Request) {
	s := m.subscription(r)
	s.Credit += int64(r.Bytes)
	s.Resume()
}

// Resume schedules the subscription if it can push.
func (s *subscription) Resume() {
	if s.ready.Len() > 0 && s.CanDeliver() {
		s.ready.Enqueue()
	}
}

// End removes the subscription from its connection.
func (s *subscription) End() { s.Subscription.End((*subscribedPartition).end, nil) }

// wake marks the partition as ready if it has unread data.
func (h *subscribedPartition) wake() {
	if h.state == pushIdle && h.offset < h.partition.StableOffset() {
		h.state = pushReady
		h.subscription.ready.Push(h)
		h.subscription.Resume()
	}
}

// Downloaded resumes the pushes.
func (h *subscribedPartition) Downloaded() {
	h.state = pushIdle
	h.wake()
}

// fail sends the client an error for the partition and removes it.
func (h *subscribedPartition) fail(err *proto.Error) {
	if err == mail.ErrMoved {
		h.giveBack()
		return
	}
	h.subscription.Reject(mail.ResponseDeliver, h.partition.ID, err)
	h.end()
}

// end removes the partition from the subscription. If the partition is still queued or being read,
// it is skipped when its turn comes or the read finishes.
func (h *subscribedPartition) end() {
	h.download.Cancel()
	if s := h.subscription; s.Remove(h, &h.partition.subscribers) {
		h.partition.requestedAt = s.shard.Now
		s.ready.Purge(len(s.Partitions))
	}
}
