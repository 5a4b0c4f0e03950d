package pulsemq

import (
	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// delivering is a subscription made with SUBSCRIBE: records come in DELIVER frames, and credit
// counts their bytes.
//
// Invariant: the credit that the broker holds, what has been received and not been returned to the
// application, and owed add up to credit, but for the last push that may overdraw it by a batch.
type delivering struct {
	subscription
	consumer *Consumer
	credit   int64
	owed     int64
}

// subscribe adds a partition to the subscription at its leader.
func (k *Consumer) subscribe(p *part, live *conn.Conn, leader cluster.Partition) {
	k.subscriptionAt(leader.Leader, live, func(s subscription) *subscription {
		d := &delivering{subscription: s, consumer: k, credit: k.creditShare()}
		d.request = d
		return &d.subscription
	}).put(p)
}

// creditShare is a broker's part of the buffer: all brokers that lead what is read have the same.
func (k *Consumer) creditShare() int64 {
	leaders := map[uint32]bool{}
	for key := range k.parts {
		if t := k.client.cluster.Cached(key.topic); t != nil &&
			int(key.number) < len(t.Partitions) {
			leaders[t.Partitions[key.number].Leader] = true
		}
	}
	return max(int64(k.config.bufferBytes)/int64(max(len(leaders), 1)), 1)
}

// unsubscribe stops pushes of a partition.
func (p *part) unsubscribe() {
	if s := p.subscription; s != nil {
		// what is on its way is dropped, and must not be taken for what comes after another
		// subscribe
		p.inquiry++
		s.take(p)
	}
}

func (d *delivering) message(add []readPartition, remove []proto.TopicPartition) proto.Message {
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

func (d *delivering) added(readPartition, error) {}

func (d *delivering) idle() { d.owe(0) }

func (d *delivering) over(error) {}

// push takes a DELIVER.
func (d *delivering) push(payload []byte) {
	var m proto.DeliverPush
	err := m.Decode(payload)
	k := d.consumer
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil || d.ended {
		// of a broker whose pushes cannot be read nothing is kept; the connection's own checks end
		// it
		return
	}
	p, _ := d.parts[proto.TopicPartition{TopicID: m.TopicID, Partition: m.Partition}].(*part)
	if p == nil || p.inquiry != m.Cookie {
		d.owe(int64(len(m.Batches))) // from before a seek
		return
	}
	if m.Error != nil && m.Error.Failed() {
		p.highWatermark = max(p.highWatermark, m.HighWatermark)
		d.refuse(asked{p, p.serial}, m.Error)
		return
	}
	p.received(m.Batches, m.HighWatermark, nil, d)
}

// owe gives bytes back to the broker, in pieces that are worth a frame.
func (d *delivering) owe(bytes int64) {
	d.owed += bytes
	if d.ended || d.id == 0 || d.owed == 0 || d.owed < d.credit/creditFraction {
		return
	}
	if d.conn.Notify(&proto.CreditRequest{Subscription: d.id, Bytes: uint64(d.owed)}) == nil {
		d.owed = 0
	}
}
