package shard_test

import (
	"encoding/hex"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func mirrorRequest(n *shardtest.Node, id core.PartitionID, batch proto.Batch) mail.Request {
	r := n.ProduceBatch(id, batch)
	r.Mirrored = true
	return r
}

// batchAt returns a batch of another cluster that starts at an offset.
func batchAt(n *shardtest.Node, base int64, records int) proto.Batch {
	b := n.Batch(shardtest.BatchSpec{Records: records, Value: 8, Producer: -1})
	b.SetBaseOffset(base)
	return b
}

func mustMirror(n *shardtest.Node, id core.PartitionID, batch proto.Batch) mail.Response {
	n.T.Helper()
	a := n.One(mirrorRequest(n, id, batch))
	if a.Err != nil || a.Body != (mail.Mirrored{}) {
		n.T.Fatalf("mirroring the batch at offset %d: %+v", batch.BaseOffset(), a)
	}
	return a
}

func wantRecordsAt(n *shardtest.Node, id core.PartitionID, want ...int64) {
	n.T.Helper()
	var got []int64
	for _, r := range n.ReadAll(id) {
		got = append(got, r.Offset)
	}
	if !slices.Equal(got, want) {
		n.T.Fatalf("the partition has the offsets %v, want %v", got, want)
	}
}

func promote(n *shardtest.Node, topic string) {
	n.T.Helper()
	if a := n.Admin(&proto.AlterTopicRequest{Name: topic,
		Set: []proto.TopicConfig{{Key: "mirror", Value: "false"}}}); a.Err != nil {
		n.T.Fatal(a.Err)
	}
}

func TestMirroredBatchIsStoredOnlyAtTheLogEnd(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "mirror", "true").Partitions[0].ID
	if mustMirror(n, id, batchAt(n, 0, 3)).Duplicate {
		t.Error("the first batch is reported as a duplicate")
	}
	// One batch follows a lost request, and the other straddles the log end.
	for _, base := range []int64{4, 2} {
		shardtest.WantCode(t, n.One(mirrorRequest(n, id, batchAt(n, base, 2))).Err, proto.CodeOutOfOrderSequence)
	}
	if !mustMirror(n, id, batchAt(n, 0, 3)).Duplicate || !mustMirror(n, id, batchAt(n, 1, 1)).Duplicate {
		t.Error("a batch below the log end is not reported as a duplicate")
	}
	mustMirror(n, id, proto.AppendEmptyBatch(nil, 3, 10, -1))
	mustMirror(n, id, batchAt(n, 10, 1))
	wantRecordsAt(n, id, 0, 1, 2, 10)
}

func TestMirroredDuplicateIsAcknowledgedOnlyWithItsOriginal(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "mirror", "true").Partitions[0].ID
	original, duplicate := mirrorRequest(n, id, batchAt(n, 0, 3)), mirrorRequest(n, id, batchAt(n, 0, 3))
	n.Send(&original)
	n.Send(&duplicate)
	if early := n.Responses(); len(early) > 0 {
		t.Fatalf("got a response before the fsync: %+v", early)
	}
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 2 || got[0].Err != nil || got[1].Err != nil || !got[1].Duplicate {
		t.Fatalf("want an ack and a duplicate's ack, got %+v", got)
	}
}

func TestMirrorSkipsTrillionsOfOffsets(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "mirror", "true").Partitions[0].ID
	mustMirror(n, id, batchAt(n, 0, 1))
	next := int64(1)
	for range 1000 { // in one turn, so that they could share a frame
		r := mirrorRequest(n, id, proto.AppendEmptyBatch(nil, next, next+math.MaxInt32, -1))
		n.Send(&r)
		next += math.MaxInt32
	}
	n.RunUntilIdle()
	n.Responses()
	mustMirror(n, id, batchAt(n, next, 2))
	shardtest.PowerLoss(n)
	for _, from := range []int64{next / 2, next} {
		if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
			Offset: core.Offset(from)}); a.Err != nil || int64(a.LogEndOffset) != next+2 {
			t.Fatalf("want a log that ends at %d, got %+v", next+2, a)
		}
	}
	wantRecordsAt(n, id, next, next+1)
	promote(n, "t")
	shardtest.ProduceN(n, id, 1, 1, 8)
	wantRecordsAt(n, id, next, next+1, next+2)
}

