package kafka

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// The broker corrects a wrong max timestamp in a batch header. The test covers both code paths:
// small batches share a buffer (slab), and large ones get their own.
func TestMaxTimestampIsRepaired(t *testing.T) {
	for _, size := range []int{1, 100 << 10} {
		want := proto.Batch(testBatch(t, string(make([]byte, size))))
		for _, header := range []int64{-1, want.MaxTimestamp() - 1, want.MaxTimestamp() + 1} {
			b, sent := newBench(t), proto.Batch(bytes.Clone(want))
			sent.SetMaxTimestamp(header)
			got := codeOfPart(ask(b, produce(7, acksAll, sent, 0), kmsg.NewPtrProduceResponse()))
			if got != codeNone || !bytes.Equal(b.logs[16][0], want) || !b.seen[0].RepairTime {
				t.Errorf("%d bytes with max timestamp %d: error %d, or stored unrepaired", size,
					header, got)
			}
		}
	}
}

func TestOnlyMinusOneMeansNoTimestamp(t *testing.T) {
	const crcAt, attributesAt, baseTimestampAt, maxTimestampAt = 17, 21, 27, 35
	for ms, want := range map[int64]code{-1: codeNone, -2: codeInvalidTimestamp} {
		b, sent := newBench(t), testBatch(t, "value")
		binary.BigEndian.PutUint64(sent[baseTimestampAt:], uint64(ms))
		binary.BigEndian.PutUint64(sent[maxTimestampAt:], uint64(ms))
		binary.BigEndian.PutUint32(sent[crcAt:], proto.CRC(sent[attributesAt:]))
		if got := codeOfPart(ask(b, produce(7, acksAll, sent, 0), kmsg.NewPtrProduceResponse())); got != want {
			t.Errorf("timestamp %d: got error %d, want %d", ms, got, want)
		}
	}
}

func TestPlainBatchMayHaveAnEmptyTransactionalID(t *testing.T) {
	m := produce(7, acksLeader, testBatch(t, "value"), 0)
	m.TransactionID = new("")
	if got := codeOfPart(ask(newBench(t), m, kmsg.NewPtrProduceResponse())); got != codeNone {
		t.Errorf("got error %d, want none", got)
	}
}

// After a new producer's first batch is rejected, its next batch must not be taken for the first.
func TestSecondBatchCannotOvertakeRejectedFirst(t *testing.T) {
	b := newBench(t)
	send := func(sequence int32) (anySequence bool) {
		batch := proto.Batch(testBatch(t, "value"))
		batch.SetProducer(7, 0, sequence)
		b.seen = nil
		ask(b, produce(7, acksAll, batch, 0), kmsg.NewPtrProduceResponse())
		return len(b.seen) > 0 && b.seen[0].AnySequence
	}
	b.slabs.empty = true
	send(0)
	b.slabs.empty, b.failing = false, proto.CodeUnknownProducer.Errorf("unknown")
	if send(1) {
		t.Error("the partition may accept sequence 1 from a producer that it does not know")
	}
	b.failing = nil
	if send(0); !send(1) {
		t.Error("after a batch was stored, a producer that the partition forgets cannot continue")
	}

	// This node rejects the first batch, so the producer retries it on another leader. Much later,
	// this node becomes the leader, and must accept a later sequence number.
	b.failing = proto.CodeNotLeader.Errorf("not the leader")
	send(0)
	b.failing = nil
	if b.clock.now += firstBatchWait; !send(500) {
		t.Error("a first batch that was stored elsewhere is still awaited")
	}
}

// An evicted producer continues in the middle of its sequence, and a full broker may reject it.
func TestBatchOfAnEvictedProducerCannotOvertakeARejectedOne(t *testing.T) {
	for _, pieceBytes := range []int{1, 1000} {
		b := newBench(t)
		earlier := proto.Batch(testBatch(t, "value"))
		earlier.SetProducer(7, 0, 39)
		ask(b, produce(7, acksAll, earlier, 0), kmsg.NewPtrProduceResponse())
		b.clock.now += storedTime
		b.failing = proto.CodeOverloaded.Errorf("no memory for more producers")
		for _, sequence := range []int32{40, 41, 40, 41} {
			batch := proto.Batch(testBatch(t, "value"))
			batch.SetProducer(7, 0, sequence)
			b.seen = nil
			for piece := range slices.Chunk(request(1, produce(7, acksAll, batch, 0)), pieceBytes) {
				b.receive(piece)
			}
			b.run()
			if got, want := b.seen[0].AnySequence, sequence == 40; got != want {
				t.Errorf("sequence %d in pieces of %d bytes: AnySequence is %v, want %v", sequence, pieceBytes, got, want)
			}
		}
	}
}

func TestRejectedBatchesLeaveRoomForNewProducersAndExpire(t *testing.T) {
	b := newBench(t)
	f := &b.session.firstBatches
	b.sendFirstBatches("unknown", 40, firstBatchesMax)
	if f.hasRoom(40) || !f.hasRoom(0) {
		t.Errorf("%d entries, want room only for new producers", len(f.byPartition))
	}
	if b.tickFor(firstBatchWait + firstBatchSweepInterval); !f.hasRoom(40) {
		t.Error("expired entries still take room")
	}
}

func TestOnlyKnownLibrariesAreTrustedWithTimestamps(t *testing.T) {
	for software, want := range map[string]bool{"apache-kafka-java": true, "sarama": false} {
		b := newBench(t)
		b.receive(request(1, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software}))
		b.receive(request(2, produce(7, acksAll, testBatch(t, "value"), 0)))
		if b.run(); b.seen[0].TrustTime != want {
			t.Errorf("%s is trusted: %v, want %v", software, !want, want)
		}
	}
}
