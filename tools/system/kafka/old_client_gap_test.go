package kafka

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// kafka-go would deliver a control record, and would go back to the start after an empty batch.
func TestKafkaGoReachesTheEndAcrossGaps(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	createTopic(t, newClient(t, b), "jobs", 1)
	conn, err := kafkago.DialLeader(within(t), "tcp", b.kafka, "jobs", 0)
	must(t, err)
	defer conn.Close()
	expect := func(end int64, want ...string) {
		t.Helper()
		var got []string
		for deadline := time.Now().Add(responseWait); ; {
			must(t, conn.SetDeadline(deadline))
			batch := conn.ReadBatchWith(kafkago.ReadBatchConfig{MinBytes: 1, MaxBytes: 1 << 20,
				IsolationLevel: kafkago.ReadCommitted})
			m, err := batch.ReadMessage()
			for ; err == nil; m, err = batch.ReadMessage() {
				got = append(got, string(m.Value))
			}
			if must(t, batch.Close()); !errors.Is(err, io.EOF) || batch.Offset() > end {
				t.Fatalf("at offset %d of %d: %v", batch.Offset(), end, err)
			}
			if batch.Offset() == end {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("up to offset %d: got %q, want %q", end, got, want)
		}
	}
	b.pulsectl("late\nlate\n", "produce", "jobs", "--ttl", "1ns")
	expect(2)
	producer := newTransactional(t, b, "app")
	transact := func(ctx context.Context, value string, end kgo.TransactionEndTry) {
		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "jobs", Value: []byte(value)}).FirstErr())
		must(t, producer.EndTransaction(ctx, end))
	}
	transact(within(t), "committed", kgo.TryCommit)
	expect(4, "committed")
	transact(within(t), "aborted", kgo.TryAbort)
	expect(6)
	b.pulsectl("last\n", "produce", "jobs")
	expect(7, "last")
}
