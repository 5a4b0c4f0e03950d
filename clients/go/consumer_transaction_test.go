package pulsemq

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestStopAtStableOffsetInsideAnOpenTransaction(t *testing.T) {
	eachMode(t, func(t *testing.T, mode ConsumerOption) {
		c := fake(t, 1)
		c.Create("t", 1)
		store(c, "t", 0, 1, CompressionNone, "0", "1")
		c.Partition("t", 0, func(l *fakebroker.Log) { l.ActualEnd = 9 })
		k := consumer(t, connect(t, c), mode, ConsumerStopAtStableOffset())
		if err := k.AssignPartition(within(t), "t", 0, StartOffset(5)); err != nil {
			t.Fatal(err)
		}
		if _, err := k.Poll(within(t)); !errors.Is(err, ErrEndOfLog) {
			t.Fatalf("got %v, want ErrEndOfLog", err)
		}
	})
}

func TestStopAtEndAfterAFinalGap(t *testing.T) {
	eachMode(t, func(t *testing.T, mode ConsumerOption) {
		c := fake(t, 1)
		c.Create("t", 1)
		store(c, "t", 0, 1, CompressionNone, "0", "1")
		c.Partition("t", 0, func(l *fakebroker.Log) {
			l.Append(proto.AppendEmptyBatch(nil, 2, 7, 1), 1)
		})
		for from, want := range map[int64]int{0: 2, 2: 0, 4: 0} {
			k := consumer(t, connect(t, c), mode, ConsumerStopAtEnd())
			if err := k.AssignPartition(within(t), "t", 0, StartOffset(from)); err != nil {
				t.Fatal(err)
			}
			got := 0
			for _, err := range k.Records(within(t)) {
				if got++; err != nil {
					t.Fatal(err)
				}
			}
			if got != want {
				t.Errorf("from offset %d: got %d records, want %d", from, got, want)
			}
		}
	})
}

func TestDescribeTopicReportsTheActualHighWatermark(t *testing.T) {
	c := fake(t, 1)
	c.Create("t", 2)
	store(c, "t", 0, 1, CompressionNone, "0", "1")
	store(c, "t", 1, 1, CompressionNone, "0", "1")
	c.Partition("t", 1, func(l *fakebroker.Log) { l.ActualEnd = 9 })
	d, err := connect(t, c).Admin().DescribeTopic(within(t), "t")
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []int64{2, 9} {
		if p := d.Partitions[i]; p.HighWatermark != 2 || p.ActualHighWatermark != want {
			t.Errorf("partition %d: got %d and %d, want 2 and %d", i, p.HighWatermark, p.ActualHighWatermark, want)
		}
	}
}
