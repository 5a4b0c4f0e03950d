package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func only(topics ...string) Options { return Options{Topics: Select(topics, nil)} }

func (s *fixture) setting(topic, key string) string {
	s.t.Helper()
	d, err := s.admin.DescribeTopic(s.ctx, topic)
	must(s.t, err)
	return setting(&d, key).Value
}

// awaitSetting waits until a setting contains a text, or is empty if the text is.
func (s *fixture) awaitSetting(topic, key, text string) {
	s.t.Helper()
	processtest.Eventually(s.t, func() error {
		got := s.setting(topic, key)
		return processtest.Want(strings.Contains(got, text) && (got == "") == (text == ""), "topic %s has %s=%q, want %q", topic, key, got, text)
	})
}

func (s *fixture) alter(topic string, change pulsemq.TopicChange) {
	s.t.Helper()
	change.AllowDataLoss = true
	_, err := s.admin.AlterTopic(s.ctx, topic, change)
	must(s.t, err)
}

// expectStatus checks what pulsectl mirror status shows for a topic. An empty problem means none.
func expectStatus(source, destination *fixture, topic string, state State, problem string) {
	source.t.Helper()
	topics, err := newMirror(source, destination, only(topic)).Inspect(source.ctx)
	if must(source.t, err); len(topics) != 1 || topics[0].State != state || !strings.Contains(topics[0].Problem, problem) ||
		(topics[0].Problem == "") != (problem == "") {
		source.t.Errorf("want topic %s to be %s with the problem %q, got %+v", topic, state, problem, topics)
	}
}

// expectBlocked checks that both a promotion and its dry run fail.
func expectBlocked(source, destination *fixture, topic, reason string) {
	source.t.Helper()
	_, planned := newMirror(source, destination, only(topic)).Plan(source.ctx, promptly(nil))
	_, promoted := newMirror(source, destination, only(topic)).Promote(source.ctx, promptly(nil))
	for _, err := range []error{planned, promoted} {
		if err == nil || !strings.Contains(err.Error(), reason) {
			source.t.Errorf("want the promotion of %s to fail with %q, got %v", topic, reason, err)
		}
	}
}

// The cases share two brokers, and each has its own topics.
func TestMirrorNeverDivergesSilently(t *testing.T) {
	from := processtest.Start(t, "kafka.port=0")
	to := processtest.Start(t, "kafka.port=0", "retention.ms=1h", "remote.url="+t.TempDir())
	for name, test := range map[string]func(t *testing.T, source, destination *fixture){
		"choices":   topicRemembersItsChoices,
		"settings":  skippedSettingIsReported,
		"tombstone": possiblyMissedTombstoneIsReported,
		"late":      lateWritesAreReported,
		"internal":  internalTopicIsLeftOutUnlessNamed,
		"by name":   topicWithoutAnIDIsFetchedByName,
		"stopped": func(t *testing.T, source, destination *fixture) {
			stoppedPartitionIsReportedAndMakesOffsetsProvisional(t, source, destination, to)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, connect(t, from), connect(t, to))
		})
	}
}

func topicRemembersItsChoices(t *testing.T, source, destination *fixture) {
	source.create("audit", 1, "retention.ms=10m", "max.message.bytes=100KiB")
	source.create("ledger", 1, "retention.ms=unlimited")
	source.produce("audit", 0, "a", "b", "c")
	o := only("audit", "ledger")
	o.KeepHistory, o.Config = true, map[string]string{"max.message.bytes": "200KiB"}
	m := runMirror(source, destination, o)
	awaitCopy(source, destination, "audit", 3)
	m.awaitState("ledger", StateMirroring, "")
	m.stop()

	_, err := source.admin.DeleteRecords(source.ctx, "audit", 0, 2)
	must(t, err)
	source.produce("audit", 0, "d")
	source.alter("ledger", pulsemq.TopicChange{Set: map[string]string{"retention.ms": "5m"}})
	m = runMirror(source, destination, only("audit", "ledger"))
	destination.awaitBounds("audit", "0-4")
	m.awaitRounds(3)
	m.stop()
	destination.awaitBounds("audit", "0-4")
	if got := fmt.Sprintln(destination.setting("audit", "retention.ms"), destination.setting("ledger", "retention.ms"),
		destination.setting("audit", "max.message.bytes")); got != "1h unlimited 200KiB\n" {
		t.Errorf("want the longer retention of each topic and the chosen size, got %s", got)
	}

	source.produce("audit", 0, "missed", "e")
	_, err = source.admin.DeleteRecords(source.ctx, "audit", 0, 5)
	must(t, err)
	runMirror(source, destination, only("audit"))
	destination.awaitBounds("audit", "0-6")
	expectStatus(source, destination, "audit", StateMirroring, "the kept history lacks offsets 4 to 4")
}

