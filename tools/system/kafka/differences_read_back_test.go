package kafka

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// This file has the scenarios that write offsets and settings, and read them back.

// awaitList waits until a read returns the wanted entries in any order. Kafka responds to a change before it is visible.
func (s *scenario) awaitList(read func() []string, want ...string) {
	s.Helper()
	want = slices.Sorted(slices.Values(want))
	s.await(func() error {
		got := slices.Sorted(slices.Values(read()))
		return process.Want(slices.Equal(got, want), "got %q, want %q", got, want)
	})
}

// expectError sends a request that must fail.
func (s *scenario) expectError(want error, format string, args ...any) {
	s.Helper()
	response, err := s.admin.Request(s.step(), s.request(format, args...))
	if must(s, err); !errors.Is(firstError(response), want) {
		s.Errorf("%s: got %v, want %v", fmt.Sprintf(format, args...), firstError(response), want)
	}
}

// committed returns "partition offset epoch metadata" for the topics, which are JSON. For null, it returns all offsets.
func (s *scenario) committed(topics string) (found []string) {
	s.Helper()
	for _, t := range s.ask(`OffsetFetch {"Group":"$Name","Topics":%s}`, topics).(*kmsg.OffsetFetchResponse).Topics {
		for _, p := range t.Partitions {
			found = append(found, fmt.Sprintf("%d %d %d %q", p.Partition, p.Offset, p.LeaderEpoch, *p.Metadata))
		}
	}
	slices.Sort(found)
	return found
}

func offsetsReadBack(s *scenario) {
	commits := []struct {
		offset, epoch int64
		metadata      string // as JSON
	}{
		{-2, -1, `""`}, // earliest, for kafkajs
		{-1, -1, `""`}, // latest
		{-1001, -1, `"invalid, for librdkafka"`},
		{0, -1, "null"},
		{1, 1, `"größer 日本"`},
		{math.MaxInt64, math.MaxInt32, `"` + strings.Repeat("m", 4096) + `"`},
	}
	s.create(s.name, len(commits), 3)
	const commit = `OffsetCommit {"Group":"$Name","Topics":[{"Topic":"$Name","TopicID":%s,
		"Partitions":[{"Partition":%d,"Offset":%d,"LeaderEpoch":%d,"Metadata":%s}]}]}`
	id := s.topicID(s.name)
	var want []string
	for i, c := range commits {
		s.ask(commit, id, i, 4, 1, `"earlier"`)
		s.ask(commit, id, i, c.offset, c.epoch, c.metadata)
		want = append(want, fmt.Sprintf("%d %d %d %s", i, c.offset, c.epoch, strings.Replace(c.metadata, "null", `""`, 1)))
	}
	s.expectError(kerr.OffsetMetadataTooLarge, commit, id, 0, 9, -1, `"`+strings.Repeat("m", 4097)+`"`)
	s.awaitFailover()
	expect := func(topics string, want ...string) {
		s.Helper()
		if got := s.committed(topics); !slices.Equal(got, want) {
			s.Errorf("topics %s: got %.60q, want %.60q", topics, got, want)
		}
	}
	expect("null", want...)
	expect(`[{"Topic":"$Name","Partitions":[0,1,2,3,4,5]}]`, want...)
	s.ask(`OffsetDelete {"Group":"$Name","Topics":[{"Topic":"$Name","Partitions":[{"Partition":0},{"Partition":1}]}]}`)
	expect("null", want[2:]...)
	expect(`[{"Topic":"$Name","Partitions":[0]}]`, `0 -1 -1 ""`)
}

func deletedGroupHasNoOffsets(s *scenario) {
	s.createTopic(3)
	s.resetTo(s.send(s.admin)...)
	s.ask(`DeleteGroups {"Groups":["$Name"]}`)
	s.awaitFailover()
	if got := s.committed("null"); got != nil {
		s.Errorf("got the offsets %q, want none", got)
	}
}

func recreatedTopicStartsOver(s *scenario) {
	s.createTopic(3, "segment.ms=3600000")
	s.send(s.admin)
	s.resetTo(s.send(s.admin)...)
	s.awaitFailover()
	s.ask(`DeleteTopics {"TopicNames":["$Name"],"Topics":[{"Topic":"$Name"}]}`)
	s.awaitTopic(s.name, 0)
	s.create(s.name, scenarioPartitions, 3)
	s.admin = s.client() // the old client remembers the deleted topic's ID
	s.awaitList(func() []string { return s.committed("null") })
	s.awaitList(s.overrides)
	s.expect(s.member(), s.send(s.admin))
}

// describe returns the settings of a topic or broker, as node 1 reports them.
func (s *scenario) describe(kind, name string) []kmsg.DescribeConfigsResponseResourceConfig {
	s.Helper()
	m, err := s.admin.Broker(1).Request(s.step(), s.request(`DescribeConfigs {"Resources":[{"ResourceType":%q,"ResourceName":%q}]}`, kind, name))
	must(s, err)
	must(s, firstError(m))
	return m.(*kmsg.DescribeConfigsResponse).Resources[0].Configs
}

func valuesOf(configs []kmsg.DescribeConfigsResponseResourceConfig) map[string]string {
	values := map[string]string{}
	for _, c := range configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values
}

