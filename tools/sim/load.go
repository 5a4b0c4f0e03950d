package main

import (
	"bytes"
	crand "crypto/rand"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	reactor "github.com/pulsemq/pulsemq/shard/loop"
)

// load describes a run without faults, in which producers keep a fixed number of requests in flight.
// Threads take no time and disks have a finite speed, so the run shows how often a large machine
// would wake threads, write and fsync. It says nothing about CPU time.
type load struct {
	nodes       int // also the replication factor, up to 3
	threads     int // shards, and as many reactors
	partitions  int
	connections int
	inFlight    int // requests per connection
	records     int // per batch, of loadRecordBytes each
	bandwidth   int64
	duration    time.Duration
}

const (
	loadTopic       = "load"
	loadRecordBytes = 256

	// A small write with an fsync takes about 100 µs.
	loadWriteLatency = 40e3
	loadSyncLatency  = 50e3
)

// loadRun is a load in progress.
type loadRun struct {
	load
	*world
	topic  *core.Topic
	batch  proto.Batch
	depth  int    // requests that each connection keeps in flight
	served []bool // by partition: it has acknowledged a batch
	errors int
	waited int64 // the sum of all acknowledged requests' latencies
}

// run simulates the load, and returns the counts for its duration, without startup and warmup.
func (l load) run(seed uint64) (loadCounts, error) {
	entropy.Lock()
	system := crand.Reader
	defer func() {
		crand.Reader = system
		entropy.Unlock()
	}()
	w := newWorld(seed, options{nodes: l.nodes})
	crand.Reader = w.source()
	r := &loadRun{load: l, world: w, depth: 1, served: make([]bool, l.partitions)}
	w.load, w.healed, w.groups, w.queues, w.clock.wrong = r, true, nil, nil, 0
	w.plan = plan{shards: l.threads, reactors: l.threads, diskLatencyMax: 5e3, jobDelayMax: 50e3,
		requestSlots: 256, answerSlots: 256, messageSlots: 256, windowBudget: 1 << 40,
		ingestBytes: 16 << 20, localBytes: 128 << 20, holdBytes: 64 << 20, cacheBytes: 16 << 20,
		segmentBytes: 1 << 30, flushBytes: 1 << 20}
	if c := w.cluster; c != nil {
		c.credit, c.network.delayMax = 32<<20, 50e3
	}
	for _, n := range w.nodes {
		n.shards, n.skew = l.threads, 0
		n.device = &mem.Device{Bandwidth: l.bandwidth, Latency: loadWriteLatency, SyncLatency: loadSyncLatency}
		n.start()
		defer func() {
			if n.step != nil {
				n.step.Abandon()
			}
		}()
	}
	r.warmUp()
	if w.failed != nil {
		return loadCounts{}, w.failed
	}
	before := r.count()
	w.until(w.clock.monotonic+int64(l.duration), nil)
	if w.failed != nil {
		return loadCounts{}, w.failed
	}
	return r.count().since(before), nil
}

// configure replaces the small limits and random choices of a run with faults.
func (r *loadRun) configure(c *core.Config, o *reactor.StepOptions) {
	if r == nil {
		return
	}
	c.Storage.JournalFileSize, c.Storage.JournalSize = 4*core.MiB, 16*core.MiB
	c.Storage.RetentionInterval, c.Storage.SegmentTime = time.Second, time.Hour
	c.Network.WindowBytes, c.Network.WindowRequests = 16*core.MiB, 1024
	o.Inline, o.NoPoison = false, true // on a large machine, shards run their own turns
}

// warmUp starts the producers, and returns once they have reached a steady rate.
func (r *loadRun) warmUp() {
	r.await("the nodes to start", func() bool {
		return !slices.ContainsFunc(r.world.nodes, func(n *node) bool { return n.state != nodeUp })
	})
	r.createTopic()
	if r.failed != nil {
		return
	}
	r.builder.Reset(proto.CodecNone)
	for range r.records {
		record := proto.Record{Timestamp: r.clock.Now() / 1e6, Value: make([]byte, loadRecordBytes)}
		core.Assert(r.builder.Append(&record) == nil, "a load's records must fit in a batch")
	}
	batch, err := r.builder.Build()
	core.Assert(err == nil, "a load's batch must be valid")
	r.batch = bytes.Clone(batch)
	for i := range r.connections {
		r.produce(r.world.nodes[i%len(r.world.nodes)])
	}
	r.await("every partition to serve", func() bool { return !slices.Contains(r.served, false) })
	r.depth = r.inFlight
	r.until(r.clock.monotonic+int64(r.duration/2), nil)
}

func (r *loadRun) await(what string, done func() bool) {
	if !r.until(r.clock.monotonic+30e9, done) {
		r.fail("timed out waiting for %s", what)
	}
}

func (r *loadRun) createTopic() {
	first := r.world.nodes[0]
	admin := r.peer("admin", first)
	admin.ready = func() {
		admin.ask(&proto.CreateTopicRequest{Name: loadTopic, Partitions: uint32(r.partitions),
			Replicas: uint16(min(len(r.world.nodes), 3))}, func(m proto.Message, e *proto.Error) {
			if m == nil {
				r.fail("cannot create the topic: %v", e)
			}
		})
	}
	admin.connect(0)
	r.await("the topic's leaders", func() bool {
		r.topic = first.step.Views.Load().TopicByName(loadTopic)
		return r.topic != nil && !slices.ContainsFunc(r.topic.Partitions,
			func(p core.TopicPartition) bool { return p.Leader == 0 })
	})
}

// produce opens a connection that sends to random partitions among those that a node leads.
func (r *loadRun) produce(n *node) {
	var led []uint32
	for i, p := range r.topic.Partitions {
		if p.Leader == n.id {
			led = append(led, uint32(i))
		}
	}
	p := r.peer("producer", n)
	p.ready = func() {
		for len(led) > 0 && len(p.asked) < r.depth && p.room(len(r.batch)+64) {
			number, sentAt := pick(r.world, led...), r.clock.monotonic
			p.ask(&proto.ProduceRequest{TopicID: r.topic.ID, Partition: number, LeaderEpoch: -1,
				Acks: proto.AcksDurable, Batch: r.batch}, func(m proto.Message, _ *proto.Error) {
				if m == nil {
					r.errors++
					r.after(1e6, p.ready)
					return
				}
				r.served[number] = true
				r.counts.acks++
				r.waited += r.clock.monotonic - sentAt
				p.ready()
			})
		}
	}
	p.connect(0)
}
