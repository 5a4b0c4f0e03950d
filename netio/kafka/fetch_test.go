package kafka

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// batchCounts returns the number of batches of each partition.
func batchCounts(parts []kmsg.FetchResponseTopicPartition) []int {
	counts := make([]int, len(parts))
	for i, p := range parts {
		for rest := p.RecordBatches; len(rest) > 0; counts[i]++ {
			_, rest, _ = proto.NextBatch(rest)
		}
	}
	return counts
}

// expectBatches checks the number of batches that each partition has in the response.
func (b *shardBench) expectBatches(want ...int) []kmsg.FetchResponseTopicPartition {
	b.t.Helper()
	parts := b.response()
	if got := batchCounts(parts); !slices.Equal(got, want) {
		b.t.Fatalf("the partitions have %v batches, want %v", got, want)
	}
	return parts
}

func fetchAtLeast(bytes int32, offsets ...int64) *kmsg.FetchRequest {
	m := fetchFrom(12, 500, offsets...)
	m.MinBytes = bytes
	return m
}

// A Fetch of several partitions waits until one of them has records, and no longer.
func TestFetchWaitsUntilAnyPartitionHasRecords(t *testing.T) {
	b := newShardBench(t, 2, 4)
	b.fetch(fetchFrom(12, 500, 0, 0, 0, 0))
	b.expectWaiting()
	b.produce(10, 2)
	b.expectBatches(0, 0, 1, 0)
	b.fetch(fetchFrom(12, 500, 0, 0, 1, 0))
	if b.expectWaiting(); len(b.requests) != 0 {
		t.Errorf("all partitions are watched, but the shards got %v", b.requests)
	}
	b.produce(10, 2, 3)
	b.expectBatches(0, 0, 1, 1)
}

// A Fetch sends each shard at most one request, however many partitions it lists, and every
// partition with records is read once. No tick is needed.
func TestFetchReadsEachBatchOnce(t *testing.T) {
	const shards, partitions = 4, 2500
	b := newShardBench(t, shards, partitions)
	random, offsets := rand.New(rand.NewPCG(1, 2)), make([]int64, partitions)
	b.fetch(fetchFrom(12, 500, offsets...))
	b.produce(10, partitions-1)
	offsets[partitions-1] = int64(batchCounts(b.response())[partitions-1])
	for round := range 10 {
		busy, want := random.Perm(partitions)[:300], make([]int, partitions)
		before := b.reads()
		if round%2 == 0 {
			b.fetch(fetchFrom(12, 500, offsets...))
			b.produce(1000, busy...)
		} else {
			b.produce(1000, busy...)
			b.fetch(fetchFrom(12, 500, offsets...))
		}
		for _, number := range busy {
			want[number] = 1
			offsets[number]++
		}
		b.expectBatches(want...)
		if sets, reads := b.requests[mail.RequestFetchSet], b.reads()-before; sets != shards ||
			b.parts != len(busy) || reads != len(busy) {
			t.Fatalf("round %d: %d requests with %d parts and %d reads for %d batches on %d shards",
				round, sets, b.parts, reads, len(busy), shards)
		}
	}
}

func TestFetchMinimumCountsAllPartitions(t *testing.T) {
	b := newShardBench(t, 2, 4)
	b.produce(1000, 0)
	b.fetch(fetchAtLeast(4000, 0, 0, 0, 0))
	b.produce(1000, 1)
	b.produce(1000, 0)
	if b.expectWaiting(); b.reads() != 0 {
		t.Errorf("%d reads before the minimum was reached", b.reads())
	}
	b.produce(1000, 3)
	if b.expectBatches(2, 1, 0, 1); b.reads() != 3 {
		t.Errorf("%d reads for three partitions", b.reads())
	}
	// Bytes that arrive between two fetches count, and those of the last response don't.
	b.produce(1000, 0, 1, 2)
	b.fetch(fetchAtLeast(4000, 2, 1, 0, 1))
	b.expectWaiting()
	b.produce(1000, 2)
	b.expectBatches(1, 1, 2, 0)
	// A higher minimum applies at once.
	b.produce(5000, 0)
	b.fetch(fetchAtLeast(8000, 3, 2, 2, 1))
	b.expectWaiting()
	b.produce(3000, 3)
	b.expectBatches(1, 0, 0, 1)
}

