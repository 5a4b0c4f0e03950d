package transactions

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// output is what clients have learned about a partition that results are written to. All consumers
// of committed records must agree on what is visible, whichever replica they read and whenever.
type output struct {
	*client.History // checks the records of plain producers
	run             *Run

	// These are keyed by the offset of a batch's first record.
	stored  map[int64]*resultBatch // acknowledged, whether or not it was committed later
	visible map[int64]*resultBatch
	hidden  map[int64]bool // a consumer has passed the offset without getting a record

	storedEnd int64
}

// sawCommitted checks a batch that a consumer got at a position, and returns the plain records in it.
func (o *output) sawCommitted(position int64, b proto.Batch) []client.Record {
	passed := b.BaseOffset()
	if b.Count() == 0 || client.IsControl(b) {
		passed = b.NextOffset()
	}
	for offset := position; offset < passed; offset++ {
		if o.hidden[offset] = true; o.visible[offset] != nil && !o.mayHideCommitted() {
			o.Fail("consumers disagree: one skips %v at %d", o.visible[offset].result, offset)
		}
	}
	if passed == b.NextOffset() {
		return nil
	}
	switch own, key := o.identify(b); {
	case own != nil:
		o.sawResult(own, b.BaseOffset())
		if key[:1] != uniqueKeyPrefix || b.Count() != 2 && !o.Topic.Compacted {
			o.Fail("torn: the batch of %v at %d lacks a record", own.result, b.BaseOffset())
		}
	case key != inputKey:
		return o.Observed(b)
	}
	return nil
}

// identify returns the key of a batch's first record and, if it is a result, which one.
func (o *output) identify(b proto.Batch) (own *resultBatch, key string) {
	o.EachRecord(b, func(r *proto.Record) {
		if key == "" {
			own, key = o.run.batchOf(r), string(r.Key)
		}
	})
	return own, key
}

// sawResult checks a result's batch that a consumer of committed records got.
func (o *output) sawResult(b *resultBatch, offset int64) {
	switch r := b.result; {
	case !r.mayBeCommitted():
		o.Fail("aborted read: a consumer gets %v at %d", r, offset)
	case b.output != o || o.stored[offset] != b && !r.uncertain:
		o.Fail("aborted read: a consumer gets %v at %d, where it was never acknowledged", r, offset)
	case b.offset >= 0 && b.offset != offset:
		o.Fail("duplicate: a batch of %v is at %d and at %d", r, b.offset, offset)
	case o.hidden[offset]:
		o.Fail("consumers disagree: one gets %v at %d, which another has skipped", r, offset)
	}
	b.result.seen, b.offset, o.visible[offset] = true, offset, b
}

// mayHideCommitted reports whether the only copy of one of its markers is corrupt, and the broker has warned
// that it aborted a transaction whose outcome it no longer knows.
func (o *output) mayHideCommitted() bool {
	r := o.run
	return r.lostEntry && r.corruptDir == o.dir() && r.Counts[eventAbortInDoubt] > 0
}

func (o *output) dir() string { return format.PartitionDir(o.Topic.ID, core.PartitionNumber(o.Number)) }

// sawJobs checks a batch that a queue worker got. The records that are not leased must not be
// aborted either.
func (o *output) sawJobs(b proto.Batch, leases []proto.LeasedRange) {
	if own, _ := o.identify(b); own != nil {
		o.sawResult(own, b.BaseOffset())
		if slices.ContainsFunc(leases, func(l proto.LeasedRange) bool {
			return l.BaseOffset <= b.BaseOffset() && b.BaseOffset() < l.NextOffset
		}) {
			o.run.Count(eventJobRead)
		}
	}
}

// sawUncommitted checks a batch that a read_uncommitted consumer got at a position. It must get
// every acknowledged batch, unless compaction or an upload has dropped an aborted one.
func (o *output) sawUncommitted(position int64, b proto.Batch) {
	var own *resultBatch
	if !client.IsControl(b) {
		own, _ = o.identify(b)
	}
	if own != nil && !own.result.mayBeCommitted() {
		o.run.Count(eventAbortedSeen)
	}
	// Without fsync, the response may be from before a loss of the log's end.
	for offset := position; offset < b.NextOffset() && o.Topic.Level == proto.DurabilitySync; offset++ {
		want := o.stored[offset]
		if o.Topic.Compacted || o.Topic.Tiered {
			want = o.visible[offset]
		}
		if o.Topic.Compacted && o.mayHideCommitted() {
			want = nil
		}
		if want != nil && (want != own || offset != b.BaseOffset()) {
			o.Fail("lost: a read_uncommitted consumer does not get %v at %d", want.result, offset)
		}
	}
}

// kafkaReader is a Kafka consumer of an output partition.
type kafkaReader struct {
	*caller
	output    *output
	committed bool // its isolation level is read_committed
	next      int64
}

func (o *output) newKafkaReader(committed bool) *kafkaReader {
	return &kafkaReader{caller: o.run.newCaller(), output: o, committed: committed}
}

// follow tails the partition until the consumer is disconnected.
func (r *kafkaReader) follow() {
	o := r.output
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset = int32(o.Number), r.next
	wanted.PartitionMaxBytes = world.Pick[int32](r.World, 1000, 512<<10, 512<<10)
	m := kmsg.NewPtrFetchRequest()
	m.Version, m.MinBytes, m.MaxWaitMillis = world.Pick[int16](r.World, 10, 11, 12), 1, r.Random.Int32N(40)
	m.Topics = []kmsg.FetchRequestTopic{{Topic: o.Topic.Name,
		Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	if r.committed {
		m.IsolationLevel = 1
	}
	r.callKafka(client.KafkaPartition(o.History), m, false, func(m kmsg.Response, _ verdict) {
		got := &m.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if got.ErrorCode == client.KafkaOffsetOutOfRange {
			r.resetToEarliest()
			return
		}
		r.read(got)
		if r.Calm && len(got.RecordBatches) > 0 {
			r.follow()
		} else {
			r.After(r.Between(0, 100e6), r.follow)
		}
	})
}

func (r *kafkaReader) read(got *kmsg.FetchResponseTopicPartition) {
	o, end := r.output, got.HighWatermark
	if r.committed {
		if end = got.LastStableOffset; end < got.HighWatermark {
			r.Count(eventReaderBlocked)
		}
	}
	check := func(b proto.Batch) {
		switch {
		case b.NextOffset() > end || b.NextOffset() <= r.next:
			o.Fail("a Kafka consumer at %d gets [%d, %d), and may read up to %d", r.next,
				b.BaseOffset(), b.NextOffset(), end)
		case r.committed:
			o.sawCommitted(r.next, b)
		default:
			o.sawUncommitted(r.next, b)
		}
		r.next = b.NextOffset()
	}
	batches, control := client.CutControlBatch(got.RecordBatches)
	if o.EachBatch(batches, check); control != nil {
		check(control)
	}
}

func (r *kafkaReader) resetToEarliest() {
	o := r.output
	r.callKafka(client.KafkaPartition(o.History), &kmsg.ListOffsetsRequest{Version: 5, ReplicaID: -1,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: o.Topic.Name,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: int32(o.Number),
				CurrentLeaderEpoch: -1, Timestamp: -2}}}}}, false, func(m kmsg.Response, v verdict) {
		if v == succeeded {
			r.next = m.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
		}
		r.After(10e6, r.follow)
	})
}
