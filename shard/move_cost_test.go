package shard_test

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// largeState is a kind of state that a partition can have much of.
type largeState struct {
	name     string
	itemsMax int  // about the most that a partition can have and still move
	copied   bool // a move copies it, so itemsMax must be small
	settings []string
	fill     func(n *shardtest.Node, id core.PartitionID, items int)
}

var largeStates = []largeState{
	{"message IDs", core.IDsPerPartitionMax, false, []string{"dedup.window.ms", "1d"},
		func(n *shardtest.Node, id core.PartitionID, items int) { produceIDs(n, id, 0, items) }},
	{"producers", core.ProducersPerPartitionMax, false, nil, func(n *shardtest.Node, id core.PartitionID, items int) {
		sendAll(n, items, func(i int) mail.Request {
			return n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: int64(1 + i)})
		})
	}},
	{"committed offsets", 150_000, false, nil, func(n *shardtest.Node, id core.PartitionID, items int) {
		sendAll(n, items, func(i int) mail.Request {
			return mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
				Body: &mail.CommittedOffset{Op: mail.OffsetOwn, Group: fmt.Sprint(i), Owner: 1}}
		})
	}},
	{"retries", 500_000, false, nil, func(n *shardtest.Node, id core.PartitionID, items int) {
		leaseAll(n, id, items, func(w *shardtest.Worker, base, next int64) {
			retry := shardtest.Outcome(proto.SettlementNack, 1, base, next)
			retry.DelayMs = uint32(time.Hour.Milliseconds())
			w.MustSettle(retry)
		})
	}},
	{"leases", core.QueueWindowMax, true, []string{"queue.window.max", "100000"}, func(n *shardtest.Node, id core.PartitionID, items int) {
		leaseAll(n, id, items, func(*shardtest.Worker, int64, int64) {})
	}},
	{"queue groups", core.QueuesPerPartitionMax, true, nil, func(n *shardtest.Node, id core.PartitionID, items int) {
		for i := range items {
			w := n.Worker(id, uint32(i))
			w.Group = fmt.Sprint(i)
			w.Lease(0)
		}
	}},
	{"transactions", 4000, true, nil, func(n *shardtest.Node, id core.PartitionID, items int) {
		for i := range items {
			n.NewTransactionalProducer(fmt.Sprint(i)).Produce(id, 1)
		}
	}},
}

func sendAll(n *shardtest.Node, count int, request func(i int) mail.Request) {
	for i := range count {
		if n.Send(new(request(i))); i%500 < 499 && i < count-1 {
			continue
		}
		n.RunUntilIdle()
		for _, a := range n.Responses() {
			if a.Err != nil {
				n.T.Fatal(a.Err)
			}
		}
	}
}

func leaseAll(n *shardtest.Node, id core.PartitionID, jobs int, work func(w *shardtest.Worker, base, next int64)) {
	const batch = 500
	shardtest.ProduceN(n, id, jobs/batch, batch, 0)
	w := n.Worker(id, 1)
	w.Lease(0)
	for base := int64(0); base < int64(jobs); base += batch {
		if got := len(w.Credit(batch)); got != batch {
			n.T.Fatalf("got %d jobs at offset %d, want %d", got, base, batch)
		}
		work(w, base, base+batch)
	}
}

// newLargePartition returns a partition that has just moved, so that its next move has no backlog to write.
func newLargePartition(t testing.TB, s largeState, items int) (*shardtest.Node, core.PartitionID) {
	n := shardtest.New(t, 2)
	n.AllowMoves()
	id := n.Create("t", 1, s.settings...).Partitions[0].ID
	s.fill(n, id, items)
	moveByTurns(n, id, func(turn func()) { turn() })
	return n, id
}

// moveByTurns moves a partition to the other shard. It has observe run each turn.
func moveByTurns(n *shardtest.Node, id core.PartitionID, observe func(turn func())) {
	ended := false
	n.Owner(id).MovePartition(id, 1-n.Owner(id).Options.Shard, func(moved bool) {
		if ended = true; !moved {
			n.T.Fatal("the partition did not move")
		}
	})
	for after := 0; after < 10; n.ConfirmPauses() {
		if observe(func() { n.Turn() }); ended {
			after++
		}
		n.Clock.Advance(100 * time.Microsecond)
	}
}

func allocatedBy(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// Copying state allocates memory, so the allocations count that work without a clock.
func TestAMoveHandsLargeStateOverWithoutCopyingIt(t *testing.T) {
	const items, bytesPerItemMax = 10_000, 8
	for _, s := range largeStates {
		if s.copied {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			allocated := func(items int) (total int) {
				n, id := newLargePartition(t, s, items)
				before := n.Owner(id).CommittedState(id)
				moveByTurns(n, id, func(turn func()) { total += allocatedBy(turn) })
				if !bytes.Equal(n.Owner(id).CommittedState(id), before) {
					t.Error("the move has changed the committed state")
				}
				return total
			}
			if small, large := allocated(500), allocated(items); large-small > items*bytesPerItemMax {
				t.Errorf("a move allocates %d bytes per item, want at most %d", (large-small)/items, bytesPerItemMax)
			}
		})
	}
}

func TestAPartitionWithTooManyLeasesToCopyStaysOnItsShard(t *testing.T) {
	n := shardtest.New(t, 2)
	n.AllowMoves()
	id := n.Create("t", 1, "queue.window.max", "100000").Partitions[0].ID
	leaseAll(n, id, core.QueueWindowMax, func(*shardtest.Worker, int64, int64) {})
	w := n.Worker(id, 2)
	w.Group = "other"
	w.Lease(0)
	w.Credit(500)
	to := 1 - n.Owner(id).Options.Shard
	if n.MovePartition(id, to) {
		t.Fatal("the partition has moved")
	}
	if w.Ack(1, 0, 500); !n.MovePartition(id, to) {
		t.Error("the partition did not move after some jobs were acked")
	}
}

// BenchmarkMoveLargeState reports the longest turn of a move, for which the other partitions of a shard wait.
func BenchmarkMoveLargeState(b *testing.B) {
	for _, s := range largeStates {
		b.Run(s.name, func(b *testing.B) {
			n, id := newLargePartition(b, s, s.itemsMax)
			var sum time.Duration
			for b.Loop() {
				var longest time.Duration
				moveByTurns(n, id, func(turn func()) {
					began := time.Now()
					turn()
					longest = max(longest, time.Since(began))
				})
				sum += longest
			}
			b.ReportMetric(sum.Seconds()*1000/float64(b.N), "longest-turn-ms")
		})
	}
}
