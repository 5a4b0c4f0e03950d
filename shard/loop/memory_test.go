package loop

import (
	"log/slog"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

func TestShardsGetTheirBudgetsOnTheHeap(t *testing.T) {
	c := testConfig(2, 1, func(c *core.Config) { c.Memory.Limit = 8 * core.GiB })
	plan := core.PlanMemory(c)
	pool := memory.NewPool(plan.Plan)
	n := &Node{budget: planBudget(c), dataDir: new(datadir.Dir),
		options: Options{Config: c, Memory: pool, StateMemory: ledger.NewStateMemory(plan, 2, pool),
			DecompressBudget: pool.Shared(memory.Decompression)}}
	for id := range core.ShardID(2) {
		o := n.machineOptions(id)
		if o.DecompressBudget != n.options.DecompressBudget ||
			o.ScheduleMemoryBytes != int64(plan.Scheduled) {
			t.Errorf("shard %d has no budget for decompression or for scheduled messages", id)
		}
		if want := int(256 * core.MiB); o.TransactionalIDMemoryBytes != want {
			t.Errorf("shard %d has %d bytes for transactional IDs, want %d", id, o.TransactionalIDMemoryBytes, want)
		}
		var l ledger.Ledger
		l.Limit(o.StateMemory)
		l.Set(&ledger.Usage{ledger.MessageIDs: plan.State / 2, ledger.TransactionalIDs: plan.TransactionalIDs / 2})
	}
	requests := pool.Budget(memory.Slabs)
	if free := requests.Limit(); free < plan.Pool/5 || free > plan.Pool/4+1 || n.options.StateMemory.Lent() == 0 {
		t.Errorf("state leaves %d bytes of the pool's %d, want about a quarter", free, plan.Pool)
	}
}

func TestAShardsArenasShrinkWhileTheHeapIsShort(t *testing.T) {
	c := testConfig(1, 1, func(c *core.Config) { c.Memory.Limit, c.Storage.TailCache = 256*core.MiB, 16*core.MiB })
	state := ledger.NewStateMemory(core.PlanMemory(c), 1, nil)
	n := &Node{budget: planBudget(c), options: Options{Config: c, StateMemory: state}}
	reserve := func(bytes int64) *arena.Local {
		memory, err := arena.NewLocal(bytes)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { closeMemory(memory) })
		return memory
	}
	local, reads := reserve(n.budget.Local), reserve(readsMin)
	n.yieldToHeap(local, reads)
	for _, step := range []struct{ shortfall, want int64 }{{0, 60}, {4, 44}, {100, 32}, {0, 60}} {
		state.Shortfall.Store(step.shortfall << 20)
		got := int64(roomIn(local) + roomIn(reads))
		if resident := (local.Gauges().ResidentBytes + reads.Gauges().ResidentBytes) >> 20; got != step.want || resident != got {
			t.Errorf("%+v: the arenas held %d MiB, and %d MiB are resident", step, got, resident)
		}
	}
	state.Shortfall.Store(100 << 20)
	largest := reads.Get(core.SlabBytesMax)
	if largest == nil {
		t.Fatal("the largest batch can't be read")
	}
	largest.Release()
}

func TestIncomingBatchesAndDownloadsGiveWayAfterTheCache(t *testing.T) {
	c := testConfig(1, 1, func(c *core.Config) { c.Memory.Limit, c.Storage.TailCache = 256*core.MiB, 16*core.MiB })
	plan := core.PlanMemory(c)
	pool := memory.NewPool(plan.Plan)
	state, requests := ledger.NewStateMemory(plan, 1, pool), pool.Budget(memory.Requests)
	n := &Node{budget: planBudget(c), options: Options{Config: c, StateMemory: state}}
	shares, err := n.reserveIngest(0)
	if err != nil {
		t.Fatal(err)
	}
	defer n.release()
	var ports port.Ports
	n.connectBucket(new(Loop), &ports, 40<<20)
	for i, step := range []struct {
		shortfall, requests, ingest, cold int
	}{{0, 0, 64, 20}, {16, 0, 64, 20}, {24, 0, 56, 12}, {200, 0, 20, 4}, {200, 200, 8, 4}, {0, 0, 64, 20}} {
		state.Shortfall.Store(int64(step.shortfall) << 20)
		requests.Set(step.requests << 20)
		for range 2 { // one call lends only a part
			shares[0].Shrink(int64(i))
		}
		if ingest, cold := roomIn(shares[0]), roomIn(ports.ColdSlabs); ingest != step.ingest || cold != step.cold {
			t.Errorf("%+v: got %d MiB for incoming batches, and %d MiB for downloads", step, ingest, cold)
		}
	}
}

