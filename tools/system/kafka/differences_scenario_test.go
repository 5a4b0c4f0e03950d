package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	// stallLimit is how long one step may take. It allows for a failover and an expired session.
	stallLimit = 90 * time.Second
	// scenarioPartitions gives each node a partition to lead.
	scenarioPartitions = 3
)

// scenario is one client application. It doesn't know which broker it is running against.
type scenario struct {
	*testing.T
	cluster *comparedCluster
	name    string // of its topic, group and transactional ID
	options []kgo.Opt
	admin   *kgo.Client // also the default producer
	offered []kmsg.ApiVersionsResponseApiKey
	serial  int // of the last record

	expired bool   // createTopic has retention empty the topic
	fault   func() // returns after the phase's fault; nil if there is none
}

func newScenario(t *testing.T, c *comparedCluster, name string) *scenario {
	s := &scenario{T: t, cluster: c, name: name, offered: dial(t, c.addresses[0]).offered()}
	s.admin = s.client()
	return s
}

// awaitFault marks the point at which a node crashes in the phase node-down.
func (s *scenario) awaitFault() {
	if s.fault != nil {
		s.fault()
	}
}

// awaitFailover is like awaitFault, but also waits until the other nodes have noticed the crash. It
// replaces the admin client, like an operator who starts a tool afterward.
func (s *scenario) awaitFailover() {
	if s.awaitFault(); !s.cluster.down {
		return
	}
	for _, address := range s.cluster.addresses[:failingNode-1] {
		awaitBrokers(s.T, &broker{kafka: address}, 2)
	}
	s.admin = s.client()
}

func (s *scenario) step() context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), stallLimit)
	s.Cleanup(cancel)
	return ctx
}

// clientOptions makes a client retry as persistently as the Java client does.
func (s *scenario) clientOptions(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{kgo.SeedBrokers(s.cluster.addresses[:failingNode-1]...),
		kgo.MetadataMinAge(500 * time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryTimeout(stallLimit), kgo.RequestRetries(1000), kgo.UnknownTopicRetries(-1),
		kgo.RetryBackoffFn(func(int) time.Duration { return 300 * time.Millisecond }),
		kgo.FetchMaxWait(time.Second)}, s.options, more)
}

func (s *scenario) client(options ...kgo.Opt) *kgo.Client {
	s.Helper()
	c, err := kgo.NewClient(s.clientOptions(options...)...)
	must(s, err)
	s.Cleanup(c.Close)
	return c
}

// reader returns a consumer of the topic that starts at the earliest offset, and fails if its offset is out of range.
func (s *scenario) reader(options ...kgo.Opt) *kgo.Client {
	return s.client(append([]kgo.Opt{kgo.ConsumeTopics(s.name), kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart())}, options...)...)
}

// member is like reader, but joins the group.
func (s *scenario) member(options ...kgo.Opt) *kgo.Client {
	return s.reader(append([]kgo.Opt{kgo.ConsumerGroup(s.name), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(time.Second)}, options...)...)
}

// retriable reports whether Kafka's protocol tells a client to try again.
func retriable(err error) bool {
	return kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions) || errors.As(err, new(*net.OpError))
}

// await repeats a step while it returns a retriable error, or one from process.Want.
func (s *scenario) await(step func() error) {
	s.Helper()
	must(s, process.Poll(s.Context(), stallLimit, func() error {
		err := step()
		if retriable(err) {
			return process.Want(false, "%v", err)
		}
		return err
	}))
}

// request parses a line in the format of testdata/requests.txt. $Name is the scenario's name.
func (s *scenario) request(format string, args ...any) kmsg.Request {
	name, fields, _ := strings.Cut(fmt.Sprintf(format, args...), " ")
	m, _ := parseRequest(s.T, s.offered, name, fields, map[string]string{"Name": s.name})
	return m
}

// ask sends a request that must succeed, and retries it as Kafka's admin client does.
func (s *scenario) ask(format string, args ...any) kmsg.Response {
	s.Helper()
	return s.askWith(s.admin, format, args...)
}

