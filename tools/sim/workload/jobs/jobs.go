// Package jobs checks idle queue groups, retention, replays and snoozes (Run), and dead jobs, filter
// changes and suspected poison jobs (Triage).
package jobs

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Run checks work queue semantics on one or more nodes. Two queue groups share a topic with
// short retention, and idle groups expire quickly. The group "busy" works through the faults,
// snoozes and nacks some jobs for an hour, and an operator retries some of them. The group "idle"
// has no worker until the end, so its jobs keep the whole log on disk. The checks for each delivery
// are in worker.go.
type Run struct {
	*client.Cluster
	log        *client.History
	busy, idle *jobGroup
	onlyFor    []string // by job number: the group that it was replayed for, or ""
	pending    int      // batches without a response
}

const (
	jobRetention      = time.Second // of messages, and of groups without members
	jobParkedMillis   = 3_600_000
	jobIdleTime       = int64(4 * jobRetention)
	jobSessionMillis  = 300_000
	jobWindow         = 8
	jobReplayedWithID = "the same ID every time"
)

// Events are what the workload's runs must have covered.
var Events = world.NewCounterGroup("jobs")

var (
	eventPassed  = Events.Add("runs with more waiting jobs than the window")
	eventCovered = Events.Add("responses that cover the group")
)

func New(c *client.Cluster, _ *fault.Injector) *Run {
	c.Plan.Time = 8e9
	if !c.Plan.Combined {
		c.OnStart = append(c.OnStart, func(n *world.Node, _ *loop.StepOptions) { n.Config.Offsets.Retention = jobRetention })
	}
	return &Run{Cluster: c}
}

func (j *Run) Start() {
	j.createTopic()
	j.busy, j.idle = j.newGroup("busy"), j.newGroup("idle")
	j.busy.startWorker()
	j.idle.startWorker()
	j.idle.stopWorker()
	j.SendInTurn(j.log, j.nextBatch)
	j.Every(300e6, j.busy.retrySome)
	j.Every(200e6, j.busy.survey)
}

// Recover shows that the parked jobs block no others, even if they would fill the window.
func (j *Run) Recover() {
	j.Calm = true
	j.Await(world.HealTime, func() string {
		if j.pending > 0 {
			return fmt.Sprint("a batch is not acknowledged; last error: ", j.log.LastError)
		}
		return cmp.Or(j.Changed(), j.busy.notStarted())
	})
	waiting := slices.DeleteFunc(slices.Clone(j.busy.parked), func(job *jobState) bool { return job.retrySent })
	if len(waiting) > jobWindow {
		j.Count(eventPassed)
	}
}

// Check shows that delays, last errors and retries all survive a kill, and so does both groups' progress.
func (j *Run) Check() {
	j.busy.stopWorker()
	j.busy.work = nil
	j.KillOne(j.busy.victim())
	j.busy.checkRetrying()
	j.busy.retryAll()
	j.KillOne(j.busy.victim())
	j.Sleep(jobIdleTime)
	for _, g := range []*jobGroup{j.busy, j.idle} {
		g.startWorker()
		g.finish()
	}
	j.awaitRetention()
}

func (j *Run) createTopic() {
	t := j.NewReplicatedTopic()
	t.Resize(1)
	t.Expires = true
	j.log = t.Partitions[0]
	j.log.Inspect = func(proto.Batch) {} // a read fault adds a consumer, which knows no jobs
	t.Set("retention.ms", jobRetention.Milliseconds())
	t.Set("segment.ms", 1000) // each segment has a snapshot of the groups
	t.Set("queue.max.deliveries", "unlimited")
	t.Set("queue.ack.timeout.ms", 300)
	t.Set("queue.backoff.ms", 50)
	t.Set("queue.window.max", jobWindow)
	j.CreateAll(t)
}

// nextBatch makes jobs whose values are their numbers. Some look like replayed dead letters.
func (j *Run) nextBatch() *client.Outgoing {
	if j.Calm {
		return nil
	}
	j.Builder.Reset(proto.CodecNone)
	j.Builder.UseAttributes()
	for range 1 + j.Random.IntN(4) {
		r := proto.Record{Timestamp: j.Clock.Now() / 1e6,
			Value: binary.BigEndian.AppendUint64(nil, uint64(len(j.onlyFor)))}
		group := world.Pick(j.World, "", "", "", j.busy.name, j.idle.name)
		if group != "" {
			r.Headers = []proto.Header{{Key: []byte(proto.HeaderID), Value: []byte(jobReplayedWithID)},
				{Key: []byte(proto.HeaderGroup), Value: []byte(group)}}
		}
		j.AppendRecord(&r)
		j.onlyFor = append(j.onlyFor, group)
	}
	batch := j.BuildBatch()
	j.pending++
	return &client.Outgoing{Batch: batch, Acked: func(r *proto.ProduceResponse) {
		j.pending--
		j.Count(client.CountAcks)
		j.log.End = max(j.log.End, r.BaseOffset+int64(batch.Count()))
	}}
}

// awaitRetention shows that it was only the unfinished jobs that kept the log.
func (j *Run) awaitRetention() {
	j.busy.awaitLeader("retention deletes finished jobs", &proto.ListOffsetsRequest{
		Items: []proto.ListOffsetsItem{{TopicID: j.log.Topic.ID, LeaderEpoch: -1,
			Kind: proto.OffsetKindEarliest}}}, func(m proto.Message) bool {
		item := m.(*proto.ListOffsetsResponse).Items[0]
		return !item.Error.Failed() && (item.Offset > 0 || j.log.End == 0)
	})
}
