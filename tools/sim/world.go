package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// world is one run.
type world struct {
	seed   uint64
	random *rand.Rand
	plan   plan
	clock  *clock
	agenda *agenda // a clone shares these with its original
	trace  *trace
	only   []string // fault kinds allowed in a cluster; nil allows all

	attributes bool // the run tests deduplication and expiry
	requestRun bool // the run tests request/reply

	nodes        []*node
	peers        []*peer
	topics       []*topic
	producers    []*producer
	consumers    []*consumer
	admin        *admin
	ledger       *ledger
	faults       *faults
	groups       *groups          // nil: the seed has none
	queues       *queues          // nil if the seed has none
	messages     *messages        // nil if messages between shards are reliable
	cluster      *cluster         // nil: there is one node
	transactions *transactionPlan // nil unless the run tests transactions
	tiering      *tieringRun      // nil unless the run tests tiered storage
	load         *loadRun         // nil in a run with faults

	builder  proto.BatchBuilder
	attempts int64
	wires    int64
	ids      map[int64]bool // producer ids given out
	counts   counts
	errors   [128]int // by code
	kafkaRun bool     // a cluster also has Kafka clients
	orderRun bool     // the run is an orderRun
	healed   bool
	failed   error
}

// counts holds a run's activity counters.
type counts struct {
	requests, answers, acks, shown, trims, ends, truncations, turns int
	joins, beats, takes, commits, fenced, seeks                     int // of groups
	kafkaAcks, kafkaCommits, kafkaSetReads                          int
	leased, settled, letters                                        int // records, of queue groups
	transactions                                                    transactionCounts
	tiering                                                         tieringCounts
}

func newWorld(seed uint64, o options) *world {
	w := &world{seed: seed, random: rand.New(rand.NewPCG(seed, 0x73696d)), clock: newClock(),
		agenda: &agenda{}, trace: &trace{}, ids: map[int64]bool{}, orderRun: o.ordered, kafkaRun: o.kafka}
	w.trace.loud, w.attributes, w.requestRun = o.loud, o.attributes, o.requests
	w.plan = newPlan(w.random)
	if w.plan.clockWrong {
		w.clock.wrong = clockErrors[w.random.IntN(len(clockErrors))]
	}
	w.ledger = &ledger{world: w}
	w.faults = &faults{world: w}
	w.groups = w.newGroups(seed, o.grouped)
	w.queues = w.newQueues(seed, o.queued)
	if o.scheduled {
		w.plan.scheduleBytes = pick[int64](w, 1<<10, 4<<10, 32<<10)
	}
	w.plan.jobs = o.jobs
	if o.faulty {
		w.messages = newMessages(w, seed)
	}
	w.nodes = []*node{{world: w, id: core.NodeID(1), files: mem.New()}}
	if o.nodes > 1 {
		w.only, w.cluster = o.only, w.newCluster(o.nodes)
	}
	if o.transactions {
		w.transactions = w.planTransactions()
	}
	if o.tiering {
		w.tiering = w.planTiering()
	}
	return w
}

func (w *world) after(wait int64, do func()) { w.agenda.add(w.clock.monotonic+wait, nil, do) }
func (w *world) between(least, most int64) int64 {
	return least + w.random.Int64N(max(1, most-least))
}

func (w *world) note(what string, args ...int64) { w.trace.note(w.clock.monotonic, what, args...) }

// fail ends the run with a failure. Only the first failure is kept.
func (w *world) fail(format string, args ...any) {
	if w.failed == nil {
		w.failed = fmt.Errorf(format, args...)
		w.note("FAILED")
	}
}

// source is a stream of random bytes.
func (w *world) source() io.Reader {
	return &source{rand.New(rand.NewPCG(w.random.Uint64(), 0x69647321))}
}

type source struct{ random *rand.Rand }

func (s *source) Read(p []byte) (int, error) {
	for i := 0; i < len(p); i += 8 {
		var eight [8]byte
		binary.LittleEndian.PutUint64(eight[:], s.random.Uint64())
		copy(p[i:], eight[:])
	}
	return len(p), nil
}

// eventsMax bounds a run, so that a livelock becomes a failure.
const eventsMax = 20_000_000

// until runs events until time at, or until enough returns true.
func (w *world) until(at int64, enough func() bool) bool {
	for w.failed == nil {
		if enough != nil && enough() {
			return true
		}
		if len(w.agenda.heap) == 0 || w.agenda.heap[0].at > at {
			w.clock.monotonic = at
			return false
		}
		if w.counts.turns++; w.counts.turns > eventsMax {
			w.fail("the run goes on and on")
			return false
		}
		e := w.agenda.next()
		w.clock.monotonic = max(w.clock.monotonic, e.at)
		if e.of != nil && e.of.pausedUntil > w.clock.monotonic {
			e.of.at(e.of.pausedUntil+w.between(0, 1e6), e.do) // its threads wake in any order
			continue
		}
		e.do()
	}
	return false
}

