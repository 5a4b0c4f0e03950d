package shardtest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Node is a test broker: one state machine for each shard, and the rings that connect them.
type Node struct {
	T     testing.TB
	Clock *Clock
	// AgreedTime is passed to core.ClusterClock.Agree at each start in a cluster.
	AgreedTime int64
	Machines   []*shard.Machine
	Disks      []*Disk
	Workers    []*Workers
	Bucket     Bucket
	Outs       []*Out
	View       core.View
	incoming   [][]mail.Message
	Faults     *MessageFaults // nil: messages between shards arrive, once and in order
	// Intercept, if set, sees each message between shards, and returns true to consume it.
	Intercept func(*mail.Message) bool
	// PlannedReplica, if set, is a node to which every partition is being copied at startup. The
	// partitions are then recovered as if another replica could repair them.
	PlannedReplica core.NodeID
	// OpenFailed, if set, gets the error of each partition that can't be opened. Otherwise the test fails.
	OpenFailed func(error)
	// HoldWorkers is the initial value of Workers.Held at each start.
	HoldWorkers bool
	// Unconfirmed sends changes of topics and groups as they are. Otherwise, they allow data loss.
	Unconfirmed bool
	// Alerts counts the lost data that the shards have reported.
	Alerts map[port.Loss]uint64

	ids      byte
	requests uint64
	Held     bool // disk operations do not complete
	NoSlabs  bool // the store gets no memory
	Defaults core.TopicConfig
	Store    segment.Options
	null     *NullDiskNode // set if the disk stores nothing
}

// Config is the default topic configuration.
var Config = core.TopicConfig{
	Durability: core.DurabilitySync, FlushTime: 10 * time.Millisecond, FlushBytes: core.MiB,
	RetentionTime: 24 * time.Hour, RetentionBytes: core.SizeUnlimited,
	SegmentBytes: 64 * core.MiB, SegmentTime: time.Hour,
	CompactionLagMax: core.DurationUnlimited, TombstoneRetention: core.Day,
	MessageBytesMax: core.MiB, TimestampAheadMax: time.Hour,
	Queue: core.QueueConfig{WindowMax: 1000, AckTimeout: 30 * time.Second, DeliveriesMax: 3,
		ErrorBytesMax: core.QueueErrorBytesMax},
	Remote: core.TopicRemoteConfig{LocalRetentionTime: 6 * time.Hour, LocalRetentionBytes: core.SizeUnlimited,
		RestorePointTime: 5 * time.Minute},
}

// New creates a node on a fresh data directory and boots it.
func New(t testing.TB, shards int, change ...func(*port.Options)) *Node {
	n := &Node{T: t, Clock: NewClock(), Defaults: Config}
	n.create(shards, change...)
	return n
}

// NewWithStore makes a node of one shard whose store has other options.
func NewWithStore(t testing.TB, options segment.Options) *Node {
	n := &Node{T: t, Clock: NewClock(), Defaults: Config, Store: options}
	n.create(1)
	return n
}

// create starts the node on a fresh data directory. In both modes, the clock is at Start afterward.
func (n *Node) create(shards int, change ...func(*port.Options)) {
	noteMode(n.T)
	n.incoming = make([][]mail.Message, shards)
	n.Disks = OpenDisks(n.T, mem.New(), shards)
	if clustered {
		n.Clock.Advance(-bootstrapTime)
	}
	n.Start(shards, change...)
	if clustered {
		n.Clock.Advance(time.Duration(Start.UnixNano() - n.Clock.Wall))
		n.RunUntilIdle()
	}
}