func TestMirrorKeepsWhatTheTopicWouldChangeOrReject(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "mirror", "true", "message.timestamp.type", "append", "cleanup.policy", "compact",
		"max.message.bytes", "1KiB", "compression.validate", "true").Partitions[0].ID
	future := n.Clock.Wall/int64(time.Millisecond) + (30 * core.Day).Milliseconds()
	mustMirror(n, id, n.Batch(shardtest.BatchSpec{Records: 1, Value: 4096, NoKeys: true, Producer: -1, Timestamp: future}))
	var filter proto.BatchFilter
	compacted, _, err := filter.Append(nil, n.Batch(shardtest.BatchSpec{Records: 5, Value: 200, Codec: proto.CodecZstd, Producer: -1}),
		1<<20, func(r *proto.Record) bool { return r.Offset%2 == 1 })
	if err != nil || proto.Batch(compacted).Codec() != proto.CodecZstd {
		t.Fatalf("want a compressed batch with gaps: %v", err)
	}
	proto.Batch(compacted).SetBaseOffset(1)
	proto.Batch(compacted).SetAppendTime(1234)
	mustMirror(n, id, compacted)
	wantRecordsAt(n, id, 0, 2, 4)
	if records := n.ReadAll(id); records[0].Timestamp != future || records[2].Timestamp != 1234 {
		t.Errorf("the timestamps are %d and %d, want %d and 1234", records[0].Timestamp, records[2].Timestamp, future)
	}
}

func TestMirrorRejectsEveryOtherWrite(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "mirror", "true").Partitions[0].ID
	spec := shardtest.BatchSpec{Records: 1, Producer: -1}
	for name, r := range map[string]mail.Request{
		"a plain batch":       n.ProduceRequest(id, spec),
		"an idempotent batch": n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: 7}),
		"a transaction":       n.NewTransactionalProducer("tx").ProduceRequest(id, spec),
	} {
		if a := n.One(r); a.Err == nil || !strings.Contains(a.Err.Text, "read-only mirror") {
			t.Errorf("%s: want an error that names the mirror, got %+v", name, a)
		}
	}
	deadLetter := mail.Message{Kind: mail.MessageAppendInternal, Partition: id, From: n.Owner(id).Address(),
		Batch: n.Batch(shardtest.BatchSpec{Records: 1, Producer: int64(core.DeadLetterProducerMin)})}
	n.Owner(id).Message(&deadLetter)
	n.RunUntilIdle()
	wantRecordsAt(n, id)
	a := n.Admin(&proto.CreateTopicRequest{Name: "jobs", Configs: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "t"}}})
	if a.Err == nil || !strings.Contains(a.Err.Text, "read-only mirror") {
		t.Errorf("as a dead-letter topic: want an error that names the mirror, got %+v", a)
	}

	promote(n, "t")
	n.Owner(id).Message(&deadLetter)
	shardtest.ProduceN(n, id, 1, 1, 8)
	wantRecordsAt(n, id, 0, 1)
}

// A mirror that missed both the promotion and the demotion has not checked that it may continue the topic.
func TestDemotedTopicRejectsMirroredBatches(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("demoted", 1, "mirror", "true")
	if a := n.Admin(&proto.AlterTopicRequest{Name: topic.Name,
		Set: []proto.TopicConfig{{Key: "mirror.source.id", Value: topic.ID.String()}}}); a.Err != nil {
		t.Fatal(a.Err)
	}
	id := topic.Partitions[0].ID
	shardtest.WantCode(t, n.One(mirrorRequest(n, id, batchAt(n, 0, 1))).Err, proto.CodeInvalidRequest)
	wantRecordsAt(n, id)
}

func TestOrdinaryTopicRejectsMirroredBatches(t *testing.T) {
	n := shardtest.New(t, 1)
	ordinary, promoted := n.Create("ordinary", 1), n.Create("promoted", 1, "mirror", "true")
	promote(n, "promoted")
	for _, topic := range []*core.Topic{ordinary, promoted} {
		id := topic.Partitions[0].ID
		shardtest.WantCode(t, n.One(mirrorRequest(n, id, batchAt(n, 0, 1))).Err, proto.CodeInvalidRequest)
		wantRecordsAt(n, id)
	}
}

func TestMirrorRemembersMessageIDsWithoutDroppingAny(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n := shardtest.New(t, 1)
		id := n.Create("t", 1, "mirror", "true", "dedup.window.ms", "1h").Partitions[0].ID
		attributes := proto.Attributes{ID: []byte("a")}
		for base := range int64(2) { // the source's window had passed in between
			var b proto.BatchBuilder
			b.UseAttributes()
			if err := b.Append(&proto.Record{Headers: attributes.AppendHeaders(nil, nil)}); err != nil {
				t.Fatal(err)
			}
			batch, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			batch.MarkStored()
			batch.SetBaseOffset(base)
			mustMirror(n, id, batch)
		}
		if restart {
			shardtest.PowerLoss(n)
		}
		promote(n, "t")
		if a := n.ProduceAttributes(id, attributes); a.Err != nil || a.Body == nil {
			t.Errorf("restart=%v: want the ID to be a duplicate after the promotion, got %+v", restart, a)
		}
		wantRecordsAt(n, id, 0, 1)
	}
}

