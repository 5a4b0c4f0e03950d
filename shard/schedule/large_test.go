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
	_ = b.Append(&proto.Record{Value: make([]byte, size-100)})
	return strings.Repeat("v", size-100+size-b.Bytes())
}

// fetchEach returns the first delivered values, also if they take several fetches.
func (n *node) fetchEach(count int) (values []string) {
	id := n.topic.Partitions[0].ID
	for fetches := 0; len(values) < count && fetches < count; fetches++ {
		for got := n.Ask(n.FetchRequest(id, core.Offset(len(values)))); len(got) > 0; got = n.Responses() {
			records := shardtest.RecordsIn(n.T, got[0].Batches)
			for _, r := range records {
				if values = append(values, string(r.Value)); len(r.Value) > core.BatchBytesMax-100 && len(records) > 1 {
					n.T.Errorf("the largest message was delivered with %d others", len(records)-1)
				}
			}
			if got[0].Batches != nil {
				n.ReturnBatches(id, got[0].Batches)
			}
			n.RunUntilIdle()
		}
	}
	return values
}

func TestTheLargestMessageOfATopicCanBeDelayed(t *testing.T) {
	for _, limit := range []core.Size{core.MiB, 15 * core.MiB, core.BatchBytesMax} {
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
		for range 5 {
			n.pass(time.Second)
		}
		if got := n.fetchEach(len(want)); !slices.Equal(got, want) {
			t.Errorf("with a limit of %v, %d messages were delivered, want all 3 unchanged", limit, len(got))
		}
	}
}

func TestTheLargestMessageSharesNoPageAndNoBlock(t *testing.T) {
	n := newNode(t, 4<<20, 1, "max.message.bytes", "16MiB")
	n.must(n.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: "c", Cron: "@yearly",
		Message: proto.ScheduledMessage{Partition: -1, Value: make([]byte, 60<<10)}}}))
	n.schedule(record("", largestValue(core.BatchBytesMax), after(time.Hour)))
	if page := n.must(n.command(&proto.DescribeScheduledRequest{MessagesMax: 9})).(*proto.DescribeScheduledResponse); len(page.Messages) > 0 {
		t.Error("the first page has the message in addition to the schedule")
	}
	if got := len(n.listed()); got != 1 {
		t.Fatalf("%d messages are listed, want 1", got)
	}
	n.schedule(record("", strings.Repeat("s", 100<<10), after(time.Minute)), record("gone", "", after(time.Hour)))
	n.cancel(false, "gone") // which merges all runs
	for range 20 {
		n.pass(time.Second)
		n.pass(time.Second)
	}
	if got := len(n.listed()); got != 2 {
		t.Fatalf("%d messages are listed after the merge, want 2", got)
	}
}

func TestAStandbyCopiesTheLargestMessage(t *testing.T) {
	source, standby := newNode(t, 4<<20, 1, "max.message.bytes", "16MiB"), newNode(t, 4<<20, 1, "mirror", "true")
	source.schedule(record("", largestValue(core.BatchBytesMax), after(time.Hour)))
	standby.must(standby.command(standby.nextPage(source)))
	if got := standby.listed(); len(got) != 1 || !slices.Equal(got, source.listed()) {
		t.Errorf("the standby lists %d messages, want the source's one", len(got))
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
