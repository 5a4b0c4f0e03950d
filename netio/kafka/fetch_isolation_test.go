package kafka

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

const readCommitted = 1

// consumed is what a Kafka client makes of one partition of a Fetch response.
type consumed struct {
	records, control            []int64
	next, stable, highWatermark int64
}

// consume fetches the partitions from the same offset, and decodes the first one.
func (b *shardBench) consume(version int16, isolation int8, offset int64) consumed {
	b.t.Helper()
	offsets := make([]int64, len(b.topic.Partitions))
	offsets[0] = offset
	m := fetchFrom(version, 0, offsets...)
	m.IsolationLevel = isolation
	b.fetch(m)
	p := &next(b.bench, 1, version, kmsg.NewPtrFetchResponse()).Topics[0].Partitions[0]
	b.run()
	b.expectNoBatchesHeld()
	if p.ErrorCode != 0 || len(p.AbortedTransactions) != 0 {
		b.t.Fatalf("got error %d and aborted transactions %v", p.ErrorCode, p.AbortedTransactions)
	}
	c := consumed{next: offset, stable: p.LastStableOffset, highWatermark: p.HighWatermark}
	for rest := p.RecordBatches; len(rest) > 0; {
		size, _ := proto.BatchBytes(rest) // proto.NextBatch rejects control batches
		raw, after := proto.Batch(rest[:size]), rest[size:]
		var batch kmsg.RecordBatch
		if err := errors.Join(raw.ValidateCRC(), batch.ReadFrom(raw)); err != nil {
			b.t.Fatal(err)
		}
		switch rest, c.next = after, raw.NextOffset(); {
		case batch.Attributes == 0x30:
			c.control = append(c.control, batch.FirstOffset)
			b.expectCommitRecord(&batch)
		case batch.NumRecords == 0 && (len(rest) == 0 || version <= 10):
			b.t.Errorf("got an empty batch at offset %d", batch.FirstOffset)
		default:
			for i := range int64(batch.NumRecords) {
				c.records = append(c.records, batch.FirstOffset+i)
			}
		}
	}
	return c
}

func (b *shardBench) expectCommitRecord(batch *kmsg.RecordBatch) {
	b.t.Helper()
	key := kmsg.ControlRecordKey{Type: kmsg.ControlRecordKeyTypeCommit}
	want := kmsg.Record{Length: 16, Key: key.AppendTo(nil), Value: new(kmsg.EndTxnMarker).AppendTo(nil)}
	if batch.ProducerID != 0 || batch.NumRecords != 1 || !bytes.Equal(batch.Records, want.AppendTo(nil)) {
		b.t.Errorf("got control batch %+v, want a commit of producer 0", batch)
	}
}

func (b *shardBench) expectConsumed(version int16, isolation int8, offset int64, want consumed) {
	b.t.Helper()
	if got := b.consume(version, isolation, offset); !slices.Equal(got.records, want.records) ||
		!slices.Equal(got.control, want.control) || got.next != want.next || got.stable != want.stable ||
		got.highWatermark != want.highWatermark {
		b.t.Errorf("version %d, isolation level %d, from offset %d: got %+v, want %+v", version, isolation, offset, got, want)
	}
}

