package client

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// onlooker is a Kafka client near the start of a partition whose records expire.
type onlooker struct {
	*Client
	history *History
	conns   KafkaConns
	next    int64 // -1 until it has looked up the earliest offset
	busy    bool
}

// AddOnlookers starts a lag exporter, a casual reader of the oldest records, and a consumer that often falls behind
// retention. Whatever the others did, each fetch must return the records at its offset, or an error.
func (c *Cluster) AddOnlookers(h *History) {
	start := func(name string, pauseMax int64, step func(*onlooker)) {
		o := &onlooker{Client: c.NewClient(name), history: h, conns: KafkaConns{}, next: -1}
		c.Every(c.Between(pauseMax/4, pauseMax), func() bool {
			if !o.busy && h.Strict() {
				step(o)
			}
			return !c.Calm && !h.Topic.Deleted
		})
	}
	start("lag exporter", 400e6, (*onlooker).lookUpEarliest)
	start("casual reader", 800e6, func(o *onlooker) { o.read(func() { o.next = -1 }) })
	start("slow consumer", 1e9, func(o *onlooker) { o.read(func() {}) })
}

func (o *onlooker) request(m kmsg.Request, done func(kmsg.Response)) {
	conn := o.conns.To(o.LeaderOf(o.history))
	if o.busy = conn != nil; !o.busy {
		return
	}
	conn.Request(m, RequestTime, func(m kmsg.Response) {
		if o.busy = false; m == nil {
			o.Refresh(o.history.Topic.Name)
		} else if o.history.Strict() && !o.history.Topic.Deleted {
			done(m)
		}
	})
}

func (o *onlooker) lookUpEarliest() {
	h := o.history
	o.request(&kmsg.ListOffsetsRequest{Version: 5, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: h.Topic.Name,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: int32(h.Number), CurrentLeaderEpoch: -1, Timestamp: -2}}}},
	}, func(m kmsg.Response) {
		if got := m.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; got.ErrorCode == 0 {
			o.next = got.Offset
		} else {
			o.Refresh(h.Topic.Name)
		}
	})
}

// read fetches a few records and then calls done. Without a position, it only looks up the earliest offset.
func (o *onlooker) read(done func()) {
	if o.next < 0 {
		o.lookUpEarliest()
		return
	}
	h, trimmed := o.history, o.history.TrimDone
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = int32(h.Number), o.next, 1000
	m := kmsg.NewPtrFetchRequest()
	m.Version = world.Pick[int16](o.World, 10, 12)
	m.Topics = []kmsg.FetchRequestTopic{{Topic: h.Topic.Name, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	o.request(m, func(m kmsg.Response) {
		switch got := m.(*kmsg.FetchResponse).Topics[0].Partitions[0]; {
		case got.ErrorCode == KafkaOffsetOutOfRange:
			o.next = -1
		case got.ErrorCode != 0:
			o.Refresh(h.Topic.Name)
		case len(got.RecordBatches) > 0 && o.next < trimmed:
			h.Fail("a Kafka consumer reads at %d after a trim to %d", o.next, trimmed)
		default:
			h.EachBatch(got.RecordBatches, func(b proto.Batch) { o.take(b, got.LogStartOffset) })
			done()
		}
	})
}

func (o *onlooker) take(b proto.Batch, logStart int64) {
	h := o.history
	if b.BaseOffset() > o.next || IsControl(b) || len(h.Observed(b)) == 0 {
		h.Fail("lost: a Kafka consumer at %d skips records, with a batch for [%d, %d)", o.next, b.BaseOffset(), b.NextOffset())
	}
	if o.next < logStart {
		o.Count(countExpiredReads)
	}
	o.next = b.NextOffset()
}
