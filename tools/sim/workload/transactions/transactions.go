// Package transactions checks transactions in both protocols.
package transactions

import (
	"fmt"
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Run checks transactions on one or more nodes. Each application reads inputs, and
// writes their result to two output partitions in a transaction that also commits the inputs.
// Applications, plain producers and consumers share the output partitions.
type Run struct {
	*client.Cluster
	faults *fault.Injector
	transactionPlan
	inputs        *client.Topic // it may also be the output topic
	outputs       [2]*output
	applications  []*application
	results       []*result                      // by number
	producers     map[core.Producer]*instance    // who was given each producer ID and epoch
	latest        map[core.Producer]*transaction // the last one that each of them began
	abortedEpochs map[core.Producer]bool         // ended by an operator's abort
	issuedAt      map[core.ProducerID]int64      // when a client first got each producer ID
	scratch       []*output                      // topics that an operator deletes
	impatient     bool                           // clients use short timeouts
	queueReader   *queueReader                   // nil if the run has none
	lastError     string                         // for the report of a run that is stuck
	running       int                            // instances that have not stopped
	// lostEntry is set once the only copy of a marker or a coordinator's entry is corrupt. Committed
	// records may then be unreadable, but aborted ones must stay hidden.
	lostEntry    bool
	corruptDir   string // of the corrupt log
	stateDeleted bool   // the corrupt log has lost its state files too
}

// transactionPlan is what a transaction run chooses before the nodes start.
type transactionPlan struct {
	segmentTime      time.Duration
	abortedRangesMax int   // 0 is the broker's default
	epochMax         int16 // likewise
	incident         incident
	lossy            bool // the incident is a forced recovery that loses committed entries
}

// inputsPerPartition is how many inputs each partition of the input topic starts with.
const inputsPerPartition = 160

// New makes a run short and its faults dense.
func New(c *client.Cluster, f *fault.Injector) *Run {
	w, p := c.World, &c.Plan
	c.SmallBatches, p.SkipShutdown = true, !w.Chance(8)
	p.Kafka, p.Reactors, p.Light = true, 1, !w.Chance(12)
	p.Time, p.EndEvery = w.Between(1500e6, 4e9), w.Between(400e6, 1500e6)
	p.DiskLatencyMax, p.JobDelayMax = world.Pick[int64](w, 200e3, 3e6, 3e6, 10e6), min(p.JobDelayMax, 50e6)
	if w.Messages == nil && (!w.Clustered || w.Chance(3)) && !p.Combined {
		w.DisturbMessages()
	}
	t := transactionPlan{segmentTime: world.Pick(w, 200*time.Millisecond, time.Second, time.Hour),
		abortedRangesMax: world.Pick(w, 2, 2, 0), epochMax: world.Pick[int16](w, 0, 0, 0, 2, 5), incident: chooseIncident(f)}
	switch t.incident {
	case corruptEntry:
		p.FlushBytes = 256 // so that small frames soon reach their segments
	case wipedReplica:
		t.segmentTime, p.Time = 200*time.Millisecond, max(p.Time, 3e9)
	case forcedRecovery:
		t.lossy, p.Time = w.Seed%2 == 0 && !p.Combined, p.Time/4
	case lastingFullDisks:
		p.Time /= 4
	}
	r := &Run{Cluster: c, faults: f, transactionPlan: t,
		producers: map[core.Producer]*instance{}, latest: map[core.Producer]*transaction{},
		abortedEpochs: map[core.Producer]bool{}, issuedAt: map[core.ProducerID]int64{}}
	w.OnLog = append(w.OnLog, r.watchLog)
	w.OnStart = append(w.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		n.Config.Storage.SegmentTime, n.Config.Storage.CompactionInterval = t.segmentTime, 4*world.RetentionInterval
		n.Config.Kafka.InitialRebalanceDelay = 0
	})
	w.OnShard = append(w.OnShard, func(o *port.Options) {
		o.AbortedRangesMax, o.TransactionEpochMax = t.abortedRangesMax, t.epochMax
		o.Rules.GroupsPartitions = 2 // idle partitions would only make a run slower
	})
	r.planFaults()
	return r
}

func (r *Run) Start() {
	faultyMessages := r.Messages.Suspend()
	r.createTopics()
	r.createCoordinators()
	r.writeInputs()
	if r.Failed != nil {
		return
	}
	faultyMessages()
	for i := range 1 + r.Random.IntN(3) {
		r.newApplication(clientKind((r.Seed + 3*uint64(i)) % uint64(clientKinds))).start()
	}
	if !r.lossy { // their checks allow no loss
		r.addBystanders()
	}
	r.faults.During(r.beginTransactionFaults)
}

