package pulsemq

import (
	"fmt"
	"strings"
	"testing"
)

// TestPausedPartitionsDoNotStarveOthers pauses each partition with its first records, as a program does whose
// workers are busy: what was read ahead of them fills the buffer several times over.
func TestPausedPartitionsDoNotStarveOthers(t *testing.T) {
	eachMode(t, func(t *testing.T, mode ConsumerOption) {
		const partitions, each = 20, 50
		c := fake(t, 1)
		c.Create("t", partitions)
		for p := range partitions {
			for range each {
				store(c, "t", p, 1, CompressionNone, strings.Repeat("x", 1000))
			}
		}
		k := consumer(t, connect(t, c), mode, ConsumerBufferBytes(20_000), ConsumerFetchBytes(9000),
			ConsumerPollRecords(3))
		if err := k.AssignTopic(within(t), "t", StartEarliest()); err != nil {
			t.Fatal(err)
		}
		next := map[uint32]int64{}
		take := func() {
			records, err := k.Poll(within(t))
			if err != nil {
				t.Fatalf("%v after %d partitions", err, len(next))
			}
			for _, r := range records {
				if r.Offset != next[r.Partition] {
					t.Fatalf("partition %d: offset %d after %d", r.Partition, r.Offset,
						next[r.Partition]-1)
				}
				next[r.Partition]++
			}
			if err := k.Pause("t", records[0].Partition); err != nil {
				t.Fatal(err)
			}
		}
		for len(next) < partitions {
			take()
		}
		for left := partitions * each; left > 0; {
			left = partitions * each
			for p, n := range next {
				if left -= int(n); n < each {
					if err := k.Resume("t", p); err != nil {
						t.Fatal(err)
					}
				}
			}
			if left > 0 {
				take()
			}
		}
	})
}

// TestPauseAndResume loses nothing and repeats nothing, however quickly one follows the other, and
// whether what was read ahead has to be dropped meanwhile or not.
func TestPauseAndResume(t *testing.T) {
	eachMode(t, func(t *testing.T, mode ConsumerOption) {
		for _, bufferBytes := range []int{5000, consumerConfigDefault().bufferBytes} {
			t.Run(fmt.Sprint(bufferBytes, " bytes"), func(t *testing.T) {
				pauseAndResume(t, mode, ConsumerBufferBytes(bufferBytes))
			})
		}
	})
}

func pauseAndResume(t *testing.T, options ...ConsumerOption) {
	t.Helper()
	const records = 3000
	c := fake(t, 1)
	c.Create("t", 1)
	k := consumer(t, connect(t, c), append(options, ConsumerFetchBytes(1000),
		ConsumerPollRecords(7))...)
	if err := k.AssignTopic(within(t), "t", StartEarliest()); err != nil {
		t.Fatal(err)
	}
	go func() {
		for n := range records {
			store(c, "t", 0, 1, CompressionNone, fmt.Sprint(n))
		}
	}()
	for next := int64(0); next < records; {
		got, err := k.Poll(within(t))
		if err != nil {
			t.Fatalf("after %d records: %v", next, err)
		}
		for _, r := range got {
			if r.Offset != next {
				t.Fatalf("offset %d after %d", r.Offset, next-1)
			}
			next++
		}
		if err := k.Pause("t", 0); err != nil {
			t.Fatal(err)
		}
		if err := k.Resume("t", 0); err != nil {
			t.Fatal(err)
		}
	}
}
