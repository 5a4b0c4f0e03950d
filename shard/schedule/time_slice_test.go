package schedule_test

import (
	"strconv"
	"testing"
	"time"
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
