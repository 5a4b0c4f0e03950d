package operate

import (
	"cmp"
	"fmt"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestSubscribersOfOneTopicFailAndReplayIndependently(t *testing.T) {
	b := processtest.Start(t)
	client, ctx := b.Connect(), processtest.Context(t)
	create := "queue create orders --partitions 1 --group-config queue.backoff.ms=0s --group %s --group-config queue.max.deliveries=%d --group-config dead.letter.topic=%[1]s.dead"
	attempts, workers := map[string]int{"billing": 3, "mail": 1}, map[string]*pulsemq.QueueConsumer{}
	for group, n := range attempts {
		b.Ctl.Expect(fmt.Sprintf(create, group, n), fmt.Sprintf(`0 (?s)attempts: %d, with backoff 0s\ndead-letter topic: %s.dead`, n, group))
		worker, err := client.NewQueueConsumer(group, pulsemq.QueueTopics("orders"))
		processtest.Must(t, err)
		defer worker.Close(ctx)
		workers[group] = worker
	}
	next := func(group, want string) *pulsemq.QueueMessage {
		t.Helper()
		job, err := workers[group].Poll(ctx)
		if processtest.Must(t, err); string(job.Value) != want {
			t.Fatalf("group %s got %q, want %q", group, job.Value, want)
		}
		return job
	}
	b.Ctl.Run("produce orders", "bad\n")
	for group, n := range attempts {
		for range n {
			next(group, "bad").Nack(0, "no")
		}
		processtest.Eventually(t, func() error {
			d, err := client.Admin().DescribeDeadLetters(ctx, group+".dead", 0)
			return cmp.Or(err, processtest.Want(d.Waiting == 1, "%d dead letters are waiting", d.Waiting))
		})
		b.Ctl.Expect("dlq peek "+group+".dead", fmt.Sprintf(`0 (?s)orders/0@0 +%s +%d +nacked: no`, group, n))
		b.Ctl.Expect("queue list -o json", fmt.Sprintf(`0 (?s)"dead_letter_topics":\["%s.dead"\],"dead_lettered":1`, group))
	}
	b.Ctl.Expect("dlq list", `0 (?s)billing.dead +orders +1 .*mail.dead +orders +1 .*orders.dead +orders +0 `)

	b.Ctl.Expect("dlq replay billing.dead --execute -o json", `0 .*"records":1`)
	b.Ctl.Run("produce orders", "second\n")
	next("billing", "bad").Ack()
	next("billing", "second").Ack()
	next("mail", "second").Ack()

	if sent, err := client.Admin().ReplayDeadLetter(ctx, "mail.dead", 0, 0, false); !sent || err != nil {
		t.Fatalf("the SDK's replay returned %v and %v", sent, err)
	}
	b.Ctl.Run("produce orders", "third\n")
	next("mail", "bad").Ack()
	next("billing", "third").Ack()

	b.Ctl.Expect("dlq purge mail.dead --execute", `0 `)

	// Without the group, nothing shows that the message's topic is genuine.
	processtest.Must(t, workers["billing"].Close(ctx))
	b.Ctl.Run("group delete billing")
	b.Ctl.Expect("dlq replay billing.dead --again --all-groups --execute", `1 (?s)does not consume topic orders`)

	b.Ctl.Run("queue alter billing --unset dead.letter.topic")
	b.Ctl.Expect("dlq replay billing.dead --again --execute", `1 (?s)does not use billing.dead`)
}
