package mirror

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestMessagesAreCopiedExactly(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("orders", 2)
	source.create("stamped", 1, "message.timestamp.type=append")
	source.create("jobs", 1, "dedup.window.ms=1h")
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(),
		kgo.Lz4Compression(), kgo.ZstdCompression()} {
		long := bytes.Repeat([]byte("compressible"), 100)
		must(t, source.kafkaClient(kgo.ProducerBatchCompression(codec)).ProduceSync(source.ctx,
			&kgo.Record{Topic: "orders", Key: []byte("k"), Value: long, Timestamp: time.UnixMilli(1234),
				Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("1")}, {Key: "h"}}},
			&kgo.Record{Topic: "orders", Partition: 1, Key: []byte{}},
			&kgo.Record{Topic: "stamped", Value: long}).FirstErr())
	}
	must(t, source.begin("orders", "committed").EndTransaction(source.ctx, kgo.TryCommit))
	must(t, source.begin("orders", "aborted").EndTransaction(source.ctx, kgo.TryAbort))
	job := func(s *fixture) error {
		var builder proto.BatchBuilder
		builder.UseAttributes()
		attributes := proto.Attributes{ID: []byte("job-1")}
		must(t, builder.Append(&proto.Record{Timestamp: time.Now().UnixMilli(), Headers: attributes.AppendHeaders(nil, nil)}))
		b, err := builder.Build()
		must(t, err)
		_, err = s.admin.AppendBatch(s.ctx, "jobs", 0, b)
		return err
	}
	must(t, errors.Join(job(source), job(source)))

	runMirror(source, destination, Options{})
	source.awaitBounds("orders", "0-9 0-5") // with both markers
	awaitCopy(source, destination, "orders", 11)
	awaitCopy(source, destination, "stamped", 5)
	awaitCopy(source, destination, "jobs", 1)

	producer, err := destination.client.NewProducer()
	must(t, err)
	defer producer.Close(destination.ctx)
	_, delayed := producer.Send(destination.ctx, &pulsemq.Message{Topic: "jobs", Delay: time.Hour})
	for name, err := range map[string]error{"native": job(destination), "delayed": delayed,
		"Kafka": destination.produceWithKafka("orders")} {
		if err == nil || !strings.Contains(err.Error(), "read-only mirror") {
			t.Errorf("a %s write: want an error that names the mirror, got %v", name, err)
		}
	}
	_, err = newMirror(source, destination, Options{}).Force(destination.ctx, true, 0)
	must(t, errors.Join(err, job(destination)))
	if got := destination.records("jobs"); len(got) != 1 {
		t.Errorf("want the mirrored message's ID to drop its duplicate, got %v", got)
	}
}

func TestTopicsPartitionsAndSettingsFollowTheSource(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("shop.taken", 1)
	source.produce("shop.taken", 0, "theirs")
	destination.create("shop.taken", 1)
	destination.produce("shop.taken", 0, "ours")
	source.create("shop.tmp", 1)
	source.create("other", 1)
	m := runMirror(source, destination, Options{Topics: Select([]string{"shop.*"}, []string{"*.tmp"}),
		Config: map[string]string{"retention.bytes": "1GiB"}})
	m.awaitState("shop.taken", StateSkipped, "already has an ordinary topic")

	source.create("shop.dead", 1)
	source.create("shop.users", 1, "cleanup.policy=compact", "dedup.window.ms=1h", "max.message.bytes=100KiB", "dead.letter.topic=shop.dead")
	m.awaitState("shop.users", StateMirroring, "")
	_, err := source.admin.AlterTopic(source.ctx, "shop.users",
		pulsemq.TopicChange{Partitions: 3, Set: map[string]string{"retention.ms": "36h", "dedup.window.ms": "1h"}, AllowDataLoss: true})
	must(t, err)
	source.produce("shop.users", 2, "a")
	awaitCopy(source, destination, "shop.users", 1)
	want := map[string]string{"cleanup.policy": "compact", "max.message.bytes": "100KiB", "retention.ms": "36h",
		"retention.bytes": "1GiB", "dead.letter.topic": "shop.dead"}
	processtest.Eventually(t, func() error {
		d, err := destination.admin.DescribeTopic(destination.ctx, "shop.users")
		missing := changedSettings(want, &d)
		return cmp.Or(err, processtest.Want(len(missing) == 0, "the mirror lacks the settings %v", missing))
	})
	m.awaitRounds(1) // the round that made the last change may not have logged it yet
	before := m.logged()
	if m.awaitRounds(checkRounds + 1); strings.Count(m.logged(), "settings") > strings.Count(before, "settings") {
		t.Error("the mirror keeps changing settings that are already equal")
	}

	destination.awaitBounds("shop.taken", "0-1")
	if topics, err := destination.admin.ListTopics(destination.ctx); err != nil || len(topics) != 3 {
		t.Errorf("want only the three selected topics, got %v and %v", topics, err)
	}
}

