package latencytest

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

const (
	// million is the bytes per second of a million messages per second.
	million         = 265_000_000
	largeBatchBytes = 265_000
)

// largeHost describes a node with the default sizes and a disk of 3 GB/s.
func largeHost(shards int) setup {
	s := setup{disk: mem.ProtectedNVMe, shards: shards, journalBytes: int64(shards) * 512 * mib, fullSize: true}
	s.disk.Bandwidth = 3e9
	return s
}

// measure runs for some time, and returns the bytes per second and the p99 of the acks in that time.
func (l *load) measure(d time.Duration) (rate float64, p99 time.Duration) {
	before := len(l.latencies)
	l.node.run(d)
	acks := slices.Sorted(slices.Values(l.latencies[before:]))
	return float64(len(acks)*l.batchBytes) / d.Seconds(), time.Duration(acks[len(acks)*99/100])
}

// stepUp raises a load of small batches from 3 to 10 million messages per second. The disk can't write
// that much twice, so most of it has to bypass the journal.
func stepUp(t *testing.T, s setup) (rate float64, p99 time.Duration) {
	n := start(t, s)
	l := n.produce(128, batchBytes, 3*million, segment.LogOptions{})
	n.run(500 * time.Millisecond)
	l.gap *= 0.3
	n.run(500 * time.Millisecond)
	before := len(l.latencies)
	rate, p99 = l.measure(time.Second)
	acks := slices.Sorted(slices.Values(l.latencies[before:]))
	t.Logf("%d shards, %d idle: %.2f million messages per second, p99 %v and p99.9 %v",
		s.shards, s.idleShards, rate/million, p99, time.Duration(acks[len(acks)*999/1000]))
	return rate, p99
}

func TestManyShardsFollowALoadStepLikeOne(t *testing.T) {
	skipIfShort(t)
	_, one := stepUp(t, largeHost(1))
	for _, idle := range []int{0, 14} {
		s := largeHost(16)
		s.idleShards = idle
		if rate, p99 := stepUp(t, s); rate < 9.9*million || p99 > 2*one {
			t.Errorf("%d idle shards: want 10 million messages per second, and a p99 of at most %v", idle, 2*one)
		}
	}
}

// reader keeps one fetch of 1 MiB in flight, at the start of a partition.
type reader struct {
	*partition
	read segment.Read
	busy bool
}

func (r *reader) fetch() {
	if r.busy {
		return
	}
	r.busy = true
	r.read = segment.Read{Log: r.log, Limit: r.log.DurableOffset(), BytesMax: mib, Owner: r, Internal: true}
	if r.shard.store.Read(&r.read) {
		r.load.node.t.Fatalf("the read did not go to the disk: %v", r.read.Err)
	}
}

func (r *reader) ReadDone(read *segment.Read) {
	r.load.node.check(read.Err)
	r.load.node.fetched += read.Bytes
	read.Release()
	r.busy = false
}

// readCold runs readers of uncached data alongside producers of large batches. It returns the bytes per
// second that the readers get, and the producers' p99.
func readCold(t *testing.T, s setup, readers int, produced int64) (readRate float64, p99 time.Duration) {
	n := start(t, s)
	n.keepData = true
	old := n.produce(readers, 60_000, n.disk.Bandwidth/6, segment.LogOptions{})
	n.runUntil(func(segment.Stats) bool { return old.sent >= 40*readers })
	old.finish()
	n.runUntil(func(s segment.Stats) bool { return s.CacheBytes == 0 })
	n.keepData = false
	l := n.produce(128, largeBatchBytes, produced, segment.LogOptions{})
	n.run(200 * time.Millisecond)
	for _, p := range old.partitions {
		p.shard.readers = append(p.shard.readers, &reader{partition: p})
	}
	n.run(300 * time.Millisecond)
	n.fetched = 0
	rate, p99 := l.measure(time.Second)
	t.Logf("reads %d MB/s, writes %.0f MB/s with a p99 of %v", n.fetched/1e6, rate/1e6, p99)
	return float64(n.fetched), p99
}

func TestLaggingGroupDoesNotDelayLargeBatches(t *testing.T) {
	skipIfShort(t)
	if rate, p99 := readCold(t, largeHost(16), 43, 7*million); rate < 0.9e9 || p99 > 10*time.Millisecond {
		t.Error("want reads of at least 900 MB/s, and a p99 of at most 10ms")
	}
}

func TestColdReadsFillADiskWithHighLatency(t *testing.T) {
	skipIfShort(t)
	s := largeHost(4)
	s.disk.Bandwidth, s.disk.Latency = 1e9, 4e6
	if rate, p99 := readCold(t, s, 43, 100e6); rate < 0.75e9 || p99 > 50*time.Millisecond {
		t.Error("want reads of at least 750 MB/s, and a p99 of at most 50ms")
	}
}

func TestProducersThatSaturateTheDiskDoNotStarveReads(t *testing.T) {
	skipIfShort(t)
	s := largeHost(4)
	s.disk.Bandwidth = 1e9
	if rate, _ := readCold(t, s, 43, 1.2e9); rate < 0.1e9 {
		t.Error("want reads to get at least a tenth of the disk")
	}
}

// removedFile is a deleted segment, which has only a size.
type removedFile struct {
	core.File
	node *node
	size int64
}

func (f *removedFile) Truncate(size int64) error {
	f.node.block(core.DiskTruncate, f.size-size)
	f.size = size
	return nil
}

func (f *removedFile) Sync() error {
	f.node.block(core.DiskSync, 0)
	return nil
}

// Retention removes data as fast as it is written, and one goroutine frees all of it.
func TestDeletionKeepsUpWithWritesWithoutPressure(t *testing.T) {
	skipIfShort(t)
	const segmentBytes, written, seconds = 256 * mib, 7 * million, 2
	n := start(t, largeHost(16))
	heavy := n.produce(128, largeBatchBytes, written, segment.LogOptions{})
	light := n.produce(1, 256, 1000*256, segment.LogOptions{})
	n.run(500 * time.Millisecond)
	backlog, began := int64(seconds*written), n.now
	n.pool.queue.Push(func() {
		for i := int64(0); backlog > 0; i, backlog = i+1, backlog-segmentBytes {
			n.pool.sleepUntil(began + i*segmentBytes*1e9/written)
			n.scheduler.Free(&removedFile{node: n, size: segmentBytes}, segmentBytes, func() background.Pressure { return 0 })
		}
	})
	rate, heavyP99 := heavy.measure(seconds * time.Second)
	slices.Sort(light.latencies)
	p99 := time.Duration(light.latencies[len(light.latencies)*99/100])
	t.Logf("backlog %d MB; writes %.0f MB/s with a p99 of %v; small producer's p99 %v", backlog/1e6, rate/1e6, heavyP99, p99)
	if backlog > segmentBytes || rate < 0.97*written || p99 > 2*time.Millisecond {
		t.Error("want a backlog of at most one segment, all writes, and a p99 of at most 2ms for the small producer")
	}
}