// roomIn returns how many MiB an arena can hold.
func roomIn(memory core.SlabSource) (mib int) {
	for slab := memory.Get(1 << 20); slab != nil; slab = memory.Get(1 << 20) {
		defer slab.Release()
		mib++
	}
	return mib
}

func TestTieredStorageShrinksToFitASmallLimit(t *testing.T) {
	c := testConfig(2, 1, func(c *core.Config) { c.Memory.Limit, c.Remote.Memory = 192*core.MiB, 96*core.MiB })
	n := &Node{budget: planBudget(c), dataDir: new(datadir.Dir), options: Options{Config: c, Memory: memory.NewPool(memory.Plan{Pool: 0})}}
	if o := n.machineOptions(0).Remote; o.MemoryBytes > 18<<20 || o.ObjectBytes == 0 || o.ObjectBytes >= o.MemoryBytes/2 {
		t.Errorf("a shard has %d bytes for objects of %d, want at most 18 MiB and room for an object", o.MemoryBytes, o.ObjectBytes)
	}
}

func TestMemoryGrowsWithThreadsAndNotWithPairs(t *testing.T) {
	const threads = 32
	n := newNode(Options{Config: testConfig(threads, threads,
		func(c *core.Config) { c.Memory.Limit = 8 * core.GiB })})
	for range threads {
		n.wakers = append(n.wakers, &stepWaker{})
	}
	if err := n.wire(); err != nil {
		t.Fatal(err)
	}
	defer n.release()
	rings := 0
	for _, links := range n.Links {
		for _, link := range links {
			rings += link.Requests.Cap()*int(unsafe.Sizeof(mail.Request{})) +
				link.Responses.Cap()*int(unsafe.Sizeof(mail.Response{}))
			link.Arena.Discard(link.Arena.Get(300))
		}
	}
	if resident := n.Memory().ResidentBytes; resident != threads*core.SlabClassBytesMax || rings > 80<<20 {
		t.Errorf("arenas use %d bytes and rings %d, want one huge page per reactor and at most 80 MiB",
			resident, rings)
	}
}

// In a small arena, a stalled shard could tie up every block with a few slabs of different sizes.
func TestSmallArenasAreNotShared(t *testing.T) {
	n := newNode(Options{Config: testConfig(2, 8, func(c *core.Config) { c.Memory.Limit = 384 * core.MiB })})
	shares, err := n.reserveIngest(0)
	if err != nil {
		t.Fatal(err)
	}
	defer n.release()
	for size := core.SlabBytesMin; size < core.SlabClassBytesMax; size *= 2 {
		if slab := shares[0].Get(size); slab != nil {
			defer shares[0].Discard(slab)
		}
	}
	slab := shares[1].Get(core.SlabClassBytesMax)
	if slab == nil {
		t.Fatal("one shard has left no memory for the other")
	}
	shares[1].Discard(slab)
}

// A reactor with a backlog must not have to wait for a response or a timer.
func TestDrainingAFullRingWakesTheReactor(t *testing.T) {
	node, err := StartStepwise(StepOptions{
		Options: Options{Config: testConfig(1, 1), Disks: memDisks{mem.New()}, Clock: &handClock{now: 1},
			Log: slog.New(slog.DiscardHandler)},
		Random: rand.NewChaCha8([32]byte{}), Kicked: func(core.ShardID) {}, RequestSlots: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Abandon()
	link, reactor := node.Links[0][0], &testReactor{kicked: make(chan struct{}, 1)}
	link.Reactor = reactor
	for requests := 3; requests <= 4; requests++ {
		for range requests {
			link.Requests.Push(mail.Request{Kind: mail.RequestDisconnect}) // it has no response
		}
		if _, err := node.loops[0].turn(); err != nil {
			t.Fatal(err)
		}
		if woken := len(reactor.kicked) > 0; woken != (requests == 4) {
			t.Errorf("after %d requests in a ring of 4, woken is %v", requests, woken)
		}
	}
}
