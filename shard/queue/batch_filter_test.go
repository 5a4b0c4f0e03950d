package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Each delivery from a large batch contains only the leased records, so a record is sent about
// once, whatever the batch size.
func TestLargeBatchesAreSplit(t *testing.T) {
	const records, value = 1_000, 200
	for _, codec := range []proto.Codec{proto.CodecNone, proto.CodecLZ4} {
		n := shardtest.New(t, 1)
		id := n.Create("jobs", 1).Partitions[0].ID
		if a := n.One(n.ProduceRequest(id,
			shardtest.BatchSpec{Records: records, Value: value, Codec: codec,
				Producer: -1})); a.Err != nil {
			t.Fatal(a.Err)
		}
		a, b := n.Worker(id, 1), n.Worker(id, 2)
		a.Lease(0)
		b.Lease(-1)
		for from := int64(0); from < records; from += 20 {
			shardtest.WantRecords(t, "a", a.Credit(10), deliveredOnce(from, 10))
			shardtest.WantRecords(t, "b", b.Credit(10), deliveredOnce(from+10, 10))
		}
		if most := records * (value + 50); a.Sent+b.Sent > most {
			t.Errorf("codec %v: %d bytes were sent, want %d at most", codec, a.Sent+b.Sent, most)
		}
		a.Disconnect()
		b.Disconnect()
		if m := n.Machines[0]; m.Memory.Responses != 0 || m.ConnectionCount() != 0 {
			t.Errorf("%d bytes are held, %d peers", m.Memory.Responses, m.ConnectionCount())
		}
	}
}

func deliveredOnce(from, count int64) []shardtest.Delivered {
	return shardtest.Records(1, from, from+count)
}

// A worker that declares its concurrency holds at most that many records that are on their final
// attempt. If it prefetched more and then crashed, they would fail permanently without having been
// processed.
func TestFinalAttemptsAreNotPrefetched(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20, "queue.max.deliveries", "2")
	a, b := n.Worker(id, 1), n.Worker(id, 2)
	lease := func(w *shardtest.Worker) {
		r := w.Request(mail.RequestLease)
		r.Body = &mail.Lease{Group: "g", Member: w.Name, Owner: 1, Workers: 2}
		n.Send(&r)
		w.RunUntilIdle()
	}
	lease(a)
	shardtest.WantRecords(t, "first deliveries", a.Credit(10), deliveredOnce(0, 10))
	a.Wait(31 * time.Second) // the leases time out
	lease(b)
	shardtest.WantRecords(t, "last deliveries", a.Credit(5),
		append(shardtest.Records(2, 0, 2), deliveredOnce(10, 3)...))
	shardtest.WantRecords(t, "another member", b.Credit(5),
		append(shardtest.Records(2, 2, 4), deliveredOnce(13, 3)...))
	a.Ack(2, 0, 1)
	a.Credit(2)
	a.NewDeliveries()
	a.Disconnect()
	b.Wait(queue.QueueGrace)
	if d := b.Describe(); d.Dead != 2 {
		t.Errorf("%d are dead with a member that works on 2", d.Dead)
	}
}