// Start creates the machines from the disks' contents, as a broker's startup does.
func (n *Node) Start(shards int, change ...func(*port.Options)) {
	n.Machines, n.Workers, n.Outs = nil, nil, nil
	members, usage := new(mail.Views), new(port.NodeUsage)
	for i := range shards {
		o := port.Options{
			Shard: core.ShardID(i), Shards: shards, Reactors: 2,
			FetchBytesMax: 8 << 20, FetchRecordsMax: 1 << 20, FetchWaitMax: time.Minute,
			BatchRecordsMax: 10_000, ProducerExpiry: time.Hour, RequestTimeout: 10 * time.Second,
			DirectoryID: [16]byte{9},
			Rules:       cluster.Rules{Node: nodeID, PartitionsDefault: 1, ReplicasDefault: 1},
			Metadata:    cluster.Options{ClusterID: "test", Defaults: n.Defaults},
		}
		for _, c := range change {
			c(&o)
		}
		out, workers := &Out{node: n, keep: true}, &Workers{Held: n.HoldWorkers}
		n.Outs, n.Workers = append(n.Outs, out), append(n.Workers, workers)
		ports := port.Ports{
			Clock: n.Clock, Workers: workers, Slabs: n.slabs(),
			Out:      out,
			View:     func() core.View { return n.View },
			TopicIDs: n.random,
			Lost:     n.lost,
			Usage:    usage,
		}
		n.addBucket(&ports, &o, workers)
		if clustered {
			n.addCluster(&ports, &o, members)
		}
		n.Machines = append(n.Machines, shard.New(n.Disks[i].open(n, workers), ports, o))
	}
	home := n.Metadata()
	must(n.T, home.OpenMetadata())
	for _, m := range n.Machines {
		placements := m.Placements(home.Metadata().State())
		for i := range placements {
			if n.PlannedReplica != 0 {
				placements[i].Target = []core.NodeID{nodeID, n.PlannedReplica}
			}
		}
		m.Open(placements, func(err error) {
			if n.OpenFailed == nil {
				n.T.Fatal(err)
			}
			n.OpenFailed(err)
		})
	}
	for _, m := range n.Machines {
		err := m.Serve(func(id core.PartitionID) bool {
			_, _, state := home.Metadata().State().Partition(id)
			return state != cluster.PartitionUnknown
		})
		must(n.T, err)
		must(n.T, m.Boot())
	}
	if clustered {
		n.awaitCluster()
	}
	n.RunUntilIdle()
	if !home.Ready() || n.View == nil {
		n.T.Fatal("the node is not ready")
	}
}

// random returns bytes that differ in every call. Start tokens use the first eight.
func (n *Node) random() core.TopicID {
	n.ids++
	if clustered {
		return core.TopicID{0: 1, 7: n.ids, 15: n.ids}
	}
	return core.TopicID{15: n.ids}
}

func (n *Node) slabs() core.SlabSource {
	if n.null != nil {
		return n.null.slabs
	}
	return heapSlabs{n}
}

// heapSlabs runs out while Node.NoSlabs is set.
type heapSlabs struct{ node *Node }

func (h heapSlabs) Get(bytes int) *core.Slab {
	if h.node.NoSlabs {
		return nil
	}
	return core.HeapSlabs{}.Get(bytes)
}

// Metadata is the shard that owns the metadata.
func (n *Node) Metadata() *shard.Machine { return n.Owner(core.MetadataPartition) }

// Service is the metadata service.
func (n *Node) Service() *metadata.Service { return n.Metadata().Metadata() }

// Owner is the shard of a partition.
func (n *Node) Owner(id core.PartitionID) *shard.Machine {
	return n.Machines[n.Machines[0].LocalAddress(id).Shard]
}

// Turn runs one turn of every machine, and reports whether any made progress.
func (n *Node) Turn() bool {
	moved := n.Faults.deliver(n)
	moved = n.Bucket.turn() || moved
	for i, m := range n.Machines {
		messages := n.incoming[i]
		n.incoming[i] = nil
		for j := range messages {
			m.Message(&messages[j])
			moved = true
		}
		if !n.Held && n.Disks[i].Reap(m) {
			moved = true
		}
		var jobs []core.Job
		if w := n.Workers[i]; !w.Held {
			jobs, w.jobs = w.jobs, nil
		}
		for _, j := range jobs {
			j.Run()
			j.Done()
			moved = true
		}
		before := n.Outs[i].Count
		m.Tick()
		m.Flush()
		moved = moved || n.Outs[i].Count != before ||
			m.Busy() && !n.Outs[i].ResponsesFull && !n.Outs[i].MessagesFull ||
			n.Disks[i].Pending() && !n.Held
		must(n.T, errors.Join(m.Err(), m.Parts(0).Queues.Check()))
	}
	return moved
}

