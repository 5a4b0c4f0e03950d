package client

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaProducer is a writer that speaks Kafka's protocol.
type kafkaProducer struct {
	*Producer
	conns KafkaConns
	conn  *KafkaConn // where the requests in flight are
}

func (c *Cluster) NewKafkaProducer(h *History) {
	w := &kafkaProducer{conns: KafkaConns{}, Producer: &Producer{Client: c.NewClient("Kafka producer"),
		history: h, Idempotent: !c.Chance(4), window: 1 + c.Random.IntN(5)}}
	c.Producers = append(c.Producers, w.Producer)
	c.Every(world.Pick[int64](c.World, 20e6, 100e6, 200e6), func() bool {
		for w.produce() && !c.Chance(3) {
		}
		if len(w.waiting) == 0 && c.Chance(3) {
			w.id = nil // a new producer: its first batches are the ones that can be reordered
		}
		return !w.done()
	})
}

// produce sends one batch, if it may.
func (w *kafkaProducer) produce() bool {
	h := w.history
	if w.flying == 0 {
		w.on, w.broken = w.LeaderOf(h), false
		w.conn = w.conns.To(w.on)
	}
	if w.conn == nil || !w.conn.open || w.broken {
		return false
	}
	if w.flying == len(w.waiting) &&
		(w.Calm || w.Paused || w.flying == w.window || w.Healed && h.AckedFrom > w.WriteAfter) {
		return false
	}
	if w.Idempotent && w.id == nil {
		w.initProducer()
		return false
	}
	if w.flying == len(w.waiting) {
		w.waiting = append(w.waiting, w.next())
	}
	b, p := w.waiting[w.flying], w.on
	w.flying++
	b.sends, b.Wire = b.sends+1, w.conn.Wire
	w.conn.Request(&kmsg.ProduceRequest{Version: world.Pick[int16](w.World, 7, 11), Acks: -1,
		TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{Topic: h.Topic.Name,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(h.Number),
				Records: b.Data}}}}}, RequestTime, func(m kmsg.Response) {
		if w.flying--; m == nil {
			w.failedWith(b, nil)
			return
		}
		r := m.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		if r.ErrorCode == KafkaStorageError { // Kafka's form of STORAGE_FULL
			h.RejectedAt = w.Clock.Elapsed
		}
		if e := NativeError(r.ErrorCode); e != nil {
			w.failedWith(b, e)
			return
		}
		w.Count(CountKafkaAcks)
		h.note("acked to a Kafka client", p, r.BaseOffset, b.Number)
		w.acked(b, &proto.ProduceResponse{BaseOffset: r.BaseOffset})
	})
	return true
}

func (w *kafkaProducer) initProducer() {
	w.flying, w.broken = 1, true
	w.conn.Request(&kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1},
		RequestTime, func(m kmsg.Response) {
			w.flying, w.sequence = 0, 0
			switch r, ok := m.(*kmsg.InitProducerIDResponse); {
			case !ok:
				w.HandleError(w.history, "InitProducerId", nil)
			case r.ErrorCode != 0:
				w.HandleError(w.history, "InitProducerId", NativeError(r.ErrorCode))
			default:
				w.TookProducerID(r.ProducerID)
				w.id = &proto.InitProducerResponse{ProducerID: r.ProducerID,
					ProducerEpoch: r.ProducerEpoch}
			}
		})
}

// FollowKafka tails the partitions of some readers of one topic, in Kafka's protocol.
func (c *Cluster) FollowKafka(consumers ...*Consumer) {
	c.Consumers = append(c.Consumers, consumers...)
	conns, bytesMin := KafkaConns{}, world.Pick[int32](c.World, 1, 1, 2000)
	if consumers[0].History.Topic.Tiered {
		bytesMin = 1 // the blocks in the bucket are smaller than the other choice
	}
	c.Every(world.Pick[int64](c.World, 20e6, 200e6), func() bool {
		c.fetchKafka(world.Pick(c.World, consumers...), consumers, conns, bytesMin)
		return true
	})
}

// fetchKafka sends one Fetch to the leader of the chosen consumer's partition. It lists all partitions
// that the node leads, and sometimes the others too.
func (c *Cluster) fetchKafka(chosen *Consumer, consumers []*Consumer, conns KafkaConns, bytesMin int32) {
	if consumers[0].busy {
		return
	}
	p := chosen.LeaderOf(chosen.History)
	conn := conns.To(p)
	if conn == nil {
		return
	}
	m := kmsg.NewPtrFetchRequest()
	m.Version, m.MinBytes, m.MaxWaitMillis = world.Pick[int16](c.World, 11, 12), bytesMin, c.Random.Int32N(300)
	m.MaxBytes = world.Pick[int32](c.World, 1000, 1<<20, 1<<20)
	m.Topics = []kmsg.FetchRequestTopic{{Topic: chosen.History.Topic.Name}}
	var listed []*Consumer
	for _, r := range consumers {
		if r != chosen && !c.Chance(8) {
			if leader := r.LeaderOf(r.History); leader == nil || leader.Node != p.Node {
				continue
			}
		}
		wanted := kmsg.NewFetchRequestTopicPartition()
		wanted.Partition, wanted.FetchOffset = int32(r.History.Number), r.Next
		wanted.PartitionMaxBytes = world.Pick[int32](c.World, 1000, 512<<10, 512<<10)
		m.Topics[0].Partitions, listed = append(m.Topics[0].Partitions, wanted), append(listed, r)
	}
	consumers[0].busy = true
	done := func(m kmsg.Response) {
		consumers[0].busy = false
		var behind *Consumer
		for i, r := range listed {
			if m == nil {
				r.rejected(p, nil)
				continue
			}
			got := m.(*kmsg.FetchResponse).Topics[0].Partitions[i]
			if e := NativeError(got.ErrorCode); e != nil {
				r.rejected(p, e)
				continue
			}
			r.read(p, got.RecordBatches, got.HighWatermark)
			if len(listed) > 1 && len(got.RecordBatches) > 0 {
				c.Count(countKafkaSetReads)
			}
			if r.Next < got.HighWatermark && len(got.RecordBatches) > 0 {
				behind = r
			}
		}
		// A response from the bucket has only one tiny block. After healing, the checks have deadlines, so
		// a consumer that is behind must not pause between its small fetches.
		if behind != nil && (chosen.History.Topic.Tiered || c.Healed) {
			c.fetchKafka(behind, consumers, conns, bytesMin)
		}
	}
	if m.MaxWaitMillis%8 > 0 { // a few fetches bypass the connection's session
		conn.fetchInSession(m, done)
	} else {
		conn.Request(m, RequestTime, done)
	}
}
