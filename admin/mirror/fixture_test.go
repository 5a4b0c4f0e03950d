package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var must = processtest.Must

// fixture is a real broker or cluster, with a client for each protocol.
type fixture struct {
	t      *testing.T
	ctx    context.Context
	kafka  string // its addresses for Kafka clients
	client *pulsemq.Client
	admin  *pulsemq.Admin
}

// connect returns the fixture for a running broker, or for all nodes of a cluster.
func connect(t *testing.T, nodes ...*processtest.Node) *fixture {
	ctx, cancel := context.WithTimeout(t.Context(), 3*processtest.Patience)
	t.Cleanup(cancel)
	var native, kafka []string
	for _, n := range nodes {
		native, kafka = append(native, n.Address), append(kafka, n.Kafka)
	}
	client := processtest.Connect(t, strings.Join(native, ","), pulsemq.ClientLogger(slog.New(slog.DiscardHandler)))
	return &fixture{t, ctx, strings.Join(kafka, ","), client, client.Admin()}
}

func startFixture(t *testing.T, settings ...string) *fixture {
	return connect(t, processtest.Start(t, append(settings, "kafka.port=0")...))
}

func (s *fixture) kafkaClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.Split(s.kafka, ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10 * time.Millisecond)}, options...)...)
	must(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

// create creates a topic. Each setting has the form key=value.
func (s *fixture) create(topic string, partitions uint32, settings ...string) pulsemq.TopicID {
	s.t.Helper()
	config := map[string]string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		config[key] = value
	}
	created, err := s.admin.CreateTopic(s.ctx, pulsemq.TopicSpec{Name: topic, Partitions: partitions, Config: config})
	must(s.t, err)
	return created.ID
}

// produce stores one batch.
func (s *fixture) produce(topic string, partition uint32, values ...string) {
	s.t.Helper()
	_, err := s.admin.AppendBatch(s.ctx, topic, partition, batchOf(s.t, values...))
	must(s.t, err)
}

// produceWithKafka returns the broker's explanation of a failed write, which franz-go's producer omits.
func (s *fixture) produceWithKafka(topic string) error {
	d, err := s.admin.DescribeTopic(s.ctx, topic)
	must(s.t, err)
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, TopicID: d.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batchOf(s.t, "v")}}}}}
	response, err := request.RequestWith(s.ctx, s.kafkaClient())
	must(s.t, err)
	if message := response.Topics[0].Partitions[0].ErrorMessage; message != nil {
		return errors.New(*message)
	}
	return nil
}

func batchOf(t *testing.T, values ...string) proto.Batch {
	var builder proto.BatchBuilder
	for _, v := range values {
		must(t, builder.Append(&proto.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(v), Value: []byte(v)}))
	}
	b, err := builder.Build()
	must(t, err)
	return b
}

