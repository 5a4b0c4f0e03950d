package main

// The broker stores an attempt before it delivers the job, even if the worker only prefetches it. If the recovery
// interrupts that lease, the job waits for its worker and its backoff, and is listed as retrying meanwhile. It then
// runs without an operator's help, so the model counts it as ready.

// lostLeaseReason is the last error of such a job.
const lostLeaseReason = "the lease expired or the worker disconnected"

// checkLostLease checks that an interrupted lease has used only one attempt. In a cluster, an earlier failover
// may have used another.
func (a *application) checkLostLease(g *group, j *job, attempt int) {
	if most := j.attempt + 2; j.certain() && !a.has("cluster") && attempt > most {
		fail("wrong retry", "%s runs attempt %d after a lost lease, want at most %d", g.jobName(j.message), attempt, most)
	}
}
