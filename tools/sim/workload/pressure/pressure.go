// Package pressure has the clients that every run with memory pressure gets: producers that retry late, large
// requests, and groups that must keep working on full nodes.
package pressure

import (
	"cmp"
	"math"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

var (
	EventLateDuplicate = client.MemoryEvents.Add("late retries stored twice")
	eventRetryDropped  = client.MemoryEvents.Add("retries dropped")
	EventLargeRejected = client.MemoryEvents.Add("rejected large requests")
	eventLargeServed   = client.MemoryEvents.Add("served large requests")
	EventFullKill      = client.MemoryEvents.Add("kills while all nodes were full")
)

// Run is the first workload of its run.
type Run struct {
	*client.Cluster
	faults  *fault.Injector
	log     *client.History
	retried []*retriedBatch
}

func New(c *client.Cluster, f *fault.Injector) *Run {
	c.OwnTiering, c.SmallBatches, c.Plan.NoWorkers = true, true, false
	return &Run{Cluster: c, faults: f}
}

func (r *Run) Start() {
	t := r.NewReplicatedTopic()
	t.Resize(1)
	t.Set("message.timestamp.type", "append") // a retry must stay valid when the clock jumps
	r.log = t.Partitions[0]
	r.log.Inspect = func(proto.Batch) {} // for the readers that faults add
	r.Create(t, func() {
		r.produceAndRetry()
		r.sendLargeRequests()
	})
}

// Recover does all the checks, because the other workloads' incidents may lose data later.
func (r *Run) Recover() {
	if r.Await(world.HealTime, r.Changed); r.Chance(2) {
		r.workOnFullNodes()
	}
	r.Calm = true
	r.auditRetries()
	r.StopClients()
}

func (r *Run) Check() {}

// workOnFullNodes starts a consumer group or a queue group. It must then finish new messages, including their dead
// letters, although all nodes are full and one is killed.
func (r *Run) workOnFullNodes() {
	t := r.NewReplicatedTopic()
	if t.Resize(1); r.Chance(3) {
		r.CreateAll(t)
		r.NewStreamGroup(t)
	} else {
		deadLetters := r.NewReplicatedTopic()
		deadLetters.Resize(1)
		t.SetQueue(deadLetters, 300)
		r.CreateAll(deadLetters, t)
		r.NewQueueGroup(t, deadLetters)
	}
	h := t.Partitions[0]
	r.Paces = []int64{20e6}
	r.NewProducer(h).Idempotent = false // it needs no state
	r.AwaitWrites(world.HealTime, 1)
	r.Await(world.HealTime, func() string { return cmp.Or(r.Consumed(), r.Settled()) })
	r.faults.WithFullMemory(func() {
		r.WriteAfter = math.MaxInt64
		r.Sleep(r.Between(0, 500e6))
		r.Count(EventFullKill)
		world.Pick(r.World, r.Nodes...).Kill()
		r.Await(world.HealTime, r.AllServe)
		r.AwaitWrites(world.HealTime, 1)
		r.Calm = true
		r.Await(world.HealTime, func() string { return cmp.Or(r.Written(), r.Consumed()) })
	})
	for _, g := range r.Queues {
		r.ReadAll([]*client.Consumer{g.DeadLetterConsumer()})
		g.AuditJobs()
	}
}
