package jobs

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// filterChange is a queue whose filter changes from the key "old" to the key "new" during the faults. It has
// no worker until the end.
type filterChange struct {
	triageQueue
	before  []*triageJob // stored before the change was requested
	changed bool
}

func (q *filterChange) start(c *client.Cluster) {
	q.create(c, "filtered", func(job *triageJob, r proto.SettledRange) { q.work = append(q.work, triageOutcome{r, job}) },
		"retention.ms", "unlimited", "queue.ack.timeout.ms", "300", "queue.window.max", fmt.Sprint(jobWindow))
	q.setFilter("key=old")
	q.Await(world.HealTime, q.Changed)
	q.startWorker()
	q.stopWorker()
	q.send("new", "old")
	q.produce("old", "old", "new", "other")
	q.Every(200e6, func() bool {
		if q.Chance(20) {
			q.change()
		}
		return !q.changed
	})
}

func (q *filterChange) change() {
	if !q.changed {
		q.changed, q.before = true, q.jobs[:q.stored]
		q.setFilter("key=new")
	}
}

func (q *filterChange) setFilter(filter string) {
	q.Admin.Retry(&proto.AlterQueueRequest{Group: q.name, Set: []proto.TopicConfig{{Key: "filter", Value: filter}}, AllowDataLoss: true},
		func(m proto.Message, _ *proto.Error) bool { return m != nil })
}

func (q *filterChange) check() {
	q.change()
	q.Await(world.HealTime, q.Changed)
	q.KillOne(q.victim())
	q.startWorker()
	kept := slices.DeleteFunc(slices.Clone(q.before), func(job *triageJob) bool { return job.key != "old" })
	if q.awaitAll("was dropped by the new filter", kept, acked); len(kept) > jobWindow {
		q.Count(eventKept)
	}
	after := q.send("old", "new")
	q.awaitAll("does not run", after[1:], acked)
	q.describe("the group finishes its jobs", 0, func(p *proto.QueuePartition) bool { return p.LowOffset >= q.log.End })
	for i, job := range q.jobs {
		if job.deliveries > 0 && (job.key == "other" || job == after[0]) {
			q.Fail("message %d with the key %s has run, although no filter selects it", job.offset, job.key)
		}
		if i < 3*jobWindow {
			q.lookUp(job)
		}
	}
}

func (q *filterChange) lookUp(job *triageJob) {
	q.awaitLeader("a lookup ends", &proto.FindJobRequest{Group: q.name, TopicID: q.log.Topic.ID, Offset: job.offset},
		func(m proto.Message) bool {
			if state := m.(*proto.FindJobResponse).Job.State; (state == proto.JobStateDone) != job.ackSent {
				q.Fail("a lookup reports job %+v as %v", *job, state)
			} else if job.key == "new" && !job.ackSent {
				q.Count(eventSkipped)
			}
			return true
		})
}
