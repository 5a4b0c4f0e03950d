package jobs

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// suspects is a queue whose only worker crashes twice with slow jobs. Leases last for an hour, so no timeout
// ends a wait. It starts after the faults, which would add crashes of their own.
type suspects struct {
	triageQueue
	running []triageOutcome // slow jobs
}

func (q *suspects) start(c *client.Cluster) {
	q.create(c, "suspects", func(job *triageJob, r proto.SettledRange) {
		if job.key == "slow" {
			q.running = append(q.running, triageOutcome{r, job})
		} else {
			q.work = append(q.work, triageOutcome{r, job})
		}
	}, "retention.ms", "unlimited", "queue.ack.timeout.ms", "1h", "queue.window.max", "4")
}

func (q *suspects) check() {
	slow := q.send("slow", "slow", "slow", "slow")
	for crashes := range 2 {
		q.startWorker()
		q.awaitAll("is not delivered", slow, func(job *triageJob) bool { return job.deliveries > crashes })
		q.stopWorker()
		q.Sleep(1e9)
	}
	q.KillOne(q.victim())
	q.describe("the suspects are counted", 0, func(p *proto.QueuePartition) bool { return p.Suspects == uint64(len(slow)) })
	q.running = nil
	q.startWorker()
	for range slow {
		q.awaitAll("is starved", slow, func(*triageJob) bool { return len(q.running) > 0 })
		q.awaitAll("is held back by a suspect", q.send("quick", "quick", "quick"), acked)
		if len(q.running) > 1 {
			q.Fail("one worker runs %d suspects at once", len(q.running))
		}
		q.work, q.running = append(q.work, q.running...), nil
	}
	q.awaitAll("is lost", q.jobs, acked)
}
