package remote_test

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestTheBucketHasNoAbortedRecords(t *testing.T) {
	for _, kind := range []string{"native", "kafka", "backlog"} {
		t.Run(kind, func(t *testing.T) {
			b := newBroker(t, small, "remote.storage.enable", map[bool]string{true: "false", false: "true"}[kind == "backlog"])
			p := b.NewTransactionalProducer("billing")
			if kind == "kafka" {
				p = b.NewKafkaTransactionalProducer("billing")
			}
			for i := range 21 { // the last aborted batch is in the restore point itself
				p.Produce(b.id, 2)
				if b.produce(1); i%2 == 0 {
					p.Abort()
				} else {
					p.Commit()
				}
			}
			if kind == "backlog" {
				b.fillSegment()
				b.restart()
				b.set("remote.storage.enable", "true")
				b.wait(time.Second)
			}
			b.flush()
			b.wantProtected()
			if n := len(b.restored()); n != 21+2*10 {
				t.Errorf("the bucket has %d records", n)
			}
			b.offload()
			b.wantProtected()
		})
	}
}

func TestARestorePointHasNoAbortedRecords(t *testing.T) {
	b := newBroker(t, small)
	p := b.NewTransactionalProducer("billing")
	p.Produce(b.id, 1)
	p.Abort()
	b.produce(1)
	if b.flush(); len(b.dataKeys()) > 0 || !slices.Equal(offsets(b.restored()), []int64{1}) {
		t.Errorf("the bucket has the offsets %v, and the objects %v", offsets(b.restored()), b.dataKeys())
	}
}

func TestAnOpenTransactionHoldsBackObjectsAndRestorePoints(t *testing.T) {
	b := uploaded(t)
	p := b.NewTransactionalProducer("billing")
	open := p.Produce(b.id, 1)
	b.produce(30)
	before := b.pointKeys()
	b.flush()
	if s := b.status(); b.manifest().Next > open || !slices.Equal(before, b.pointKeys()) || s.BlockedBy != p.ID {
		t.Fatalf("the manifest is %+v, and the status is %+v", b.manifest(), s)
	}
	p.Abort()
	b.flush()
	b.wantProtected()
}

func TestARestorePointWaitsForATransactionInItsOwnRecords(t *testing.T) {
	b := newBroker(t, small)
	p := b.NewTransactionalProducer("billing")
	p.Produce(b.id, 1)
	before := b.pointKeys()
	if b.flush(); !slices.Equal(before, b.pointKeys()) {
		t.Fatal("a restore point includes an open transaction")
	}
	p.Commit()
	b.flush()
	b.wantProtected()
}

// pointSections returns the sections of the highest restore point's state, by kind.
func (b *broker) pointSections() map[byte][]byte {
	piece, _ := b.point()
	sections := map[byte][]byte{}
	for rest := piece.State.Owner[2:]; len(rest) > len(core.TopicID{}); {
		end := 5 + binary.BigEndian.Uint32(rest[1:])
		sections[rest[0]], rest = rest[5:end], rest[end:]
	}
	return sections
}

// A restore point with a staged offset and a held job must equal one that is taken after their abort.
func TestARestorePointHasNoTransactionState(t *testing.T) {
	b := newBroker(t, small)
	p := b.NewTransactionalProducer("billing")
	p.Produce(b.id, 1)
	p.Commit()
	p.Produce(b.id, 1)
	p.Abort()
	b.Own(b.id, "readers", 1)
	w := b.Worker(b.id, 1)
	w.Lease(0)
	w.Credit(1)
	b.MustCommittedOffset(b.id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "readers", Owner: 1, Offset: 1,
		Metadata: "staged offset", Transaction: p.Current()})
	hold := w.Request(mail.RequestSettle)
	hold.Body = &mail.Settle{Group: "g", Member: w.Name, Transaction: p.Current(),
		Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 1)}}
	b.must(b.One(hold).Err)
	b.flush()
	b.wantProtected()
	producer := binary.BigEndian.AppendUint64(nil, uint64(p.Producer.ID))
	for kind, section := range b.pointSections() {
		// Every run, held job and aborted range names its producer.
		if bytes.Contains(section, producer) || bytes.Contains(section, []byte("staged offset")) {
			t.Errorf("section %d has state of a transaction: %x", kind, section)
		}
	}
	p.Commit()
	w.WantState(2, 2, 0, 0, 0, 0)
	if got := b.MustCommittedOffset(b.id, mail.CommittedOffset{Op: mail.OffsetRead, Group: "readers"}); got.Offset != 1 {
		t.Errorf("the restore point has changed the live state: the offset is %d", got.Offset)
	}
}

