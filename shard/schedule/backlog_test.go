package schedule_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

func (n *node) setAvailable(partition int, available bool) {
	id := n.topic.Partitions[partition].ID
	if p := n.Owner(id).Parts(id); available {
		p.Unavailable = nil
	} else {
		p.Unavailable = errors.New("the test says so")
	}
}

func forPartition(partition int, value string, delay time.Duration) proto.Record {
	return record("", value, after(delay), header(proto.HeaderDeliverPartition, fmt.Sprint(partition)))
}

func TestAnUnavailablePartitionDoesNotStopTheOthers(t *testing.T) {
	n := newNode(t, 1<<20, 2)
	n.setAvailable(0, false)
	const rounds = 4_200 // more batches than the table has room for
	var want []string
	var records []proto.Record
	for i := range rounds {
		want = append(want, fmt.Sprint(i))
		if records = append(records, forPartition(0, want[i], time.Duration(i+1)*time.Second)); i%100 == 99 {
			n.schedule(records...)
			records = nil
		}
	}
	for range rounds + 1 {
		n.pass(time.Second)
	}
	for range 2 { // a message that may go anywhere avoids the unavailable partition
		n.schedule(record("", "anywhere", after(time.Second)))
		n.pass(2 * time.Second)
	}
	entries := len(n.Owner(n.id).Parts(n.id).Scheduler.Table.Outbox)
	if got := len(n.records(1)); got != 2 || entries > 1_100 {
		t.Fatalf("the other partition has %d messages and the outbox %d entries, want 2 and at most 1,100",
			got, entries)
	}
	transit := n.must(n.command(&proto.DescribeScheduledRequest{})).(*proto.DescribeScheduledResponse).InTransit
	if span := transit.ToMs - transit.FromMs; span != (rounds-1)*1000 {
		t.Errorf("the messages in transit span %d ms, want all of them", span)
	}
	n.setAvailable(0, true)
	n.Clock.Advance(time.Second)
	for range 2_000 {
		n.Turn()
	}
	n.crash(1, 0)
	n.pass(time.Second)
	same(t, "delivered", n.delivered(), want)
}

func TestManyUnavailablePartitionsTakeTurns(t *testing.T) {
	const unavailable = 270 // more than there are concurrent deliveries
	n := newNode(t, 1<<20, unavailable+1)
	var records []proto.Record
	for p := range unavailable {
		n.setAvailable(p, false)
		records = append(records, forPartition(p, "waits", time.Second))
	}
	n.schedule(append(records, forPartition(unavailable, "arrives", 3*time.Second))...)
	for _, p := range []int{unavailable, 0, 200, unavailable - 1} {
		n.setAvailable(p, true)
		for range 6 {
			n.pass(time.Second)
		}
		if got := len(n.records(p)); got != 1 {
			t.Errorf("partition %d has %d messages, want 1", p, got)
		}
	}
}