// The response reaches the minimum even if one of many partitions has most of the bytes.
func TestFetchMinimumWithUnevenPartitions(t *testing.T) {
	b := newShardBench(t, 2, 40)
	want := slices.Repeat([]int{1}, 40)
	for number := range 40 {
		b.produce(10, number)
	}
	b.fetch(fetchAtLeast(500_000, make([]int64, 40)...))
	b.produce(50_000, slices.Repeat([]int{7}, 10)...)
	want[7] += 10
	b.expectBatches(want...)
}

// Records below the minimum are sent when the wait ends, without waiting for the reactor's tick.
func TestFetchBelowTheMinimumEndsOnTime(t *testing.T) {
	b := newShardBench(t, 2, 2)
	b.fetch(fetchAtLeast(4000, 0, 0))
	b.pass(100 * time.Millisecond)
	b.produce(1000, 1)
	b.pass(399 * time.Millisecond)
	b.expectWaiting()
	b.pass(6 * time.Millisecond)
	b.expectBatches(0, 1)
}

// A consumer with a backlog is not throttled by a minimum that its limits keep it from reaching.
func TestFetchMinimumAboveTheLimits(t *testing.T) {
	b := newShardBench(t, 2, 2)
	b.produce(1000, 0, 0, 0, 0, 0)
	for offset := int64(0); offset < 4; offset += 2 {
		m := fetchAtLeast(100<<20, offset, 0)
		m.Topics[0].Partitions[0].PartitionMaxBytes = 2500
		b.fetch(m)
		b.expectBatches(2, 0)
	}
}

// Without new records, the response is empty after the client's maximum wait.
func TestFetchEndsItsWait(t *testing.T) {
	b := newShardBench(t, 2, 2)
	b.fetch(fetchFrom(12, 500, 0, 0))
	b.pass(499 * time.Millisecond)
	b.reactor.Tick()
	b.expectWaiting()
	b.pass(time.Millisecond)
	b.reactor.Tick()
	b.expectBatches(0, 0)
}

// For a Fetch of one partition, the shard does the waiting.
func TestFetchOfOnePartition(t *testing.T) {
	b := newBench(t)
	b.receive(request(1, fetchAtLeast(1000, 0)))
	b.run()
	if q := b.seen[0]; q.BytesMin != 1000 || q.Wait != 500e6 || len(b.waiting) != 1 {
		t.Errorf("%+v", q)
	}
	b.expire()
	next(b, 1, 12, kmsg.NewPtrFetchResponse())
}

// A shutdown does not wait for records that may never come.
func TestFetchEndsWithTheBroker(t *testing.T) {
	b := newShardBench(t, 2, 2)
	b.fetch(fetchFrom(12, 30_000, 0, 0))
	b.reactor.Drain()
	if b.expectBatches(0, 0); !b.reactor.Drained() {
		t.Error("the reactor still owes an answer")
	}
}

// An error ends the wait, and the other partitions' records are sent with it.
func TestFetchEndsWhenAPartitionIsDeleted(t *testing.T) {
	b := newShardBench(t, 2, 3)
	b.produce(10, 0)
	b.fetch(fetchAtLeast(4000, 0, 0, 0))
	b.node.Drop(b.topic.Partitions[2].ID)
	b.run()
	if parts := b.expectBatches(1, 0, 0); parts[1].ErrorCode != 0 ||
		parts[2].ErrorCode != int16(codeUnknownTopicOrPartition) {
		t.Errorf("got %+v, want an error for the last partition only", parts)
	}
}

