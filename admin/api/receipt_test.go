package api

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Two APIs share nothing but their broker, like those of two nodes.
func TestAReceiptWorksOnAnyNode(t *testing.T) {
	u := newUser(t)
	other := newUserWith(t, u.brokers)
	u.expect(`POST /queues {"name":"t","group":"g","settings":{"queue.backoff.ms":"1h"}}`, "201")
	u.produce("t", "acked", "nacked", "rejected", "released", "extended")
	jobs := u.lease("g", "t", 4)
	other.expect(settling("other", jobs[0], "ack"), `409 .*another group`)
	mangled := jobs[0]
	mangled.Receipt = mangled.Receipt[:len(mangled.Receipt)-4]
	other.expect(settling("g", mangled, "ack"), `409 .*receipt is invalid`)

	short := decode[List[Job]](u, `POST /groups/g/lease {"topic":"t","lease_seconds":3}`).Items[0]
	other.expect(fmt.Sprintf(`POST /groups/g/settle {"jobs":[{"receipt":%q,"outcome":"extend","seconds":600}]}`,
		short.Receipt), "204")
	for i, outcome := range []string{"ack", "nack", "reject", "release"} {
		other.expect(settling("g", jobs[i], outcome), "204")
	}
	other.expect(settling("g", jobs[0], "ack"), `409 .*LEASE_LOST`)
	other.expect(settling("g", jobs[1], "extend"), `409 .*LEASE_LOST`)
	const job = "GET /groups/g/jobs/t/0/"
	u.expect(job+"0", `200 .*"state":"done"`)
	u.expect(job+"1", `200 .*"state":"retrying".*"attempts":1,"until":.*"error":"nacked"`)
	u.await(job+"2", `200 .*"error":"rejected","dead_letter":{"topic":"t.dead"`, `200 "state":"dead"`)
	u.expect(job+"3", `200 .*"state":"ready"`)
	u.expect(job+"5", `404 .*no message at offset 5`)

	// This lease ends after the first lease of the extended job would have.
	u.expect(`POST /groups/g/lease {"topic":"t","lease_seconds":3}`, `200 .*"value":"released"`)
	u.await(job+"3", `200 "state":"ready"|"state":"retrying"`, `200 "state":"in_flight"`)
	u.expect(job+"4", `200 .*"state":"in_flight".*"attempts":1,"worker":`)
	u.expect(settling("g", short, "ack"), "204")

	u.expect(`POST /topics/t/messages {"messages":[{"id":"cart/7","delay_seconds":3600}]}`, "20")
	u.expect("GET /groups/g/jobs/t/id/cart%2F7", `200 {"group":"g","state":"scheduled","attempts":0,"until"`)
	u.expect("GET /groups/g/jobs/t/id/cart", `404 .*dedup.window.ms`)
}

func TestALeaseKeepsItsDeadlineWhenTheLeaderMoves(t *testing.T) {
	t.Parallel()
	c := processtest.StartCluster(t, 3)
	u, other := userOf(t, c.Nodes[0]), userOf(t, c.Nodes[1])
	u.expect(`POST /queues {"name":"t","group":"g","partitions":1,"replicas":3}`, "201")
	c.Ctl.Run("cluster health --exit-when-healthy")
	u.produce("t", "a")
	job := u.lease("g", "t", 1)[0]
	for _, node := range []string{"1", "2"} { // at least one of them is a move
		u.expect(`POST /topics/t/partitions/0/transfer-leader {"execute":true,"to":`+node+`}`, "20")
		u.await("GET /cluster/partitions?topic=t", `200 "leader":`+node+`,`, `200 "leader":\d`)
		other.await("GET /groups/g/jobs/t/0/0", `200 "state":"in_flight"`, `200 "state":"(ready|retrying)"`)
	}
	status := decode[operate.JobStatus](other, "GET /groups/g/jobs/t/0/0")
	if status.Attempts != 1 || time.Until(*status.Until) < 5*time.Minute {
		t.Errorf("got %+v, want the first attempt with most of its 10 minutes left", status)
	}
	other.expect(settling("g", job, "ack"), "204")
}

func TestAReleasedReceiptDoesNotEndTheNextLease(t *testing.T) {
	u := newUser(t)
	other := newUserWith(t, u.brokers)
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.produce("t", "a")
	job := u.lease("g", "t", 1)[0]
	for _, releaser := range []*user{u, other} {
		stale := job
		releaser.expect(settling("g", stale, "release"), "204")
		job = u.lease("g", "t", 1)[0]
		for _, outcome := range []string{"extend", "release", "ack", "nack", "reject"} {
			other.expect(settling("g", stale, outcome), `409 .*LEASE_LOST`)
			u.expect(settling("g", stale, outcome), `409 .*LEASE_LOST`)
		}
	}
	other.expect(settling("g", job, "ack"), "204")
}

func TestALeaseOutlastsTheNodeThatIssuedIt(t *testing.T) {
	t.Parallel()
	node := processtest.Start(t)
	u := userOf(t, node)
	u.expect(`POST /queues {"name":"t","group":"g","partitions":1}`, "201")
	u.produce("t", "a")
	job := u.lease("g", "t", 1)[0]
	for _, stop := range []func(){node.Stop, node.Crash} {
		stop()
		node.Start()
		u = userOf(t, node)
		u.expect("GET /groups/g/jobs/t/0/0", `200 .*"state":"in_flight".*"attempts":1,"worker":`)
		u.expect(settling("g", job, "extend"), "204")
	}
	u.expect(settling("g", job, "ack"), "204")
	u.expect("GET /groups/g/jobs/t/0/0", `200 .*"state":"done"`)
}

func TestAnIdempotentAckSucceedsOnlyIfTheJobIsDone(t *testing.T) {
	u := newUser(t)
	other := newUserWith(t, u.brokers)
	u.expect(`POST /queues {"name":"t","group":"g","partitions":1}`, "201")
	u.produce("t", "acked", "rejected", "released")
	jobs := u.lease("g", "t", 3)
	idempotent := func(job Job, outcome string) string {
		return fmt.Sprintf(`POST /groups/g/settle {"idempotent":true,"jobs":[{"receipt":%q,"outcome":%q}]}`,
			job.Receipt, outcome)
	}
	for i, outcome := range []string{"ack", "reject", "release"} {
		u.expect(idempotent(jobs[i], outcome), "204")
	}
	u.lease("g", "t", 1)
	for _, node := range []*user{u, other} {
		node.expect(idempotent(jobs[0], "ack"), "204")
		node.expect(settling("g", jobs[0], "ack"), `409 .*already settled.*idempotent.*LEASE_LOST`)
		node.expect(idempotent(jobs[0], "nack"), `409 .*LEASE_LOST`)
		node.expect(idempotent(jobs[1], "ack"), `409 .*LEASE_LOST`)
		node.expect(idempotent(jobs[2], "ack"), `409 .*LEASE_LOST`)
	}
}
