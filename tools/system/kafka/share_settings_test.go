package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A share consumer knows nothing of the settings of its queue group, and obeys them.
func TestShareGroupObeysOrderAndLimits(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "broker.shards=2", "memory.limit=512MiB")
	admin, ctx := newClient(t, b), within(t)
	createTopic(t, admin, "jobs", 4)
	shareFromTheStart(t, admin)
	b.pulsectl("", "queue", "alter", "workers", "--config", "order=key", "--config",
		"max.in.flight=3")
	for _, key := range "abcde" {
		b.pulsectl("0\n1\n2\n3\n", "produce", "jobs", "--key", string(key))
	}
	worker := newClient(t, b, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"),
		kgo.FetchMaxWait(50*time.Millisecond))
	accepted := map[string]byte{}
	for left := 20; left > 0; {
		records := worker.PollFetches(ctx).Records()
		must(t, ctx.Err())
		for _, r := range records {
			if len(records) > 3 || r.Value[0] != '0'+accepted[string(r.Key)] {
				t.Fatalf("%s of key %s is one of %d, after %v", r.Value, r.Key, len(records),
					accepted)
			}
		}
		for _, r := range records {
			r.Ack(kgo.AckAccept)
			accepted[string(r.Key)]++
			left--
		}
		must(t, worker.FlushAcks(ctx))
	}
}

// The messages share a batch, so the consumer must pick out the records that it has acquired.
func TestShareGroupObeysItsFilter(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	admin, ctx := newClient(t, b), within(t)
	createTopic(t, admin, "jobs", 1)
	shareFromTheStart(t, admin)
	b.pulsectl("", "queue", "alter", "workers", "--config", "filter=key=order.*")
	b.pulsectl("user.new:0\norder.new:1\norder:2\nuser.left:3\norder.paid:4\n", "produce", "jobs", "--key-separator", ":")
	worker := newClient(t, b, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"),
		kgo.FetchMaxWait(50*time.Millisecond))
	var got string
	for len(got) < 2 {
		for _, r := range worker.PollFetches(ctx).Records() {
			got += string(r.Value)
		}
		must(t, ctx.Err())
	}
	if got != "14" {
		t.Errorf("the worker got the values %q, want 14", got)
	}
}