// Fetching allocates nothing in the reactor or the shards, even with many partitions and a response
// of many small batches.
func TestFetchAllocatesNothing(t *testing.T) {
	for _, partitions := range []int{1, 3, 1200} {
		b := newShardBench(t, 2, partitions)
		b.socket.forgets = true
		b.produce(1000, rand.New(rand.NewPCG(1, 2)).Perm(partitions)...)
		bytes := request(1, fetchFrom(12, 500, make([]int64, partitions)...))
		once := func() {
			b.receive(bytes)
			b.run()
		}
		for range 5 {
			once()
		}
		idle, before := testing.AllocsPerRun(10, b.run), b.reads()
		if n := testing.AllocsPerRun(10, once); n != 0 || idle != 0 {
			t.Errorf("%v allocations for a Fetch of %d partitions, and %v without it", n, partitions, idle)
		}
		if reads := b.reads() - before; reads != 11*partitions || b.session.Busy() || b.session.ended {
			t.Errorf("%d reads for 11 fetches of %d partitions", reads, partitions)
		}
	}
}

// A client that seeks is not served by the watch on its old offset.
func TestFetchAfterASeek(t *testing.T) {
	b := newShardBench(t, 2, 2)
	b.produce(10, 0, 0)
	b.fetch(fetchFrom(12, 500, 0, 0))
	b.expectBatches(2, 0)
	b.fetch(fetchFrom(12, 500, 1, 0))
	b.expectBatches(1, 0)
	b.fetch(fetchFrom(12, 500, 3, 0))
	if p := b.expectBatches(0, 0)[0]; p.ErrorCode != int16(codeOffsetOutOfRange) {
		t.Errorf("got %+v, want OFFSET_OUT_OF_RANGE", p)
	}
}

// Records in a partition that the current Fetch doesn't list, such as a paused one, don't end it.
func TestFetchIgnoresOtherPartitions(t *testing.T) {
	b := newShardBench(t, 2, 3)
	b.produce(10, 0)
	b.fetch(fetchFrom(12, 500, 0, 0, 0))
	b.expectBatches(1, 0, 0)
	b.fetch(fetchFrom(12, 500, 1, 0))
	b.produce(10, 2)
	b.expectWaiting()
	b.produce(10, 1)
	b.expectBatches(0, 1)
	b.fetch(fetchFrom(12, 500, 1, 1, 0))
	b.expectBatches(0, 0, 1)
}

func TestFetchThatListsAPartitionTwice(t *testing.T) {
	b := newShardBench(t, 2, 2)
	b.produce(10, 0, 0)
	m := fetchFrom(12, 500, 0, 0, 1)
	m.Topics[0].Partitions[2].Partition = 0
	b.fetch(m)
	b.expectBatches(1, 0)
}

// A connection that closes at any step of a Fetch leaves nothing in the shards.
func TestFetchOnALostConnection(t *testing.T) {
	for turns := range 4 {
		b := newShardBench(t, 2, 8)
		b.produce(10, 0, 1, 2, 3)
		b.receive(request(1, fetchFrom(12, 500, make([]int64, 8)...)))
		if turns > 0 {
			b.deliver()
		}
		for range turns - 1 {
			b.node.Turn()
		}
		b.socket.Close()
		b.run()
		if b.expectNoBatchesHeld(); b.connections() != 0 {
			t.Errorf("after %d turns: %d shards still know the connection", turns, b.connections())
		}
	}
}

// Records that are not in memory end the wait, because their size is unknown. A connection that
// closes while they are being read leaves nothing in the shards.
func TestFetchFromDisk(t *testing.T) {
	for _, closes := range []bool{false, true} {
		b := newShardBench(t, 1, 100)
		b.produce(1000, rand.New(rand.NewPCG(1, 2)).Perm(100)...)
		b.restartWithoutCache(100)
		b.node.Held = true
		b.fetch(fetchAtLeast(1<<20, make([]int64, 100)...))
		if b.expectWaiting(); b.node.Machines[0].Store.Stats().ReadsDisk == 0 {
			t.Fatalf("nothing is being read from disk, after the requests %v with %d parts", b.requests, b.parts)
		}
		if closes {
			b.socket.Close()
			b.run()
		}
		b.node.Held = false
		if b.run(); !closes {
			b.expectBatches(slices.Repeat([]int{1}, 100)...)
		} else if b.expectNoBatchesHeld(); b.connections() != 0 {
			t.Error("the shard still knows the connection")
		}
	}
}

