package read_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// oldTopic is a partition that is written steadily and is older than its retention.
type oldTopic struct {
	*shardtest.Node
	id core.PartitionID
}

func newOldTopic(t *testing.T, settings ...string) oldTopic {
	n := shardtest.New(t, 2)
	o := oldTopic{n, n.Create("t", 1, append(settings, "retention.ms", "3h")...).Partitions[0].ID}
	if o.age(4 * time.Hour); o.start() == 0 {
		t.Fatal("retention has deleted nothing")
	}
	return o
}

const step = 10 * time.Minute

// age lets time pass, and produces 10 records in each step.
func (o oldTopic) age(d time.Duration) {
	for range d / step {
		shardtest.ProduceN(o.Node, o.id, 5, 2, 10)
		o.wait(step)
	}
}

func (o oldTopic) wait(d time.Duration) {
	for range 2 {
		o.Clock.Advance(d / 2)
		o.RunUntilIdle()
	}
}

// start returns the log start without giving it to a client.
func (o oldTopic) start() core.Offset { return o.Owner(o.id).Parts(o.id).Replica.LogStartOffset() }

func (o oldTopic) earliest() core.Offset {
	return o.One(mail.Request{Kind: mail.RequestListOffset, Partition: o.id, LeaderEpoch: -1, Conn: mail.ConnRef{Slot: 9}}).Offset
}

type reader func(*mail.Request)

func kafka(r *mail.Request)    { r.Gaps, r.Reader = mail.GapsSkipped, mail.ReaderKafka }
func oldKafka(r *mail.Request) { r.Gaps, r.Reader = mail.GapsHidden, mail.ReaderKafka }
func mirror(r *mail.Request)   { r.Reader = mail.ReaderStrict }
func sdk(*mail.Request)        {}

// wantOldest checks that the first record which a reader gets from an offset on is the oldest retained one.
func (o oldTopic) wantOldest(as reader, offset core.Offset) {
	o.T.Helper()
	for range 2 {
		r := o.FetchRequest(o.id, offset)
		r.BytesMax = 1000 // a single response
		as(&r)
		a := o.One(r)
		if a.Err != nil {
			o.T.Fatal(a.Err)
		}
		records := shardtest.RecordsIn(o.T, a.Batches)
		if o.ReturnBatches(o.id, a.Batches); len(records) > 0 && records[0].Offset == int64(o.start()) {
			return
		}
		offset = a.Offset
	}
	o.T.Fatalf("the reader is at offset %d, and did not begin with record %d", offset, o.start())
}

func (o oldTopic) wantOutOfRange(as reader, offset core.Offset) {
	o.T.Helper()
	r := o.FetchRequest(o.id, offset)
	as(&r)
	shardtest.WantCode(o.T, o.One(r).Err, proto.CodeOffsetOutOfRange)
}

func TestAnEarliestOffsetStaysUsableForADay(t *testing.T) {
	o := newOldTopic(t)
	earliest := o.earliest()
	o.age(5 * time.Hour)
	o.wantOutOfRange(mirror, earliest)
	o.wantOutOfRange(kafka, earliest+2)
	for _, as := range []reader{sdk, kafka, oldKafka} {
		o.wantOldest(as, earliest)
	}
	o.age(20 * time.Hour)
	o.wantOutOfRange(kafka, earliest)
}

func TestASubscriptionStartsAtAnOutdatedEarliestOffset(t *testing.T) {
	o := newOldTopic(t)
	earliest := o.earliest()
	o.age(step)
	o.Subscribe(o.id, earliest)
	var records []proto.Record
	for _, a := range o.Lend(o.Owner(o.id), 1<<20) {
		records = append(records, shardtest.RecordsIn(t, a.Batches)...)
		o.ReturnBatches(o.id, a.Batches)
	}
	if len(records) == 0 || records[0].Offset != int64(o.start()) {
		t.Fatalf("got %d records, want those from offset %d on", len(records), o.start())
	}
}

func TestFrequentLookupsKeepAnEarliestOffsetForAnHour(t *testing.T) {
	o := newOldTopic(t)
	first := o.earliest()
	o.age(50 * time.Minute)
	p := o.Owner(o.id).Parts(o.id)
	for i := range core.Offset(100) { // as with a short retention interval
		p.RememberEarliest(o.start()+i, mail.ReaderNative)
	}
	last := o.start() + 99
	o.wantOldest(sdk, first)
	o.age(2 * time.Hour)
	o.wantOldest(sdk, last)
}

