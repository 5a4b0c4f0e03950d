package schedule_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

func TestAMergeThatLosesMessagesKeepsItsRuns(t *testing.T) {
	n := newNode(t, 32<<10, 1)
	var want []string
	for batch := range 8 {
		var records []proto.Record
		for i := range 100 {
			want = append(want, fmt.Sprintf("%0100d", 100*batch+i))
			records = append(records, record("", want[len(want)-1], after(time.Hour)))
		}
		n.schedule(records...)
		n.RunUntilIdle()
	}
	n.Stop()
	n.crash(1, 0)           // the merge will have to wait for the disk
	n.cancel(false, "none") // which merges all runs
	n.Clock.Advance(time.Minute)
	scheduler, lost := n.Owner(n.id).Parts(n.id).Scheduler, false
	for i := 0; i < 10_000 && !lost; i++ {
		n.Turn()
		lost = scheduler.LoseMergedMessages()
	}
	if n.RunUntilIdle(); !lost {
		t.Fatal("no merge had a block in progress")
	}
	same(t, "listed", n.listed(), want)
	n.pass(time.Minute)
	if table := &scheduler.Table; table.Cancels.Len() > 0 || len(table.Runs) != 1 {
		t.Errorf("the merge was not tried again: %d cancellations and %d runs are left", table.Cancels.Len(), len(table.Runs))
	}
	n.pass(2 * time.Hour)
	same(t, "delivered", n.delivered(), want)
}