// abandonProcesses releases the processes that are still running.
func (w *world) abandonProcesses() {
	for _, n := range w.nodes {
		if n.step != nil {
			n.step.Abandon()
		}
	}
}

// run executes the simulation from start to finish.
func (w *world) run() (failed error) {
	defer w.abandonProcesses()
	if w.cluster != nil {
		w.cluster.run()
		return w.failed
	}
	if w.plan.scheduleBytes != 0 {
		w.runSchedules()
		return w.failed
	}
	if w.requestRun {
		w.runRequests()
		return w.failed
	}
	if w.attributes {
		w.runAttributes()
		return w.failed
	}
	if w.plan.jobs {
		w.runJobs()
		return w.failed
	}
	if w.transactions != nil {
		defer w.replaceEntropy()()
		w.runTransactions()
		return w.failed
	}
	if w.tiering != nil {
		defer w.replaceEntropy()()
		w.tiering.run(w)
		return w.failed
	}
	if w.orderRun {
		w.runOrder()
		return w.failed
	}
	w.nodes[0].start()
	w.admin = w.newAdmin()
	for range w.plan.topics {
		w.admin.create(w.newTopic())
	}
	for range w.plan.producers {
		t := w.topics[w.random.IntN(len(w.topics))]
		w.newProducer(t.logs[w.random.IntN(len(t.logs))])
	}
	for range w.plan.consumers {
		t := w.topics[w.random.IntN(len(w.topics))]
		w.newConsumer(t.logs[w.random.IntN(len(t.logs))])
	}
	w.faults.begin()
	w.groups.begin()
	w.queues.begin()
	w.admin.changeLater()
	w.until(w.clock.monotonic+w.plan.time, nil)
	if w.failed == nil {
		w.finale()
	}
	return w.failed
}

// sawError checks every error that a client receives.
func (w *world) sawError(p *peer, e *proto.Error) {
	w.note("error", int64(e.Code), int64(p.node.id))
	if int(e.Code) < len(w.errors) {
		w.errors[e.Code]++
	}
	switch e.Code {
	case proto.CodeInternal, proto.CodeMalformedRequest, proto.CodeWindowExceeded,
		proto.CodeFrameTooLarge, proto.CodeHandshakeRequired:
		if e.Code == proto.CodeHandshakeRequired && p.wire != nil {
			return // its HELLO was too slow
		}
		w.fail("%s is told %v", p.name, e)
	}
}

// corrupt checks a CORRUPT_RECORD error, which only a run with flipped bits may see.
func (w *world) corrupt(l *plog, e *proto.Error) {
	if !w.plan.flips && !w.plan.diskFaults {
		l.fail("a record is said to be damaged on a disk that damages nothing: %v", e)
	}
}

// tookProducerID checks that a producer ID has not been issued before.
func (w *world) tookProducerID(id int64) {
	if w.ids[id] {
		w.fail("producer id %d was given out twice", id)
	}
	w.ids[id] = true
}

// workerReadBytes divides what a shard reserves for the reads of its workers.
const workerReadBytes = 256 << 10

// stoppedClean checks a stopped node for leaks. Some memory may still be held legitimately: by
// responses that came after the connections closed or were returned to a stopped shard, by reads in
// flight, and by the data read for dead letters and leases that a worker was building.
func (w *world) stoppedClean(n *node) {
	// A leader without a majority stops with the batches that it could not commit.
	mayHoldBatches := w.cluster != nil && !w.cluster.calm
	for i, s := range n.step.Snapshots() {
		under := n.answersUnderWay(i)
		making := (w.queues != nil || w.attributes || w.orderRun || w.requestRun || w.transactions != nil ||
			w.tiering != nil || w.cluster != nil) &&
			((s.MemoryAnswers-under)%workerReadBytes == 0 || n.step.JobsInFlight(i) > 0)
		if s.MemoryPending != 0 && !mayHoldBatches ||
			s.MemoryAnswers != under && s.Store.ReadsInFlight == 0 && !making {
			w.fail("shard %d of %v holds %d bytes of batches and %d of answers after its stop, %d of them are in a ring",
				i, n, s.MemoryPending, s.MemoryAnswers, under)
		}
	}
}
