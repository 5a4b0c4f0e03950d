package jobs

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Triage checks that dead jobs, a change of filter and suspected poison jobs neither lose nor hold back other
// jobs. Each has its own queue.
type Triage struct {
	*client.Cluster
	dead     deadJobs
	filtered filterChange
	suspects suspects
}

// TriageEvents are what the workload's runs must have covered.
var TriageEvents = world.NewCounterGroup("triage")

var (
	eventArchived = TriageEvents.Add("jobs requeued from the archive")
	eventKept     = TriageEvents.Add("filter changes with more jobs than the window")
	eventSkipped  = TriageEvents.Add("lookups of skipped messages that the new filter matches")
)

func NewTriage(c *client.Cluster, _ *fault.Injector) *Triage {
	c.Plan.Time = 8e9
	return &Triage{Cluster: c}
}

func (t *Triage) Start() {
	t.dead.start(t.Cluster)
	t.filtered.start(t.Cluster)
	t.suspects.start(t.Cluster)
}

func (t *Triage) Recover() {
	t.Calm = true
	t.dead.send()
	t.filtered.send()
}

func (t *Triage) Check() {
	for _, check := range []func(){t.dead.check, t.filtered.check, t.suspects.check} {
		if t.Failed == nil {
			check()
		}
	}
}

// triageQueue is a topic with a producer and a group.
type triageQueue struct {
	*group
	jobs   []*triageJob // by number
	sent   int          // jobs that are in a batch
	stored int          // jobs whose batch was acknowledged
	work   []triageOutcome
}

type triageJob struct {
	key        string
	offset     int64 // of the original message
	deliveries int

	dead, requeueSent, ackSent bool
}

// triageOutcome is an outcome that the worker has yet to send.
type triageOutcome struct {
	proto.SettledRange
	job *triageJob
}

// create creates the topic. The settings are pairs of key and value.
func (q *triageQueue) create(c *client.Cluster, name string, onJob func(*triageJob, proto.SettledRange), settings ...string) {
	t := c.NewReplicatedTopic()
	t.Resize(1)
	t.Expires = true
	t.Set("queue.max.deliveries", "unlimited")
	t.Set("queue.backoff.ms", 50)
	t.Set("segment.ms", 1000) // each segment has a snapshot of the group
	for i := 0; i < len(settings); i += 2 {
		t.Set(settings[i], settings[i+1])
	}
	t.Partitions[0].Inspect = func(proto.Batch) {} // a read fault adds a consumer, which knows no jobs
	c.CreateAll(t)
	q.group = newGroup(t.Partitions[0], name, func(number int, offset int64, attempt uint32) {
		c.Note(name+" leased", offset, int64(attempt))
		q.jobs[number].deliveries++
		onJob(q.jobs[number], proto.SettledRange{BaseOffset: offset, NextOffset: offset + 1, Attempt: attempt})
	}, q.settle)
	c.SendInTurn(q.log, q.nextBatch)
}

// add queues a job for each key.
func (q *triageQueue) add(keys ...string) []*triageJob {
	for _, key := range keys {
		q.jobs = append(q.jobs, &triageJob{key: key, offset: -1})
	}
	return q.jobs[len(q.jobs)-len(keys):]
}

// send is like add, but waits until all jobs are stored.
func (q *triageQueue) send(keys ...string) []*triageJob {
	added := q.add(keys...)
	q.awaitAll("is not stored", q.jobs, func(job *triageJob) bool { return job.offset >= 0 })
	return added
}

// produce adds jobs with the given keys until the run is calm.
func (q *triageQueue) produce(keys ...string) {
	q.Every(100e6, func() bool {
		if !q.Calm && q.stored == len(q.jobs) {
			q.add(world.Pick(q.World, keys...), world.Pick(q.World, keys...))
		}
		return !q.Calm
	})
}

func (q *triageQueue) nextBatch() *client.Outgoing {
	jobs := q.jobs[q.sent:]
	if len(jobs) == 0 {
		return nil
	}
	q.Builder.Reset(proto.CodecNone)
	for ; q.sent < len(q.jobs); q.sent++ {
		q.AppendRecord(&proto.Record{Timestamp: q.Clock.Now() / 1e6, Key: []byte(q.jobs[q.sent].key),
			Value: binary.BigEndian.AppendUint64(nil, uint64(q.sent))})
	}
	return &client.Outgoing{Batch: q.BuildBatch(), Acked: func(r *proto.ProduceResponse) {
		for i, job := range jobs {
			job.offset = r.BaseOffset + int64(i)
		}
		q.Count(client.CountAcks)
		q.stored += len(jobs)
		q.log.End = max(q.log.End, r.BaseOffset+int64(len(jobs)))
	}}
}

func (q *triageQueue) settle() {
	for ; len(q.work) > 0; q.work = q.work[1:] {
		p, o := q.LeaderOf(q.log), q.work[0]
		if p == nil {
			return
		}
		o.job.ackSent = o.job.ackSent || o.Outcome == proto.SettlementAck
		p.Request(q.request(q.member.Join.MemberID, o.SettledRange), func(m proto.Message, _ *proto.Error) {
			if m == nil {
				q.Refresh(q.log.Topic.Name)
			} else if client.FirstItemError(m) == nil && o.Outcome == proto.SettlementReject {
				o.job.dead = true
			}
		})
	}
}

// awaitAll waits until a condition holds for each of the jobs.
func (q *triageQueue) awaitAll(otherwise string, jobs []*triageJob, holds func(*triageJob) bool) {
	q.Await(world.HealTime, func() string {
		for _, job := range jobs {
			if !holds(job) {
				return fmt.Sprintf("job %+v of group %s %s; last error: %v", *job, q.name, otherwise, q.log.LastError)
			}
		}
		return ""
	})
}

func acked(job *triageJob) bool { return job.ackSent }
