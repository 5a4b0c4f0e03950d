package latencytest

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	kib = 1 << 10
	mib = 1 << 20

	journalFiles = 8

	// flowControlBytes stands for the windows of a load's connections. Batches beyond it wait in the client.
	flowControlBytes = 64 * mib
	// partitionFlowBytes replaces it for each partition of a full-size node.
	partitionFlowBytes = 200 * mib / 128
)

// setup describes a node. The sizes that are not named here have their default ratios to the journal.
type setup struct {
	disk         mem.Device
	shards       int
	journalBytes int64 // of all shards together
	unscheduled  bool
	idleShards   int // get no partitions
	// fullSize selects the broker's default sizes and a timingDisk. Loads then pick partitions at random.
	fullSize bool
}

type node struct {
	setup
	t         *testing.T
	now       int64
	random    *rand.Rand
	scheduler *background.Scheduler
	shards    []*shard
	loads     []*load
	pool      pool
	slabs     slabs
	logs      int
	keepData  bool // see timingDisk
	fetched   int  // bytes that readers have received
}

type shard struct {
	node    *node
	store   *segment.Store
	driver  driver
	readers []*reader
	due     int64        // of its next turn
	behind  []*partition // have batches that the store has not accepted yet
}

func (n *node) Now() int64       { return 1_700_000_000e9 + n.now }
func (n *node) Monotonic() int64 { return n.now }

func (n *node) Reopened(s *segment.Store, l *segment.Log) { s.SetTerm(l, l.Term()+1) }

func (n *node) Retain(s *segment.Store, l *segment.Log, start core.Offset) error {
	return s.SetLogStart(l, start)
}

func (n *node) check(err error) {
	if err != nil {
		n.t.Helper()
		n.t.Fatal(err)
	}
}

// start returns a node whose journals are zeroed.
func start(t *testing.T, s setup) *node {
	n := &node{setup: s, t: t, now: 1e9, random: rand.New(rand.NewPCG(1, 2)), slabs: slabs{}}
	delay := 400 * time.Microsecond
	if s.unscheduled {
		delay = core.DurationUnlimited
	}
	n.scheduler = background.NewScheduler(delay, n, func(nanos int64) { n.pool.sleepUntil(n.now + nanos) })
	n.pool.size = s.shards
	t.Cleanup(n.stopWorkers)
	files, journal := mem.New(), s.journalBytes/int64(s.shards)
	dir, err := datadir.Open(files, datadir.Options{Shards: s.shards, JournalBytes: journal,
		JournalFileBytes: journal / journalFiles, Rand: rand.NewChaCha8([32]byte{})})
	n.check(err)
	for id := range s.shards {
		h := &shard{node: n, driver: files.Driver(mem.DriverOptions{Clock: n, Device: &n.disk})}
		options := segment.Options{CacheBytes: journal, FlushBytes: mib, StateBytes: s.journalBytes / 8, SpacingNanos: 250e3,
			RetainNanos: 100e6, ScrubBytesPerSecond: 8 * mib / int64(s.shards)}
		if s.fullSize {
			h.driver = &timingDisk{node: n, files: files.Driver(mem.DriverOptions{})}
			options = segment.Options{CacheBytes: 4096 * mib / int64(s.shards), FlushBytes: mib, SpacingNanos: 250e3, ScrubNanos: -1}
		}
		h.store, err = segment.OpenStore(dir, core.ShardID(id), segment.Ports{Disk: h.driver, FS: timedFS{files, n},
			Clock: n, Workers: h, Slabs: n.slabs, Replicas: n, Scheduler: n.scheduler}, options)
		n.check(err)
		h.store.Start()
		n.shards = append(n.shards, h)
	}
	n.runUntil(func(s segment.Stats) bool { return s.JournalFree == journalFiles-1 })
	return n
}

// runUntil runs until a condition holds for every shard that has partitions, or for all if none has.
func (n *node) runUntil(done func(segment.Stats) bool) {
	n.t.Helper()
	deadline := n.now + 300e9
	for _, h := range n.shards {
		for s := h.store.Stats(); !done(s) && (n.logs == 0 || s.Logs > 0); s = h.store.Stats() {
			if n.run(5 * time.Millisecond); n.now > deadline {
				n.t.Fatalf("the store makes no progress: %+v", s)
			}
		}
	}
}

func (n *node) run(d time.Duration) {
	for end := n.now + int64(d); n.now < end; {
		next := end
		for _, l := range n.loads {
			next = min(next, l.send())
		}
		for _, h := range n.shards {
			if h.due <= n.now {
				h.turn()
			}
		}
		next = min(next, n.runWorkers())
		for _, h := range n.shards {
			next = min(next, h.due)
		}
		n.now = max(next, n.now+1)
	}
}

func (h *shard) turn() {
	now := h.node.now
	h.store.Tick(now)
	h.behind = slices.DeleteFunc(h.behind, (*partition).append)
	var ops [32]*core.DiskOp
	for _, op := range ops[:h.driver.Reap(ops[:])] {
		h.store.Complete(op)
	}
	for _, r := range h.readers {
		r.fetch()
	}
	h.store.Flush(now)
	h.node.check(h.store.Err())
	h.due = min(now+2e6, h.store.FlushDue())
	if due, pending := h.driver.Due(); pending {
		h.due = min(h.due, due)
	}
}

// load sends batches at random times, to its partitions in turn.
type load struct {
	node       *node
	partitions []*partition
	entry      segment.Entry
	batchBytes int
	gap        float64 // mean nanoseconds between batches
	due        int64
	sent       int
	appended   int
	latencies  []int64
}