// begin writes a message in a transaction that stays open.
func (s *fixture) begin(topic, value string) *kgo.Client {
	s.t.Helper()
	client := s.kafkaClient(kgo.TransactionalID(value), kgo.TransactionTimeout(processtest.Patience))
	must(s.t, client.BeginTransaction())
	must(s.t, client.ProduceSync(s.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	return client
}

// commit sets a group's offset in partition 0.
func (s *fixture) commit(group, topic string, offset int64) {
	s.t.Helper()
	offsets, err := s.admin.ReadGroupOffsets(s.ctx, group, map[string][]uint32{topic: {0}})
	must(s.t, err)
	offsets[0].Committed, offsets[0].Metadata = offset, fmt.Sprint("at ", offset)
	must(s.t, s.admin.ReplaceGroupOffsets(s.ctx, group, offsets))
}

// committed returns a group's offset in partition 0, or -1.
func (s *fixture) committed(group, topic string) (offset int64, metadata string) {
	s.t.Helper()
	offsets, err := s.admin.GroupOffsetsIn(s.ctx, group, topic)
	if must(s.t, err); len(offsets) == 0 {
		return -1, ""
	}
	return offsets[0].Committed, offsets[0].Metadata
}

func (s *fixture) awaitCommitted(group, topic string, want int64) {
	s.t.Helper()
	processtest.Eventually(s.t, func() error {
		got, _ := s.committed(group, topic)
		return processtest.Want(got == want, "group %s is at offset %d, want %d", group, got, want)
	})
}

// awaitSafe waits until a group has an offset and a safe offset in partition 0.
func (s *fixture) awaitSafe(group, topic string, want, wantSafe int64) {
	s.t.Helper()
	processtest.Eventually(s.t, func() error {
		offset, metadata := s.committed(group, topic)
		_, safe := parseStored(&pulsemq.GroupOffset{Committed: offset, Metadata: metadata})
		return processtest.Want(offset == want && safe == wantSafe, "group %s is at offset %d with the safe offset %d, want %d and %d",
			group, offset, safe, want, wantSafe)
	})
}

// join returns a member of a group, once it owns its partitions. It commits nothing.
func (s *fixture) join(group, topic string) *kgo.Client {
	joined := make(chan struct{})
	signal := sync.OnceFunc(func() { close(joined) })
	client := s.kafkaClient(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnOffsetsFetched(func(context.Context, *kgo.Client, *kmsg.OffsetFetchResponse) error { signal(); return nil }))
	select {
	case <-joined:
	case <-s.ctx.Done():
		s.t.Fatalf("no consumer joined group %s", group)
	}
	return client
}

// bounds describes each partition's log start and end.
func (s *fixture) bounds(topic string) (string, error) {
	d, err := s.admin.AwaitLeaders(s.ctx, topic)
	var parts []string
	for _, p := range d.Partitions {
		parts = append(parts, fmt.Sprintf("%d-%d", p.LogStartOffset, p.ActualHighWatermark))
	}
	return strings.Join(parts, " "), err
}

func (s *fixture) awaitBounds(topic, want string) {
	s.t.Helper()
	processtest.Eventually(s.t, func() error {
		got, err := s.bounds(topic)
		return cmp.Or(err, processtest.Want(got == want, "topic %s has the offsets %s, want %s", topic, got, want))
	}, pulsemq.ErrUnknownTopic) // until the mirror has created it
}

// records describes every field of a topic's messages that a mirror must preserve.
func (s *fixture) records(topic string) (all []string) {
	s.t.Helper()
	consumer, err := s.client.NewConsumer(pulsemq.ConsumerStopAtEnd())
	must(s.t, err)
	defer consumer.Close()
	must(s.t, consumer.AssignTopic(s.ctx, topic, pulsemq.StartEarliest()))
	for {
		records, err := consumer.Poll(s.ctx)
		if errors.Is(err, pulsemq.ErrEndOfLog) {
			slices.Sort(all)
			return all
		}
		must(s.t, err)
		for _, r := range records {
			r.LeaderEpoch = 0
			all = append(all, fmt.Sprintf("%+v null=%v,%v", r, r.Key == nil, r.Value == nil))
		}
	}
}

// awaitCopy waits until a topic has the same offsets in both fixtures, and then compares its messages.
func awaitCopy(source, destination *fixture, topic string, messages int) {
	t := source.t
	t.Helper()
	bounds, err := source.bounds(topic)
	must(t, err)
	destination.awaitBounds(topic, bounds)
	want, got := source.records(topic), destination.records(topic)
	if len(want) != messages || !slices.Equal(got, want) {
		t.Fatalf("topic %s has %d messages at the source and %d at the destination, want %d equal ones:\n%.1000s\n%.1000s",
			topic, len(want), len(got), messages, fmt.Sprint(want), fmt.Sprint(got))
	}
}

// testMirror is a Mirror with its log.
type testMirror struct {
	*Mirror
	t    *testing.T
	stop func() // ends Run

	mu  sync.Mutex
	log bytes.Buffer
}

func (m *testMirror) Write(line []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log.Write(line)
}

func (m *testMirror) logged() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log.String()
}

func newMirror(from, to *fixture, o Options) *testMirror {
	m := &testMirror{t: from.t}
	source, err := NewSource(SourceConfig{URL: "kafka://" + from.kafka})
	must(m.t, err)
	m.t.Cleanup(func() {
		if source.Close(); m.t.Failed() {
			m.t.Logf("a mirror logged:\n%s", m.logged())
		}
	})
	o.Interval, o.Timeout, o.Log = 20*time.Millisecond, 30*time.Second, slog.New(slog.NewTextHandler(m, nil))
	m.Mirror = New(source, to.admin, o)
	return m
}

func runMirror(from, to *fixture, o Options) *testMirror {
	return newMirror(from, to, o).run(from.ctx)
}

func (m *testMirror) run(ctx context.Context) *testMirror {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	m.stop = sync.OnceFunc(func() {
		cancel()
		must(m.t, <-done)
	})
	m.t.Cleanup(m.stop)
	return m
}

// awaitState waits until a topic has a state, and a problem that contains a text.
func (m *testMirror) awaitState(topic string, state State, problem string) {
	m.t.Helper()
	processtest.Eventually(m.t, func() error {
		topics, _ := m.Status()
		return processtest.Want(slices.ContainsFunc(topics, func(t TopicStatus) bool {
			return t.Topic == topic && t.State == state && strings.Contains(t.Problem, problem)
		}), "want topic %s to be %s with %q, got %+v", topic, state, problem, topics)
	})
}

// awaitRounds waits for some rounds, in which the mirror would do whatever it can.
func (m *testMirror) awaitRounds(n int) {
	m.t.Helper()
	for range n {
		_, before := m.Status()
		processtest.Eventually(m.t, func() error {
			_, now := m.Status()
			return processtest.Want(!now.WatermarksAt.Equal(before.WatermarksAt), "the mirror does no rounds")
		})
	}
}