// A waiting client that can't be sent empty batches is moved past a gap when it appears.
func TestWaitingFetchPassesAHiddenGap(t *testing.T) {
	b := newShardBench(t, 1, 2)
	b.fetch(fetchFrom(10, 500, 0, 0))
	var expired proto.BatchBuilder
	expired.UseAttributes()
	attributes := proto.Attributes{ExpiresAt: 1}
	if err := expired.Append(&proto.Record{Headers: attributes.AppendHeaders(nil, nil)}); err != nil {
		t.Fatal(err)
	}
	batch, err := expired.Build()
	if err != nil {
		t.Fatal(err)
	}
	q := b.node.ProduceBatch(b.topic.Partitions[0].ID, batch)
	b.node.Send(&q)
	b.run()
	if b.reads() != 1 {
		t.Errorf("the gap was read %d times, want once", b.reads())
	}
	parts := next(b.bench, 1, 10, kmsg.NewPtrFetchResponse()).Topics[0].Partitions
	if got := proto.Batch(parts[0].RecordBatches); len(got) == 0 || got.BaseOffset() != -1 || got.NextOffset() != 1 {
		t.Errorf("got %x, want a batch from before the gap to its end", []byte(got))
	}
}

// A partition's watches keep working after its log has lost a write.
func TestFetchAfterALostWrite(t *testing.T) {
	b := newShardBench(t, 1, 2)
	b.produce(10, 0)
	b.fetch(fetchFrom(12, 30_000, 1, 0))
	for _, a := range b.node.LoseWrite(b.topic.Partitions[0].ID) {
		b.links[0].Responses.Push(a)
	}
	b.run()
	b.expectWaiting()
	b.produce(10, 0)
	b.expectBatches(1, 0)
}

// charged returns the memory of the pending requests and the watches.
func (b *shardBench) charged() int { return b.reactor.held + b.reactor.Memory.KafkaWatches.Used() }

// Watches reserve memory, and are dropped when the client stops fetching.
func TestWatchesAreChargedAndExpire(t *testing.T) {
	b := newShardBench(t, 2, 2100)
	m := fetchFrom(12, 500, make([]int64, 2100)...)
	b.produce(10, 0)
	b.fetch(m)
	if b.response(); b.charged() != 2100*watchBytes || b.connections() != 2 {
		t.Fatalf("%d bytes are charged, and %d shards have watches", b.charged(), b.connections())
	}
	b.pass(time.Duration(watchLifetime))
	b.reactor.Tick()
	if b.run(); b.charged() != 0 || b.connections() != 0 || b.session.fetch.parts != nil {
		t.Fatalf("%d bytes are still charged, and %d shards have watches", b.charged(), b.connections())
	}
	m.Topics[0].Partitions[0].FetchOffset = 1
	b.fetch(m)
	b.produce(10, 5)
	if got := batchCounts(b.response()); got[5] != 1 {
		t.Error("the partitions were not watched again")
	}
}

// A consumer whose watches don't fit in memory polls instead, until there is memory again.
func TestFetchPollsWithoutMemoryForWatches(t *testing.T) {
	const partitions = 3000
	b := newShardBench(t, 2, partitions)
	offsets := make([]int64, partitions)
	budget := &b.reactor.Memory.KafkaWatches.Max
	*budget = watchBytes * partitions / 2
	expectBatch := func(number int) {
		t.Helper()
		want := make([]int, partitions)
		want[number] = 1
		b.expectBatches(want...)
		offsets[number]++
	}
	tick := func(d time.Duration) {
		b.pass(d)
		b.reactor.Tick()
		b.run()
	}

	b.fetch(fetchAtLeast(1500, offsets...))
	b.produce(1000, 7)
	tick(100 * time.Millisecond)
	if b.expectWaiting(); b.parts != 2*partitions || b.connections() != 0 {
		t.Errorf("%d parts in two polls, and %d shards have watches", b.parts, b.connections())
	}
	tick(400 * time.Millisecond)
	expectBatch(7)

	b.fetch(fetchFrom(12, 500, offsets...))
	b.produce(10, partitions-1)
	tick(100 * time.Millisecond)
	expectBatch(partitions - 1)
	if b.charged() != 0 || b.session.fetch.parts != nil {
		t.Errorf("%d bytes are charged, and %d parts are kept", b.charged(), cap(b.session.fetch.parts))
	}

	*budget = 2 * watchBytes * partitions
	tick(time.Duration(watchLifetime))
	b.fetch(fetchFrom(12, 500, offsets...))
	b.produce(10, 3)
	expectBatch(3) // without a tick
}