func TestLogStartFollowsTheSource(t *testing.T) {
	const start = 5_000_000_000_000
	source, destination, archive := startFixture(t), startFixture(t), startFixture(t)
	id := source.create("t", 1, "mirror=true")
	_, err := source.admin.MirrorBatches(source.ctx, "t", id, 0, appendGap(nil, 0, start))
	must(t, err)
	_, err = source.admin.AlterTopic(source.ctx, "t", pulsemq.TopicChange{Unset: []string{"mirror"}})
	must(t, err)
	trim := func(before int64) {
		_, err := source.admin.DeleteRecords(source.ctx, "t", 0, start+before)
		must(t, err)
	}
	source.produce("t", 0, "a", "b", "c", "d")
	trim(1) // within the batch
	m, keeper := runMirror(source, destination, Options{}), runMirror(source, archive, Options{KeepHistory: true})
	awaitCopy(source, destination, "t", 3)
	awaitCopy(source, archive, "t", 3)
	trim(2)
	awaitCopy(source, destination, "t", 2)
	m.stop()
	keeper.stop()
	if topics, _ := m.Status(); topics[0].Problem != "" {
		t.Errorf("stopping the mirror caused the problem %q", topics[0].Problem)
	}
	if _, totals := m.Status(); totals.Missed != 0 {
		t.Errorf("%d offsets count as missed, although they were gone before the mirror started", totals.Missed)
	}

	source.produce("t", 0, "missed", "missed too", "e")
	trim(6)
	m, keeper = runMirror(source, destination, Options{}), runMirror(source, archive, Options{KeepHistory: true})
	awaitCopy(source, destination, "t", 1)
	archive.awaitBounds("t", fmt.Sprintf("%d-%d", start+1, start+7))
	m.stop()
	keeper.stop()
	var metrics strings.Builder
	must(t, m.WriteMetrics(&metrics))
	if !strings.Contains(m.logged(), fmt.Sprintf("first_offset=%d last_offset=%d", start+4, start+5)) ||
		!strings.Contains(metrics.String(), "\npulsectl_mirror_missed_offsets_total 2\n") {
		t.Errorf("want the log and the metrics to report two missed offsets, got\n%s", &metrics)
	}
}

func TestTieredMirrorResumesFromTheBucket(t *testing.T) {
	const far = 10_000_000_000 // the gap is wider than 32 bits
	const large = "producer.max-batch-bytes=2MiB"
	source := startFixture(t, large)
	destination := startFixture(t, large, "remote.url="+t.TempDir(), "storage.retention-interval=100ms")
	id := source.create("t", 1, "mirror=true")
	first, second := batchOf(t, "a", "b"), batchOf(t, "c")
	first.SetBaseOffset(0)
	second.SetBaseOffset(far)
	_, err := source.admin.MirrorBatches(source.ctx, "t", id, 0, append(appendGap([]proto.Batch{first}, 2, far), second))
	must(t, err)
	_, err = source.admin.AlterTopic(source.ctx, "t", pulsemq.TopicChange{Unset: []string{"mirror"}})
	must(t, err)
	must(t, source.begin("t", "aborted").EndTransaction(source.ctx, kgo.TryAbort))
	source.awaitBounds("t", fmt.Sprint("0-", far+3))
	source.produce("t", 0, strings.Repeat("d", 600<<10)) // over 1 MiB with its key, so it gets an object

	m := runMirror(source, destination,
		Options{Config: map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "0"}})
	destination.awaitBounds("t", fmt.Sprint("0-", far+4))
	m.stop()
	_, err = destination.admin.FlushRemote(destination.ctx, "t")
	must(t, err)
	processtest.Eventually(t, func() error {
		topics, err := destination.admin.DescribeRemote(destination.ctx, "t")
		must(t, err)
		return processtest.Want(topics[0].Partitions[0].LocalStartOffset == far+4, "the topic is still on the local disk: %+v", topics[0])
	})
	source.produce("t", 0, "e")
	_, err = newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
	awaitCopy(source, destination, "t", 5)
}

