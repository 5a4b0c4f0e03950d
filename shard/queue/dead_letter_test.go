package queue_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// End to end: rejected and failed records reach the dead-letter topic on another shard exactly
// once, with a power loss in any turn, and every record in the window ends.
func TestDeadLettersSurviveCrashes(t *testing.T) {
	for cut := range 24 {
		n := shardtest.New(t, 2)
		dead := n.Create("dead", 3)
		topic := n.Create("jobs", 2, "dead.letter.topic", "dead", "queue.max.deliveries", "2")
		id, grave := topic.Partitions[1].ID, dead.Partitions[1].ID
		fill(n, id, 4, 10, proto.CodecNone)
		w := n.Worker(id, 1)
		w.Lease(0)
		if got := w.Credit(40); len(got) != 40 {
			t.Fatalf("%d records", len(got))
		}
		reject := shardtest.Outcome(proto.SettlementReject, 1, 3, 20)
		reject.Reason = "bad"
		r := w.Request(mail.RequestSettle)
		r.Body = &mail.Settle{Group: "g", Member: w.Name,
			Ranges: []proto.SettledRange{reject, shardtest.Outcome(proto.SettlementAck, 1, 0, 3)}}
		n.Send(&r)
		for range cut {
			n.Turn()
		}
		shardtest.PowerLoss(n)
		n.RunUntilIdle()
		w.Got = nil
		w.Lease(-1)
		for _, d := range w.Credit(100) { // repeat the rejections that were not durable
			w.MustSettle(shardtest.Outcome(proto.SettlementReject, d.Attempt, d.Offset, d.Offset+1))
		}
		for range 5 {
			n.Clock.Advance(time.Second)
			w.RunUntilIdle()
		}
		seen := map[int64]int{}
		for _, r := range n.ReadAll(grave) {
			p, err := deadletter.ParseProvenance(r.Headers)
			if err != nil || p.Topic != "jobs" || p.Partition != 1 || p.Group != "g" ||
				string(r.Value) != fmt.Sprint(p.Offset) {
				t.Fatalf("%+v, %v", p, err)
			}
			seen[p.Offset]++
		}
		for o := range int64(40) {
			if seen[o] > 1 || o >= 3 && seen[o] != 1 {
				t.Errorf("cut after %d turns: %d letters of record %d", cut, seen[o], o)
			}
		}
		w.WantState(40, 40, 0, 0, 0, 0)
	}
}

// A maximum-size record is dead-lettered, although the added headers make it exceed the dead-letter
// topic's size limit.
func TestLargestRecordsAreDeadLettered(t *testing.T) {
	n := shardtest.New(t, 2)
	tight := n.Create("tight", 1, "max.message.bytes", "33KiB").Partitions[0].ID
	roomy := n.Create("roomy", 1, "max.message.bytes", "64KiB", "dead.letter.topic", "tight",
		"queue.max.deliveries", "1").Partitions[0].ID
	first := n.Create("first", 1, "max.message.bytes", "33KiB", "dead.letter.topic", "roomy",
		"queue.max.deliveries", "1").Partitions[0].ID
	batch := n.Batch(shardtest.BatchSpec{Records: 1, Value: 33<<10 - proto.BatchHeaderBytes - 16,
		Producer: -1})
	if spare := 33<<10 - len(batch); spare < 0 || spare > 8 {
		t.Fatalf("%d bytes are left", spare)
	}
	if a := n.One(n.ProduceBatch(first, batch)); a.Err != nil {
		t.Fatal(a.Err)
	}
	for i, id := range []core.PartitionID{first, roomy} {
		w := n.Worker(id, uint32(i+1))
		w.Lease(0)
		shardtest.WantRecords(t, "the largest", w.Credit(1), shardtest.Records(1, 0, 1))
		w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 0, 1))
		for range 3 {
			n.Clock.Advance(time.Second)
			w.RunUntilIdle()
		}
		w.WantState(1, 1, 0, 0, 0, 0)
	}
	for id, want := range map[core.PartitionID]int{first: 1, roomy: 1, tight: 1} {
		if got := n.ReadAll(id); len(got) != want {
			t.Errorf("partition %d has %d records", id, len(got))
		}
	}
}

// Clients cannot use the broker's own producer IDs.
func TestDeadLetterProducersAreReserved(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	for _, producer := range []core.ProducerID{core.DeadLetterProducerMin,
		queue.DeadLetterProducer(id, "g", 1)} {
		a := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: int64(producer)}))
		if a.Err == nil || a.Err.Code != proto.CodeUnknownProducer ||
			!strings.Contains(a.Err.Text, "reserved for the broker") {
			t.Errorf("producer %d: %+v", producer, a.Err)
		}
	}
	if a := n.One(n.ProduceRequest(id,
		shardtest.BatchSpec{Records: 1, Producer: int64(core.DeadLetterProducerMin) -
			1})); a.Err != nil {
		t.Error(a.Err)
	}
	seen := map[core.ProducerID]bool{}
	for partition := range core.PartitionID(20) {
		for _, group := range []string{"", "a", "b"} {
			for identity := range uint64(20) {
				seen[queue.DeadLetterProducer(partition, group, identity)] = true
			}
		}
	}
	if len(seen) != 20*3*20 {
		t.Errorf("%d ids for %d windows", len(seen), 20*3*20)
	}
}

func TestAGroupIsNotResetOrDeletedBeforeItsDeadLettersArrive(t *testing.T) {
	n := shardtest.New(t, 2)
	dead := n.Create("dead", 1).Partitions[0].ID
	id := n.Create("jobs", 1, "dead.letter.topic", "dead").Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 2, 10)
	n.Groups()
	member := n.Join("g", "m", "", "jobs")
	n.One(n.GroupRequest("g", &proto.LeaveGroupRequest{Group: "g", MemberID: "m", MemberEpoch: member.MemberEpoch}))
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(1)
	n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageAppendInternal }
	w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 0, 1))

	remove := func() *proto.Error { return n.One(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})).Err }
	shardtest.WantCode(t, remove(), proto.CodePartitionUnavailable)
	seek := func(wait time.Duration) *proto.Error {
		n.Send(&mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
			Body: &mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 3, Offset: 2}})
		n.RunUntilIdle()
		queuetest.WantOffsets(t, "while the reset waits", w.Credit(1))
		n.Clock.Advance(wait)
		responses := w.RunUntilIdle()
		if len(responses) != 1 {
			t.Fatalf("the reset got the responses %+v", responses)
		}
		return responses[0].Err
	}
	if err := seek(2100 * time.Millisecond); err != progress.ErrDeadLettering {
		t.Fatalf("the reset got %v, want %v", err, progress.ErrDeadLettering)
	}
	queuetest.WantOffsets(t, "after the reset has failed", w.NewDeliveries(), 1)

	n.Intercept = nil
	if err := cmp.Or(seek(time.Second), remove()); err != nil || len(n.ReadAll(dead)) != 1 {
		t.Errorf("got %v and %d dead letters, want the group deleted and 1", err, len(n.ReadAll(dead)))
	}
}