func TestASlowReplayIsReportedAfterAnHour(t *testing.T) {
	o := newOldTopic(t)
	o.wantOldest(kafka, o.earliest())
	for range 5 {
		position := o.start() + 2
		o.age(step)
		o.wantOutOfRange(sdk, position)
		o.wantOldest(kafka, position)
	}
	position := o.start() + 2
	o.age(2 * step)
	o.wantOutOfRange(kafka, position)
}

func TestAConsumerThatFellBehindIsReported(t *testing.T) {
	o := newOldTopic(t)
	position := o.start() + 12
	for range 3 {
		o.earliest() // a lag exporter
		o.age(step)
	}
	o.wantOldest(kafka, o.earliest()) // another consumer's replay
	o.wantOutOfRange(kafka, position)

	o.age(step)
	position = o.One(mail.Request{Kind: mail.RequestListOffset, Partition: o.id, LeaderEpoch: -1, Reader: mail.ReaderKafka}).Offset
	o.age(step)
	o.wantOutOfRange(sdk, position)

	position = o.earliest()
	o.age(step)
	o.wantOutOfRange(func(r *mail.Request) { r.LastEpoch = o.Owner(o.id).Parts(o.id).LeaderEpoch() }, position)
}

func TestATrimInvalidatesEarliestOffsets(t *testing.T) {
	for _, ahead := range []core.Offset{0, 4} {
		o := newOldTopic(t)
		earliest := o.earliest()
		o.age(step)
		o.wantOldest(kafka, earliest)
		o.One(mail.Request{Kind: mail.RequestTrim, Partition: o.id, LeaderEpoch: -1, Offset: o.start() + ahead})
		o.wantOutOfRange(kafka, earliest)
		if a := o.One(mail.Request{Kind: mail.RequestListOffset, Partition: o.id, LeaderEpoch: -1}); a.Offset != o.start() {
			t.Fatalf("the reader's earliest offset is %d, want %d", a.Offset, o.start())
		}
	}
}

func TestRetentionBySizeInvalidatesEarliestOffsets(t *testing.T) {
	o := newOldTopic(t, "retention.bytes", "1MiB")
	earliest := o.earliest()
	for range 12 {
		shardtest.ProduceN(o.Node, o.id, 4, 1, 100<<10)
		o.wait(time.Minute)
	}
	o.wantOutOfRange(kafka, earliest)
}

func TestAReplayOnAStandbySkipsWhatTheMirrorTrims(t *testing.T) {
	n := shardtest.New(t, 1)
	o := oldTopic{n, n.Create("t", 1, "mirror", "true").Partitions[0].ID}
	for _, base := range []int64{0, 5} {
		batch := n.Batch(shardtest.BatchSpec{Records: 5})
		batch.SetBaseOffset(base)
		r := n.ProduceBatch(o.id, batch)
		r.Mirrored = true
		n.One(r)
	}
	earliest := o.earliest()
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: o.id, LeaderEpoch: -1, Offset: 5}); a.Err != nil {
		t.Fatal(a.Err)
	}
	o.wantOldest(kafka, earliest)
}

func TestAResetToTheEarliestOffsetSurvivesACrash(t *testing.T) {
	o := newOldTopic(t)
	o.Groups()
	o.Join("g", "m", "", "t")
	earliest := o.earliest()
	o.age(step)
	o.MustCommittedOffset(o.id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 100, Offset: int64(earliest), LastEpoch: -1})
	o.age(25 * time.Hour)
	o.Crash(1, mem.CrashOptions{})
	s := o.MustCommittedOffset(o.id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 101})
	if s.Offset != int64(earliest) || s.LastEpoch != -1 {
		t.Fatalf("the group is at offset %d of epoch %d, want %d and -1", s.Offset, s.LastEpoch, earliest)
	}
	o.wantOldest(sdk, earliest)
}

func TestAQueueIsResetToAnOutdatedEarliestOffset(t *testing.T) {
	o := newOldTopic(t, "retention.unfinished", "delete")
	earliest := o.earliest()
	o.age(step)
	w := o.Worker(o.id, 1)
	w.Lease(o.start() + 10)
	w.Disconnect()
	s := o.MustCommittedOffset(o.id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: w.Group, Owner: 100, Offset: int64(earliest), LastEpoch: -1})
	if s.Offset != int64(o.start()) {
		t.Fatalf("the queue is at offset %d, want %d", s.Offset, o.start())
	}
}
