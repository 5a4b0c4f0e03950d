package kafka

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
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
	t.Parallel()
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
	awaitCommitted(t, newClient(t, b), "workers", "jobs", 4) // admin's connections died in the restart
	if dead := read(t, b, "dead", atStart, 1); dead[0] != "bad" {
		t.Errorf("dead letters: %s", dead)
	}
}

func TestJavaShareConsumer(t *testing.T) {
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

// A share group without members is moved, and forgets a topic; a small fetch brings one batch.
func TestShareOffsets(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	admin := newClient(t, b)
	createTopic(t, admin, "jobs", 1)
	shareFromTheStart(t, admin)
	for _, value := range []string{"a", "b", "c"} {
		spread(t, b, "jobs", value)
	}
	seek := func(offset int64) error {
		r, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers",
			Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "jobs",
				Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{
					{StartOffset: offset}}}},
		}).RequestWith(within(t), admin)
		if must(t, err); r.ErrorCode != 0 {
			return kerr.ErrorForCode(r.ErrorCode)
		}
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	}
	beginsWith := func(want string) {
		t.Helper()
		worker := newClient(t, b, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"),
			kgo.FetchMaxWait(200*time.Millisecond), kgo.FetchMaxBytes(1))
		var got []*kgo.Record
		for ctx := within(t); len(got) == 0 && ctx.Err() == nil; {
			got = worker.PollFetches(ctx).Records()
		}
		if len(got) != 1 || string(got[0].Value) != want {
			t.Fatalf("want %s alone, got %v", want, got)
		}
		if err := seek(0); err != kerr.NonEmptyGroup {
			t.Fatalf("a seek beside a member: %v", err)
		}
		worker.Close()
		processtest.Eventually(t, func() bool {
			r, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"workers"}}).RequestWith(within(t), admin)
			must(t, err)
			must(t, kerr.ErrorForCode(r.Groups[0].ErrorCode))
			return len(r.Groups[0].Members) == 0
		})
		if err := seek(4); err != kerr.OffsetOutOfRange {
			t.Fatalf("a seek beyond the end: %v", err)
		}
	}
	must(t, seek(2))
	beginsWith("c")
	must(t, seek(1))
	b.restart()
	admin = newClient(t, b)
	beginsWith("b")
	_, err := (&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "workers",
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "jobs"}},
	}).RequestWith(within(t), admin)
	must(t, err)
	beginsWith("a")
}
