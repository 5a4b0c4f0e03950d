package schedule_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

func TestDueMessagesAreDeliveredInSlices(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	var want []string
	for i := range 1000 {
		want = append(want, strconv.Itoa(i))
		n.schedule(record("", want[i], after(time.Second)))
	}
	n.SlowCPU()
	n.Clock.Advance(2 * time.Second)
	delivered := uint64(0)
	for turn := 0; turn < 100 && delivered == 0; turn++ {
		n.Turn()
		delivered = n.Owner(n.id).Snapshot().ScheduledDelivered
	}
	if delivered == 0 || delivered > 256 {
		t.Errorf("the first round delivered %d messages, want 1 to 256", delivered)
	}
	n.pass(time.Second)
	same(t, "delivered", n.delivered(), want)
}

func TestNewMessagesAreSortedInSlices(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	n.SlowCPU()
	var want []string
	for i := range 20 {
		want = append(want, strconv.Itoa(i))
		n.Send(new(n.produceRequest(record("", want[i], after(time.Minute)))))
	}
	sizes := map[int64]bool{}
	for range 100 {
		n.Turn()
		sizes[n.Owner(n.id).Snapshot().Scheduled[0].MemoryBytes] = true
	}
	if acks := len(n.Responses()); acks != len(want) || len(sizes) < len(want) {
		t.Errorf("%d batches were sorted in %d steps, want one at a time", acks, len(sizes))
	}
	n.Clock.Advance(time.Minute)
	n.pass(time.Second)
	same(t, "delivered", n.delivered(), want)
}

func TestMessagesStayInOrderWhileABlockIsFilledInSlices(t *testing.T) {
	const batch, memtableBytes = 1000, 512 << 10
	n := newNode(t, 2*memtableBytes, 1)
	m := n.Owner(n.id)
	var want []string
	for m.Snapshot().Scheduled[0].MemoryBytes < memtableBytes {
		records := make([]proto.Record, batch)
		for i := range records {
			want = append(want, strconv.Itoa(len(want)))
			records[i] = record("", want[len(want)-1], after(time.Minute))
		}
		n.schedule(records...)
	}
	n.SlowCPU()
	m.Options.ScheduleBytes = memtableBytes
	before := m.Snapshot().Scheduled[0]
	n.Clock.Advance(2 * time.Second)
	n.Turn()
	s := m.Snapshot()
	if now := s.Scheduled[0]; s.ScheduledRewritten > 0 || now.MemoryBytes >= before.MemoryBytes || now.Messages != before.Messages {
		t.Fatalf("a slice wrote %d bytes and changed %+v to %+v, want an unfinished block", s.ScheduledRewritten, before, now)
	}
	n.Clock.Advance(time.Minute)
	n.pass(5 * time.Second)
	same(t, "delivered", n.delivered(), want)
}
