package main

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/cost/work"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const (
	// stepNanos is the simulated time of a step. The CPU is slow, so that a shard's time slices end early.
	stepNanos = 100
	// waitMax is how long a phase may take, in simulated time.
	waitMax = 120e9
	// recordBytes is the size of a record's value.
	recordBytes = 1000
)

// scene is a broker with one shard and one reactor, and the memory plan of a real one.
type scene struct {
	*client.Cluster
	node    *world.Node
	feeder  *actor // creates topics, and produces what consumers read
	usage   *usage // of the current measurement, or nil
	samples []string
}

// usage is the work that the broker did during a measurement.
type usage struct {
	steps, longestTurn int64
	requests           int
	hot, hotInTurn     string // the source positions with the most steps
}

// runScene starts a broker and calls do.
func runScene(limit core.Size, do func(*scene)) error {
	w := world.New(1, 1)
	defer w.ReplaceEntropy()()
	defer w.AbandonProcesses()
	s := &scene{Cluster: client.NewCluster(w), node: w.Nodes[0]}
	w.Healed = true
	w.Plan = world.Plan{Shards: 1, Reactors: 1, DiskLatencyMax: 100e3, JobDelayMax: 50e3, WindowBudget: 1 << 40, Kafka: true}
	w.OnStart = append(w.OnStart, func(n *world.Node, o *loop.StepOptions) {
		c, _ := core.ParseConfig(nil, core.Machine{CPUs: 2, MemoryBytes: core.GiB})
		c.Broker, c.Memory.Limit, c.Storage.MinFree = n.Config.Broker, limit, core.MiB
		c.Storage.JournalFileSize, c.Storage.JournalSize = 4*core.MiB, 16*core.MiB
		c.Network.SlowReaderTimeout = time.Minute
		n.Config, o.Inline, o.NoPoison, o.BurstBytes = c, false, true, 0
	})
	work.Steps, work.Sample = 0, func(position string) {
		w.Clock.Elapsed += work.Stride * stepNanos
		s.samples = append(s.samples, position)
	}
	s.node.Start()
	s.await("the broker to start", func() bool { return s.node.State == world.NodeUp })
	s.feeder = s.newActor("feeder", nil)
	s.run(func(a *actor) { a.connect(false) }, s.feeder)
	if w.Failed == nil {
		do(s)
	}
	return w.Failed
}

// await runs the broker until done returns true. Each event of the simulator is at most one turn.
func (s *scene) await(what string, done func() bool) {
	deadline, steps := s.Clock.Elapsed+waitMax, work.Steps
	turn := len(s.samples)
	s.Until(math.MaxInt64, func() bool {
		if u := s.usage; u == nil {
			s.samples = s.samples[:0]
		} else if work.Steps-steps > u.longestTurn {
			u.longestTurn, u.hotInTurn = work.Steps-steps, mostFrequent(s.samples[turn:])
		}
		if steps, turn = work.Steps, len(s.samples); s.Clock.Elapsed > deadline {
			s.Fail("timed out waiting for %s", what)
		}
		return s.Failed != nil || done()
	})
}

func (s *scene) sleep(nanos int64) {
	over := false
	s.After(nanos, func() { over = true })
	s.await("time to pass", func() bool { return over })
}

// run has all actors run a script at once, and waits for them.
func (s *scene) run(script func(*actor), actors ...*actor) {
	if s.Failed != nil {
		return
	}
	running := len(actors)
	for _, a := range actors {
		a.begin(func() { script(a); running-- })
	}
	s.await(actors[0].name, func() bool { return running == 0 })
}

// measure returns the broker's work during do.
func (s *scene) measure(do func()) usage {
	s.usage, s.samples = &usage{steps: -work.Steps}, s.samples[:0]
	do()
	u := *s.usage
	s.usage, u.steps, u.hot = nil, u.steps+work.Steps, mostFrequent(s.samples)
	return u
}

func mostFrequent(positions []string) string {
	counts := map[string]int{"": 0}
	for _, p := range positions {
		counts[p]++
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(counts)), func(a, b string) int { return cmp.Compare(counts[a], counts[b]) })
}

// topic is what clients know about a topic.
type topic struct {
	name       string
	id         [16]byte
	partitions int
}

func (s *scene) createTopics(prefix string, count, partitions int) (topics []topic) {
	s.run(func(a *actor) {
		for i := range count {
			name := fmt.Sprint(prefix, i)
			r := call[*proto.CreateTopicResponse](a, &proto.CreateTopicRequest{Name: name, Partitions: uint32(partitions), Replicas: 1})
			topics = append(topics, topic{name, r.TopicID, partitions})
		}
	}, s.feeder)
	return topics
}

func (s *scene) batch(records int) proto.Batch { return s.batchOf(records, recordBytes) }

func (s *scene) batchOf(records, valueBytes int) proto.Batch {
	s.Builder.Reset(proto.CodecNone)
	for range records {
		record := proto.Record{Timestamp: s.Clock.Now() / 1e6, Value: make([]byte, valueBytes)}
		core.Assert(s.Builder.Append(&record) == nil, "the records must fit in a batch")
	}
	batch, err := s.Builder.Build()
	core.Assert(err == nil, "the batch must be valid")
	return bytes.Clone(batch)
}