// overrides returns the topic's own settings, which Terraform compares with its plan.
func (s *scenario) overrides() (settings []string) {
	for _, c := range s.describe("TOPIC", s.name) {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			settings = append(settings, c.Name+"="+*c.Value)
		}
	}
	return settings
}

// everySetting has each topic setting of Kafka 4.4, with a special value if possible.
var everySetting = strings.Fields(`cleanup.policy=delete,compact compression.gzip.level=9 compression.lz4.level=17
	compression.type=uncompressed compression.zstd.level=-5 delete.retention.ms=0 errors.deadletterqueue.group.enable=false
	file.delete.delay.ms=0 flush.messages=9223372036854775807 flush.ms=9223372036854775807
	follower.replication.throttled.replicas=* index.interval.bytes=0 leader.replication.throttled.replicas=
	local.retention.bytes=-2 local.retention.ms=-1 max.compaction.lag.ms=9223372036854775807
	max.decompressed.message.bytes=2147483639 max.message.bytes=2147483647 message.timestamp.after.max.ms=0
	message.timestamp.before.max.ms=0 message.timestamp.type=LogAppendTime min.cleanable.dirty.ratio=0.01 min.compaction.lag.ms=0
	min.insync.replicas=2 preallocate=false remote.copy.lag.bytes=-1 remote.copy.lag.ms=0 remote.log.copy.disable=false
	remote.log.delete.on.disable=false remote.storage.enable=false retention.bytes=-1 retention.ms=-1 segment.bytes=2147483647
	segment.index.bytes=1024 segment.jitter.ms=1 segment.ms=9223372036854775807 unclean.leader.election.enable=true`)

func everySettingReadsBack(s *scenario) {
	s.create(s.name, 1, 3)
	s.awaitList(s.overrides)
	defaults := valuesOf(s.describe("TOPIC", s.name))
	for _, setting := range everySetting {
		name, _, _ := strings.Cut(setting, "=")
		if _, reported := defaults[name]; !reported {
			s.Errorf("%s has no default", name)
		}
	}
	s.alter(kmsg.ConfigResourceTypeTopic, everySetting...)
	s.awaitFailover()
	s.awaitList(s.overrides, everySetting...)
	same := "retention.ms=" + defaults["retention.ms"] // an override, although it equals the default
	s.ask(`AlterConfigs {"Resources":[{"ResourceType":"TOPIC","ResourceName":"$Name","Configs":%s}]}`, configsJSON([]string{same}))
	s.awaitList(s.overrides, same)
	s.change("DELETE", "retention.ms", "")
	s.awaitList(s.overrides)
	if got := valuesOf(s.describe("TOPIC", s.name)); !maps.Equal(got, defaults) {
		s.Errorf("got %v, want the defaults %v", got, defaults)
	}
}

func (s *scenario) change(op, name, value string) {
	s.Helper()
	s.ask(`IncrementalAlterConfigs {"Resources":[{"ResourceType":"TOPIC","ResourceName":"$Name","Configs":[{"Name":%q,"Op":%q,"Value":%q}]}]}`,
		name, op, value)
}

func listSettingsReadBack(s *scenario) {
	const policy, throttled = "cleanup.policy", "leader.replication.throttled.replicas"
	s.create(s.name, 1, 3)
	s.change("APPEND", policy, "compact")
	s.change("APPEND", throttled, "0:2,0:1")
	s.awaitList(s.overrides, policy+"=delete,compact", throttled+"=0:2,0:1")
	s.change("APPEND", policy, "compact")
	s.change("SUBTRACT", throttled, "0:2,0:3")
	s.awaitList(s.overrides, policy+"=delete,compact", throttled+"=0:1")
	s.change("SUBTRACT", policy, "delete")
	s.awaitList(s.overrides, policy+"=compact", throttled+"=0:1")
}

func brokerDescribesNewTopics(s *scenario) {
	const create = `CreateTopics {"ValidateOnly":%t,"Topics":[{"Topic":"$Name","NumPartitions":-1,"ReplicationFactor":-1,"Configs":%s}]}`
	settings := configsJSON([]string{"segment.ms=100"})
	planned := s.ask(create, true, settings).(*kmsg.CreateTopicsResponse).Topics[0]
	s.ask(create, false, settings)
	s.awaitTopic(s.name, 1)
	broker, topic := valuesOf(s.describe("BROKER", "1")), valuesOf(s.describe("TOPIC", s.name))
	for name, want := range map[string]string{
		"default.replication.factor": fmt.Sprint(len(s.partitions(s.name)[0].Replicas)),
		"num.partitions":             "1",
		"min.insync.replicas":        topic["min.insync.replicas"],
		"message.max.bytes":          topic["max.message.bytes"],
		"log.retention.hours":        "168",
		"offsets.retention.minutes":  "10080",
	} {
		if broker[name] != want {
			s.Errorf("the broker's %s is %q, want %s", name, broker[name], want)
		}
	}
	validated := map[string]string{}
	for _, c := range planned.Configs {
		validated[c.Name] = *c.Value
	}
	if !maps.Equal(validated, topic) {
		s.Errorf("the dry run reported %v, but the topic has %v", validated, topic)
	}
	for _, setting := range []string{"min.insync.replicas=3", "retention.ms=-5"} {
		s.expectError(kerr.TopicAlreadyExists, create, false, configsJSON([]string{setting}))
	}
}
