package read_test

import (
	"slices"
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
	if !slices.Contains(settings, "segment.ms") {
		settings = append(settings, "segment.ms", "7d")
	}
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

func (o oldTopic) start() core.Offset { return o.Owner(o.id).Parts(o.id).Replica.LogStartOffset() }

func (o oldTopic) earliest() core.Offset {
	return o.One(mail.Request{Kind: mail.RequestListOffset, Partition: o.id, LeaderEpoch: -1, Conn: mail.ConnRef{Slot: 9}}).Offset
}

type reader func(*mail.Request)

func kafka(r *mail.Request)    { r.Gaps = mail.GapsSkipped }
func oldKafka(r *mail.Request) { r.Gaps = mail.GapsHidden }
func sdk(*mail.Request)        {}

// wantRecord checks that a reader gets the record at an offset.
func (o oldTopic) wantRecord(as reader, offset core.Offset) {
	o.T.Helper()
	r := o.FetchRequest(o.id, offset)
	r.BytesMax = 1000 // a single response
	as(&r)
	a := o.One(r)
	if a.Err != nil {
		o.T.Fatal(a.Err)
	}
	records := shardtest.RecordsIn(o.T, a.Batches)
	if o.ReturnBatches(o.id, a.Batches); len(records) == 0 || records[0].Offset != int64(offset) {
		o.T.Fatalf("a read at offset %d got %d records, and not the one at that offset first", offset, len(records))
	}
}

func (o oldTopic) wantOutOfRange(as reader, offset core.Offset) {
	o.T.Helper()
	r := o.FetchRequest(o.id, offset)
	as(&r)
	shardtest.WantCode(o.T, o.One(r).Err, proto.CodeOffsetOutOfRange)
}

// expiredEarliest returns an earliest offset that retention has passed since the lookup.
func (o oldTopic) expiredEarliest() core.Offset {
	o.T.Helper()
	earliest := o.earliest()
	if o.age(2 * step); o.earliest() <= earliest+4 {
		o.T.Fatal("retention has not moved the earliest offset")
	}
	return earliest
}

func (o oldTopic) trim(before core.Offset) {
	o.T.Helper()
	if a := o.One(mail.Request{Kind: mail.RequestTrim, Partition: o.id, LeaderEpoch: -1, Offset: before}); a.Err != nil {
		o.T.Fatal(a.Err)
	}
}

// afterEachRestart runs a check now, after a crash, and after a clean restart.
func (o oldTopic) afterEachRestart(check func()) {
	check()
	o.Crash(1, mem.CrashOptions{})
	check()
	o.Stop()
	o.Restart(o.Disks[0].Dir.FS)
	check()
}

func TestOnlyKafkaConsumersReadExpiredRecords(t *testing.T) {
	o := newOldTopic(t)
	earliest := o.expiredEarliest()
	o.afterEachRestart(func() {
		for _, offset := range []core.Offset{earliest, earliest + 2, 0} {
			o.wantRecord(kafka, offset)
			o.wantRecord(oldKafka, offset)
			o.wantOutOfRange(sdk, offset)
		}
	})
}

func TestOtherReadersDoNotHideTheErrorForDeletedRecords(t *testing.T) {
	o := newOldTopic(t, "segment.ms", "30m")
	var given []core.Offset
	for range 6 {
		given = append(given, o.earliest()) // a lag exporter
		o.wantRecord(kafka, o.earliest())   // a casual reader
		o.age(step)
	}
	o.age(time.Hour)
	o.wantRecord(kafka, o.earliest())
	for _, offset := range given {
		for _, as := range []reader{kafka, oldKafka, sdk} {
			o.wantOutOfRange(as, offset)
			o.wantOutOfRange(as, offset+2)
		}
	}
}

func TestStrictRetentionAndATTLHideExpiredRecords(t *testing.T) {
	for _, setting := range [][]string{{"retention.strict", "true"}, {"message.ttl.ms", "30d"}} {
		o := newOldTopic(t, setting...)
		o.wantOutOfRange(kafka, o.expiredEarliest())
	}
}

func TestATrimDeletesExpiredRecords(t *testing.T) {
	for _, pastLogStart := range []bool{false, true} {
		o := newOldTopic(t)
		before := o.expiredEarliest() + 4
		if pastLogStart {
			before = o.start() + 2
		}
		o.trim(before)
		check := func() {
			o.wantOutOfRange(kafka, before-1)
			o.wantRecord(kafka, before)
		}
		o.afterEachRestart(check)
		o.age(2 * step) // retention doesn't bring them back
		o.afterEachRestart(check)
	}
}

func TestExpiredRecordsOfAbortedTransactionsStayHidden(t *testing.T) {
	n := shardtest.New(t, 1)
	o := oldTopic{n, n.Create("t", 1, "retention.ms", "3h", "segment.ms", "7d").Partitions[0].ID}
	producer := n.NewTransactionalProducer("p")
	producer.Produce(o.id, 2)
	producer.Abort()
	committed := producer.Produce(o.id, 2)
	producer.Commit()
	if o.age(4 * time.Hour); o.start() <= committed {
		t.Fatal("the transactions have not expired")
	}
	o.afterEachRestart(func() {
		r := o.FetchRequest(o.id, 0)
		r.Gaps, r.BytesMax = mail.GapsSkipped, 1000
		a := o.One(r)
		if a.Err != nil {
			t.Fatal(a.Err)
		}
		records := shardtest.RecordsIn(t, a.Batches)
		if o.ReturnBatches(o.id, a.Batches); len(records) == 0 || records[0].Offset != int64(committed) {
			t.Fatalf("got %v, want the committed records at offset %d first", records, committed)
		}
	})
}

func TestAGroupResetToTheStartBeginsAtTheOldestRecord(t *testing.T) {
	o := newOldTopic(t)
	o.Groups()
	o.Join("g", "m", "", "t")
	o.MustCommittedOffset(o.id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 100, Offset: int64(o.earliest()), LastEpoch: -1})
	o.age(25 * time.Hour)
	o.Crash(1, mem.CrashOptions{})
	s := o.MustCommittedOffset(o.id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 101})
	if s.Offset != int64(o.start()) || s.LastEpoch != -1 || s.Err != nil {
		t.Fatalf("the group's state is %+v, want offset %d and epoch -1", s, o.start())
	}
	o.wantRecord(sdk, o.start())

	// The first commit ends the reset.
	committed := s.Offset
	o.MustCommittedOffset(o.id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 101, Offset: committed, LastEpoch: -1})
	o.age(step)
	s = o.MustCommittedOffset(o.id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 102})
	if shardtest.WantCode(t, s.Err, proto.CodeOffsetOutOfRange); s.Offset != committed {
		t.Fatalf("the group is at offset %d, want %d", s.Offset, committed)
	}
}

