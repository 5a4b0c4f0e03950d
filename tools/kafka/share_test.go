package kafka

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareFromTheStart has share group "workers" begin with the oldest records.
func shareFromTheStart(t *testing.T, c *kgo.Client) {
	response, err := (&kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "share.auto.offset.reset", Value: new("earliest")},
				{Name: "share.record.lock.duration.ms", Value: new("600000")}}}},
	}).RequestWith(within(t), c)
	must(t, err)
	must(t, kerr.ErrorForCode(response.Resources[0].ErrorCode))
}

// Share consumers are members of a queue group: what they release comes again, what they reject is
// a dead letter.
func TestShareGroup(t *testing.T) {
	b := startBroker(t, "broker.shards=2", "memory.limit=512MiB")
	admin := newClient(t, b)
	createTopic(t, admin, "dead", 1)
	b.pulsectl("", "topic", "create", "jobs", "--partitions", "4", "--replication-factor", "1",
		"--config",
		"dead.letter.topic=dead")
	shareFromTheStart(t, admin)
	spread(t, b, "jobs", "a", "b", "again", "bad")
	b.restart()
	worker := newClient(t, b, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"),
		kgo.FetchMaxWait(200*time.Millisecond))
	var got []string
	want := []string{"a:1", "again:1", "again:2", "b:1", "bad:1"}
	for ctx := within(t); len(got) < len(want) && ctx.Err() == nil; {
		for _, r := range worker.PollFetches(ctx).Records() {
			got = append(got, fmt.Sprintf("%s:%d", r.Value, r.DeliveryCount()))
			switch got[len(got)-1] {
			case "again:1":
				r.Ack(kgo.AckRelease)
			case "bad:1":
				r.Ack(kgo.AckReject)
			default:
				r.Ack(kgo.AckAccept)
			}
		}
		must(t, worker.FlushAcks(ctx))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("delivered were %s, want %s", got, want)
	}
	awaitCommitted(t, admin, "workers", "jobs", 4)
	if dead := read(t, b, "dead", atStart, 1); dead[0] != "bad" {
		t.Errorf("dead letters: %s", dead)
	}
}

func TestShareConsumerOfJava(t *testing.T) {
	installed(t)
	b := startBroker(t)
	admin := newClient(t, b)
	createTopic(t, admin, "jobs", 1)
	shareFromTheStart(t, admin)
	spread(t, b, "jobs", "one")
	b.tool("consumer.ConsoleShareConsumer", "--topic jobs --group workers --max-messages 1", "one")
	awaitCommitted(t, admin, "workers", "jobs", 1)
	b.tool("consumer.group.ShareGroupCommand", "--describe --group workers", "workers jobs 0 1")
}
