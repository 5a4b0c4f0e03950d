package api

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestALeaseWithoutAWaitLooksOnlyForReadyJobs(t *testing.T) {
	u := newUser(t)
	client := must(pulsemq.Connect(t.Context(), u.brokers))
	defer client.Close()
	expect := func(state string, want bool) {
		t.Helper()
		partitions, err := client.Admin().DescribeQueueIn(t.Context(), "g", "t")
		if got := err != nil || mayHaveReadyJob(partitions); got != want {
			t.Errorf("%s: waiting for a job is %v, want %v (error: %v)", state, got, want, err)
		}
	}
	u.expect(`POST /topics {"name":"t","partitions":2}`, "201")
	expect("new group", true)
	u.expect(`POST /queues {"name":"t","group":"g"}`, "20")
	expect("empty queue", false)
	u.produce("t", "a")
	expect("ready job", true)
	u.lease("g", "t", 1)
	expect("running job", false)
	u.expect(`POST /groups/g/lease {"topic":"t","wait_seconds":0}`, `200 {"items":\[\]}`)
	u.expect(`POST /groups/g/lease {"topic":"t","wait_seconds":-1}`, "422")
}