func TestRecreatedSourceStopsTheTopic(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "old")
	m := runMirror(source, destination, Options{})
	awaitCopy(source, destination, "t", 1)
	_, err := source.admin.DeleteTopic(source.ctx, "t")
	must(t, err)
	m.awaitState("t", StateStopped, "the source has no such topic")
	m.stop()

	// No message is left that could be compared.
	source.create("t", 1)
	source.produce("t", 0, "new", "new", "new")
	_, err = source.admin.DeleteRecords(source.ctx, "t", 0, 2)
	must(t, err)
	m = runMirror(source, destination, Options{})
	m.awaitState("t", StateStopped, "it was recreated")
	destination.awaitBounds("t", "0-1")

	_, err = destination.admin.DeleteTopic(destination.ctx, "t")
	must(t, err)
	awaitCopy(source, destination, "t", 1)
}

func TestTopicThatBothClustersHaveDeletedIsForgotten(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("gone", 1)
	source.create("kept", 1)
	m := runMirror(source, destination, Options{})
	for _, topic := range []string{"gone", "kept"} {
		source.produce(topic, 0, "a")
		awaitCopy(source, destination, topic, 1)
		_, err := source.admin.DeleteTopic(source.ctx, topic)
		must(t, err)
		m.awaitState(topic, StateStopped, "the source has no such topic")
	}
	m.stop()
	_, err := destination.admin.DeleteTopic(destination.ctx, "gone")
	must(t, err)
	must(t, m.updateTopics(source.ctx, true))
	if topics, _ := m.Status(); len(topics) != 1 || topics[0].Topic != "kept" || topics[0].Problem == "" {
		t.Errorf("want a problem only for the topic that the destination still has, got %+v", topics)
	}
}

func TestTruncatedSourceStopsThePartition(t *testing.T) {
	broker, backup := processtest.Start(t, "kafka.port=0"), processtest.NewNode(t, "kafka.port=0")
	source := connect(t, broker)
	destination := startFixture(t)
	topics := []string{"shorter", "rewritten", "aborted", "intact"}
	for _, topic := range topics {
		source.create(topic, 1)
		source.produce(topic, 0, "kept")
	}
	broker.Stop()
	must(t, os.CopyFS(backup.Data, os.DirFS(broker.Data)))
	broker.Start()
	source = connect(t, broker)
	m := runMirror(source, destination, Options{})
	for _, topic := range topics[:3] {
		source.produce(topic, 0, "lost")
		source.produce(topic, 0, "lost too")
		awaitCopy(source, destination, topic, 3)
	}
	m.stop()

	backup.Start()
	source = connect(t, backup)
	source.produce("rewritten", 0, "other", "other", "other")
	must(t, source.begin("aborted", "other").EndTransaction(source.ctx, kgo.TryAbort))
	source.awaitBounds("aborted", "0-3") // with the marker
	source.produce("intact", 0, "new")
	m = runMirror(source, destination, Options{})
	m.awaitState("shorter", StateStopped, "the source ends at offset 1, but the destination ends at 3")
	m.awaitState("rewritten", StateStopped, "differ at offset 2")
	m.awaitState("aborted", StateStopped, "no message at offset 2")
	destination.awaitBounds("rewritten", "0-3")
	destination.awaitSetting("rewritten", keyProblem, stoppedPrefix)
	expectStatus(source, destination, "rewritten", StateStopped, "differ at offset 2")
	destination.awaitSetting("rewritten", keyDivergence, "differ at offset 2")
	awaitCopy(source, destination, "intact", 2)
	if _, err := newMirror(source, destination, Options{Topics: Select([]string{"rewritten"}, nil)}).
		Promote(source.ctx, promptly(nil)); err == nil || !strings.Contains(err.Error(), "differ at offset 2") {
		t.Errorf("want the promotion to fail because the logs differ, got %v", err)
	}
}

