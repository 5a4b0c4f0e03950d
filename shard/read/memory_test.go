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

// newLargeBacklog is like newBacklog, with one batch of 900 KB.
func newLargeBacklog(t *testing.T) (*shardtest.Node, core.PartitionID) {
	memory := func(o *port.Options) { o.MemoryBytes = 64 << 20 }
	n := shardtest.New(t, 1, memory)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 900_000)
	n.Stop()
	n.Restart(n.Disks[0].Dir.FS, memory)
	return n, id
}

// modestReaders start a reader that asks for only 64 KiB at offset 0.
var modestReaders = map[string]func(n *shardtest.Node, id core.PartitionID, slot uint32, number uint64){
	"fetch": func(n *shardtest.Node, id core.PartitionID, slot uint32, _ uint64) {
		f := n.FetchRequest(id, 0)
		f.Conn.Slot, f.BytesMax, f.Wait = slot, 64<<10, int64(time.Minute)
		n.Send(&f)
	},
	"push": func(n *shardtest.Node, id core.PartitionID, slot uint32, number uint64) {
		m, conn := n.Machines[0], mail.ConnRef{Slot: slot}
		m.Receive(&mail.Request{Kind: mail.RequestSubscribe, Conn: conn, ID: number, Partition: id, LeaderEpoch: -1, LastEpoch: -1})
		m.Receive(&mail.Request{Kind: mail.RequestCredit, Conn: conn, ID: number, Bytes: 64 << 10})
	},
}

// drain returns the batches of responses one at a time until no more arrive, and counts them.
func drain(n *shardtest.Node, id core.PartitionID, responses []mail.Response) (count int) {
	for ; len(responses) > 0; responses = responses[1:] {
		if batches := responses[0].Batches; batches != nil {
			count++
			n.ReturnBatches(id, batches)
			n.RunUntilIdle()
			responses = append(responses, n.Responses()...)
		}
	}
	return count
}

func TestSmallRequestsForLargeBatchesStayWithinTheConnectionsQuota(t *testing.T) {
	const readers, quota, batch = 40, 8 << 20, 1 << 20
	for name, start := range modestReaders {
		n, id := newLargeBacklog(t)
		for number := range uint64(readers) {
			start(n, id, 1, number)
		}
		n.RunUntilIdle()
		m := n.Machines[0]
		if held := m.Memory.Responses; held > quota+batch {
			t.Errorf("%s: the connection holds %d bytes, want at most %d", name, held, quota+batch)
		}
		if got := drain(n, id, n.Responses()); got != readers || m.Memory.Responses != 0 {
			t.Errorf("%s: %d readers were served and %d bytes are held, want %d and 0", name, got, m.Memory.Responses, readers)
		}
		if reads := m.Store.Stats().ReadsDisk; reads < readers || reads > 2*readers {
			t.Errorf("%s: %d reads from disk, want one or two for each of %d readers", name, reads, readers)
		}
	}
}

func TestLargeBatchesLeaveMemoryForSmallOnes(t *testing.T) {
	const readers = 50
	for name, start := range modestReaders {
		n, id := newLargeBacklog(t)
		live := n.Create("live", 1).Partitions[0].ID
		shardtest.ProduceN(n, live, 1, 1, 10)
		for slot := range uint32(readers) {
			start(n, id, slot, 1)
		}
		n.RunUntilIdle()
		m, unsent := n.Machines[0], n.Responses()
		if !m.ReadersWaiting() {
			t.Errorf("%s: no reader waits, although responses hold %d bytes", name, m.Memory.Responses)
		}
		start(n, live, readers, 1)
		n.RunUntilIdle()
		if got := drain(n, live, n.Responses()); got != 1 {
			t.Errorf("%s: the reader of a small batch got %d responses, want 1", name, got)
		}
		if got := drain(n, id, unsent); got != readers || m.ReadersWaiting() {
			t.Errorf("%s: %d readers of the large batch were served, want %d and none waiting", name, got, readers)
		}
	}
}

func TestPartitionsTakeTurnsWhileTheirConnectionIsAtItsQuota(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 16 << 20 })
	partitions := n.Create("t", 2).Partitions
	for _, p := range partitions {
		shardtest.ProduceN(n, p.ID, 6, 1, 900_000)
		n.Subscribe(p.ID, 0)
	}
	pushes, counts := n.Lend(n.Machines[0], 64<<20), map[core.PartitionID]int{}
	for range 6 {
		counts[pushes[0].Partition]++
		n.ReturnBatches(pushes[0].Partition, pushes[0].Batches)
		n.RunUntilIdle()
		pushes = append(pushes[1:], n.Responses()...)
	}
	if counts[partitions[0].ID] != 3 {
		t.Errorf("the pushes by partition are %v, want three each", counts)
	}
}
