package background

import (
	"iter"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

const (
	kib = 1 << 10
	mib = 1 << 20

	delayDefault = 400 * time.Microsecond
)

var (
	nvme        = mem.Device{Bandwidth: 3e9, Latency: 30e3, SyncLatency: 50e3}
	cloudVolume = mem.Device{Bandwidth: 1e9, Latency: 2e6, SyncLatency: 100e3}
	hardDisk    = mem.Device{Bandwidth: 150e6, Latency: 8e6, SyncLatency: 8e6}

	buffer = make([]byte, 2*mib) // its content is never used
)

// node simulates the timing of a node's I/O, without any data. A small producer writes to the
// journal once per millisecond.
type node struct {
	now        int64
	events     []event // by time
	disk       mem.Device
	scheduler  *Scheduler
	sleep      func(nanos int64) // of the worker that is running
	committing bool
	queues     []*Queue
	turn       int64 // if set, shards see completions only at multiples of this time
	hiccup     int64 // every sixth commit seems to take this much longer

	latencies []int64 // of the journal writes
	stops     []func()
}

type event struct {
	at  int64
	run func()
}

func newNode(disk mem.Device, shards int, delayMax time.Duration) *node {
	n := &node{now: 1e9, disk: disk}
	n.scheduler = NewScheduler(delayMax, n, func(nanos int64) { n.sleep(nanos) })
	for range shards {
		n.queues = append(n.queues, n.scheduler.NewQueue(n))
	}
	n.produce()
	return n
}

func (n *node) Now() int64       { return n.now }
func (n *node) Monotonic() int64 { return n.now }

func (n *node) at(at int64, run func()) {
	i := sort.Search(len(n.events), func(i int) bool { return n.events[i].at > at })
	n.events = slices.Insert(n.events, i, event{at, run})
}

func (n *node) Submit(op *core.DiskOp) bool {
	due := n.disk.Start(mem.Request{Kind: op.Kind, Bytes: int64(len(op.Buf))}, n.now)
	next, seen := op.Next, due
	if n.turn > 0 {
		seen += n.turn - due%n.turn
	}
	if next != nil {
		n.at(due, func() { n.Submit(next) })
	}
	n.at(seen, func() {
		op.N = len(op.Buf)
		op.Owner.Complete(op)
		for _, q := range n.queues {
			q.Flush()
		}
	})
	return true
}

type ownerFunc func(*core.DiskOp)

func (f ownerFunc) Complete(op *core.DiskOp) { f(op) }

// link chains operations, and calls done when the last one has completed.
func link(done func(), ops ...core.DiskOp) *core.DiskOp {
	for i := range ops {
		ops[i].Owner = ownerFunc(func(op *core.DiskOp) {
			if op.Next == nil {
				done()
			}
		})
		if i > 0 {
			ops[i-1].Next = &ops[i]
		}
	}
	return &ops[0]
}

func write(bytes int) core.DiskOp { return core.DiskOp{Kind: core.DiskWrite, Buf: buffer[:bytes]} }
func read(bytes int) core.DiskOp  { return core.DiskOp{Kind: core.DiskRead, Buf: buffer[:bytes]} }

var (
	fsync    = core.DiskOp{Kind: core.DiskSync}
	allocate = core.DiskOp{Kind: core.DiskAllocate}
)

func (n *node) produce() {
	start := n.now
	n.scheduler.Protect(start, Producers)
	measured := !n.committing // a journal has one commit in flight
	if measured {
		n.committing = true
		n.queues[0].CommitStarted(4 * kib)
	}
	n.Submit(link(func() {
		if n.latencies = append(n.latencies, n.now-start); measured {
			n.committing = false
			if len(n.latencies)%6 == 0 {
				start -= n.hiccup
			}
			n.queues[0].CommitEnded(start, n.now)
		}
	}, write(4*kib), fsync))
	n.at(start+1e6, n.produce)
}

// repeat keeps a number of chains in flight on every shard. It returns the chains that each shard
// has finished.
func (n *node) repeat(kind Class, chains int, ops ...core.DiskOp) []int {
	finished := make([]int, len(n.queues))
	for i, q := range n.queues {
		var next func()
		next = func() { q.Submit(kind, 0, link(func() { finished[i]++; next() }, slices.Clone(ops)...)) }
		for range chains {
			next()
		}
	}
	return finished
}

// cachedFile is a worker's file. Its writes stay in the page cache until an fsync.
type cachedFile struct {
	core.File
	wait  func(kind core.DiskOpKind, bytes int)
	dirty int
}

func (f *cachedFile) ReadAt(p []byte, _ int64) (int, error) {
	f.wait(core.DiskRead, len(p))
	return len(p), nil
}

func (f *cachedFile) WriteAt(p []byte, _ int64) (int, error) {
	f.dirty += len(p)
	return len(p), nil
}

func (f *cachedFile) Sync() error {
	f.wait(core.DiskWrite, f.dirty)
	f.wait(core.DiskSync, 0)
	f.dirty = 0
	return nil
}

type cachedFS struct {
	core.FS
	wait func(kind core.DiskOpKind, bytes int)
}

func (s cachedFS) Open(string) (core.File, error) { return &cachedFile{wait: s.wait}, nil }

// work starts workers that repeat a step of blocking I/O on two files.
func (n *node) work(workers int, step func(in, out core.File)) {
	for range workers {
		var sleep func(int64)
		next, stop := iter.Pull(func(yield func(int64) bool) {
			running := true
			sleep = func(nanos int64) { yield(n.now + nanos) }
			n.sleep = sleep
			files := n.scheduler.Files(cachedFS{wait: func(kind core.DiskOpKind, bytes int) {
				running = running && yield(n.disk.Start(mem.Request{Kind: kind, Bytes: int64(bytes)}, n.now))
			}}, Copy)
			in, _ := files.Open("in")
			out, _ := files.Open("out")
			for running {
				step(in, out)
			}
		})
		var resume func()
		resume = func() {
			n.sleep = sleep
			due, _ := next()
			n.at(due, resume)
		}
		resume()
		n.stops = append(n.stops, stop)
	}
}

// run lets time pass, and returns the disk's throughput and the journal's p99 during that time.
func (n *node) run(d time.Duration) (bytesPerSecond float64, p99 time.Duration) {
	before := n.disk.BytesRead + n.disk.BytesWritten
	n.latencies = nil
	for end := n.now + int64(d); n.events[0].at < end; {
		e := n.events[0]
		n.events, n.now = n.events[1:], e.at
		e.run()
	}
	slices.Sort(n.latencies)
	return float64(n.disk.BytesRead+n.disk.BytesWritten-before) / d.Seconds(),
		time.Duration(n.latencies[len(n.latencies)*99/100])
}

// measure is like run, after a warmup, and ends the simulation.
func (n *node) measure(warmup time.Duration) (bytesPerSecond float64, p99 time.Duration) {
	n.run(warmup)
	bytesPerSecond, p99 = n.run(time.Second)
	n.now += protectNanos // so that no worker waits
	for _, stop := range n.stops {
		stop()
	}
	return bytesPerSecond, p99
}

func segmentWrites(n *node) { n.repeat(Produce, 8, write(mib), write(mib), fsync) }

func TestBulkLoadsAddAtMostAMillisecondAndKeepTheirThroughput(t *testing.T) {
	loads := []struct {
		name  string
		start func(*node)
	}{
		{"segment writes", segmentWrites},
		{"cold reads", func(n *node) { n.repeat(Read, 32, read(256*kib)) }},
		{"catch-up reads", func(n *node) { n.repeat(Read, 8, read(mib)) }},
		{"zeroing the journal", func(n *node) { n.repeat(Zeroing, 1, allocate, write(mib)) }},
		{"compaction", func(n *node) {
			n.work(max(len(n.queues)/4, 1), func(in, out core.File) {
				_, _ = in.ReadAt(buffer[:mib], 0)
				_, _ = out.WriteAt(buffer[:mib], 0)
			})
		}},
		{"replica copies", func(n *node) {
			n.work(len(n.queues), func(_, out core.File) {
				_, _ = out.WriteAt(buffer[:2*mib], 0)
				_ = out.Sync()
			})
		}},
	}
	_, alone := newNode(nvme, 1, delayDefault).measure(time.Millisecond)
	for _, shards := range []int{1, 4, 16} {
		for _, load := range loads {
			free, limited := newNode(nvme, shards, core.DurationUnlimited), newNode(nvme, shards, delayDefault)
			load.start(free)
			load.start(limited)
			freeRate, freeP99 := free.measure(600 * time.Millisecond)
			rate, p99 := limited.measure(600 * time.Millisecond)
			t.Logf("%d shards, %s: adds %v instead of %v, keeps %.0f%%", shards, load.name, p99-alone,
				freeP99-alone, 100*rate/freeRate)
			if p99-alone > time.Millisecond || rate < 0.8*freeRate {
				t.Errorf("%d shards, %s: want at most 1ms added and at least 80%% kept", shards, load.name)
			}
		}
	}
}

// The window must not mistake a delay that it cannot remove for a queue at the disk.
func TestOtherDelaysDoNotThrottleTheDisk(t *testing.T) {
	for _, c := range []struct {
		name string
		disk mem.Device
		turn int64
	}{
		{"a cloud volume", cloudVolume, 0},
		{"a hard disk", hardDisk, 0},
		{"a shard with long turns", nvme, 2e6},
		{"a very fast disk", mem.Device{Bandwidth: 25e9, Latency: 30e3}, 0},
	} {
		var rates []float64
		for _, delayMax := range []time.Duration{core.DurationUnlimited, delayDefault} {
			n := newNode(c.disk, 1, delayMax)
			n.turn = c.turn
			segmentWrites(n)
			rate, _ := n.measure(2 * time.Second)
			rates = append(rates, rate)
		}
		if rates[1] < 0.8*rates[0] {
			t.Errorf("%s: %.0f MB/s, want 80%% of %.0f MB/s", c.name, rates[1]/1e6, rates[0]/1e6)
		}
	}
}

func TestOccasionalSlowCommitsDoNotStarveHeavyProducers(t *testing.T) {
	var rates []float64
	for _, hiccup := range []int64{0, 3e6} {
		n := newNode(nvme, 1, delayDefault)
		n.hiccup = hiccup
		segmentWrites(n)
		rate, _ := n.measure(2 * time.Second)
		rates = append(rates, rate)
	}
	if rates[1] < 0.8*rates[0] {
		t.Errorf("%.0f MB/s, want 80%% of %.0f MB/s", rates[1]/1e6, rates[0]/1e6)
	}
}

func TestWindowFollowsTheSpeedOfTheDisk(t *testing.T) {
	n := newNode(nvme, 1, delayDefault)
	segmentWrites(n)
	for _, disk := range []mem.Device{nvme, {Bandwidth: 100e6, Latency: 30e3}, cloudVolume, nvme} {
		n.disk.Bandwidth, n.disk.Latency = disk.Bandwidth, disk.Latency
		n.run(2 * time.Second)
		rate, p99 := n.run(time.Second)
		if limit := 3 * time.Duration(1e6+disk.Latency); rate < 0.8*float64(disk.Bandwidth) || p99 > limit {
			t.Errorf("at %d MB/s: got %.0f MB/s and a p99 of %v, want 80%% and at most %v",
				disk.Bandwidth/1e6, rate/1e6, p99, limit)
		}
	}
}

func TestClassesAndShardsShareTheDisk(t *testing.T) {
	n := newNode(nvme, 4, delayDefault)
	writes := n.repeat(Produce, 64, write(mib), fsync)
	reads := n.repeat(Read, 4, read(mib))
	maintenance := n.repeat(Zeroing, 1, allocate, write(mib))
	n.run(time.Second)
	for i := range n.queues {
		if writes[i] < slices.Max(writes)/2 || reads[i] < writes[i]/3 || reads[i] > writes[i] ||
			maintenance[i] < writes[i]/6 || maintenance[i] > reads[i] {
			t.Fatalf("MiB by shard: writes %v, reads %v, maintenance %v; want similar shards and about 4:2:1",
				writes, reads, maintenance)
		}
	}
}
