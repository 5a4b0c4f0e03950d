package push

import (
	"math/rand/v2"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/netiotest"
	"github.com/pulsemq/pulsemq/shard/port"
)

type testShare struct {
	SubscribedPartition
	id core.PartitionID
}

func (s *testShare) PartitionID() core.PartitionID { return s.id }

// Partitions that are added and removed in any order are found through both lists, and never by
// another subscription.
func TestSharesLeaveBothLists(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	subscriptions := make([]Subscription[*testShare], 3)
	for i := range subscriptions {
		subscriptions[i].Shard = new(port.Shard)
	}
	sources := make([][]*testShare, 5)
	there := map[[2]int]*testShare{}
	for range 5_000 {
		of, id := random.IntN(len(subscriptions)), random.IntN(len(sources))
		s, source := &subscriptions[of], &sources[id]
		if h := there[[2]int{of, id}]; h != nil {
			if !s.Remove(h, source) || s.Remove(h, source) {
				t.Fatal("a share leaves once")
			}
			delete(there, [2]int{of, id})
		} else {
			h = &testShare{id: core.PartitionID(id)}
			s.Add(h, source)
			there[[2]int{of, id}] = h
		}
		count := 0
		for of := range subscriptions {
			count += len(subscriptions[of].Partitions)
			for id := range sources {
				want := there[[2]int{of, id}]
				if got := subscriptions[of].Find(core.PartitionID(id), sources[id]); got != want {
					t.Fatalf("subscription %d, partition %d: found %p, want %p", of, id, got, want)
				}
			}
		}
		if count != len(there) {
			t.Fatalf("%d shares of %d", count, len(there))
		}
	}
}

type testServer struct {
	served int
	next   Next
	again  func()
}

func (s *testServer) NextReadSize() int64 { return 1 }
func (s *testServer) Serve() Next {
	s.served++
	if s.again != nil {
		s.again()
	}
	return s.next
}

// A RoundRobin is in the RunQueue at most once, even if Enqueue is called while it is being served.
// In that case, the result of Serve decides whether it is queued again.
func TestRoundRobinIsQueuedAtMostOnce(t *testing.T) {
	var shard port.Shard
	var turns RunQueue
	var r RoundRobin[*testShare]
	server := &testServer{}
	server.again = r.Enqueue
	r.Init(&shard, &turns, server)
	always := func() bool { return true }
	for _, c := range []struct {
		next  Next
		turns int
	}{{Requeue, 1}, {Done, 0}} {
		server.next = c.next
		r.Enqueue()
		r.Enqueue()
		before := server.served
		if turns.Serve(always); server.served != before+1 || turns.Len() != c.turns {
			t.Errorf("after %d: served %d times, %d turns wait", c.next, server.served-before,
				turns.Len())
		}
	}
	server.next = AwaitMemory
	r.Enqueue()
	turns.Serve(always)
	if r.Enqueue(); turns.Len() != 0 || !shard.CanResumeReader() {
		t.Error("a round without memory waits for that, and for no turn")
	}
}

// Ended partitions do not accumulate in a RoundRobin.
func TestEndedSharesAreForgotten(t *testing.T) {
	var r RoundRobin[*testShare]
	live := &testShare{}
	r.Push(live)
	for range 1_000 {
		r.Push(&testShare{SubscribedPartition: SubscribedPartition{Ended: true}})
		if r.Purge(1); MostlyEnded(r.Len(), 1) {
			t.Fatalf("%d shares for one that lives", r.Len())
		}
	}
	for r.Len() > 0 {
		if r.Pop() == live {
			return
		}
	}
	t.Error("the share that lives is gone")
}

func TestRemovedPartitionsLeaveNoCapacity(t *testing.T) {
	s := Subscription[*testShare]{Shard: new(port.Shard)}
	var r RoundRobin[*testShare]
	var source []*testShare
	usage := netiotest.Measure(func() {
		for id := range core.PartitionID(10_000) {
			h := &testShare{id: id}
			s.Add(h, &source)
			r.Push(h)
		}
		for len(s.Partitions) > 1 {
			s.Remove(s.Partitions[0], &source)
			r.Purge(len(s.Partitions))
		}
	})
	if usage.Retained > 16<<10 || cap(s.Partitions) > 16 || cap(source) > 16 {
		t.Errorf("one partition keeps lists of %d and %d entries (%v), want at most 16 entries and 16 KiB",
			cap(s.Partitions), cap(source), usage)
	}
}

// countedShare counts how often a search looks at it.
type countedShare struct {
	testShare
	looks *int
}

func (s *countedShare) PartitionID() core.PartitionID { *s.looks++; return s.id }

func TestFindDoesNotScanForAPartitionWithoutSubscribers(t *testing.T) {
	looks := 0
	s := Subscription[*countedShare]{Partitions: []*countedShare{{testShare{id: 1}, &looks}}}
	if s.Find(2, nil) != nil || looks > 0 {
		t.Errorf("Find looked at %d partitions, want none", looks)
	}
}