func (s *scenario) askWith(c *kgo.Client, format string, args ...any) (response kmsg.Response) {
	s.Helper()
	s.await(func() (err error) {
		if response, err = c.Request(s.step(), s.request(format, args...)); err != nil {
			return err
		}
		return firstError(response)
	})
	return response
}

// firstError returns the first error code at any level of a response.
func firstError(response kmsg.Response) (err error) {
	flatten(kmsg.NameForKey(response.Key()), reflect.ValueOf(response), map[string]string{"Name": "$Name"}, func(field string) {
		if path, value, found := strings.Cut(field, ".ErrorCode="); found && err == nil {
			code, _ := strconv.Atoi(value)
			err = fmt.Errorf("%s: %w", path, kerr.ErrorForCode(int16(code)))
		}
	})
	return err
}

// configsJSON converts settings of the form key=value.
func configsJSON(settings []string) string {
	var configs []string
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		configs = append(configs, fmt.Sprintf(`{"Name":%q,"Value":%q}`, key, value))
	}
	return "[" + strings.Join(configs, ",") + "]"
}

func (s *scenario) create(topic string, partitions, replicas int, settings ...string) {
	s.Helper()
	s.ask(`CreateTopics {"Topics":[{"Topic":%q,"NumPartitions":%d,"ReplicationFactor":%d,"Configs":%s}]}`,
		topic, partitions, replicas, configsJSON(settings))
	s.awaitTopic(topic, partitions)
}

// awaitTopic waits until the nodes that stay up know the partitions. Kafka responds before they do.
func (s *scenario) awaitTopic(topic string, partitions int) {
	s.Helper()
	for _, address := range s.cluster.addresses[:failingNode-1] {
		c := dial(s.T, address)
		s.await(func() error {
			m := c.ask(s.request(`Metadata {"Version":9,"Topics":[{"Topic":%q}]}`, topic)).(*kmsg.MetadataResponse)
			return process.Want(len(m.Topics[0].Partitions) == partitions, "got %+v, want %d partitions", m.Topics, partitions)
		})
	}
}

// createTopic creates the scenario's topic, which has no messages.
func (s *scenario) createTopic(replicas int, settings ...string) {
	s.Helper()
	if s.create(s.name, scenarioPartitions, replicas, settings...); s.expired {
		s.expire(s.send(s.admin))
	}
}

// alter changes the settings of the scenario's topic or group, and waits until every node has them.
func (s *scenario) alter(kind kmsg.ConfigResourceType, settings ...string) {
	s.Helper()
	s.ask(`IncrementalAlterConfigs {"Resources":[{"ResourceType":%q,"ResourceName":"$Name","Configs":%s}]}`, kind, configsJSON(settings))
	for _, b := range s.ask(`Metadata {"Topics":[]}`).(*kmsg.MetadataResponse).Brokers {
		c := dial(s.T, s.cluster.addresses[b.NodeID-1])
		s.await(func() error {
			var got []string
			m := s.request(`DescribeConfigs {"Version":4,"Resources":[{"ResourceType":%q,"ResourceName":"$Name"}]}`, kind)
			for _, config := range c.ask(m).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
				if config.Value != nil {
					got = append(got, config.Name+"="+*config.Value)
				}
			}
			missing := without(settings, got)
			return process.Want(len(missing) == 0, "node %d doesn't report %v", b.NodeID, missing)
		})
	}
}

// expire has retention delete the records, and then turns it off.
func (s *scenario) expire(records []*kgo.Record) {
	s.Helper()
	s.alter(kmsg.ConfigResourceTypeTopic, "retention.ms=1000")
	for _, r := range records {
		s.await(func() error {
			return process.Want(s.offsetAt(r.Partition, earliestTimestamp) > r.Offset, "retention has not deleted offset %d", r.Offset)
		})
	}
	s.alter(kmsg.ConfigResourceTypeTopic, "retention.ms=-1")
}

// Special timestamps in ListOffsets.
const (
	latestTimestamp   = -1
	earliestTimestamp = -2
	maxTimestamp      = -3
)

