package read_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestFetchWaitsForData(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	f := n.FetchRequest(id, 0)
	f.BytesMin, f.Wait = 1, int64(time.Second)
	if got := n.Ask(f); len(got) != 0 {
		t.Fatalf("answered at once: %+v", got)
	}
	r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Producer: -1})
	got := n.Ask(r)
	if len(got) != 2 || got[0].Kind != mail.ResponseProduce || got[1].Kind != mail.ResponseFetch ||
		len(shardtest.RecordsIn(t, got[1].Batches)) != 2 {
		t.Fatalf("answers %+v", got)
	}
	if n.Timers() != 0 ||
		len(n.Machines[0].Parts(id).Readers.Waiters()) != 0 {
		t.Error("the waiter is still there")
	}
}

func TestFetchWaitsForEnoughBytes(t *testing.T) {
	for _, level := range []string{"sync", "batch", "none"} {
		n := shardtest.New(t, 1)
		id := n.Create("t", 1, "durability", level).Partitions[0].ID
		size := len(n.Batch(shardtest.BatchSpec{Records: 1, Value: 100, Producer: -1}))
		f := n.FetchRequest(id, 0)
		f.BytesMin, f.Wait = uint32(3*size), int64(time.Second)
		n.Send(&f)
		n.RunUntilIdle()
		store := n.Machines[0].Store
		before := store.Stats().ReadsCached
		for i := range 3 {
			if reads := store.Stats().ReadsCached - before; reads > 0 && level != "none" {
				t.Errorf("%s: read %d times for too few bytes", level, reads)
			}
			got := n.Ask(n.ProduceRequest(id,
				shardtest.BatchSpec{Records: 1, Value: 100, Producer: -1}))
			if want := map[bool]int{false: 1, true: 2}[i == 2]; len(got) != want {
				t.Errorf("%s: %d answers after batch %d", level, len(got), i)
			}
		}
	}
}

func TestDisconnectForgetsWaiters(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 4, 1, 400<<10)
	conn := mail.ConnRef{Slot: 3, Serial: 1}
	waiting, chunked := n.FetchRequest(id, 4), n.FetchRequest(id, 0)
	waiting.Conn, waiting.BytesMin, waiting.Wait = conn, 1, int64(time.Minute)
	chunked.Conn = conn
	n.Send(&waiting)
	n.Send(&chunked)
	subscribe := mail.Request{Kind: mail.RequestSubscribe, Partition: id, LeaderEpoch: -1,
		LastEpoch: -1, Offset: 4, Conn: conn}
	n.Send(&subscribe)
	n.RunUntilIdle()
	got := n.Responses()
	queued := n.FetchRequest(id, 0) // still in the run queue when the connection closes
	queued.Conn = conn
	n.Send(&queued)
	n.Send(&mail.Request{Kind: mail.RequestDisconnect, Conn: conn})
	n.RunUntilIdle()
	for _, a := range got {
		if a.Batches != nil {
			n.ReturnBatches(id, a.Batches)
		}
	}
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 0 {
		t.Errorf("answers for a closed connection: %+v", got)
	}
	m := n.Machines[0]
	p := m.Parts(id)
	if m.ConnectionCount() != 0 || len(p.Readers.Waiters()) != 0 || len(p.Readers.Shares()) != 0 ||
		m.Memory.Responses != 0 ||
		n.Timers() != 0 {
		t.Errorf("left behind: %d peers, %d waiters, %d shares, %d bytes, %d timers", m.ConnectionCount(),
			len(p.Readers.Waiters()), len(p.Readers.Shares()), m.Memory.Responses,
			n.Timers())
	}
}

// Raising the durability hides records that are written but not fsynced. The fsync wakes a fetch
// that waits for them, although the high watermark only returns to its earlier value.
func TestFetchWaitsThroughARaisedDurability(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "in a cluster, raising the durability does not lower the high watermark")
	n := shardtest.New(t, 1)
	topic := n.Create("t", 1, "durability", "batch", "flush.ms", "60000")
	id := topic.Partitions[0].ID
	shardtest.ProduceN(n, id, 2, 1, 10) // the first write of an epoch is fsynced at any durability
	p := n.Machines[0].Parts(id)
	if p.HighWatermark() != 2 || p.Replica.CommittedOffset(core.DurabilitySync) != 1 {
		t.Fatalf("high watermark %d, durable %d", p.HighWatermark(),
			p.Replica.CommittedOffset(core.DurabilitySync))
	}
	n.Held = true
	raised := *topic
	raised.Config.Durability = core.DurabilitySync
	n.Configure(id, &raised)
	n.Turn()
	f := n.FetchRequest(id, 1)
	f.BytesMin, f.Wait = 1, int64(time.Minute)
	n.Send(&f)
	n.Turn()
	if got := n.Responses(); len(got) != 0 {
		t.Fatalf("answered before the sync: %+v", got)
	}
	n.Held = false
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 1 || len(shardtest.RecordsIn(t, got[0].Batches)) != 1 {
		t.Fatalf("after the sync: %+v", got)
	}
}
