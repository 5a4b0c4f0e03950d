package pulsemq

import (
	"slices"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// delivering is a subscription made with SUBSCRIBE. Records arrive in DELIVER frames, and credit is
// counted in bytes.
//
// Invariant: the broker's remaining credit + the bytes received but not yet returned to the
// application + owed == credit. The last push may overdraw the credit by one batch. In pull mode,
// credit only limits the bytes in transit, so it is owed as soon as a push arrives.
type delivering struct {
	subscription
	consumer *Consumer
	credit   int64
	owed     int64

	leaving  map[proto.TopicPartition]*part // removed for lack of room; their last pushes are still accepted
	removing []proto.TopicPartition         // by the last request
}

// subscribe adds a partition to the subscription at its leader.
func (k *Consumer) subscribe(p *part, live *conn.Conn, leader cluster.Partition) {
	k.subscriptionAt(leader.Leader, live, func(s subscription) *subscription {
		d := &delivering{subscription: s, consumer: k, credit: k.creditShare(), leaving: map[proto.TopicPartition]*part{}}
		d.request = d
		if k.reuse != nil && k.config.mode == ConsumerPull {
			d.buffer = k.reuse.buffer
		}
		return &d.subscription
	}).put(p)
}

// creditShare returns one broker's share of the buffer, which is split evenly among the leaders of
// the consumed partitions.
func (k *Consumer) creditShare() int64 {
	leaders := map[uint32]bool{}
	for key := range k.parts {
		if t := k.client.cluster.Cached(key.topic); t != nil &&
			int(key.number) < len(t.Partitions) {
			leaders[t.Partitions[key.number].Leader] = true
		}
	}
	shares := max(len(leaders), 1)
	if k.config.mode == ConsumerPull {
		shares *= 2 // pushes in transit come on top of the buffer
	}
	return int64(max(k.config.bufferBytes/shares, 1))
}

// unsubscribe stops pushes of a partition.
func (p *part) unsubscribe() {
	if p.leaving != nil {
		p.left()
	}
	if s := p.subscription; s != nil {
		// Drop in-flight pushes, so that they aren't mistaken for those of a later subscription.
		p.inquiry++
		s.take(p)
	}
}

func (d *delivering) message(add []readPartition, remove []proto.TopicPartition) proto.Message {
	for _, tp := range d.removing { // the broker has responded to the last request
		if p := d.leaving[tp]; p != nil && !slices.Contains(remove, tp) {
			p.left()
		}
	}
	d.removing = remove
	if len(add) == 0 && len(remove) == 0 {
		return nil
	}
	m := &proto.SubscribeRequest{Subscription: d.id, Remove: remove}
	if d.id == 0 {
		m.CreditBytes = uint64(d.credit)
	}
	for _, a := range add {
		p := a.(*part)
		epoch := int32(-1)
		if t := d.consumer.client.cluster.Cached(p.topic); t != nil &&
			int(p.number) < len(t.Partitions) {
			epoch = t.Partitions[p.number].LeaderEpoch
		}
		if p.follower != 0 {
			epoch = proto.LeaderEpochAnyReplica
		}
		m.Add = append(m.Add, proto.SubscribePartition{TopicID: p.id, Partition: p.number,
			LeaderEpoch: epoch, Offset: p.next, LastEpoch: p.nextEpoch, Cookie: p.inquiry})
	}
	return m
}

func (d *delivering) closing() proto.Message {
	return &proto.SubscribeRequest{Subscription: d.id, Close: true}
}

func (d *delivering) response(payload []byte) (uint64, []proto.PartitionError, error) {
	var r proto.SubscribeResponse
	err := r.Decode(payload)
	return r.Subscription, r.Errors, err
}

func (d *delivering) added(r readPartition, rejection error) {
	if rejection != nil {
		return
	}
	p := r.(*part)
	if p.subscription == &d.subscription {
		d.consumer.accepted(p.base())
	}
	if p.waiting {
		p.refused, p.failures = false, 0
	}
}

func (d *delivering) idle() { d.owe(0) }

func (d *delivering) over(error) {
	for _, p := range d.leaving {
		p.left()
	}
}

// push handles a DELIVER frame.
func (d *delivering) push(payload []byte) {
	var m proto.DeliverPush
	err := m.Decode(payload)
	k := d.consumer
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil || d.ended {
		// Ignore a push that cannot be decoded. The connection's own checks will close it.
		return
	}
	tp := proto.TopicPartition{TopicID: m.TopicID, Partition: m.Partition}
	p, subscribed := d.parts[tp].(*part)
	if !subscribed {
		p = d.leaving[tp]
	}
	if p == nil || p.inquiry != m.Cookie {
		d.owe(int64(len(m.Batches))) // from before a seek
		return
	}
	if m.Error != nil && m.Error.Failed() {
		p.highWatermark = max(p.highWatermark, m.HighWatermark)
		d.reject(asked{p, p.serial}, m.Error)
		return
	}
	if k.config.mode == ConsumerPull {
		d.pushed(p, &m, payload)
		return
	}
	p.received(m.Batches, m.HighWatermark, nil, d)
}

// owe returns credit to the broker, in amounts large enough to justify a frame.
func (d *delivering) owe(bytes int64) {
	d.owed += bytes
	if d.ended || d.id == 0 || d.owed == 0 || d.owed < d.credit/creditFraction {
		return
	}
	if k := d.consumer; k.config.mode == ConsumerPull && k.exceeded() {
		k.creditWithheld = true
		return
	}
	if d.conn.Notify(&proto.CreditRequest{Subscription: d.id, Bytes: uint64(d.owed)}) == nil {
		d.owed = 0
	}
}
