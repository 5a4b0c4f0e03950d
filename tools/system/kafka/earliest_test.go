package kafka

import (
	"errors"
	"strings"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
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
	c.expireUntil(1)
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

// expireUntil makes retention pass the messages before an offset.
func (c clicks) expireUntil(offset int64) {
	retain := func(age string) {
		_, err := c.admin.AlterTopic(within(c.t), "clicks", pulsemq.TopicChange{Set: map[string]string{"retention.ms": age}, AllowDataLoss: true})
		must(c.t, err)
	}
	retain("1s")
	processtest.Eventually(c.t, func() bool { return c.describe().LogStartOffset == offset })
	retain("1h")
}

// expireOld makes retention pass the offsets 1 to 3, but not their segment. It adds the offsets 4 and 5, which a queue
// group keeps from expiring.
func (c clicks) expireOld() {
	c.produce("new", 2)
	c.pulsectl("", "consume", "clicks", "-g", "holder", "--queue", "-n", "3")
	c.expireUntil(4)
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

// commit stores an offset as Kafka's tools do, and as a consumer that assigns its own partitions may.
func (c clicks) commit(group string, offset int64) {
	m := kmsg.NewPtrOffsetCommitRequest()
	m.Group, m.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: "clicks",
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	response, err := m.RequestWith(within(c.t), newClient(c.t, c.broker))
	must(c.t, err)
	must(c.t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}

// resume returns a group's committed offset, and the first result of a consumer that has no reset policy.
func (c clicks) resume(group string) (int64, kgo.Fetches) {
	m := &kmsg.OffsetFetchRequest{Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "clicks", Partitions: []int32{0}}}}
	response, err := m.RequestWith(within(c.t), newClient(c.t, c.broker))
	must(c.t, err)
	return response.Topics[0].Partitions[0].Offset, newClient(c.t, c.broker, kgo.ConsumerGroup(group), kgo.ConsumeTopics("clicks"),
		kgo.ConsumeResetOffset(kgo.NoResetOffset())).PollFetches(within(c.t))
}

func (c clicks) wantResumesAt(group string, want int64) {
	c.t.Helper()
	committed, got := c.resume(group)
	if must(c.t, got.Err()); committed != want || got.Records()[0].Offset != want {
		c.t.Fatalf("group %s is at offset %d and began at %d, want %d", group, committed, got.Records()[0].Offset, want)
	}
}

func TestSparkReadsRangesThatHaveBegunToExpire(t *testing.T) {
	t.Parallel()
	for _, tiered := range []string{"remote.storage.enable=false", "remote.storage.enable=true"} {
		t.Run(tiered, func(t *testing.T) {
			t.Parallel()
			c := newClicks(t, startBroker(t, fastRetention, "remote.url="+t.TempDir()), "--config", tiered)
			from, until := dial(t, c.kafka).clicksRange()
			c.expireOld()
			// With maxOffsetsPerTrigger, the second batch begins among the expired offsets, on any executor.
			if n := dial(t, c.kafka).sparkTask(from, from+1, "") + dial(t, c.kafka).sparkTask(from+1, until+2, ""); n != 5 {
				t.Fatalf("read %d records, want 5", n)
			}
			if _, err := c.admin.ReadBatches(within(t), "clicks", 0, from); !errors.Is(err, pulsemq.ErrOffsetOutOfRange) {
				t.Fatalf("the SDK got %v, want OFFSET_OUT_OF_RANGE", err)
			}
		})
	}
}

func TestATrimToTheLogStartDeletesExpiredMessages(t *testing.T) {
	t.Parallel()
	c := newClicks(t, startBroker(t, fastRetention))
	c.commit("behind", 2)
	c.expireOld()
	c.pulsectl("", "topic", "trim", "clicks", "-p", "0", "--before", "start")
	if _, got := c.resume("behind"); !errors.Is(got.Err(), kerr.OffsetOutOfRange) {
		t.Fatalf("got %v, want OFFSET_OUT_OF_RANGE", got.Err())
	}
}

func TestOnlyAnExplicitResetFollowsTheLogStart(t *testing.T) {
	t.Parallel()
	c := newClicks(t, startBroker(t, fastRetention), "--config", "retention.strict=true")
	reader := dial(t, c.kafka)
	from, until := reader.clicksRange()
	reader.sparkTask(from, until, "")
	c.commit("at-the-start", from)
	c.commit("behind", from+1)
	c.pulsectl("", "group", "seek", "reset", "--topic", "clicks", "--to", "start", "--create", "--execute")
	must(t, c.admin.ReplaceGroupOffsets(within(t), "mirrored", []pulsemq.GroupOffset{{Topic: "clicks", Committed: from, OwnerEpoch: 0}}))
	c.expireOld()
	c.wantResumesAt("reset", 4)
	for group, want := range map[string]int64{"at-the-start": from, "behind": from + 1, "mirrored": from} {
		if committed, got := c.resume(group); committed != want || !errors.Is(got.Err(), kerr.OffsetOutOfRange) {
			t.Errorf("group %s is at offset %d and got %v, want offset %d and OFFSET_OUT_OF_RANGE", group, committed, got.Err(), want)
		}
	}
}

func TestKafkaGoReadsAnEarliestOffsetThatHasExpired(t *testing.T) {
	t.Parallel()
	c := newClicks(t, startBroker(t, fastRetention))
	old, err := kafkago.DialLeader(within(t), "tcp", c.kafka, "clicks", 0)
	must(t, err)
	defer old.Close()
	_, err = old.Seek(0, kafkago.SeekStart)
	must(t, err)
	c.expireOld()
	must(t, old.SetDeadline(time.Now().Add(responseWait)))
	if m, err := old.ReadMessage(1 << 20); err != nil || m.Offset != 1 {
		t.Fatalf("got offset %d and the error %v, want offset 1", m.Offset, err)
	}
}

func TestReplaysFromTheEarliestOffsetSurviveALeaderMove(t *testing.T) {
	t.Parallel()
	nodes := startClusterWith(t, []string{fastRetention}, []string{"broker.rack=near"})
	c := newClicks(t, nodes[0])
	if c.describe().Leader != 1 {
		transferLeader(t, c.broker, "clicks", 0, 1)
	}
	c.commit("by-kafka", 1)
	c.commit("by-pulsectl", 3)
	c.pulsectl("", "group", "seek", "by-pulsectl", "--topic", "clicks", "--to", "start", "--execute")
	c.expireOld()
	if n := dial(t, c.kafka).sparkTask(1, 6, "near"); n != 5 {
		t.Fatalf("a reader in a follower's rack got %d records, want 5", n)
	}
	transferLeader(t, c.broker, "clicks", 0, 2)
	c.wantResumesAt("by-kafka", 1)
	c.wantResumesAt("by-pulsectl", 4)
}
