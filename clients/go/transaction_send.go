package pulsemq

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// A transaction writes its buffered messages when a partition's batch is full, or when all of its
// batches together reach txBufferBytesMax.
const (
	txBatchBytesMax   = 256 << 10
	txBatchRecordsMax = 8192
	txBufferBytesMax  = 4 << 20
)

// txPartition is a partition that a transaction sends to.
type txPartition struct {
	key      partKey
	batch    *batch // the buffered messages, or nil
	sequence int32  // of the first buffered message
	replay   *proto.ReplayChecks
}

// Send adds a message to the transaction. It copies the message, and partitions it as
// [PartitionByKey] does unless it specifies a partition. A partition stores the transaction's
// messages in order.
//
// Messages are buffered until the function returns. If a batch fills up (256 KiB), Send writes the
// buffered messages first and waits for the broker. From then on, consumers of those partitions wait
// for the transaction to end.
//
// A message cannot have Delay or DeliverAt. It can have an ID only if the topic's dedup.window.ms is
// 0.
func (tx *Tx) Send(m *Message) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.done {
		return tx.tooLate()
	}
	if tx.err != nil {
		return tx.err
	}
	var to receiver
	if tracer := tx.client.config.tracer; tracer != nil {
		traced := *m
		traced.Headers, to.done = tracer.Send(tx.ctx, m)
		m = &traced
	}
	err := tx.add(m, to)
	if err != nil && to.done != nil {
		to.done(Result{}, err)
	}
	return tx.fail(err)
}

// add buffers a message.
func (tx *Tx) add(m *Message, to receiver) error {
	size, err := m.validate()
	if err != nil {
		return err
	}
	kind, now := m.batchKind(), time.Now()
	if kind == batchScheduled {
		return ErrInvalidRequest.Errorf("a message for topic %q has Delay or DeliverAt, which a transaction does not support; send a job whose handler schedules the message",
			m.Topic)
	}
	r := proto.Record{Timestamp: now.UnixMilli(), Key: m.Key, Value: m.Value,
		Headers: protoHeaders(nil, m.Headers)}
	if len(r.Headers) < len(m.Headers) {
		tx.client.config.warnIgnored(m, &tx.client.txWarnedIgnored)
	}
	if !m.Timestamp.IsZero() {
		r.Timestamp = m.Timestamp.UnixMilli()
	}
	if kind != batchPlain {
		var attributes attributeHeaders
		more, err := attributes.fill(m, now)
		if err != nil {
			return err
		}
		size, r.Headers = size+more, append(r.Headers, attributes.list...)
	}
	p, err := tx.partition(m)
	if err != nil {
		return err
	}
	if tx.buffered > 0 && tx.buffered+size > txBufferBytesMax || p.batch != nil &&
		(p.batch.builder.Bytes()+size > txBatchBytesMax || p.batch.count() == txBatchRecordsMax) {
		if err := tx.write(false); err != nil {
			return err
		}
		tx.flushed = true
		tx.reportBatches(nil)
	}
	b := p.batch
	if b == nil {
		b = &batch{result: Result{Topic: m.Topic, Partition: p.key.number, Offset: OffsetUnknown}}
	}
	b.need(kind)
	if err := b.builder.Append(&r); err != nil {
		return err
	}
	b.done, b.times = append(b.done, to), append(b.times, r.Timestamp)
	p.batch = b
	tx.buffered += size
	return nil
}

// partition returns the partition for a message.
func (tx *Tx) partition(m *Message) (*txPartition, error) {
	t, err := tx.client.txTopic(tx.ctx, m.Topic)
	number, set := m.Partition.Number()
	if err == nil && int(number) >= len(t.Partitions) { // it may have been added since
		t, err = tx.client.txRefresh(tx.ctx, m.Topic)
	}
	if err != nil {
		return nil, wrapTopic(m.Topic, err)
	}
	switch count := uint32(len(t.Partitions)); {
	case number >= count:
		return nil, partitionError(m.Topic, number, int(count))
	case set:
	case m.Key != nil || m.ID != "":
		number = partitionByID(m, count)
	default:
		number = tx.stickyPartition(t)
	}
	key := partKey{m.Topic, number}
	if tx.partitions == nil {
		tx.partitions = map[partKey]*txPartition{}
	}
	if tx.partitions[key] == nil {
		tx.partitions[key] = &txPartition{key: key, replay: tx.replay.checks(key)}
	}
	return tx.partitions[key], nil
}

// stickyPartition returns the partition for the transaction's messages without a key. It is chosen
// at random, preferring one with a leader.
func (tx *Tx) stickyPartition(t *cluster.Topic) uint32 {
	if number, ok := tx.sticky[t.Name]; ok {
		return number
	}
	if tx.sticky == nil {
		tx.sticky = map[string]uint32{}
	}
	tx.sticky[t.Name] = nextWithLeader(t.Partitions, rand.IntN(len(t.Partitions)))
	return tx.sticky[t.Name]
}

// reportBatches gives the tracer the result of the buffered messages, and discards them.
func (tx *Tx) reportBatches(err error) {
	for _, p := range tx.partitions {
		if p.batch == nil {
			continue
		}
		p.batch.err = err
		results := p.batch.results()
		for i, to := range p.batch.done {
			if to.done != nil {
				to.done(results.at(i, p.batch.times[i]), err)
			}
		}
		p.batch = nil
	}
	tx.buffered = 0
}

// produce writes a batch. If the batch is too large for the topic, it writes the halves in turn.
func (p *txPartition) produce(ctx context.Context, c *Client, ref *proto.TransactionRef,
	b *batch) error {
	if b.wire != nil {
		b.wire = slices.Clone(b.wire) // a canceled request under the previous name may still read it
	} else if err := b.build(); err != nil {
		return err
	}
	b.wire.SetProducer(ref.ProducerID, ref.ProducerEpoch, p.sequence)
	err := c.txWrite(ctx, p.key, func(live *conn.Conn, t *cluster.Topic) error {
		response, err := conn.Call[proto.ProduceResponse](ctx, live, &proto.ProduceRequest{
			TopicID: t.ID, Partition: p.key.number, LeaderEpoch: t.Partitions[p.key.number].LeaderEpoch,
			Acks: proto.AcksDurable, TimeoutMs: millis(c.config.requestTimeout), Transaction: ref,
			Replay: p.replay, Batch: b.wire})
		if err == nil {
			b.result.Offset, b.result.Durability = response.BaseOffset, response.Durability
		}
		return err
	})
	if err == nil {
		p.sequence = proto.SequenceAdd(p.sequence, int32(b.count()))
	}
	if !errors.Is(err, ErrBatchTooLarge) || b.count() == 1 {
		return err
	}
	halves, err := b.split(CompressionNone, b.count()/2, b.count())
	for _, half := range halves {
		if err == nil {
			err = p.produce(ctx, c, ref, half)
		}
	}
	return err
}
