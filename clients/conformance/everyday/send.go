package everyday

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// liveSteps is the number of steps in which live messages arrive. The consumer reacts to each step before the
// next one, so the counts don't depend on whether the producer or the consumer gets more CPU time.
const liveSteps = 20

// sendLive sends batches in steps, and calls react after each step.
func (t *trial) sendLive(batches int, react func()) {
	for step := range liveSteps {
		t.sendInRounds(batches*(step+1)/liveSteps - batches*step/liveSteps)
		react()
	}
}

// sendInRounds sends one batch per partition at a time, so that the broker pushes each one separately, as it does
// under a steady load. A single partition would need too many rounds, so it gets a few batches per push.
func (t *trial) sendInRounds(batches int) {
	for ; t.spread > 1 && batches > t.spread; batches -= t.spread {
		t.send(t.spread)
	}
	t.send(batches)
}

func (t *trial) send(batches int) {
	t.produce(t.nextPartitions(batches), t.batchRecords, pulsemq.Message{Value: make([]byte, t.valueBytes)})
}

func (t *trial) sendExpired(batches int) {
	t.produce(t.nextPartitions(batches), t.batchRecords,
		pulsemq.Message{Value: make([]byte, t.valueBytes), ExpiresAt: time.Now().Add(-time.Hour)})
}

// sendSmall sends one small message to each of the partitions in [base, next).
func (t *trial) sendSmall(base, next int) {
	var partitions []int
	for p := base; p < next; p++ {
		partitions = append(partitions, p)
	}
	t.produce(partitions, 1, pulsemq.Message{Value: []byte("small")})
}

// nextPartitions returns the partition of each of the next batches.
func (t *trial) nextPartitions(batches int) []int {
	partitions := make([]int, batches)
	for i := range partitions {
		partitions[i] = t.sentBatches % t.spread
		t.sentBatches++
	}
	return partitions
}

// produce sends copies of a message to each listed partition, and waits until they are readable.
func (t *trial) produce(partitions []int, copies int, m pulsemq.Message) {
	t.openProducer()
	var failure atomic.Pointer[error]
	readable := m.ExpiresAt.IsZero()
	stored := func(r pulsemq.Result, err error) {
		if err != nil {
			failure.Store(new(err))
		} else if readable {
			t.unread.add(int(r.Partition), r.Offset)
		}
	}
	m.Topic = t.topic
	for _, p := range partitions {
		m.Partition = pulsemq.PartitionNumber(uint32(p))
		t.ends[p] += int64(copies)
		for range copies {
			t.must("send", t.producer.SendAsync(context.Background(), &m, stored))
		}
	}
	t.must("flush", t.producer.Flush(context.Background()))
	if err := failure.Load(); err != nil {
		t.fatal("send: %v", *err)
	}
	t.awaitEnds()
}

// awaitEnds waits until consumers can read everything that was sent. The broker acknowledges a transaction, and a
// message with the durability none, before that.
func (t *trial) awaitEnds() {
	if !eventually(func() bool { return slices.Equal(t.readableEnds(), t.ends) }) {
		t.fatal("the partitions end at %v, want %v", t.readableEnds(), t.ends)
	}
}

func (t *trial) readableEnds() []int64 {
	offsets, err := t.admin.ListOffsets(context.Background(), t.topic, pulsemq.OffsetLatest())
	t.must("list the offsets", err)
	ends := make([]int64, t.partitions)
	for _, o := range offsets {
		t.must("list an offset", o.Err)
		ends[o.Partition] = o.Offset
	}
	return ends
}

func (t *trial) openProducer() {
	if t.producer != nil {
		return
	}
	c := t.dial()
	var err error
	t.disconnect = c.Close
	t.producer, err = c.NewProducer(pulsemq.ProducerBatchRecords(t.batchRecords), pulsemq.ProducerLinger(time.Second),
		pulsemq.ProducerBufferMessages(1000*t.batchRecords), pulsemq.ProducerBufferBytes(8<<20),
		pulsemq.ProducerDeliveryTimeout(hangTimeout))
	t.must("create the producer", err)
}

func (t *trial) closeProducer() {
	if t.producer != nil {
		t.must("close the producer", t.producer.Close(context.Background()))
		t.must("close the producer's client", t.disconnect())
		t.producer, t.disconnect = nil, nil
	}
}

// transact sends batches in a transaction. It uses Kafka's protocol, whose markers take up offsets.
func (t *trial) transact(batches int, commit bool) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(t.Kafka), kgo.DisableClientMetrics(),
		kgo.TransactionalID(t.topic), kgo.TransactionTimeout(hangTimeout),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	t.must("create the Kafka producer", err)
	defer producer.Close()
	t.must("begin the transaction", producer.BeginTransaction())
	value := make([]byte, t.valueBytes)
	for _, p := range t.nextPartitions(batches) {
		batch := make([]*kgo.Record, t.batchRecords)
		for i := range batch {
			batch[i] = &kgo.Record{Topic: t.topic, Partition: int32(p), Value: value}
		}
		t.must("send in the transaction", producer.ProduceSync(ctx, batch...).FirstErr())
		t.ends[p] = batch[len(batch)-1].Offset + 2 // after the marker
		if commit {
			for _, r := range batch {
				t.unread.add(p, r.Offset)
			}
		}
	}
	t.must("end the transaction", producer.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
	t.awaitEnds()
}