func (s *scenario) offsetAt(partition int32, timestamp int64) int64 {
	s.Helper()
	return s.ask(`ListOffsets {"Topics":[{"Topic":"$Name","Partitions":[{"Partition":%d,"CurrentLeaderEpoch":-1,"Timestamp":%d}]}]}`,
		partition, timestamp).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

func (s *scenario) partitions(topic string) []kmsg.MetadataResponseTopicPartition {
	s.Helper()
	return s.ask(`Metadata {"Topics":[{"Topic":%q}]}`, topic).(*kmsg.MetadataResponse).Topics[0].Partitions
}

// records returns one record for each partition. Keys are unique within the scenario.
func (s *scenario) records(topic string, partitions int32) (records []*kgo.Record) {
	for partition := range partitions {
		s.serial++
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, s.serial), Value: []byte("value")})
	}
	return records
}

// send produces the records and returns them. The default is one for each partition of the topic.
func (s *scenario) send(c *kgo.Client, records ...*kgo.Record) []*kgo.Record {
	s.Helper()
	if records == nil {
		records = s.records(s.name, scenarioPartitions)
	}
	must(s, c.ProduceSync(s.step(), records...).FirstErr())
	return records
}

// poll returns the next records.
func (s *scenario) poll(ctx context.Context, c *kgo.Client) ([]*kgo.Record, error) {
	fetches := c.PollFetches(ctx)
	for _, failed := range fetches.Errors() {
		if !retriable(failed.Err) {
			return nil, failed.Err
		}
	}
	return fetches.Records(), nil
}

// expect checks that a consumer gets exactly these records next, in order within each partition.
func (s *scenario) expect(c *kgo.Client, lists ...[]*kgo.Record) (got []*kgo.Record) {
	s.Helper()
	want := slices.Concat(lists...)
	for ctx := s.step(); len(got) < len(want); {
		records, err := s.poll(ctx, c)
		if got = append(got, records...); err != nil {
			s.Fatalf("got the keys %v, want %v: %v", keysByPartition(got), keysByPartition(want), err)
		}
	}
	if !maps.Equal(keysByPartition(got), keysByPartition(want)) {
		s.Fatalf("got the keys %v, want %v", keysByPartition(got), keysByPartition(want))
	}
	return got
}

func keysByPartition(records []*kgo.Record) map[string]string {
	keys := map[string]string{}
	for _, r := range records {
		keys[fmt.Sprint(r.Topic, "/", r.Partition)] += " " + string(r.Key)
	}
	return keys
}

// consume is like expect, and commits the records.
func (s *scenario) consume(member *kgo.Client, lists ...[]*kgo.Record) {
	s.Helper()
	got := s.expect(member, lists...)
	s.await(func() error { return member.CommitRecords(s.step(), got...) })
}

// topicID returns a topic's ID as JSON.
func (s *scenario) topicID(topic string) []byte {
	id, err := json.Marshal(s.ask(`Metadata {"Topics":[{"Topic":%q}]}`, topic).(*kmsg.MetadataResponse).Topics[0].TopicID)
	must(s, err)
	return id
}

// resetTo makes the records the next ones that the group reads.
func (s *scenario) resetTo(records ...*kgo.Record) {
	s.Helper()
	for _, r := range records {
		s.ask(`OffsetCommit {"Group":"$Name","Topics":[{"Topic":%q,"TopicID":%s,"Partitions":[{"Partition":%d,"Offset":%d,"LeaderEpoch":-1}]}]}`,
			r.Topic, s.topicID(r.Topic), r.Partition, r.Offset)
	}
}

// expectCommitted checks the group's offset in one partition.
func (s *scenario) expectCommitted(topic string, partition int32, want int64) {
	s.Helper()
	m := s.ask(`OffsetFetch {"Group":"$Name","RequireStable":true,"Topics":[{"Topic":%q,"Partitions":[%d]}]}`, topic, partition)
	if got := m.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset; got != want {
		s.Fatalf("the committed offset of %s/%d is %d, want %d", topic, partition, got, want)
	}
}

// trickle sends records ten times a second for a period, and returns them.
func (s *scenario) trickle(period time.Duration) (sent []*kgo.Record) {
	s.Helper()
	for tick, start := time.Tick(100*time.Millisecond), time.Now(); time.Since(start) < period; <-tick {
		sent = append(sent, s.send(s.admin)...)
	}
	return sent
}
