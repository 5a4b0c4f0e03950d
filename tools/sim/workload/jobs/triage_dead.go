package jobs

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// deadJobs is a queue with a short retention and no dead-letter topic. Its worker rejects the bad jobs until
// an operator has requeued them.
type deadJobs struct{ triageQueue }

func (q *deadJobs) start(c *client.Cluster) {
	q.create(c, "dead", q.delivered, "retention.ms", "1s", "queue.ack.timeout.ms", "300")
	q.startWorker()
	q.add("bad", "good")
	q.produce("good", "bad")
	q.Every(200e6, q.requeueOne)
}

func (q *deadJobs) delivered(job *triageJob, r proto.SettledRange) {
	moved := job.offset >= 0 && r.BaseOffset != job.offset
	switch {
	case (job.dead || moved) && !job.requeueSent:
		q.Fail("job %d runs again at offset %d, although nobody has requeued it", job.offset, r.BaseOffset)
	case moved:
		q.Count(eventArchived)
	case job.key == "bad" && !job.requeueSent:
		r.Outcome, r.Reason = proto.SettlementReject, "bad"
	}
	q.work = append(q.work, triageOutcome{r, job})
}

func (q *deadJobs) requeueOne() bool {
	job := world.Pick(q.World, q.jobs[1:]...)
	if p := q.Admin.LeaderOf(q.log); p != nil && job.dead && job.offset >= 0 && !q.Healed {
		job.requeueSent = true
		p.Request(q.request("", proto.SettledRange{BaseOffset: job.offset, NextOffset: job.offset + 1,
			Outcome: proto.SettlementRequeue}), func(proto.Message, *proto.Error) {})
	}
	return !q.Healed
}

func (q *deadJobs) check() {
	q.awaitLeader("retention passes the dead jobs", &proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{
		{TopicID: q.log.Topic.ID, LeaderEpoch: -1, Kind: proto.OffsetKindEarliest}}}, func(m proto.Message) bool {
		return client.FirstItemError(m) == nil && m.(*proto.ListOffsetsResponse).Items[0].Offset >= q.log.End
	})
	q.KillOne(q.victim())
	q.describe("exactly the dead jobs are listed and counted", 0, q.listsAll)
	for _, job := range q.jobs {
		job.requeueSent = job.key == "bad"
	}
	q.awaitLeader("the operator requeues all jobs", q.request("", proto.SettledRange{NextOffset: math.MaxInt64,
		Outcome: proto.SettlementRequeue}), func(m proto.Message) bool { return client.FirstItemError(m) == nil })
	q.awaitAll("is lost", q.jobs, acked)
	q.describe("no dead job is left", 0, func(p *proto.QueuePartition) bool { return p.Dead == 0 })
}

func (q *deadJobs) listsAll(p *proto.QueuePartition) bool {
	var count uint64
	for _, job := range q.jobs {
		listed := slices.ContainsFunc(p.DeadPlaces, func(r proto.QueuePlace) bool {
			return r.BaseOffset <= job.offset && job.offset < r.NextOffset && r.Reason == "bad"
		})
		if !job.requeueSent && listed != (job.key == "bad") {
			return false
		} else if listed {
			count++
		}
	}
	return count == p.Dead
}