func (n *node) produce(partitions, batchBytes int, bytesPerSecond int64, options segment.LogOptions) *load {
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	n.check(b.Append(&proto.Record{Value: make([]byte, batchBytes)}))
	batch, err := b.Build()
	n.check(err)
	l := &load{node: n, batchBytes: batchBytes, gap: 1e9 * float64(batchBytes) / float64(bytesPerSecond), due: n.now,
		entry: segment.Entry{Slab: n.slabs.Get(core.BatchRoomBytes + len(batch)), Start: core.BatchRoomBytes,
			Bytes: uint32(len(batch)), Span: 1, RecordsCRC: batch.RecordsCRC(), Level: core.DurabilitySync}}
	copy(l.entry.Slab.Bytes[core.BatchRoomBytes:], batch)
	options.Durability = core.DurabilitySync
	for range partitions {
		n.logs++
		for int(core.ShardOf(core.PartitionIDStriped+core.PartitionID(n.logs), len(n.shards))) < n.idleShards {
			n.logs++
		}
		id := core.PartitionIDStriped + core.PartitionID(n.logs)
		p := &partition{load: l, shard: n.shards[core.ShardOf(id, len(n.shards))]}
		p.log = p.shard.store.CreateLog(segment.LogIdentity{Partition: id, Topic: core.TopicID{1, byte(n.logs / 100)},
			Number: core.PartitionNumber(n.logs)}, options, p)
		l.partitions = append(l.partitions, p)
	}
	n.loads = append(n.loads, l)
	return l
}

// send sends the batches that are due, and returns when the next one is.
func (l *load) send() int64 {
	for ; l.due <= l.node.now; l.due += int64(l.node.random.ExpFloat64() * l.gap) {
		p := l.partitions[l.sent%len(l.partitions)]
		if l.node.fullSize {
			p = l.partitions[l.node.random.IntN(len(l.partitions))]
		}
		l.sent++
		p.sentAt.Push(l.due)
		if p.unsent++; p.unsent == 1 {
			p.shard.behind = append(p.shard.behind, p)
			p.shard.due = l.node.now
		}
	}
	return l.due
}

// finish stops sending, waits for all acks, and returns the median latency and the p99.9.
func (l *load) finish() (p50, p999 time.Duration) {
	l.due = math.MaxInt64
	l.node.runUntil(func(segment.Stats) bool { return len(l.latencies) == l.sent })
	slices.Sort(l.latencies)
	return time.Duration(l.latencies[l.sent/2]), time.Duration(l.latencies[l.sent*999/1000])
}

type partition struct {
	load   *load
	shard  *shard
	log    *segment.Log
	sentAt core.Queue[int64] // of the batches without an ack
	unsent int
	acked  core.Offset
}

func (p *partition) windowFull() bool {
	if p.load.node.fullSize {
		return (p.sentAt.Len()-p.unsent)*int(p.load.entry.Bytes) >= partitionFlowBytes
	}
	return (p.load.appended-len(p.load.latencies))*int(p.load.entry.Bytes) >= flowControlBytes
}

// append reports whether the store has accepted all of the partition's batches.
func (p *partition) append() bool {
	for ; p.unsent > 0; p.unsent-- {
		if p.windowFull() {
			return false
		}
		e := p.load.entry
		e.BaseOffset, e.AppendTime = p.log.EndOffset(), p.load.node.Now()
		batch := proto.Batch(e.Slab.Bytes[e.Start:])
		batch.SetBaseOffset(int64(e.BaseOffset))
		batch.SetLeaderEpoch(int32(p.log.Term()))
		if e.Bytes < core.DirectWriteBytesMin {
			e.Slab.Retain() // the store copies a small batch
		} else { // nothing reads a large one back, so its header is enough
			e.Slab = p.load.node.slabs.Get(len(e.Slab.Bytes))
			copy(e.Slab.Bytes[:512], p.load.entry.Slab.Bytes)
		}
		err := p.shard.store.Append(p.log, &e)
		if err == segment.ErrStoreBusy {
			e.Slab.Release()
			return false
		}
		p.load.node.check(err)
		p.load.appended++
	}
	return true
}

func (p *partition) Advanced(l *segment.Log) {
	for ; p.acked < l.DurableOffset(); p.acked++ {
		p.load.latencies = append(p.load.latencies, p.load.node.now-p.sentAt.Pop())
	}
}

func (p *partition) RolledBack(_ *segment.Log, _ core.Offset, err error)      { p.load.node.check(err) }
func (p *partition) Snapshot(b []byte) []byte                                 { return b }
func (p *partition) Restore([]byte) error                                     { return nil }
func (p *partition) Excerpt(b []byte, _ *format.FrameHeader, _ []byte) []byte { return b }
func (p *partition) Replay(*format.FrameHeader, []byte)                       {}

// slabs reuses slabs, by size.
type slabs map[int][]*core.Slab

func (s slabs) Get(n int) *core.Slab {
	size := core.SlabClassBytes(n)
	if free := s[size]; len(free) > 0 {
		s[size] = free[:len(free)-1]
		return free[len(free)-1].Issue()
	}
	slab := core.HeapSlabs{}.Get(n)
	slab.ReturnTo(s)
	return slab
}

func (s slabs) Put(slab *core.Slab) { s[len(slab.Bytes)] = append(s[len(slab.Bytes)], slab) }