// Watches give up their memory to another connection's request, at any step of a Fetch. No
// connection is closed, and the Fetch still gets its records.
func TestWatchesYieldToRequests(t *testing.T) {
	const partitions = 2100
	for _, step := range []string{"between fetches", "sets in flight", "waiting"} {
		b := newShardBench(t, 2, partitions)
		pool := memory.NewPool(memory.Plan{Pool: heldCopies * heldBytesMax})
		b.reactor.Memory.KafkaInput, b.reactor.Memory.KafkaWatches = pool.Budget(memory.KafkaInput), pool.Budget(memory.KafkaWatches)
		m := fetchFrom(12, 500, make([]int64, partitions)...)
		switch step {
		case "between fetches":
			b.fetch(fetchAtLeast(0, make([]int64, partitions)...))
			b.response()
		case "sets in flight":
			b.receive(request(1, m))
		case "waiting":
			b.fetch(m)
		}
		socket, consumer := b.socket, b.session
		b.open()
		if !b.session.hold(heldBytesMax-b.reactor.held) || consumer.ended {
			t.Fatalf("%s: a connection was closed", step)
		}
		b.socket.Close()
		b.socket, b.session = socket, consumer
		b.reactor.Flush()
		if b.run(); b.connections() != 0 {
			t.Errorf("%s: %d shards still have watches", step, b.connections())
		}
		if step == "between fetches" {
			b.fetch(m)
		}
		b.produce(10, 5)
		b.pass(100 * time.Millisecond)
		b.reactor.Tick()
		b.run()
		if got := batchCounts(b.response()); got[5] != 1 || b.charged() != 0 {
			t.Errorf("%s: got %d batches, and %d bytes are still charged", step, got[5], b.charged())
		}
	}
}

// Clients size their buffers by max_bytes, so only a response's first batch may exceed it. That
// batch comes from the first partition, so that a client that rotates them starves none.
func TestFetchRespectsItsByteLimits(t *testing.T) {
	for _, shards := range []int{1, 4} {
		b := newShardBench(t, shards, 4)
		b.produce(200<<10, 0, 1, 2, 3)
		for _, c := range [][2]int{{300 << 10, 1}, {1, 1}, {500 << 10, 2}, {1 << 20, 4}} {
			m, got := fetchFrom(12, 500, 0, 0, 0, 0), 0
			m.MaxBytes = int32(c[0])
			b.fetch(m)
			parts := b.response()
			for i, count := range batchCounts(parts) {
				got += count
				if parts[i].HighWatermark != 1 { // also where no record has found room
					t.Errorf("%d bytes: partition %d ends at %d", c[0], i, parts[i].HighWatermark)
				}
			}
			if got != c[1] || len(parts[0].RecordBatches) == 0 {
				t.Errorf("%d shards, %d bytes: got %v batches, want %d", shards, c[0], batchCounts(parts), c[1])
			}
		}
	}
}

// Room that one shard does not need goes to the others.
func TestFetchFillsASmallResponse(t *testing.T) {
	b := newShardBench(t, 4, 8)
	b.produce(100, 0, 1, 2, 3, 4, 5, 6, 7)
	m := fetchFrom(12, 500, make([]int64, 8)...)
	m.MaxBytes = 10_000
	b.fetch(m)
	b.expectBatches(1, 1, 1, 1, 1, 1, 1, 1)
}