func skippedSettingIsReported(t *testing.T, source, destination *fixture) {
	source.create("prices", 1, "retention.ms=10m")
	source.create("users", 1, "cleanup.policy=compact")
	o := only("prices", "users")
	o.Config = map[string]string{"remote.storage.enable": "true"}
	m := runMirror(source, destination, o)
	m.awaitState("prices", StateMirroring, "")
	m.awaitState("users", StateMirroring, "")
	source.alter("prices", pulsemq.TopicChange{Set: map[string]string{keyPolicy: "compact", "max.message.bytes": "100KiB"}})
	source.alter("users", pulsemq.TopicChange{Set: map[string]string{keyPolicy: "delete"}})
	destination.awaitSetting("prices", keyProblem, "cannot copy the setting cleanup.policy=compact")
	if got := fmt.Sprintln(destination.setting("prices", "retention.ms"), destination.setting("prices", "max.message.bytes")); got != "unlimited 100KiB\n" {
		t.Errorf("want a retention that keeps all that compaction keeps, and the other setting; got %s", got)
	}
	expectStatus(source, destination, "prices", StateMirroring, "cleanup.policy=compact")
	expectBlocked(source, destination, "prices", "cleanup.policy=compact")
	destination.awaitSetting("users", keyDivergence, "compaction may have removed messages")

	source.alter("prices", pulsemq.TopicChange{Unset: []string{keyPolicy}})
	destination.awaitSetting("prices", keyProblem, "")
}

func possiblyMissedTombstoneIsReported(t *testing.T, source, destination *fixture) {
	// The sources are mirrors too, so that the test can give them gaps.
	ids := map[string]pulsemq.TopicID{
		"short": source.create("short", 1, "mirror=true", "cleanup.policy=compact", "delete.retention.ms=0"),
		"long":  source.create("long", 1, "mirror=true", "cleanup.policy=compact")}
	appendAfterGap := func(from, offset int64) {
		for topic, id := range ids {
			b := batchOf(t, fmt.Sprint("key", offset))
			b.SetBaseOffset(offset)
			_, err := source.admin.MirrorBatches(source.ctx, topic, id, 0, append(appendGap(nil, from, offset), b))
			must(t, err)
		}
	}
	appendAfterGap(0, 2)
	m := runMirror(source, destination, only("short", "long"))
	destination.awaitBounds("short", "0-3")
	destination.awaitBounds("long", "0-3")
	m.stop()
	expectStatus(source, destination, "short", StateMirroring, "") // no key preceded the gap

	appendAfterGap(3, 5)
	m = runMirror(source, destination, only("short", "long"))
	destination.awaitBounds("short", "0-6")
	destination.awaitBounds("long", "0-6")
	m.stop()
	expectStatus(source, destination, "long", StateMirroring, "")
	expectStatus(source, destination, "short", StateMirroring, "tombstones at or after offset 3 may be missing")
	expectBlocked(source, destination, "short", "--unset mirror.divergence")
	destination.alter("short", pulsemq.TopicChange{Unset: []string{keyDivergence}})
	_, err := newMirror(source, destination, only("short")).Promote(source.ctx, promptly(nil))
	must(t, err)
}

func stoppedPartitionIsReportedAndMakesOffsetsProvisional(t *testing.T, source, destination *fixture, node *processtest.Node) {
	source.create("input", 1)
	source.create("output", 1, "compression.validate=false")
	source.produce("input", 0, "a", "b")
	_, err := source.admin.AppendBatch(source.ctx, "output", 0, kafkaBatch(t, 0, 1, -1, uint16(proto.CodecGzip), "not gzip"))
	must(t, err)
	source.commit("processor", "input", 2)
	validating := only("input", "output")
	validating.Config = map[string]string{"compression.validate": "true"}
	m := runMirror(source, destination, validating)
	awaitCopy(source, destination, "input", 2)
	destination.awaitSetting("output", keyProblem, stoppedPrefix)
	m.awaitRounds(3) // the offset may have been provisional before the partition stopped
	destination.awaitSafe("processor", "input", 2, -1)
	m.stop()
	expectStatus(source, destination, "output", StateStopped, "the destination rejected the batch at offset 0")
	expectBlocked(source, destination, "output", "the destination rejected the batch at offset 0")
	node.AwaitMetric(1, "pulsemq_topic_mirror_problem_partitions", `topic="output"`)

	_, err = source.admin.DeleteRecords(source.ctx, "output", 0, 1)
	must(t, err)
	runMirror(source, destination, only("input", "output"))
	destination.awaitSetting("output", keyProblem, "")
	destination.awaitSafe("processor", "input", 2, 2)
}

