package operate

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestAConsumerGroupsDeadLettersAreReplayedWithoutRerunningQueueGroups(t *testing.T) {
	n := processtest.Start(t)
	client := n.Connect()
	a, ctx := client.Admin(), processtest.Context(t)
	// The Go client can't write dead letters, so a consumer group takes over the name in these.
	failJobs(t, client, 1, 3)
	processtest.Eventually(t, func() bool { // the queue learns afterward that the dead letters are stored
		partitions, err := a.DescribeQueueIn(ctx, "jobs", "jobs")
		processtest.Must(t, err)
		return partitions[0].Dying == 0
	})
	processtest.Must(t, a.DeleteGroup(ctx, "jobs"))
	processtest.Must(t, a.SeekGroup(ctx, "jobs", "jobs.dead", map[uint32]int64{0: 0}, false))
	n.Ctl.Expect("dlq replay jobs.dead -o json", `0 .*"absent_groups":\["jobs"\]`)
	processtest.Must(t, a.SeekGroup(ctx, "jobs", "jobs", map[uint32]int64{0: 3}, false))
	n.Ctl.Expect("queue create jobs --group payments", `0 `)

	if sent, err := a.ReplayDeadLetter(ctx, "jobs.dead", 0, 0, false); !sent || err != nil {
		t.Errorf("the SDK's replay returned %v and %v, want true", sent, err)
	}
	n.Ctl.Expect("dlq replay jobs.dead -o json", `0 .*"targets":\[{"topic":"jobs","records":2,"consumer_groups":\["jobs"\]}\]`)
	n.Ctl.Expect("dlq replay jobs.dead --execute -o json", `0 .*"before":1,"records":2`)
	timesSent(t, client, 6)

	producer, err := client.NewProducer()
	processtest.Must(t, err)
	_, err = producer.Send(ctx, &pulsemq.Message{Topic: "jobs", ID: "last"})
	processtest.Must(t, err)
	worker, err := client.NewQueueConsumer("payments", pulsemq.QueueTopics("jobs"))
	processtest.Must(t, err)
	for _, want := range []string{"0", "1", "2", "last"} {
		job, err := worker.Poll(ctx)
		processtest.Must(t, err)
		if job.ID() != want {
			t.Fatalf("the queue group got job %s, want %s", job.ID(), want)
		}
		job.Ack()
	}
	processtest.Must(t, worker.Close(ctx))
}