// A set that uses up the connection's memory responds, and does not wait for its own batches.
func TestFetchOutOfMemory(t *testing.T) {
	b := newShardBench(t, 1, 4, func(o *port.Options) { o.MemoryBytes = 1 }) // the minimum is 2 MiB
	b.reactor.settings.FetchBytesMax = 8 << 20
	for number := range 4 {
		b.produce(900<<10, number)
	}
	b.fetch(fetchFrom(12, 500, 0, 0, 0, 0))
	b.expectBatches(1, 1, 0, 0)
	b.fetch(fetchFrom(12, 500, 1, 1, 0, 0))
	b.expectBatches(0, 0, 1, 1)
}

// A read pins a whole slab, which is large if the partition has been busy. That must not limit a response
// to a few partitions.
func TestFetchOfManyPartitionsWithALittleData(t *testing.T) {
	const partitions = 128
	c, _ := core.ParseConfig(nil, core.Machine{CPUs: 2, MemoryBytes: core.GiB})
	c.Memory.Limit = 256 * core.MiB
	b := newShardBench(t, 1, partitions, func(o *port.Options) { o.MemoryBytes = core.PlanMemory(&c).Hold })
	b.reactor.settings.FetchBytesMax = 8 << 20
	all := rand.New(rand.NewPCG(1, 2)).Perm(partitions)
	for range 4 {
		b.produce(1900, slices.Repeat(all, 20)...)
	}
	b.produce(500, all...)
	m := fetchFrom(12, 500, slices.Repeat([]int64{80}, partitions)...)
	for _, source := range []string{"memory", "disk"} {
		b.fetch(m)
		if counts := batchCounts(b.response()); slices.Contains(counts, 0) {
			t.Errorf("from %s, the partitions have %v batches, want one each", source, counts)
		}
		if reads := b.node.Machines[0].Store.Stats().ReadsDisk; (reads == partitions) != (source == "disk") {
			t.Errorf("from %s, %d reads went to the disk", source, reads)
		}
		b.socket.Close()
		b.run()
		b.restartWithoutCache(partitions)
		b.open()
	}
}

// restartWithoutCache restarts a node of one shard, and evicts the frames that recovery leaves in memory.
func (b *shardBench) restartWithoutCache(slabs int) {
	memoryBytes := b.node.Machines[0].Options.MemoryBytes
	b.node.Stop()
	b.node.Restart(b.node.Disks[0].Dir.FS, func(o *port.Options) { o.MemoryBytes = memoryBytes })
	for range slabs {
		b.node.Machines[0].Store.ReclaimSlab(1).Release()
		b.run()
	}
	b.views.Publish(b.node.View)
}

// If only one partition has a backlog, only that one is read, and it gets its whole byte limit.
func TestFetchOfOneBusyPartition(t *testing.T) {
	b := newShardBench(t, 2, 40)
	offsets := make([]int64, 40)
	b.produce(10, 0)
	b.fetch(fetchFrom(12, 500, offsets...))
	b.response()
	b.produce(100_000, make([]int, 12)...)
	offsets[0] = 1
	b.fetch(fetchFrom(12, 500, offsets...))
	if got := batchCounts(b.response())[0]; got != 10 || b.parts != 1 {
		t.Errorf("%d batches from %d parts, want the 10 that fit in 1 MiB", got, b.parts)
	}
}

// A Fetch that does not wait sees every acknowledged record, even if its signal has not arrived.
func TestFetchOfNoBytesDoesNotWait(t *testing.T) {
	b := newShardBench(t, 2, 2)
	b.fetch(fetchAtLeast(0, 0, 0))
	b.expectBatches(0, 0)
	q := b.node.ProduceBatch(b.topic.Partitions[1].ID, testBatch(t, "value"))
	b.node.Send(&q)
	b.node.RunUntilIdle()
	b.fetch(fetchAtLeast(0, 0, 0))
	b.expectBatches(0, 1)
}