func lateWritesAreReported(t *testing.T, source, destination *fixture) {
	source.create("orders", 2)
	source.produce("orders", 1, "a")
	runMirror(source, destination, only("orders"))
	awaitCopy(source, destination, "orders", 1)
	_, err := newMirror(source, destination, only("orders")).Promote(source.ctx, promptly(nil))
	must(t, err)
	destination.produce("orders", 1, "new", "new", "new")
	expectStatus(source, destination, "orders", StatePromoted, "")

	source.produce("orders", 1, "late", "late")
	expectStatus(source, destination, "orders", StatePromoted, "partition 1 (offsets 1 to 2)")
	destination.awaitSetting("orders", keyProblem, "partition 1 (offsets 1 to 2)")
	destination.alter("orders", pulsemq.TopicChange{Unset: []string{keyPromoted}})
	destination.awaitSetting("orders", keyProblem, "")
	expectStatus(source, destination, "orders", StatePromoted, "")
}

func internalTopicIsLeftOutUnlessNamed(t *testing.T, source, destination *fixture) {
	source.create("__canary", 1)
	runMirror(source, destination, only("*canary")).awaitState("__canary", StateExcluded, "")
	runMirror(source, destination, only("__can*")).awaitState("__canary", StateMirroring, "")
	runMirror(source, destination, only("*canary")).awaitState("__canary", StateMirroring, "")
}

func topicWithoutAnIDIsFetchedByName(t *testing.T, source, destination *fixture) {
	source.create("old", 1)
	source.produce("old", 0, "a")
	m := newMirror(source, destination, only("old"))
	topics, err := m.connect(source.ctx)
	must(t, err)
	p := &partition{key: partitionKey{"old", 0}, topic: &topic{}, leader: leader{topics[0].leaders[0].broker, 999, true}}
	response, err := m.source.fetch(source.ctx, p.leader.broker, fetchRequest([]*partition{p}, 0))
	must(t, err)
	if part := response.Topics[0].Partitions[0]; response.Version != 12 || part.ErrorCode != 0 || len(part.RecordBatches) == 0 {
		t.Errorf("want the batch in version 12, without a check of the stale epoch; got version %d and %+v", response.Version, part)
	}
}

func TestNoOffsetIsSafeWhileAPartitionsEndIsUnknown(t *testing.T) {
	offline := &partition{leader: leader{broker: -1}, watermark: 5, next: 5, seen: true}
	m := &Mirror{topics: map[string]*topic{"t": {name: "t", state: StateMirroring, partitions: []*partition{offline}}}}
	for range 2 * heldRoundsMax {
		if marks, _ := m.readWatermarks(t.Context()); m.completeWatermarks(&checkpoint{watermarks: marks}) {
			t.Fatal("the checkpoint counts as complete, although the partition may have newer messages")
		}
	}
}