func TestBatchesThatAreTooLargeAreSplit(t *testing.T) {
	source, destination := startFixture(t), startFixture(t, "producer.max-batch-size=3")
	source.create("t", 1)
	source.produce("t", 0, strings.Split("a b c d e f g h i j k", " ")...)
	runMirror(source, destination, Options{})
	awaitCopy(source, destination, "t", 11)
}

func TestRejectedBatchStopsThePartition(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1, "compression.validate=false")
	source.produce("t", 0, "good")
	bad := kafkaBatch(t, 0, 1, -1, uint16(proto.CodecGzip), "not gzip")
	_, err := source.admin.AppendBatch(source.ctx, "t", 0, bad)
	must(t, err)
	validating := Options{Config: map[string]string{"compression.validate": "true"}}
	runMirror(source, destination, validating).awaitState("t", StateStopped, "the destination rejected the batch at offset 1")
	destination.awaitBounds("t", "0-1")
}

// Two mirrors run at once and are restarted at random, while each cluster loses a node.
func TestRestartsAndFailoversLoseAndDuplicateNothing(t *testing.T) {
	sourceNodes := processtest.StartCluster(t, 3, "kafka.port=0")
	source := connect(t, sourceNodes.Nodes...)
	destinationNodes := processtest.StartCluster(t, 3, "kafka.port=0")
	destination := connect(t, destinationNodes.Nodes...)
	source.create("t", 3)
	producer := source.kafkaClient()
	mirrors := []*testMirror{runMirror(source, destination, Options{}), runMirror(source, destination, Options{})}
	random, sent := rand.New(rand.NewPCG(1, 2)), 0
	for step := range 60 {
		for range 100 {
			producer.Produce(source.ctx, &kgo.Record{Topic: "t", Partition: random.Int32N(3), Value: fmt.Append(nil, sent)}, nil)
			sent++
		}
		must(t, producer.Flush(source.ctx))
		switch i := random.IntN(10); {
		case step == 15:
			awaitCopy(source, destination, "t", sent)
		case step == 20:
			destinationNodes.Nodes[1].Crash()
		case step == 40:
			sourceNodes.Nodes[1].Crash()
		case i < len(mirrors):
			mirrors[i].stop()
			mirrors[i] = runMirror(source, destination, Options{})
		}
	}
	awaitCopy(source, destination, "t", sent)
}

// The Kafka client begins with a random address, so only half of the runs try the silent one.
func TestUnresponsiveAddressIsSkipped(t *testing.T) {
	t.Parallel() // it may wait for the Kafka client's timeouts
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	source := startFixture(t)
	source.create("t", 1)
	source.kafka = silent.Addr().String() + "," + source.kafka
	if topics, err := newMirror(source, source, Options{}).connect(source.ctx); err != nil || len(topics) != 1 {
		t.Errorf("want the topic from the other address, got %v and %v", topics, err)
	}
}

func TestClusterIsNotMirroredIntoItself(t *testing.T) {
	s := startFixture(t)
	s.create("t", 1)
	_, err := newMirror(s, s, Options{ClusterID: s.client.ClusterID()}).Inspect(s.ctx)
	if err == nil || !strings.Contains(err.Error(), "are the same cluster") {
		t.Errorf("want an error that names the mistake, got %v", err)
	}
}

func TestAWrongPortFailsAtTheStart(t *testing.T) {
	destination := startFixture(t)
	broker := processtest.Start(t, "kafka.port=0")
	source := connect(t, broker)
	source.kafka = broker.Address // the native port, by mistake
	if err := newMirror(source, destination, Options{}).Run(source.ctx); err == nil || !strings.Contains(err.Error(), "check that this is a Kafka port") {
		t.Errorf("want an error that points to the port, got %v", err)
	}
}