// createTopics creates the output topic with random settings. If it keeps all records, it may hold
// the inputs too, so that one partition has a transaction's records and its offset or jobs.
func (r *Run) createTopics() {
	t := r.newPairOfPartitions()
	kinds := 6
	if r.incident == wipedReplica {
		kinds = 3
	}
	switch r.Random.IntN(kinds) {
	case 0:
		t.Expires = true
		t.Set("retention.ms", r.Between(1000, 2000))
	case 1, 2:
		t.Compacted = true
		t.Set("cleanup.policy", "compact")
	case 3, 4:
		r.inputs = t
	}
	r.Create(t, func() {})
	if r.inputs == nil {
		r.inputs = r.newPairOfPartitions()
		r.Create(r.inputs, func() {})
		for _, h := range r.inputs.Partitions {
			h.Inspect = func(proto.Batch) {} // for the readers that faults add
		}
	}
	for i, h := range t.Partitions {
		o := &output{History: h, run: r, visible: map[int64]*resultBatch{},
			hidden: map[int64]bool{}, stored: map[int64]*resultBatch{}}
		r.outputs[i], h.Sees = o, func(position int64, b proto.Batch) { o.sawCommitted(position, b) }
		if t.Tiered {
			h.Skippable = math.MaxInt64 // sawCommitted checks the gaps
		}
	}
	r.createScratchTopics()
	r.Await(world.HealTime, r.Changed)
}

func (r *Run) newPairOfPartitions() *client.Topic {
	t := r.NewTopic()
	t.Factor = min(max(t.Factor, 2), len(r.Nodes))
	t.Resize(2)
	t.Set("queue.max.deliveries", "unlimited")
	t.Set("queue.ack.timeout.ms", world.Pick(r.World, 100, 300))
	t.Set("queue.backoff.ms", 10)
	return t
}

// createCoordinators has the brokers create their internal topics, as a client's first
// FindCoordinator does.
func (r *Run) createCoordinators() {
	conns := client.KafkaConns{}
	r.Await(world.HealTime, func() string {
		for kind, name := range []string{core.GroupsTopic, core.TransactionsTopic} {
			if view := r.NewestView(); view != nil && view.TopicByName(name) != nil {
				continue
			}
			if conn := conns.To(r.Admin.ConnTo(r.Nodes[0])); conn != nil && len(conn.Pending) == 0 {
				conn.Request(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: int8(kind),
					CoordinatorKey: "any"}, client.RequestTime, func(kmsg.Response) {})
			}
			return name + " is not created"
		}
		return ""
	})
}

// writeInputs fills the input topic, and then may lower the topics' durability. Transactions must be
// as safe there as anywhere else.
func (r *Run) writeInputs() {
	k := r.newCaller()
	r.Builder.Reset(proto.CodecNone)
	for range inputsPerPartition {
		r.AppendRecord(&proto.Record{Timestamp: r.Clock.Now() / 1e6, Key: []byte(inputKey)})
	}
	batch := r.BuildBatch()
	for _, h := range r.inputs.Partitions {
		r.Changes++
		k.callNative(client.NativePartition(h), &proto.ProduceRequest{TopicID: h.Topic.ID,
			Partition: h.Number, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: batch},
			func(proto.Message, *proto.Error) { r.Changes-- })
	}
	r.Await(world.HealTime, r.Changed)
	for _, t := range r.Topics {
		if !r.Chance(3) || t.Tiered {
			continue
		}
		r.Count(eventWeakTopic)
		t.Level = world.Pick(r.World, proto.DurabilityBatch, proto.DurabilityNone)
		r.Configure(t, "durability", t.Level, func() {})
	}
	r.Await(world.HealTime, r.Changed)
}

// addBystanders adds the clients that use the output partitions without transactions.
func (r *Run) addBystanders() {
	for _, o := range r.outputs {
		if r.Chance(2) {
			r.NewProducer(o.History)
		}
		o.run.NewConsumer(o.History).Follow()
		if r.Chance(3) {
			o.newKafkaReader(r.Chance(2)).follow()
		}
	}
	if o := r.outputs[0]; r.Chance(4) && !(r.lossy && o.Topic.Expires) { // it must start at offset 0
		r.queueReader = r.newQueueReader("reader", o.History)
	}
	if o := world.Pick(r.World, r.outputs[:]...); o.Topic.Expires {
		trim := func() { r.TrimTo(o.History, r.Between(0, o.storedEnd+1)) }
		r.faults.During(func() { r.Repeat(300e6, 2e9, trim) })
	}
}

// notef adds a formatted line to the trace.
func (r *Run) notef(format string, args ...any) { r.Note(fmt.Sprintf(format, args...)) }