func TestFetchIsolationLevels(t *testing.T) {
	for _, partitions := range []int{1, 2} {
		b := newShardBench(t, 2, partitions)
		tx := b.node.NewKafkaTransactionalProducer("k")
		b.produce(10, 0)
		tx.Produce(b.topic.Partitions[0].ID, 2)
		b.expectConsumed(12, readCommitted, 0, consumed{[]int64{0}, nil, 1, 1, 3})
		b.expectConsumed(12, readCommitted, 2, consumed{nil, nil, 2, 1, 3})
		b.expectConsumed(12, readUncommitted, 0, consumed{[]int64{0, 1, 2}, nil, 3, 1, 3})
		tx.Abort()
		b.expectConsumed(12, readCommitted, 0, consumed{[]int64{0}, []int64{3}, 4, 4, 4})
		b.expectConsumed(11, readCommitted, 2, consumed{nil, []int64{3}, 4, 4, 4})
		b.expectConsumed(12, readUncommitted, 0, consumed{[]int64{0, 1, 2}, []int64{3}, 4, 4, 4})
		b.expectConsumed(10, readCommitted, 0, consumed{[]int64{0}, nil, 1, 4, 4})
		b.expectConsumed(10, readUncommitted, 3, consumed{nil, []int64{2}, 4, 4, 4})
		tx.Produce(b.topic.Partitions[0].ID, 1)
		tx.Commit()
		b.expectConsumed(12, readCommitted, 0, consumed{[]int64{0, 4}, []int64{5}, 6, 6, 6})
		b.expectConsumed(10, readCommitted, 1, consumed{[]int64{4}, nil, 5, 6, 6})
	}
}

func TestFetchEndsAnExpiredGapWithAControlBatch(t *testing.T) {
	b := newShardBench(t, 1, 1)
	b.produce(10, 0)
	b.node.ProduceAttributes(b.topic.Partitions[0].ID, proto.Attributes{ExpiresAt: 1}, proto.Attributes{ExpiresAt: 1})
	b.expectConsumed(11, readUncommitted, 0, consumed{[]int64{0}, []int64{2}, 3, 3, 3})
	b.expectConsumed(10, readUncommitted, 0, consumed{[]int64{0}, nil, 1, 3, 3})
	b.expectConsumed(4, readUncommitted, 1, consumed{nil, []int64{0}, 3, 3, 3})
}

func TestWatchesFollowTheIsolationLevel(t *testing.T) {
	b := newShardBench(t, 2, 2)
	tx := b.node.NewTransactionalProducer("a")
	committed := func(bytes int32, offsets ...int64) *kmsg.FetchRequest {
		m := fetchAtLeast(bytes, offsets...)
		m.IsolationLevel = readCommitted
		return m
	}
	b.fetch(committed(1000, 0, 0))
	tx.Produce(b.topic.Partitions[0].ID, 50)
	b.produce(2000, 0)
	if b.expectWaiting(); b.reads() != 0 {
		t.Errorf("blocked records caused %d reads", b.reads())
	}
	tx.Commit()
	b.run()
	b.expectBatches(2, 0)

	// A watch for committed records must not serve a Fetch that also wants the others.
	tx.Produce(b.topic.Partitions[0].ID, 50)
	b.run()
	b.fetch(fetchAtLeast(1000, 51, 0))
	if p := b.expectBatches(1, 0)[0]; p.LastStableOffset != 51 || p.HighWatermark != 101 {
		t.Errorf("got stable offset %d and high watermark %d, want 51 and 101", p.LastStableOffset, p.HighWatermark)
	}
	b.fetch(fetchAtLeast(1000, 101, 0))
	b.expectWaiting()
	tx.Produce(b.topic.Partitions[0].ID, 50)
	b.run()
	b.expectBatches(1, 0)
}

func TestListOffsetsIsolationLevels(t *testing.T) {
	b := newShardBench(t, 1, 1)
	b.produce(10, 0)
	b.node.NewKafkaTransactionalProducer("k").Produce(b.topic.Partitions[0].ID, 2)
	for isolation, want := range []int64{readUncommitted: 3, readCommitted: 1} {
		m := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, IsolationLevel: int8(isolation),
			Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "orders",
				Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: offsetLatest}}}}}
		b.receive(request(1, m))
		b.run()
		if p := next(b.bench, 1, 7, kmsg.NewPtrListOffsetsResponse()).Topics[0].Partitions[0]; p.Offset != want {
			t.Errorf("isolation level %d: got %+v, want offset %d", isolation, p, want)
		}
	}
}