func TestOnlyRemovedRecordsAreGaps(t *testing.T) {
	plain := func(base int64, records int) proto.Batch { return kafkaBatch(t, base, records, -1, 0, "v") }
	filler := kafkaBatch(t, 2, 1, 0, control, "")
	filler.SetMaxTimestamp(0)
	for name, c := range map[string]struct {
		batches []proto.Batch
		want    string
	}{
		"a transaction":       {[]proto.Batch{plain(0, 2), kafkaBatch(t, 2, 1, 9, transactional, "v"), kafkaBatch(t, 3, 1, 9, control, "")}, "0 false"},
		"a missing batch":     {[]proto.Batch{plain(0, 2), plain(3, 1)}, "2 true"},
		"an empty batch":      {[]proto.Batch{plain(0, 2), proto.AppendEmptyBatch(nil, 2, 3, 0), plain(3, 1)}, "2 true"},
		"PulseMQ's final gap": {[]proto.Batch{plain(0, 2), filler}, "2 true"},
		"already copied":      {[]proto.Batch{proto.AppendEmptyBatch(nil, 0, 1, 0), plain(1, 1)}, "0 false"},
	} {
		if got := fmt.Sprint(firstGap(slices.Concat(c.batches...), 1, c.batches[len(c.batches)-1].NextOffset())); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestLaggingPartitionIsCaughtUpToAnEarlierWatermark(t *testing.T) {
	var g progress
	for second, step := range []struct{ next, watermark, want int64 }{{5, 5, 0}, {5, 10, 0}, {8, 15, 0}, {12, 20, 1}, {20, 20, 4}} {
		if g.note(step.next, step.watermark, time.Unix(int64(second), 0)); g.caughtUp.Unix() != step.want {
			t.Errorf("after %d s: caught up to second %d, want %d", second, g.caughtUp.Unix(), step.want)
		}
	}
}

func TestLateWritesAreFoundInATopicWithManyPartitions(t *testing.T) {
	const partitions = 2*promotedOffsetsMax + 1
	d, marks := &pulsemq.TopicDescription{}, map[partitionKey]int64{}
	for i := range int32(partitions) {
		d.Partitions = append(d.Partitions, pulsemq.PartitionDescription{LogEndOffset: offsetMax})
		marks[partitionKey{"t", i}] = offsetMax
	}
	promoted := &topic{name: "t", leaders: make([]leader, partitions), checked: checked{stored: stored{promoted: promotedOffsets(d)}}}
	_, before := promoted.compareEnds(marks)
	marks[partitionKey{"t", partitions - 1}]++
	if _, after := promoted.compareEnds(marks); before != nil || after == nil || len(promoted.stored.promoted) > 4096 {
		t.Errorf("got %v before the write and %v after it, with a setting of %d bytes", before, after, len(promoted.stored.promoted))
	}
}

func TestPartitionThatWasUnavailableDuringThePromotionIsReported(t *testing.T) {
	d := &pulsemq.TopicDescription{Partitions: []pulsemq.PartitionDescription{{LogEndOffset: 5}, {Err: pulsemq.ErrNotLeader}}}
	promoted := &topic{name: "t", leaders: make([]leader, 2), checked: checked{stored: stored{promoted: promotedOffsets(d)}}}
	if _, err := promoted.compareEnds(map[partitionKey]int64{{"t", 0}: 5, {"t", 1}: 3}); !strings.Contains(errorText(err), "was unavailable") {
		t.Errorf("the ends are %q; want an error about the unavailable partition, got %v", promoted.stored.promoted, err)
	}
}

func TestProblemWithoutATopicIsStoredWithAnother(t *testing.T) {
	m := &Mirror{}
	taken := &topic{name: "taken", state: StateSkipped, problem: errors.New("in\nuse")}
	mirrored := &topic{name: "t", state: StateMirroring}
	for round := 1; round <= quietRounds; round++ {
		problem, changed := mirrored.problemToStore(m.generalProblem([]*topic{taken}), false)
		if changed != (round == quietRounds) || problem != `topic "taken" is not mirrored: in; use` {
			t.Errorf("round %d: got %q and changed=%v", round, problem, changed)
		}
	}
}

func TestRecordsWithoutATimestampAreCopied(t *testing.T) {
	b := kmsg.RecordBatch{Magic: 2, FirstTimestamp: -1, MaxTimestamp: -1, ProducerID: -1, NumRecords: 1, LastOffsetDelta: 2,
		Records: (&kmsg.Record{Length: 7, OffsetDelta: 1, Value: []byte("v")}).AppendTo(nil)}
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	b.CRC = int32(proto.CRC(b.AppendTo(nil)[21:]))
	batches, _, err := committedBatches(b.AppendTo(nil), nil)
	must(t, err)
	must(t, batches[0].ValidateMirroredRecords())
	got := layout(t, batches)
	eachRecord(batches[0], func(r *proto.Record) { got += fmt.Sprintf(" %d %d %s", r.Offset, r.Timestamp, r.Value) })
	if want := "0-2:1 1 -1 v"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLateWritesAreCountedInAllPartitions(t *testing.T) {
	for promoted, want := range map[string]string{
		"8,10,7":              ": 5 offsets in partition 0 (offsets 8 to 9), partition 2 (offsets 7 to 9);",
		"8,?":                 ": at least 2 offsets in partition 0 (offsets 8 to 9);",
		"9,9,9,9,9,9,9,9,9,9": "partition 7 (offsets 9 to 9), and 2 more;",
	} {
		late := &topic{name: "t", checked: checked{stored: stored{promoted: promoted}}}
		marks := map[partitionKey]int64{}
		for i := range strings.Split(promoted, ",") {
			late.leaders, marks[partitionKey{"t", int32(i)}] = append(late.leaders, leader{}), 10
		}
		if _, err := late.compareEnds(marks); !strings.Contains(errorText(err), want) {
			t.Errorf("after a promotion at %s, got %v, want %q", promoted, err, want)
		}
	}
}
