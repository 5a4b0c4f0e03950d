package read_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/read"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestPushNeedsCredit(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 4, 1, 1000)
	n.Subscribe(id, 0)
	if got := n.Responses(); len(got) != 0 {
		t.Fatalf("pushed without credit: %+v", got)
	}
	m := n.Machines[0]
	got := n.Lend(m, 1) // the last push may overdraw by one batch
	if len(got) != 1 || len(shardtest.RecordsIn(t, got[0].Batches)) != 1 ||
		got[0].ID != shardtest.Subscription {
		t.Fatalf("pushes %+v", got)
	}
	n.ReturnBatches(id, got[0].Batches)
	n.RunUntilIdle()
	size := uint32(got[0].Batches.Bytes)
	if got = n.Lend(m, 1000); len(got) != 0 {
		t.Fatalf("the overdraft was forgotten: %+v", got)
	}
	_ = size
	got = n.Lend(m, 1<<20)
	if len(got) != 1 || len(shardtest.RecordsIn(t, got[0].Batches)) != 3 {
		t.Fatalf("the rest: %+v", got)
	}
	n.ReturnBatches(id, got[0].Batches)
	// New data is pushed automatically while there is credit.
	r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Producer: -1})
	got = n.Ask(r)
	if len(got) != 2 || got[1].Kind != mail.ResponseDeliver ||
		len(shardtest.RecordsIn(t, got[1].Batches)) != 2 {
		t.Fatalf("new data: %+v", got)
	}
}

func TestPushIsFairAndIdlePartitionsCostNothing(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("t", 1000)
	busy := []core.PartitionID{topic.Partitions[10].ID, topic.Partitions[20].ID,
		topic.Partitions[30].ID}
	for _, p := range topic.Partitions {
		n.Subscribe(p.ID, 0)
	}
	for _, id := range busy {
		shardtest.ProduceN(n, id, 12, 1, 100<<10)
	}
	m := n.Machines[0]
	s := m.Parts(busy[0]).Readers.Shares()[0].Subscription()
	if s.Ready().Len() != len(busy) {
		t.Errorf("%d ready of %d with data", s.Ready().Len(), len(busy))
	}
	order := map[core.PartitionID]int{}
	got := n.Lend(m, 2<<20)
	for rounds := 0; len(got) > 0; rounds++ {
		for _, a := range got {
			if a.Kind != mail.ResponseDeliver {
				t.Fatalf("answer %+v", a)
			}
			order[a.Partition] += a.Batches.Bytes
			if rounds == 0 && a.Batches.Bytes > read.DeliverBytesShared {
				t.Errorf("one partition took %d bytes at once", a.Batches.Bytes)
			}
		}
		if rounds == 0 {
			if len(got) != read.DeliveriesPerSubscriptionMax {
				t.Errorf("%d pushes out, read-ahead is %d", len(got),
					read.DeliveriesPerSubscriptionMax)
			}
		}
		for _, a := range got {
			n.ReturnBatches(a.Partition, a.Batches)
		}
		n.RunUntilIdle()
		got = n.Responses()
	}
	least, most := 1<<40, 0
	for _, id := range busy {
		least, most = min(least, order[id]), max(most, order[id])
	}
	if len(order) != len(busy) || most-least > read.DeliverBytesShared {
		t.Errorf("unfair: %v", order)
	}
}

func TestUnsubscribeStopsOnePartition(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("t", 2)
	a, b := topic.Partitions[0].ID, topic.Partitions[1].ID
	n.Subscribe(a, 0)
	n.Subscribe(b, 0)
	n.Lend(n.Machines[0], 1<<20)
	n.Send(&mail.Request{Kind: mail.RequestUnsubscribe, ID: shardtest.Subscription, Partition: a})
	for _, id := range []core.PartitionID{a, b} {
		got := n.Ask(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1}))
		if want := map[core.PartitionID]int{a: 1, b: 2}[id]; len(got) != want {
			t.Errorf("partition %d: %d answers, want %d", id, len(got), want)
		}
	}
	n.Machines[0].Receive(&mail.Request{Kind: mail.RequestUnsubscribe, ID: shardtest.Subscription})
	if got := n.Ask(n.ProduceRequest(b,
		shardtest.BatchSpec{Records: 1, Producer: -1})); len(got) != 1 {
		t.Errorf("pushed after the end: %+v", got)
	}
}

func TestPushReportsTopicDeletion(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	n.Subscribe(id, 0)
	f := n.FetchRequest(id, 0)
	f.Conn.Slot, f.BytesMin, f.Wait = 4, 1, 1e9
	n.Send(&f)
	n.RunUntilIdle()
	n.Held = true
	r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1})
	n.Send(&r)
	n.Held = false
	got := n.Ask(mail.Request{Kind: mail.RequestAdmin, Body: &proto.DeleteTopicRequest{Name: "t"}})
	var deleted, push, fetch bool
	for _, a := range got {
		switch {
		case a.Kind == mail.ResponseAdmin:
			deleted = a.Body.(*proto.DeleteTopicResponse) != nil
		case a.Kind == mail.ResponseDeliver && a.Err != nil:
			push = a.Err.Code == proto.CodeUnknownTopic
		case a.Kind == mail.ResponseError && a.ID == f.ID:
			fetch = a.Err.Code == proto.CodeUnknownTopic
		}
	}
	if !deleted || !push || !fetch && len(got) < 3 {
		t.Errorf("answers %+v", got)
	}
	m := n.Machines[0]
	if len(m.Snapshot().Partitions) != 0 || m.Memory.Pending != 0 || n.View.Topics() != 0 {
		t.Errorf("left behind: %d partitions, %d bytes", len(m.Snapshot().Partitions), m.Memory.Pending)
	}
	if a := n.One(n.ProduceRequest(id,
		shardtest.BatchSpec{Records: 1, Producer: -1})); a.Err == nil ||
		a.Err.Code != proto.CodeUnknownTopic {
		t.Errorf("produce afterwards: %+v", a)
	}
}

// A client that seeks repeatedly without granting credit must not exhaust memory.
func TestSeeksWithoutCreditAreForgotten(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("t", 2)
	for _, p := range topic.Partitions {
		shardtest.ProduceN(n, p.ID, 1, 1, 10)
		n.Subscribe(p.ID, 0)
	}
	for range 500 {
		n.Subscribe(topic.Partitions[0].ID, 0)
	}
	s := n.Machines[0].Parts(topic.Partitions[0].ID).Readers.Shares()[0].Subscription()
	if push.MostlyEnded(s.Ready().Len(), 2) || len(s.Partitions) != 2 {
		t.Errorf("%d in the queue of %d shares", s.Ready().Len(), len(s.Partitions))
	}
	got := n.Lend(n.Machines[0], 1<<20)
	if len(got) != 2 || len(shardtest.RecordsIn(t,
		got[0].Batches))+len(shardtest.RecordsIn(t,
		got[1].Batches)) != 2 {
		t.Errorf("pushes %+v", got)
	}
}