// RunUntilIdle runs turns until no machine makes progress.
func (n *Node) RunUntilIdle() {
	quiet := 0
	for i := 0; quiet < 3; i++ {
		if quiet++; n.Turn() {
			quiet = 0
		}
		if i > 100_000 {
			n.T.Fatal("the machines never come to rest")
		}
	}
	if n.View == nil {
		return
	}
	if groups := n.View.TopicByName(core.GroupsTopic); groups != nil {
		for _, p := range groups.Partitions {
			if c := n.Owner(p.ID).Parts(p.ID).Coordinator; c != nil {
				must(n.T, c.Check())
			}
		}
	}
}

// Responses returns the responses sent since the last call, shard by shard.
func (n *Node) Responses() (all []mail.Response) {
	for _, o := range n.Outs {
		all = append(all, o.Responses...)
		o.Responses = nil
	}
	return all
}

// Ask sends a partition or metadata request, calls RunUntilIdle, and returns the responses.
func (n *Node) Ask(r mail.Request) []mail.Response {
	n.Send(&r)
	n.RunUntilIdle()
	return n.Responses()
}

// One is Ask for a request with exactly one response.
func (n *Node) One(r mail.Request) mail.Response {
	n.T.Helper()
	responses := n.Ask(r)
	if len(responses) != 1 {
		n.T.Fatalf("%d answers: %+v", len(responses), responses)
	}
	return responses[0]
}

func confirm(body any) {
	switch change := body.(type) {
	case *proto.AlterTopicRequest:
		change.AllowDataLoss = true
	case *proto.AlterQueueRequest:
		change.AllowDataLoss = true
	}
}

// Send hands a request to its shard.
func (n *Node) Send(r *mail.Request) {
	if r.ID == 0 {
		n.requests++
		r.ID = n.requests
	}
	if !n.Unconfirmed {
		confirm(r.Body)
	}
	r.Received = n.Clock.monotonic
	m := n.Metadata()
	if r.Kind != mail.RequestAdmin && r.Partition != 0 {
		m = n.Owner(r.Partition)
	}
	if clustered { // a replica holds requests until a deadline, which must not be in the past
		m.ReadClock()
	}
	m.Receive(r)
}

// Create creates a topic. settings alternates keys and values.
func (n *Node) Create(name string, partitions uint32, settings ...string) *core.Topic {
	n.T.Helper()
	// Config has no jitter, so that tests can wait for an exact backoff. A cluster uses the built-in one instead.
	if clustered && slices.Contains(settings, proto.TopicConfigQueueBackoffMs) &&
		!slices.Contains(settings, proto.TopicConfigQueueBackoffJitterPercent) {
		settings = append(slices.Clip(settings), proto.TopicConfigQueueBackoffJitterPercent, "0")
	}
	body := &proto.CreateTopicRequest{Name: name, Partitions: partitions}
	for i := 0; i < len(settings); i += 2 {
		body.Configs = append(body.Configs,
			proto.TopicConfig{Key: settings[i], Value: settings[i+1]})
	}
	if a := n.Admin(body); a.Err != nil {
		n.T.Fatal(a.Err)
	}
	topic := n.View.TopicByName(name)
	if topic == nil {
		n.T.Fatalf("the view does not show %s", name)
	}
	return topic
}

// sendCommand sends a metadata change to a shard as the metadata shard would, but immediately,
// without waiting for the disks.
func (n *Node) sendCommand(m mail.Message) {
	m.From, m.RequestID, m.Epoch = n.Metadata().Address(), 1, n.View.Epoch()
	n.Owner(m.Partition).Message(&m)
}

// Configure gives a partition another configuration.
func (n *Node) Configure(id core.PartitionID, topic *core.Topic) {
	command := mail.Message{Kind: mail.MessageConfigurePartition, Partition: id, Topic: topic}
	if clustered {
		command.Kind = mail.MessageAssignPartition
		_, command.Number, _ = n.Service().State().Partition(id)
	}
	n.sendCommand(command)
}

// Drop deletes a partition.
func (n *Node) Drop(id core.PartitionID) {
	n.sendCommand(mail.Message{Kind: mail.MessageDeletePartition, Partition: id})
}

func (n *Node) lost(alert, _ string, count uint64) {
	if n.Alerts == nil {
		n.Alerts = map[port.Loss]uint64{}
	}
	n.Alerts[port.Loss(alert)] += count
}

// must fails the test on an error.
func must(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

// WithOwnerEpoch sets a message's owner epoch, and returns the message.
func WithOwnerEpoch(epoch int64, m *mail.Message) *mail.Message {
	m.SetOwnerEpoch(epoch)
	return m
}
