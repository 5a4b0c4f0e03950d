package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	reactor "github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
)

// transactionRun checks transactions on one or more nodes. Each application reads inputs, and
// writes their result to two output partitions in a transaction that also commits the inputs.
// Applications, plain producers and consumers share the output partitions.
type transactionRun struct {
	*cluster
	transactionPlan
	inputs        *clusterTopic // it may also be the output topic
	outputs       [2]*output
	applications  []*application
	results       []*result                      // by number
	producers     map[core.Producer]*instance    // who was given each producer ID and epoch
	latest        map[core.Producer]*transaction // the last one that each of them began
	abortedEpochs map[core.Producer]bool         // ended by an operator's abort
	issuedAt      map[core.ProducerID]int64      // when a client first got each producer ID
	retiredUntil  int64                          // a coordinator may have retired the IDs issued before this time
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

// planTransactions makes a run short and its faults dense.
func (w *world) planTransactions() *transactionPlan {
	p := &w.plan
	w.kafkaRun, p.reactors, p.light = true, 1, !w.chance(12)
	p.time, p.endEvery = w.between(1500e6, 4e9), w.between(400e6, 1500e6)
	p.diskLatencyMax, p.jobDelayMax = pick[int64](w, 200e3, 3e6, 3e6, 10e6), min(p.jobDelayMax, 50e6)
	if w.cluster == nil || w.chance(3) {
		w.messages = cmp.Or(w.messages, newMessages(w, w.seed))
	}
	t := &transactionPlan{segmentTime: pick(w, 200*time.Millisecond, time.Second, time.Hour),
		abortedRangesMax: pick(w, 2, 2, 0), epochMax: pick[int16](w, 0, 0, 0, 2, 5), incident: w.chooseIncident()}
	switch t.incident {
	case corruptEntry:
		p.flushBytes = 256 // so that small frames soon reach their segments
	case wipedReplica:
		t.segmentTime, p.time = 200*time.Millisecond, max(p.time, 3e9)
	case forcedRecovery:
		t.lossy, p.time = w.seed%2 == 0, p.time/4
	case lastingFullDisks:
		p.time /= 4
	}
	return t
}

// configure adjusts a node's next process. It does nothing in other kinds of run.
func (p *transactionPlan) configure(c *core.Config, o *reactor.StepOptions) {
	if p != nil {
		c.Storage.SegmentTime, c.Storage.CompactionInterval = p.segmentTime, 4*retentionInterval
		c.Kafka.InitialRebalanceDelay = 0
		o.Adjust = func(o *port.Options) {
			o.AbortedRangesMax, o.TransactionEpochMax = p.abortedRangesMax, p.epochMax
			o.Rules.GroupsPartitions = 2 // idle partitions would only make a run slower
		}
	}
}

func (w *world) runTransactions() {
	r := &transactionRun{cluster: w.withRightClocks(), transactionPlan: *w.transactions,
		producers: map[core.Producer]*instance{}, latest: map[core.Producer]*transaction{},
		abortedEpochs: map[core.Producer]bool{}, issuedAt: map[core.ProducerID]int64{}}
	r.batches = map[int64]*sentBatch{}
	r.chooseTransactionFaults()
	faultyMessages := w.messages.suspend()
	r.createTopics()
	r.createCoordinators()
	r.writeInputs()
	if r.failed != nil {
		return
	}
	faultyMessages()
	for i := range 1 + r.random.IntN(3) {
		r.newApplication(clientKind((w.seed + 3*uint64(i)) % uint64(clientKinds))).start()
	}
	if !r.lossy { // their checks allow no loss
		r.addBystanders()
	}
	r.beginTransactionFaults()
	r.until(r.clock.monotonic+r.plan.time, nil)
	r.runLastingIncident()
	r.endFaults()
	r.auditTransactions()
}

// createTopics creates the output topic with random settings. If it keeps all records, it may hold
// the inputs too, so that one partition has a transaction's records and its offset or jobs.
func (r *transactionRun) createTopics() {
	t := r.newPairOfPartitions()
	kinds := 6
	if r.incident == wipedReplica {
		kinds = 3
	}
	switch r.random.IntN(kinds) {
	case 0:
		t.forgets = true
		t.set("retention.ms", r.between(1000, 2000))
	case 1, 2:
		t.compacted = true
		t.set("cleanup.policy", "compact")
	case 3, 4:
		r.inputs = t
	}
	r.create(t, func() {})
	if r.inputs == nil {
		r.inputs = r.newPairOfPartitions()
		r.create(r.inputs, func() {})
	}
	for i, h := range t.partitions {
		r.outputs[i] = &output{history: h, run: r, visible: map[int64]*resultBatch{},
			hidden: map[int64]bool{}, stored: map[int64]*resultBatch{}}
	}
	r.await(clusterHealTime, r.changed)
}

func (r *transactionRun) newPairOfPartitions() *clusterTopic {
	t := r.newTopic()
	t.factor, t.partitions = min(max(t.factor, 2), len(r.nodes)), nil
	for i := range uint32(2) {
		t.partitions = append(t.partitions, &history{cluster: r.cluster, topic: t, number: i,
			at: map[int64]*sentBatch{}})
	}
	t.set("queue.max.deliveries", "unlimited")
	t.set("queue.ack.timeout.ms", pick(r.world, 100, 300))
	t.set("queue.backoff.ms", 10)
	return t
}

// createCoordinators has the brokers create their internal topics, as a client's first
// FindCoordinator does.
func (r *transactionRun) createCoordinators() {
	conns := kafkaConns{}
	r.await(clusterHealTime, func() string {
		for kind, name := range []string{core.GroupsTopic, core.TransactionsTopic} {
			if view := r.newestView(); view != nil && view.TopicByName(name) != nil {
				continue
			}
			if conn := conns.to(r.admin.to(r.nodes[0])); conn != nil && len(conn.pending) == 0 {
				conn.ask(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: int8(kind),
					CoordinatorKey: "any"}, requestTime, func(kmsg.Response) {})
			}
			return name + " is not created"
		}
		return ""
	})
}

