package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Without response memory, a fetch waits until other responses release theirs.
func TestFetchWaitsForMemory(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 4 << 20 })
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 4, 1, 900<<10)
	var out []mail.Response
	for i := range 4 {
		f := n.FetchRequest(id, core.Offset(i))
		f.Conn.Slot = uint32(i)
		f.BytesMax = 1 << 20
		n.Send(&f)
		n.RunUntilIdle()
		out = append(out, n.Responses()...)
	}
	if len(out) != 2 || n.Machines[0].Stats.MemoryWaits == 0 {
		t.Fatalf("%d answers with memory for two, %d waits", len(out),
			n.Machines[0].Stats.MemoryWaits)
	}
	n.ReturnBatches(id, out[0].Batches)
	n.RunUntilIdle()
	if more := n.Responses(); len(more) != 1 {
		t.Fatalf("%d answers after one answer came back", len(more))
	}
	n.Clock.Advance(2 * time.Second)
	n.RunUntilIdle()
	if more := n.Responses(); len(more) != 1 || more[0].Err == nil ||
		more[0].Err.Code != proto.CodeOverloaded {
		t.Fatalf("the last one: %+v", more)
	}
}

// A connection that does not read its responses uses at most an eighth of the memory, and does not
// block others.
func TestOneConnectionCannotTakeAllMemory(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 32 << 20 })
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 900<<10)
	for range 30 {
		f := n.FetchRequest(id, 0)
		f.BytesMax = 1 << 20
		n.Send(&f)
	}
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 4 { // 4 MiB hold four answers of 900 KiB
		t.Errorf("%d answers for one connection", len(got))
	}
	f := n.FetchRequest(id, 0)
	f.Conn.Slot, f.BytesMax = 9, 1<<20
	if a := n.One(f); a.Batches == nil {
		t.Errorf("the other connection: %+v", a)
	}
}

// A connection that does not read its responses must not block other connections' fetches that wait
// for memory. It could, because only a limited number of waiting fetches are retried each time
// memory is released.
func TestStuckConnectionDoesNotStarveOthers(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 32 << 20 })
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 900<<10)
	send := func(slot uint32, count int) {
		for range count {
			f := n.FetchRequest(id, 0)
			f.Conn.Slot, f.BytesMax, f.Wait = slot, 1<<20, int64(time.Minute)
			n.Send(&f)
		}
		n.RunUntilIdle()
	}
	send(1, 100)
	if got := n.Responses(); len(got) != 4 {
		t.Fatalf("%d answers for the stuck connection", len(got))
	}
	send(2, 6)
	out := n.Responses()
	for served := len(out); len(out) > 0; {
		n.ReturnBatches(id, out[0].Batches)
		n.RunUntilIdle()
		more := n.Responses()
		out = append(out[1:], more...)
		if served += len(more); len(out) == 0 && served != 6 {
			t.Errorf("%d of 6 fetches were served", served)
		}
	}
}

// The same for pushes.
func TestStuckSubscriptionsDoNotStarveOthers(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 32 << 20 })
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 8, 1, 900<<10)
	m := n.Machines[0]
	subscribe := func(slot uint32, subscription uint64) {
		conn := mail.ConnRef{Slot: slot}
		m.Receive(&mail.Request{Kind: mail.RequestSubscribe, Conn: conn, ID: subscription,
			Partition: id, LeaderEpoch: -1, LastEpoch: -1})
		m.Receive(&mail.Request{Kind: mail.RequestCredit, Conn: conn, ID: subscription,
			Bytes: 64 << 20})
	}
	for subscription := range uint64(100) {
		subscribe(1, subscription)
	}
	n.RunUntilIdle()
	n.Responses()
	subscribe(2, 1)
	subscribe(2, 2)
	n.RunUntilIdle()
	pushed := 0
	for out := n.Responses(); len(out) > 0; out = out[1:] {
		if out[0].Batches == nil {
			continue
		}
		pushed++
		n.ReturnBatches(id, out[0].Batches)
		n.RunUntilIdle()
		out = append(out, n.Responses()...)
	}
	if pushed != 16 {
		t.Errorf("%d of 16 batches were pushed to the connection that takes them", pushed)
	}
}

// Readers that wait for the shard's memory resume whenever any is released, and a machine without
// free memory does not spin.
func TestReleasedMemoryIsSharedByAll(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 16 << 20 })
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 900<<10)
	m := n.Machines[0]
	for slot := range uint32(60) {
		f := n.FetchRequest(id, 0)
		f.Conn.Slot, f.BytesMax, f.Wait = slot, 1<<20, int64(time.Minute)
		n.Send(&f)
		conn := mail.ConnRef{Slot: slot}
		m.Receive(&mail.Request{Kind: mail.RequestSubscribe, Conn: conn, ID: 1, Partition: id,
			LeaderEpoch: -1, LastEpoch: -1})
		m.Receive(&mail.Request{Kind: mail.RequestCredit, Conn: conn, ID: 1, Bytes: 1 << 20})
	}
	n.RunUntilIdle()
	fetched, pushed := 0, 0
	for out := n.Responses(); len(out) > 0; out = out[1:] {
		switch {
		case out[0].Kind == mail.ResponseFetch && out[0].Batches != nil:
			fetched++
		case out[0].Kind == mail.ResponseDeliver:
			pushed++
		default:
			continue
		}
		n.ReturnBatches(id, out[0].Batches)
		n.RunUntilIdle()
		out = append(out, n.Responses()...)
	}
	if fetched != 60 || pushed != 60 || m.Memory.Responses != 0 {
		t.Errorf("%d fetches and %d pushes of 60 each, %d bytes held", fetched, pushed,
			m.Memory.Responses)
	}
}
