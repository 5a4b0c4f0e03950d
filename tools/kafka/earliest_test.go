package kafka

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// clicks is a topic with one partition, whose messages expire when the test says so.
type clicks struct {
	t *testing.T
	*broker
	admin *pulsemq.Admin
}

const fastRetention = "storage.retention-interval=100ms"

// newClicks returns a topic that has the offsets 1 to 3.
func newClicks(t *testing.T, b *broker, flags ...string) clicks {
	client, err := pulsemq.Connect(within(t), b.native)
	must(t, err)
	t.Cleanup(func() { client.Close() })
	c := clicks{t, b, client.Admin()}
	b.pulsectl("", append([]string{"topic", "create", "clicks", "--partitions", "1"}, flags...)...)
	c.produce("old", 1)
	c.expireAll()
	c.produce("old", 3)
	return c
}

func (c clicks) produce(value string, count int) {
	c.pulsectl(strings.Repeat(value+"\n", count), "produce", "clicks")
}

func (c clicks) describe() pulsemq.PartitionDescription {
	d, err := c.admin.DescribeTopic(within(c.t), "clicks")
	must(c.t, err)
	must(c.t, d.Partitions[0].Err)
	return d.Partitions[0]
}

func (c clicks) expireAll() {
	retain := func(age string) {
		_, err := c.admin.AlterTopic(within(c.t), "clicks", pulsemq.TopicChange{Set: map[string]string{"retention.ms": age}})
		must(c.t, err)
	}
	retain("1s")
	processtest.Eventually(c.t, func() bool { p := c.describe(); return p.LogStartOffset == p.HighWatermark })
	retain("1h")
}

// clicksRange returns the earliest and the latest offset.
func (c conn) clicksRange() (earliest, latest int64) {
	at := func(timestamp int64) int64 {
		p := c.ask(&kmsg.ListOffsetsRequest{Version: 5, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "clicks",
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}}},
		}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		must(c.t, kerr.ErrorForCode(p.ErrorCode))
		return p.Offset
	}
	return at(-2), at(-1)
}

