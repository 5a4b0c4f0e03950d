// Package load counts the wakeups, writes and fsyncs per message of a large machine without faults. It also
// measures how throughput grows with the number of nodes.
package load

import (
	"bytes"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// load describes a run without faults, in which producers keep a fixed number of requests in flight.
// Threads take no time and disks have a finite speed, so the run shows how often a large machine
// would wake threads, write and fsync. It says nothing about CPU time.
type load struct {
	Nodes       int // also the replication factor, up to 3
	threads     int // shards, and as many reactors
	partitions  int
	connections int
	inFlight    int // requests per connection
	records     int // per batch, of loadRecordBytes each
	bandwidth   int64
	syncDelay   int64 // nanoseconds, in addition to loadSyncLatency
	duration    time.Duration
	reference   bool // the nodes have the settings of referenceMachine
}

const (
	loadTopic       = "load"
	loadRecordBytes = 256
	loadRecordsMax  = 3900 // fit in the default producer.max-batch-bytes

	// A small write with an fsync takes about 100 µs.
	loadWriteLatency = 40e3
	loadSyncLatency  = 50e3
)

// loadRun is a load in progress.
type loadRun struct {
	load
	*client.Cluster
	topic  *core.Topic
	batch  proto.Batch
	depth  int    // requests that each connection keeps in flight
	served []bool // by partition: it has acknowledged a batch
	errors int
	waited int64 // the sum of all acknowledged requests' latencies
}

// run simulates the load, and returns the counts for its duration, without startup and warmup.
func (l load) run(seed uint64) (loadCounts, error) {
	w := world.New(seed, l.Nodes)
	defer w.ReplaceEntropy()()
	defer w.AbandonProcesses()
	r := &loadRun{load: l, Cluster: client.NewCluster(w), depth: 1, served: make([]bool, l.partitions)}
	r.configure()
	for _, n := range w.Nodes {
		r.start(n)
	}
	r.warmUp()
	if w.Failed != nil {
		return loadCounts{}, w.Failed
	}
	before := r.totals()
	w.Sleep(int64(l.duration))
	if w.Failed != nil {
		return loadCounts{}, w.Failed
	}
	return r.totals().since(before), nil
}

func (r *loadRun) configure() {
	w := r.World
	w.Healed, w.OnStart = true, append(w.OnStart, configureLoad)
	w.Plan = world.Plan{Shards: r.threads, Reactors: r.threads, DiskLatencyMax: 5e3, JobDelayMax: 50e3,
		RequestSlots: 256, ResponseSlots: 256, MessageSlots: 256, WindowBudget: 1 << 40,
		IngestBytes: 16 << 20, LocalBytes: 128 << 20, HoldBytes: 64 << 20, CacheBytes: 16 << 20,
		SegmentBytes: 1 << 30, FlushBytes: 1 << 20, Credit: 32 << 20}
	w.Network.DelayMax = 50e3
	if r.reference {
		r.configureReference()
	}
}

func (r *loadRun) start(n *world.Node) {
	n.Shards, n.Skew = r.threads, 0
	n.Device = &mem.Device{Bandwidth: r.bandwidth, Latency: loadWriteLatency, SyncLatency: loadSyncLatency + r.syncDelay}
	n.Start()
}

// configureLoad replaces the small limits and random choices of a run with faults.
func configureLoad(n *world.Node, o *loop.StepOptions) {
	c := &n.Config
	c.Storage.JournalFileSize, c.Storage.JournalSize = 4*core.MiB, 16*core.MiB
	c.Storage.RetentionInterval, c.Storage.SegmentTime = time.Second, time.Hour
	c.Network.WindowBytes, c.Network.WindowRequests = 16*core.MiB, 1024
	c.Producer.MaxBatchBytes = core.MiB
	o.Inline, o.NoPoison = false, true // on a large machine, shards run their own turns
}

// prepare creates the topic and the batch.
func (r *loadRun) prepare() {
	r.await("the nodes to start", func() bool {
		return !slices.ContainsFunc(r.World.Nodes, func(n *world.Node) bool { return n.State != world.NodeUp })
	})
	r.createTopic()
	if r.Failed != nil {
		return
	}
	r.batch = r.newBatch(r.records)
}

func (r *loadRun) newBatch(records int) proto.Batch {
	r.Builder.Reset(proto.CodecNone)
	for range records {
		record := proto.Record{Timestamp: r.Clock.Now() / 1e6, Value: make([]byte, loadRecordBytes)}
		core.Assert(r.Builder.Append(&record) == nil, "a load's records must fit in a batch")
	}
	batch, err := r.Builder.Build()
	core.Assert(err == nil, "a load's batch must be valid")
	return bytes.Clone(batch)
}

// warmUp starts the producers, and returns once they have reached a steady rate.
func (r *loadRun) warmUp() {
	if r.prepare(); r.Failed != nil {
		return
	}
	if r.reference {
		r.Sleep(referenceIdle)
	}
	for i := range r.connections {
		r.produce(r.World.Nodes[i%len(r.World.Nodes)])
	}
	r.await("every partition to serve", func() bool { return !slices.Contains(r.served, false) })
	r.depth = r.inFlight
	r.Sleep(int64(r.duration / 2))
}

func (r *loadRun) await(what string, done func() bool) {
	if !r.Until(r.Clock.Elapsed+30e9, done) {
		r.Fail("timed out waiting for %s", what)
	}
}

func (r *loadRun) createTopic() {
	first := r.World.Nodes[0]
	admin := r.NewConn("admin", first)
	admin.Ready = func() {
		admin.Request(&proto.CreateTopicRequest{Name: loadTopic, Partitions: uint32(r.partitions),
			Replicas: uint16(min(len(r.World.Nodes), 3))}, func(m proto.Message, e *proto.Error) {
			if m == nil {
				r.Fail("cannot create the topic: %v", e)
			}
		})
	}
	admin.Connect(0)
	r.await("the topic's leaders", func() bool {
		r.topic = first.Step.Views.Load().TopicByName(loadTopic)
		return r.topic != nil && !slices.ContainsFunc(r.topic.Partitions,
			func(p core.TopicPartition) bool { return p.Leader == 0 })
	})
}

// produce opens a connection that sends to random partitions among those that a node leads.
func (r *loadRun) produce(n *world.Node) {
	var led []uint32
	for i, p := range r.topic.Partitions {
		if p.Leader == n.ID {
			led = append(led, uint32(i))
		}
	}
	p := r.NewConn("producer", n)
	p.Ready = func() {
		for len(led) > 0 && len(p.Calls) < r.depth && p.HasRoom(len(r.batch)+64) {
			number, sentAt := world.Pick(r.World, led...), r.Clock.Elapsed
			p.Request(&proto.ProduceRequest{TopicID: r.topic.ID, Partition: number, LeaderEpoch: -1,
				Acks: proto.AcksDurable, Batch: r.batch}, func(m proto.Message, _ *proto.Error) {
				if m == nil {
					r.errors++
					r.After(1e6, p.Ready)
					return
				}
				r.served[number] = true
				r.Count(client.CountAcks)
				r.waited += r.Clock.Elapsed - sentAt
				p.Ready()
			})
		}
	}
	p.Connect(0)
}
