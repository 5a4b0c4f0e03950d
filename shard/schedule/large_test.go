package schedule_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// largestValue returns the value of a record that fills a batch of the given size.
func largestValue(size int) string {
	var b proto.BatchBuilder
	overhead := b.BytesWith(&proto.Record{Value: make([]byte, size-100)}) - (size - 100)
	return strings.Repeat("v", size-overhead)
}

func TestTheLargestMessageOfATopicCanBeDelayed(t *testing.T) {
	for _, limit := range []core.Size{core.MiB, 15 * core.MiB} {
		n := newNode(t, 4<<20, 1, "max.message.bytes", limit.String())
		want := []string{strings.Repeat("s", 100<<10), largestValue(int(limit)), "last"}
		shardtest.WantCode(t, n.One(n.produceRequest(record("", want[1]+"v", after(time.Minute)))).Err,
			proto.CodeBatchTooLarge)
		for _, value := range want {
			n.schedule(record("", value, after(time.Minute)))
			n.RunUntilIdle()
		}
		if got := n.listed(); !slices.Equal(got, want) {
			t.Errorf("with a limit of %v, %d messages are listed, want all 3 unchanged", limit, len(got))
		}
		n.crash(1, time.Hour)
		n.pass(time.Second)
		id := n.topic.Partitions[0].ID
		got := n.delivered()[:2] // a fetch ends with a large batch
		rest := n.One(n.FetchRequest(id, 2)).Batches
		for _, r := range shardtest.RecordsIn(t, rest) {
			got = append(got, string(r.Value))
		}
		n.ReturnBatches(id, rest)
		if !slices.Equal(got, want) {
			t.Errorf("with a limit of %v, %d messages were delivered, want all 3 unchanged", limit, len(got))
		}
	}
}

func TestDeliveriesOfLargeMessagesWaitForMemory(t *testing.T) {
	const messages = 3
	n := newNode(t, 4<<20, 1, "max.message.bytes", "4MiB")
	pool := memory.NewPool(memory.Plan{})
	n.Owner(n.id).Ledger.DelayedMessages = pool.Budget(memory.DelayedMessages)
	for range messages {
		n.schedule(record("", largestValue(2<<20), after(time.Minute)))
		n.RunUntilIdle()
	}
	delivered := func() uint64 {
		for range 10 {
			n.pass(10 * time.Second)
		}
		return n.Owner(n.id).Snapshot().ScheduledDelivered
	}
	otherShard := pool.Shared(memory.DelayedMessages).Claim("", nil)
	if otherShard.Reserve(2 << 20); delivered() != 0 {
		t.Fatal("a message was copied although the overdraft is used up")
	}
	otherShard.Release()
	if got := delivered(); got != messages || pool.Free() != 0 {
		t.Errorf("with an empty pool, %d of %d messages were delivered, and %d bytes stay reserved", got, messages, -pool.Free())
	}
}

func TestAStalledDeliveryGivesUpItsMemory(t *testing.T) {
	n := newNode(t, 4<<20, 2, "max.message.bytes", "4MiB")
	pool := memory.NewPool(memory.Plan{})
	n.Owner(n.id).Ledger.DelayedMessages = pool.Budget(memory.DelayedMessages)
	n.setAvailable(0, false)
	for p := range 2 {
		n.schedule(forPartition(p, largestValue(2<<20), time.Second))
		n.RunUntilIdle()
	}
	for _, p := range []int{1, 0} {
		n.setAvailable(p, true)
		for range 50 {
			if n.pass(200 * time.Millisecond); pool.Free() < -3<<20 {
				t.Fatalf("%d bytes are reserved, want one message at a time", -pool.Free())
			}
		}
		if got := len(n.records(p)); got != 1 {
			t.Errorf("partition %d has %d messages, want 1", p, got)
		}
	}
}

// previousLevel is the metadata of a cluster whose upgrade has not been finalized.
type previousLevel struct{ core.View }

func (previousLevel) Level() core.Level { return core.LevelOperations - 1 }

func (n *node) usePreviousLevel() {
	n.Owner(n.id).Ports.View = func() core.View { return previousLevel{n.View} }
}

func TestALargeMessageNeedsItsFeatureLevel(t *testing.T) {
	n := newNode(t, 4<<20, 1, "max.message.bytes", "4MiB")
	n.usePreviousLevel()
	shardtest.WantCode(t, n.One(n.produceRequest(record("", largestValue(2<<20), after(time.Minute)))).Err,
		proto.CodeBatchTooLarge)
}