// sparkTask reads a planned range with the requests and checks of a Spark executor that has failOnDataLoss
// set. It returns the number of records.
func (c conn) sparkTask(offset, until int64, rack string) (count int) {
	c.t.Helper()
	for offset < until {
		wanted := kmsg.NewFetchRequestTopicPartition()
		wanted.FetchOffset, wanted.PartitionMaxBytes = offset, 1<<20
		m := kmsg.NewPtrFetchRequest()
		m.Version, m.MinBytes, m.MaxWaitMillis, m.Rack = 12, 1, 5000, rack
		m.Topics = []kmsg.FetchRequestTopic{{Topic: "clicks", Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
		got, position := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset},
			&c.ask(m).(*kmsg.FetchResponse).Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		must(c.t, got.Err)
		c.clicksRange() // after a prefetch, the lookup for the previous poll comes first
		earliest, latest := c.clicksRange()
		if len(got.Records) == 0 && (offset < earliest || offset >= latest || position == offset) {
			c.t.Fatalf("an empty fetch at %d moved to %d, and the range is [%d, %d)", offset, position, earliest, latest)
		}
		for _, r := range got.Records {
			if r.Offset > offset && earliest > offset {
				c.t.Fatalf("data loss: wanted offset %d and got %d, and the earliest is %d", offset, r.Offset, earliest)
			}
			if offset = r.Offset + 1; r.Offset < until {
				count++
			}
		}
		offset = position
	}
	return count
}

func TestSparkReadsRangesThatHaveBegunToExpire(t *testing.T) {
	t.Parallel()
	for _, tiered := range []string{"remote.storage.enable=false", "remote.storage.enable=true"} {
		t.Run(tiered, func(t *testing.T) {
			t.Parallel()
			c := newClicks(t, startBroker(t, fastRetention, "remote.url="+t.TempDir()), "--config", tiered, "--config", "local.retention.bytes=0")
			driver, executor := dial(t, c.kafka), dial(t, c.kafka)
			from, until := driver.clicksRange()
			c.expireAll()
			if n := executor.sparkTask(from, until, ""); n != 0 {
				t.Fatalf("read %d expired records", n)
			}
			for _, each := range []conn{driver, executor} {
				if earliest, latest := each.clicksRange(); earliest != latest {
					t.Fatalf("the empty topic has the range [%d, %d)", earliest, latest)
				}
			}
			c.produce("new", 2)
			// With maxOffsetsPerTrigger, the second batch begins among the expired offsets, on any executor.
			if n := executor.sparkTask(from, from+1, "") + dial(t, c.kafka).sparkTask(from+1, until+2, ""); n != 2 {
				t.Fatalf("read %d records, want 2", n)
			}
		})
	}
}

// A backup relies on this error to report the messages that it has missed.
func TestPulsectlNeverSkipsExpiredMessages(t *testing.T) {
	t.Parallel()
	c := newClicks(t, startBroker(t, fastRetention))
	_, err := c.admin.ListOffsets(within(t), "clicks", pulsemq.OffsetEarliest(), 0)
	must(t, err)
	c.expireAll()
	for name, want := range map[string]error{"application": nil, "pulsectl": pulsemq.ErrOffsetOutOfRange} {
		client, err := pulsemq.Connect(within(t), c.native, pulsemq.ClientName(name))
		must(t, err)
		defer client.Close()
		if _, err := client.Admin().ReadBatches(within(t), "clicks", 0, 1); !errors.Is(err, want) {
			t.Errorf("%s got %v, want %v", name, err, want)
		}
	}
}

func TestAGroupThatFellBehindIsReportedDuringAnotherReplay(t *testing.T) {
	t.Parallel()
	c := newClicks(t, startBroker(t, fastRetention))
	commit := func(group string, offset int64) {
		m := kmsg.NewPtrOffsetCommitRequest()
		m.Group, m.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: "clicks",
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
		response, err := m.RequestWith(within(t), newClient(t, c.broker))
		must(t, err)
		must(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	}
	commit("behind", 2)
	c.produce("old", 1)
	replay := dial(t, c.kafka)
	from, until := replay.clicksRange()
	replay.sparkTask(from, until, "")
	commit("replaying", 3)
	c.expireAll()
	c.produce("new", 2)
	for group, want := range map[string]error{"behind": kerr.OffsetOutOfRange, "replaying": nil} {
		got := newClient(t, c.broker, kgo.ConsumerGroup(group), kgo.ConsumeTopics("clicks"),
			kgo.ConsumeResetOffset(kgo.NoResetOffset())).PollFetches(within(t))
		if !errors.Is(got.Err(), want) {
			t.Errorf("group %s got %v, want %v", group, got.Err(), want)
		}
	}
}

func TestKafkaGoReplaysAnExpiredTopic(t *testing.T) {
	t.Parallel()
	c := newClicks(t, startBroker(t, fastRetention))
	old, err := kafkago.DialLeader(within(t), "tcp", c.kafka, "clicks", 0)
	must(t, err)
	defer old.Close()
	_, err = old.Seek(0, kafkago.SeekStart)
	must(t, err)
	c.expireAll()
	must(t, old.SetDeadline(time.Now().Add(responseWait)))
	batch := old.ReadBatch(1, 1<<20)
	defer batch.Close()
	if _, err := batch.ReadMessage(); !errors.Is(err, io.EOF) || batch.Offset() != 4 {
		t.Fatalf("got %v at offset %d, want the end at offset 4", err, batch.Offset())
	}
}

func TestReplaysFromTheEarliestOffsetInACluster(t *testing.T) {
	t.Parallel()
	nodes := startClusterWith(t, []string{fastRetention}, []string{"broker.rack=near"})
	c, client := newClicks(t, nodes[0]), newClient(t, nodes[0])
	if c.describe().Leader != 1 {
		transferLeader(t, c.broker, "clicks", 0, 1)
	}
	for group, offset := range map[string]int64{"by-kafka": 1, "by-pulsectl": 3, "behind": 2} {
		m := kmsg.NewPtrOffsetCommitRequest()
		m.Group, m.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: "clicks",
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
		response, err := m.RequestWith(within(t), client)
		must(t, err)
		must(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	}
	c.pulsectl("", "group", "seek", "by-pulsectl", "--topic", "clicks", "--to", "start", "--execute")
	c.expireAll()
	c.produce("new", 2)
	if n := dial(t, c.kafka).sparkTask(1, 6, "near"); n != 2 {
		t.Fatalf("a reader in a follower's rack got %d records, want 2", n)
	}

	transferLeader(t, c.broker, "clicks", 0, 2)
	for group, want := range map[string]int64{"by-kafka": 4, "by-pulsectl": 4, "behind": 2} {
		// sarama jumps to the end without a fetch if this offset is before the earliest one.
		m := &kmsg.OffsetFetchRequest{Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "clicks", Partitions: []int32{0}}}}
		response, err := m.RequestWith(within(t), client)
		if must(t, err); response.Topics[0].Partitions[0].Offset != want {
			t.Fatalf("group %s is at %+v, want offset %d", group, response.Topics[0].Partitions[0], want)
		}
		got := newClient(t, c.broker, kgo.ConsumerGroup(group), kgo.ConsumeTopics("clicks"),
			kgo.ConsumeResetOffset(kgo.NoResetOffset())).PollFetches(within(t))
		if group == "behind" {
			if !errors.Is(got.Err(), kerr.OffsetOutOfRange) {
				t.Fatalf("a group that fell behind got %v, want OFFSET_OUT_OF_RANGE", got.Err())
			}
		} else if must(t, got.Err()); got.Records()[0].Offset != want {
			t.Fatalf("group %s began at offset %d, want %d", group, got.Records()[0].Offset, want)
		}
	}
}