// writeInputs fills the input topic, and then may lower the topics' durability. Transactions must be
// as safe there as anywhere else.
func (r *transactionRun) writeInputs() {
	k := r.newCaller()
	r.builder.Reset(proto.CodecNone)
	for range inputsPerPartition {
		r.appendRecord(inputKey, nil)
	}
	batch := r.buildBatch()
	for _, h := range r.inputs.partitions {
		r.changes++
		k.callNative(nativePartition(h), &proto.ProduceRequest{TopicID: h.topic.id,
			Partition: h.number, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: batch},
			func(proto.Message, *proto.Error) { r.changes-- })
	}
	r.await(clusterHealTime, r.changed)
	for _, t := range r.topics {
		if !r.chance(3) {
			continue
		}
		r.count(eventWeakTopic)
		t.level = pick(r.world, proto.DurabilityBatch, proto.DurabilityNone)
		r.admin.insist(&proto.AlterTopicRequest{TopicID: t.id,
			Set: []proto.TopicConfig{{Key: "durability", Value: t.level.String()}}},
			func(m proto.Message, _ *proto.Error) bool { return m != nil })
	}
	r.await(clusterHealTime, r.changed)
}

func (r *transactionRun) appendRecord(key string, value []byte) {
	err := r.builder.Append(&proto.Record{Timestamp: r.clock.Now() / 1e6, Key: []byte(key), Value: value})
	if err != nil {
		r.fail("build a batch: %v", err)
	}
}

func (r *transactionRun) buildBatch() proto.Batch {
	batch, err := r.builder.Build()
	if err != nil {
		r.fail("build a batch: %v", err)
	}
	return slices.Clone(batch)
}

// addBystanders adds the clients that use the output partitions without transactions.
func (r *transactionRun) addBystanders() {
	for _, o := range r.outputs {
		if r.chance(2) {
			r.newWriter(o.history)
		}
		o.newReader().follow()
		if r.chance(3) {
			o.newKafkaReader(r.chance(2)).follow()
		}
	}
	if o := r.outputs[0]; r.chance(4) && !(r.lossy && o.topic.forgets) { // it must start at offset 0
		r.queueReader = r.newQueueReader("reader", o.history)
	}
	if o := pick(r.world, r.outputs[:]...); o.topic.forgets {
		r.faults.later(300e6, 2e9, func() { r.trimTo(o.history, r.between(0, o.storedEnd+1)) })
	}
}

// count counts an event that shows what the run has covered.
func (r *transactionRun) count(e transactionEvent) { r.counts.transactions[e]++ }

// notef adds a formatted line to the trace.
func (r *transactionRun) notef(format string, args ...any) { r.note(fmt.Sprintf(format, args...)) }