func TestASeekToAnExpiredOffsetFails(t *testing.T) {
	o := newOldTopic(t)
	o.Groups()
	o.Join("g", "m", "", "t")
	_, err := o.CommittedOffset(o.id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 100,
		Offset: int64(o.expiredEarliest()), LastEpoch: -1})
	shardtest.WantCode(t, err, proto.CodeOffsetOutOfRange)
}

func TestATTLDoesNotHideATrim(t *testing.T) {
	o := newOldTopic(t, "message.ttl.ms", "2h")
	before := o.start() + 20
	o.trim(before)
	if o.age(time.Hour); o.start() <= before {
		t.Fatal("the TTL has deleted nothing since the trim")
	}
	o.afterEachRestart(func() {
		o.wantOutOfRange(sdk, before-1)
		o.wantOutOfRange(kafka, before-1)
		a := o.One(o.FetchRequest(o.id, before))
		if a.Err != nil {
			t.Fatalf("got %v, want the expired records to be skipped", a.Err)
		}
		o.ReturnBatches(o.id, a.Batches)
	})
}

func (o oldTopic) set(key, value string) {
	o.T.Helper()
	if a := o.Admin(&proto.AlterTopicRequest{Name: "t", Set: []proto.TopicConfig{{Key: key, Value: value}}}); a.Err != nil {
		o.T.Fatal(a.Err)
	}
}

func TestATTLDoesNotHideWhatRetentionDeletedEarlier(t *testing.T) {
	for name, change := range map[string]struct{ before, after string }{
		"no TTL":       {"unlimited", "170m"},
		"a longer TTL": {"1d", "170m"},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOldTopic(t, "message.ttl.ms", change.before)
			deleted := o.start()
			o.set("message.ttl.ms", change.after)
			if o.age(time.Hour); o.start() <= deleted {
				t.Fatal("the TTL has deleted nothing")
			}
			o.afterEachRestart(func() {
				o.wantOutOfRange(sdk, deleted-1)
				o.wantOutOfRange(kafka, deleted-1)
				a := o.One(o.FetchRequest(o.id, deleted))
				if a.Err != nil {
					t.Fatalf("got %v, want the expired records to be skipped", a.Err)
				}
				o.ReturnBatches(o.id, a.Batches)
			})
		})
	}
}
