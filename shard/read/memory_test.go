package read_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// newBacklog returns a shard with 32 MiB for responses, and a partition whose 4 MB are only on disk.
func newBacklog(t *testing.T) (*shardtest.Node, core.PartitionID) {
	memory := func(o *port.Options) { o.MemoryBytes = 64 << 20 }
	n := shardtest.New(t, 1, memory)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 400, 1, 10_000)
	n.Stop()
	n.Restart(n.Disks[0].Dir.FS, memory)
	return n, id
}

func TestResponsesAreChargedForTheirSlabs(t *testing.T) {
	n, id := newBacklog(t)
	shardtest.ProduceN(n, id, 1, 1, 10_000)
	pinned, responses := map[*core.Slab]bool{}, []*mail.Batches{}
	for slot, offset := range []core.Offset{0, 400, 400} { // the last two share a slab of the cache
		f := n.FetchRequest(id, offset)
		f.Conn.Slot, f.BytesMax = uint32(slot), 1<<20
		responses = append(responses, n.One(f).Batches)
	}
	for ; ; responses = responses[1:] {
		clear(pinned)
		want := int64(0)
		for _, b := range responses {
			for _, slab := range b.Slabs {
				if !pinned[slab] {
					pinned[slab], want = true, want+int64(len(slab.Bytes))
				}
			}
		}
		if got := n.Machines[0].Memory.Responses; got != want {
			t.Fatalf("%d responses pin %d bytes, but are charged %d", len(responses), want, got)
		}
		if len(responses) == 0 {
			return
		}
		n.ReturnBatches(id, responses[0])
		n.RunUntilIdle()
	}
}

func TestFrozenConnectionsLeaveMemoryForOthers(t *testing.T) {
	n, id := newBacklog(t)
	for slot := range uint32(60) {
		for range 8 {
			f := n.FetchRequest(id, 0)
			f.Conn.Slot, f.BytesMax = slot, 1<<20
			n.Send(&f)
		}
		if n.RunUntilIdle(); len(n.Responses()) == 0 {
			t.Fatalf("a connection gets nothing after %d others have stopped reading", slot)
		}
	}
}

func TestReadersWaitWhileTheStoreHasNoSlabs(t *testing.T) {
	n, id := newBacklog(t)
	n.Subscribe(id, 0)
	n.NoSlabs = true
	f := n.FetchRequest(id, 0)
	f.Conn.Slot = 9
	m := n.Machines[0]
	if early := append(n.Ask(f), n.Lend(m, 10_000)...); len(early) > 0 || m.Stats.MemoryWaits != 2 {
		t.Fatalf("got %+v after %d waits, want the fetch and the subscription to wait", early, m.Stats.MemoryWaits)
	}
	n.NoSlabs = false
	n.Clock.Advance(50 * time.Millisecond)
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 2 || got[0].Batches == nil || got[1].Batches == nil {
		t.Errorf("got %+v, want records for both readers", got)
	}
}
