package main

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// jobRun checks work queue semantics on one or more nodes. Two queue groups share a topic with
// short retention, and idle groups expire quickly. The group "busy" works through the faults,
// snoozes and nacks some jobs for an hour, and an operator retries some of them. The group "idle"
// has no worker until the end, so its jobs keep the whole log on disk. The checks for each delivery
// are in jobs_worker.go.
type jobRun struct {
	*cluster
	log        *history
	busy, idle *jobGroup
	onlyFor    []string // by job number: the group that it was replayed for, or ""
	unanswered int      // batches without a response
}

const (
	jobRetention      = time.Second // of messages, and of groups without members
	jobParkedMillis   = 3_600_000
	jobIdleTime       = int64(4 * jobRetention)
	jobSessionMillis  = 300_000
	jobReplayedWithID = "the same ID every time"
)

func (w *world) runJobs() {
	c := w.withRightClocks()
	w.plan.diskFaults = false // a failed read of the only replica would make jobs dead
	j := &jobRun{cluster: c}
	j.createTopic()
	j.busy, j.idle = j.newGroup("busy"), j.newGroup("idle")
	j.busy.startWorker()
	j.idle.startWorker()
	j.idle.stopWorker()
	j.sendInTurn(j.log, j.nextBatch)
	j.every(300e6, j.busy.retrySome)
	w.faultsButClocks(c)
	c.calm = true
	c.await(clusterHealTime, func() string {
		if j.unanswered > 0 {
			return fmt.Sprint("a batch is not acknowledged; last error: ", j.log.lastError)
		}
		return cmp.Or(c.allServe(), c.changed(), j.busy.notStarted())
	})

	// Delays, last errors and retries all survive a kill, and so do both groups' progress.
	j.busy.stopWorker()
	j.killOne()
	j.busy.checkRetrying()
	j.busy.retryAll()
	j.killOne()
	c.until(c.clock.monotonic+jobIdleTime, nil)
	for _, g := range []*jobGroup{j.busy, j.idle} {
		g.startWorker()
		g.finish()
	}
	j.awaitRetention()
	c.shutDown()
}

func (j *jobRun) createTopic() {
	t := j.newTopic()
	t.partitions, t.factor, t.forgets = t.partitions[:1], min(3, len(j.nodes)), true
	j.log = t.partitions[0]
	j.log.inspect = func(proto.Batch) {} // a read fault adds a consumer, which knows no jobs
	t.set("retention.ms", jobRetention.Milliseconds())
	t.set("segment.ms", 1000) // each segment has a snapshot of the groups
	t.set("queue.max.deliveries", "unlimited")
	t.set("queue.ack.timeout.ms", 300)
	t.set("queue.backoff.ms", 50)
	j.create(t, func() {})
	j.await(clusterHealTime, j.changed)
}

// nextBatch makes jobs whose values are their numbers. Some look like replayed dead letters.
func (j *jobRun) nextBatch() *outgoing {
	if j.calm {
		return nil
	}
	j.builder.Reset(proto.CodecNone)
	j.builder.UseAttributes()
	for range 1 + j.random.IntN(4) {
		r := proto.Record{Timestamp: j.clock.Now() / 1e6,
			Value: binary.BigEndian.AppendUint64(nil, uint64(len(j.onlyFor)))}
		group := pick(j.world, "", "", "", j.busy.name, j.idle.name)
		if group != "" {
			r.Headers = []proto.Header{{Key: []byte(proto.HeaderID), Value: []byte(jobReplayedWithID)},
				{Key: []byte(proto.HeaderGroup), Value: []byte(group)}}
		}
		if err := j.builder.Append(&r); err != nil {
			j.fail("build a batch: %v", err)
		}
		j.onlyFor = append(j.onlyFor, group)
	}
	built, _ := j.builder.Build()
	batch := slices.Clone(built)
	j.unanswered++
	return &outgoing{batch, func(r *proto.ProduceResponse) {
		j.unanswered--
		j.counts.acks++
		j.log.end = max(j.log.end, r.BaseOffset+int64(batch.Count()))
	}}
}

func (j *jobRun) killOne() {
	victim := pick(j.world, j.nodes...)
	if list := j.admin.leaders[j.log.topic.name]; len(list) > 0 && list[0].Leader != 0 && j.chance(2) {
		victim = j.nodes[list[0].Leader-1]
	}
	victim.kill()
	j.until(j.clock.monotonic+outageMax, nil)
	j.await(clusterHealTime, j.allServe)
}

// askLeader repeats a request to the partition's leader until done accepts the response.
func (j *jobRun) askLeader(what string, request proto.Message, done func(proto.Message) bool) {
	var asking, over bool
	j.await(clusterHealTime, func() string {
		if over {
			return ""
		}
		if p := j.admin.leaderOf(j.log); p != nil && !asking {
			asking = true
			p.ask(request, func(m proto.Message, e *proto.Error) {
				if asking, over = false, m != nil && done(m); !over {
					j.admin.missed(j.log, what, e)
				}
			})
		}
		return what
	})
}

// awaitRetention shows that it was only the unfinished jobs that kept the log.
func (j *jobRun) awaitRetention() {
	j.askLeader("retention deletes finished jobs", &proto.ListOffsetsRequest{
		Items: []proto.ListOffsetsItem{{TopicID: j.log.topic.id, LeaderEpoch: -1,
			Kind: proto.OffsetKindEarliest}}}, func(m proto.Message) bool {
		item := m.(*proto.ListOffsetsResponse).Items[0]
		return !item.Error.Failed() && (item.Offset > 0 || j.log.end == 0)
	})
}