func TestMirrorAppliesOnlyItsOwnRetention(t *testing.T) {
	const running = " mirror.selection * "
	for settings, wantDeleted := range map[string]bool{
		"retention.ms 10s" + running:                                         false,
		"retention.ms 10s mirror.caught.up 2026-01-01T00:00:00Z":             false,
		"retention.bytes 1MiB" + running:                                     false,
		"message.ttl.ms 10s queue.ack.timeout.ms 1s" + running:               false,
		"retention.ms 10s" + running + "mirror.own.settings retention.bytes": false,
		"retention.ms 10s mirror.source.ages pending":                        false, // it has just been taken over

		"retention.ms 10s": true,
		"retention.ms 10s" + running + "mirror.keep.history true":                                     true,
		"retention.ms 10s" + running + "mirror.own.settings cleanup.policy,retention.ms":              true,
		"retention.bytes 1MiB" + running + "mirror.own.settings retention.bytes":                      true,
		"message.ttl.ms 10s queue.ack.timeout.ms 1s" + running + "mirror.own.settings message.ttl.ms": true,
	} {
		n := shardtest.New(t, 1)
		id := n.Create("t", 1, strings.Fields("mirror true "+settings)...).Partitions[0].ID
		for offset := range int64(25) {
			b := n.Batch(shardtest.BatchSpec{Records: 1, Value: 100_000, Producer: -1})
			b.SetBaseOffset(offset)
			mustMirror(n, id, b)
		}
		deletes := func() bool {
			for range 30 {
				n.Clock.Advance(5 * time.Second)
				n.RunUntilIdle()
			}
			return n.Owner(id).Parts(id).Replica.LogStartOffset() > 0
		}
		if got := deletes(); got != wantDeleted {
			t.Errorf("%s: the mirror has deleted messages: %v, want %v", settings, got, wantDeleted)
		}
		if promote(n, "t"); !deletes() {
			t.Errorf("%s: the promoted topic has deleted nothing", settings)
		}
	}
}

func TestADemotedTopicAppliesNoRetention(t *testing.T) {
	for _, settings := range []string{
		"retention.ms 10s",
		"retention.bytes 1MiB",
		"message.ttl.ms 10s queue.ack.timeout.ms 1s",
		"retention.ms 10s mirror.keep.history true",
	} {
		n := shardtest.New(t, 1)
		topic := n.Create("t", 1, strings.Fields("mirror true mirror.selection * "+settings)...)
		id := topic.Partitions[0].ID
		for offset := range int64(25) {
			b := n.Batch(shardtest.BatchSpec{Records: 1, Value: 100_000, Producer: -1})
			b.SetBaseOffset(offset)
			mustMirror(n, id, b)
		}
		if a := n.Admin(&proto.AlterTopicRequest{Name: "t", Unset: []string{"mirror.selection"},
			Set: []proto.TopicConfig{{Key: "mirror.source.id", Value: hex.EncodeToString(topic.ID[:])}}}); a.Err != nil {
			t.Fatal(a.Err)
		}
		deletes := func() bool {
			for range 30 {
				n.Clock.Advance(5 * time.Second)
				n.RunUntilIdle()
			}
			return n.Owner(id).Parts(id).Replica.LogStartOffset() > 0
		}
		if deletes() {
			t.Errorf("%s: the demoted topic has deleted messages", settings)
		} else if promote(n, "t"); !deletes() {
			t.Errorf("%s: the topic has deleted nothing since the demotion was canceled", settings)
		}
	}
}

func TestAPromotedMirrorSkipsMessagesThatExpiredAtItsSource(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "mirror", "true", "message.ttl.ms", "1h").Partitions[0].ID
	mustMirror(n, id, batchAt(n, 0, 10))
	trim := func(before core.Offset) {
		if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: before}); a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	trim(10)
	promote(n, "t")
	a := n.One(n.FetchRequest(id, 0))
	if a.Err != nil {
		t.Fatalf("got %v, want the deleted messages to be skipped", a.Err)
	}
	n.ReturnBatches(id, a.Batches)
	shardtest.ProduceN(n, id, 1, 2, 10)
	trim(11)
	shardtest.WantCode(t, n.One(n.FetchRequest(id, 0)).Err, proto.CodeOffsetOutOfRange)
}

func TestADemotedTopicAcknowledgesTheRetryOfAStoredBatch(t *testing.T) {
	for _, kafka := range []bool{false, true} {
		n := shardtest.New(t, 1)
		topic := n.Create("t", 1)
		id := topic.Partitions[0].ID
		send := func(sequence int32) mail.Response {
			r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: 7, Sequence: sequence})
			r.AnySequence = kafka
			return n.One(r)
		}
		send(0)
		original := send(1)
		if a := n.Admin(&proto.AlterTopicRequest{Name: "t", Set: []proto.TopicConfig{
			{Key: "mirror", Value: "true"}, {Key: "mirror.source.id", Value: topic.ID.String()}}}); a.Err != nil {
			t.Fatal(a.Err)
		}
		if a := send(1); a.Err != nil || !a.Duplicate || a.Offset != 1 || a.Body != original.Body {
			t.Errorf("the retry got %+v, want a duplicate's ack like %+v", a, original)
		}
		shardtest.WantCode(t, send(2).Err, proto.CodeInvalidRequest)
		wantRecordsAt(n, id, 0, 1)
	}
}
