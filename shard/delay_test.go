package shard_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

const delayedValue = 900 << 10

// delayNode has a stalled disk, and a partition with an overload policy and memory for two batches
// of delayedValue.
func delayNode(t *testing.T, policy string) (*shardtest.Node, func() mail.Request) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.PartitionBytes = 2 << 20 })
	id := n.Create("t", 1, "producer.overload", policy).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 1)
	n.Held = true
	return n, func() mail.Request {
		r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: delayedValue,
			Producer: -1})
		n.Send(&r)
		return r
	}
}

func TestRejectPolicyRespondsImmediately(t *testing.T) {
	n, produce := delayNode(t, "reject")
	produce()
	produce()
	last := produce()
	got := n.Responses()
	if len(got) != 1 || got[0].ID != last.ID || got[0].Err == nil ||
		got[0].Err.Code != proto.CodeOverloaded {
		t.Fatalf("answers %+v", got)
	}
}

// With delay, every batch is stored in arrival order, whatever the partition's memory limit.
func TestDelayWaitsForRoom(t *testing.T) {
	n, produce := delayNode(t, "delay")
	var ids []uint64
	for range 7 {
		ids = append(ids, produce().ID)
	}
	n.Turn()
	if got := n.Responses(); len(got) != 0 {
		t.Fatalf("answered while the disk stands: %+v", got)
	}
	if m := n.Machines[0].Memory; m.Pending > 2<<20 {
		t.Errorf("%d bytes are in the log's way, allowed are %d", m.Pending, 2<<20)
	}
	n.Held = false
	n.RunUntilIdle()
	got := n.Responses()
	if len(got) != len(ids) {
		t.Fatalf("%d answers for %d batches", len(got), len(ids))
	}
	for i, a := range got {
		if a.Err != nil || a.ID != ids[i] || a.Offset != core.Offset(1+i) {
			t.Errorf("answer %d: %+v", i, a)
		}
	}
	if n.Machines[0].Delaying().Len() != 0 {
		t.Error("something waits still")
	}
}

// A batch that is delayed past its timeout gets an error saying that nothing was stored.
func TestDelayEndsWithTheRequest(t *testing.T) {
	n, produce := delayNode(t, "delay")
	for range 3 {
		produce()
	}
	n.Clock.Advance(31 * time.Second)
	n.Turn()
	codes := map[proto.Code]int{}
	for _, a := range n.Responses() {
		if a.Err != nil {
			codes[a.Err.Code]++
		}
	}
	if codes[proto.CodeOverloaded] != 1 || codes[proto.CodeTimedOut] != 2 {
		t.Fatalf("answers %v: one found no room, two are on their way", codes)
	}
}

// With throttle, a batch is delayed once the partition has used half of its memory, and rejected at
// the limit.
func TestThrottleSlowsDown(t *testing.T) {
	n, produce := delayNode(t, "throttle")
	produce()
	produce()
	third := produce()
	n.Turn()
	if got := n.Responses(); len(got) != 0 {
		t.Fatalf("answered before its wait is over: %+v", got)
	}
	n.Clock.Advance(shard.ThrottleNanosMax + 10*time.Millisecond)
	n.Turn()
	got := n.Responses()
	if len(got) != 1 || got[0].ID != third.ID || got[0].Err == nil ||
		got[0].Err.Code != proto.CodeOverloaded {
		t.Fatalf("answers %+v", got)
	}
	n.Held = false
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 2 || got[0].Err != nil || got[1].Err != nil {
		t.Fatalf("answers %+v", got)
	}
}

// responsesBefore sends a request after a flood of batches, and counts those answered before it.
func responsesBefore(t *testing.T, n *shardtest.Node, flooded core.PartitionID, r mail.Request) int {
	t.Helper()
	for range floodBatches {
		batch := n.ProduceRequest(flooded, floodBatch)
		n.Send(&batch)
	}
	n.Send(&r)
	n.RunUntilIdle()
	got := n.Responses()
	at := slices.IndexFunc(got, func(a mail.Response) bool { return a.ID == r.ID && a.Err == nil })
	if at < 0 {
		t.Fatal("the request has failed")
	}
	return at
}

const floodBatches = 40

var floodBatch = shardtest.BatchSpec{Records: 1, Value: 200 << 10, Producer: -1}

func TestDelayedPartitionsTakeTurns(t *testing.T) {
	n := shardtest.NewWithStore(t, segment.Options{CacheBytes: 256 << 10})
	p := n.Create("t", 2, "producer.overload", "delay").Partitions
	shardtest.ProduceN(n, p[1].ID, 1, 1, 1)
	if at := responsesBefore(t, n, p[0].ID,
		n.ProduceRequest(p[1].ID, floodBatch)); at > floodBatches/2 {
		t.Errorf("a batch has waited for %d of another partition", at)
	}
}

func TestCommitPassesDelayedBatches(t *testing.T) {
	n := shardtest.NewWithStore(t, segment.Options{CacheBytes: 256 << 10})
	id := n.Create("t", 1, "producer.overload", "delay").Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 1)
	n.Own(id, "g", 1)
	commit := mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
		Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: 1, LastEpoch: -1}}
	if at := responsesBefore(t, n, id, commit); at > floodBatches/2 {
		t.Errorf("a commit has waited for %d batches", at)
	}
}

// scarceSlabs is an arena that is running out.
type scarceSlabs struct{ core.HeapSlabs }

func (scarceSlabs) Scarce() bool { return true }

func TestUnacknowledgedBatchesLeaveMemoryToOthers(t *testing.T) {
	n, produce := delayNode(t, "delay")
	produce()
	id := produce().Partition
	for acks, rejections := range map[proto.Acks]int{proto.AcksDurable: 0, proto.AcksNone: 1} {
		r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: delayedValue,
			Producer: -1})
		r.Acks, r.Slab = uint8(acks), core.NewSlab(r.Slab.Bytes, scarceSlabs{}).Issue()
		n.Send(&r)
		if got := n.Responses(); len(got) != rejections {
			t.Errorf("acks %v: %d refusals, want %d", acks, len(got), rejections)
		}
	}
}
