package schedule_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// newNodeWithoutIDMemory returns a node with a cron schedule that runs every second, on a topic that has no
// memory for message IDs.
func newNodeWithoutIDMemory(t *testing.T) *node {
	n := newNode(t, 1<<20, 1, "dedup.window.ms", "1d")
	n.setIDMemory(1)
	n.pass(time.Second - time.Duration(n.Clock.Wall)%time.Second)
	n.must(n.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: "tick", Cron: "* * * * * *",
		CatchUp: proto.CatchUpAll}}))
	return n
}

func (n *node) setIDMemory(bytes int64) {
	o := &n.Owner(n.topic.Partitions[0].ID).Options
	o.MemoryBytes, o.ScheduleMemoryBytes = bytes, 4<<20
}

// deliveredByLane returns the times of the cron runs, and the values of the delayed messages.
func (n *node) deliveredByLane() (runs []int64, delayed []string) {
	for _, r := range n.records(0) {
		if len(r.Value) == 0 {
			runs = append(runs, r.Timestamp)
		} else {
			delayed = append(delayed, string(r.Value))
		}
	}
	return runs, delayed
}

func TestCronRunsOnTimeWhileDeduplicationMemoryIsFull(t *testing.T) {
	n := newNodeWithoutIDMemory(t)
	var want []string
	for i := range 8 {
		want = append(want, fmt.Sprint(i))
		for range 2 {
			n.schedule(record("", want[i], proto.Attributes{ID: []byte(want[i]), Delay: 800}))
		}
		n.pass(900 * time.Millisecond)
		n.pass(100 * time.Millisecond)
		if runs, delayed := n.deliveredByLane(); len(runs) != i+1 || len(delayed) > 0 {
			t.Fatalf("got %d cron runs and the delayed messages %q, want %d runs and no message", len(runs), delayed, i+1)
		}
	}
	n.crash(1, 0) // this also resets the memory limit
	n.pass(time.Second)
	_, delayed := n.deliveredByLane()
	same(t, "delivered", delayed, want)
}

// Backups and mirrors wait for the messages that are in transit, because they would otherwise miss them.
func TestDelayedMessageStaysInTransitWhileCronRunsOvertakeIt(t *testing.T) {
	n := newNodeWithoutIDMemory(t)
	n.schedule(record("", "late", proto.Attributes{ID: []byte("id"), Delay: 800}))
	n.pass(900 * time.Millisecond)
	transit := func() *proto.ScheduledTransit {
		return n.must(n.command(&proto.DescribeScheduledRequest{})).(*proto.DescribeScheduledResponse).InTransit
	}
	end, due := n.summary().TransitEnd, transit().ToMs
	for _, wantWait := range []bool{true, false} {
		for range 3 {
			n.pass(time.Second)
		}
		if runs, delayed := n.deliveredByLane(); len(runs) < 3 || (len(delayed) == 0) != wantWait {
			t.Fatalf("got %d cron runs and the messages %q, want the runs first", len(runs), delayed)
		}
		now := transit()
		if mirror, backup := n.summary().TransitFrom < end, now != nil && now.FromMs <= due; mirror != wantWait || backup != wantWait {
			t.Errorf("a mirror waits: %v, and a backup waits: %v; want %v", mirror, backup, wantWait)
		}
		n.crash(1, 0) // this also resets the memory limit
	}
}

func TestCronRunsWaitForABatchFromBeforeLanes(t *testing.T) {
	n := newNodeWithoutIDMemory(t)
	n.schedule(record("", "waits", proto.Attributes{ID: []byte("a"), Delay: 1}))
	n.pass(10 * time.Millisecond)
	n.Owner(n.id).Parts(n.id).Scheduler.MixLanes()
	for range 4 {
		n.pass(time.Second)
	}
	same(t, "delivered", n.delivered(), nil)
	n.setIDMemory(1 << 20)
	n.pass(500 * time.Millisecond)
	if runs, delayed := n.deliveredByLane(); len(runs) != 4 || !slices.IsSorted(runs) || len(delayed) != 1 {
		t.Errorf("got the cron runs %v and the delayed messages %q, want 4 runs in order and 1 message", runs, delayed)
	}
}