func TestARestorePointForgetsProducersIfItsLogEndsInAPlainRecord(t *testing.T) {
	b := newBroker(t, small)
	p := b.NewTransactionalProducer("billing")
	p.Produce(b.id, 1)
	p.Commit()
	b.produce(1)
	b.flush()
	for kind, section := range b.pointSections() {
		if bytes.Contains(section, binary.BigEndian.AppendUint64(nil, uint64(p.Producer.ID))) {
			t.Errorf("section %d has the transactional producer: %x", kind, section)
		}
	}
}

func TestALostMarkerCostsTheBucketOnlyItsTransaction(t *testing.T) {
	b := newBroker(t, small)
	b.fail = failing(matching(core.BucketList, "/point/"))
	b.restart() // nothing is exported until the list succeeds
	p := b.NewTransactionalProducer("billing")
	p.Produce(b.id, 1)
	// These two arrive together, so they would share a frame.
	second := p.ProduceRequest(b.id, shardtest.BatchSpec{Records: 1, Value: 10})
	plain := b.ProduceRequest(b.id, shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1})
	b.Send(&second)
	b.Send(&plain)
	b.RunUntilIdle()
	b.Responses()
	p.Abort()
	b.produce(10)
	for range aborted.RangesDefault { // these push the aborted range out of the partition's state
		p.Produce(b.id, 1)
		p.Abort()
	}
	b.corrupted = true
	b.corrupt(func(h *format.FrameHeader) bool { return h.Kind == format.FrameMarker && h.BaseOffset == 3 })
	b.fail = nil
	b.idle()
	b.flush()
	if got := offsets(b.restored()); len(got) != 11 || got[0] != 2 {
		t.Fatalf("the bucket has the offsets %v", got)
	}
	if b.offload(); b.localStart() < 3 {
		t.Fatal("the transaction was not offloaded")
	}
	shardtest.WantCode(t, b.One(b.FetchRequest(b.id, 0)).Err, proto.CodeCorruptRecord)
}

func TestAnOnlyCopyIsUploadedWithItsGap(t *testing.T) {
	b := newBroker(t, small, "remote.storage.enable", "false")
	b.produce(40)
	b.corrupt(recordAt(12))
	b.corrupted = true
	b.set("remote.storage.enable", "true")
	b.idle()
	if got := offsets(b.restored()); len(got) != 39 || slices.Contains(got, 12) {
		t.Fatalf("the bucket has the offsets %v", got)
	}
	if b.offload(); b.localStart() <= 12 {
		t.Fatal("the corrupt segment was not offloaded")
	}
	shardtest.WantCode(t, b.One(b.FetchRequest(b.id, 12)).Err, proto.CodeCorruptRecord)
}

func TestARestorePointFollowsTheLogStartWhileItWaits(t *testing.T) {
	b := uploaded(t)
	p := b.NewTransactionalProducer("billing")
	p.Produce(b.id, 1)
	b.flush()
	b.trim(30)
	b.produce(30)
	p.Commit()
	if piece, m := b.point(); piece.State.LogStart != 30 || piece.State.NextOffset != 71 || m.Next > 71 {
		t.Fatalf("the restore point has the offsets [%d, %d), and its manifest ends at %d",
			piece.State.LogStart, piece.State.NextOffset, m.Next)
	}
	if got := offsets(b.restored()); len(got) != 41 {
		t.Errorf("the bucket has the offsets %v", got)
	}
}
