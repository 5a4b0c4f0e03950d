package kafka

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func TestDeleteRecordsSparesCompactedTopics(t *testing.T) {
	for policy, want := range map[core.CleanupPolicy]code{core.CleanupDelete: codeNone,
		core.CleanupCompact: codePolicyViolation, core.CleanupCompactDelete: codeNone} {
		b := newBench(t)
		b.view.topics[0].Config.Cleanup = policy
		got := ask(b, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}},
			&kmsg.DeleteRecordsResponse{}).Topics[0].Partitions[0]
		if code(got.ErrorCode) != want || (len(b.seen) == 0) != (want != codeNone) {
			t.Errorf("%v: error %d after %d requests, want %d", policy, got.ErrorCode, len(b.seen), want)
		}
	}
}

func TestNewConnectionMayBeIdle(t *testing.T) {
	b := newBench(t)
	wait := func(d time.Duration) {
		for range d / (100 * time.Millisecond) {
			b.clock.now += int64(100 * time.Millisecond)
			b.reactor.Tick()
		}
	}
	if wait(9 * time.Minute); b.session.ended {
		t.Fatal("the connection was closed within 9 minutes")
	}
	if wait(2 * time.Minute); !b.session.ended {
		t.Error("the connection is still open after 11 minutes")
	}
}

func TestSlowDownloadIsNotIdle(t *testing.T) {
	b := newBenchSending(t, 8<<20, 0, nil)
	b.view.topics = append(b.view.topics, testTopic(3, "wide", 64, 5000))
	b.socket.stuck = true
	b.receive(request(1, &kmsg.MetadataRequest{Version: 4}))
	b.run()
	if b.socket.buffered <= 1000 || b.session.exchanges.Len() > 0 {
		t.Fatalf("%d bytes are buffered, want the whole response", b.socket.buffered)
	}
	for range 1000 {
		b.clock.now += idleTimeout / 600
		b.socket.buffered--
		b.reactor.Tick()
	}
	if b.session.ended {
		t.Error("the connection was closed while the client was reading")
	}
}

func TestMissingTopicIsLoggedOnce(t *testing.T) {
	b, out := newBench(t), new(bytes.Buffer)
	b.reactor.settings.AutoCreate, b.reactor.log = false, slog.New(slog.NewTextHandler(out, nil))
	for _, name := range []string{"wanted", "wanted", "orders", "probed"} {
		ask(b, &kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: name != "probed",
			Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}, &kmsg.MetadataResponse{})
	}
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "topic=wanted") ||
		!strings.Contains(got, "topics.auto-create") {
		t.Errorf("want one line about the topic and the setting, got:\n%s", got)
	}
}

func TestLargeAdminRequests(t *testing.T) {
	b, m := newBench(t), &kmsg.MetadataRequest{Version: 4}
	for i := range 5000 {
		m.Topics = append(m.Topics, kmsg.MetadataRequestTopic{Topic: new(fmt.Sprintf("%060d", i))})
	}
	b.reactor.settings.AdminBytesMax = len(request(1, m))
	if got := ask(b, m, &kmsg.MetadataResponse{}); len(got.Topics) != len(m.Topics) {
		t.Errorf("%d of %d topics are described", len(got.Topics), len(m.Topics))
	}
	m.Topics = append(m.Topics, m.Topics[0])
	if b.receive(request(1, m)); !b.session.ended || b.reactor.held != 0 {
		t.Errorf("a request above the limit is read, or holds %d bytes", b.reactor.held)
	}
}

// Only the response to a large request is cut short. Release 0.2 answered small ones in full.
func TestDescribeConfigsResponseIsBounded(t *testing.T) {
	b, m := newBench(t), &kmsg.DescribeConfigsRequest{Version: 4}
	for i := range 200 {
		topic := testTopic(2, fmt.Sprint("topic-", i), 100, 1)
		b.view.topics = append(b.view.topics, topic)
		m.Resources = append(m.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name})
	}
	if last := ask(b, m, &kmsg.DescribeConfigsResponse{}).Resources[199]; len(last.Configs) == 0 {
		t.Errorf("a small request is not answered in full: %+v", last)
	}
	m.Resources = append(m.Resources, kmsg.DescribeConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
		ConfigNames: slices.Repeat([]string{"retention.ms"}, requestBytesMax/10)})
	got := ask(b, m, &kmsg.DescribeConfigsResponse{}).Resources
	if first, last := got[0], got[199]; len(first.Configs) == 0 || len(last.Configs) != 0 ||
		code(last.ErrorCode) != codeInvalidRequest {
		t.Errorf("want settings for the first topic and an error for the last: %+v", last)
	}
	if slices.ContainsFunc(got[0].Configs, func(c describedConfig) bool { return c.Name == "preallocate" }) {
		t.Error("a response that is short of room has the default of a setting without effect")
	}
}

func TestAlterConfigsKeepsNativeSettings(t *testing.T) {
	b := newBench(t)
	b.view.topics[0].Overrides = map[string]string{"durability": "sync", "retention.ms": "1000",
		"kafka.retention.ms": "0", "segment.ms": "1h"}
	ask(b, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("1000")}},
	}}}, &kmsg.AlterConfigsResponse{})
	got := b.seen[0].Body.(*proto.AlterTopicRequest)
	if want := []string{"kafka.retention.ms", "segment.ms"}; !slices.Equal(got.Unset, want) {
		t.Errorf("unset %v, want %v", got.Unset, want)
	}
}

func TestListReassignments(t *testing.T) {
	b := newBench(t)
	b.moves = []proto.PartitionMove{
		{Topic: "orders", Partition: 0, NextLeader: 2, Replicas: []uint32{1, 2}, NextReplicas: []uint32{1, 2}},
		{Topic: "orders", Partition: 1, Replicas: []uint32{1, 2}, NextReplicas: []uint32{2, 3}}}
	got := ask(b, &kmsg.ListPartitionReassignmentsRequest{},
		&kmsg.ListPartitionReassignmentsResponse{}).Topics[0].Partitions
	if p := got[0]; len(got) != 1 ||
		fmt.Sprint(p.Partition, p.Replicas, p.AddingReplicas, p.RemovingReplicas) != "1 [2 3 1] [3] [1]" {
		t.Errorf("want partition 1 moving from node 1 to node 3, got %+v", got)
	}
}
