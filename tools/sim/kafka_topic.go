package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// addKafkaTopic creates a topic that Kafka clients write and read. Its partitions have the same
// histories, and so the same checks, as those of native clients.
func (c *cluster) addKafkaTopic() {
	t := c.newTopic()
	t.grouped = true
	c.create(t, func() {
		var all []*reader
		for _, h := range t.partitions {
			c.newKafkaWriter(h)
			if c.chance(2) {
				c.newKafkaWriter(h)
			} else {
				c.newWriter(h)
			}
			c.followKafka(c.newReader(h))
			all = append(all, c.newReader(h))
		}
		c.followKafka(all...)
		c.newKafkaGroup(t)
	})
}

// kafkaWriter is a writer that speaks Kafka's protocol.
type kafkaWriter struct {
	*writer
	conns kafkaConns
	conn  *kafkaConn // where the requests in flight are
}

func (c *cluster) newKafkaWriter(h *history) {
	w := &kafkaWriter{conns: kafkaConns{}, writer: &writer{client: c.newClient("Kafka producer"),
		history: h, idempotent: !c.chance(4), window: 1 + c.random.IntN(5)}}
	c.writers = append(c.writers, w.writer)
	c.every(pick[int64](c.world, 20e6, 100e6, 200e6), func() bool {
		for w.produce() && !c.chance(3) {
		}
		if len(w.waiting) == 0 && c.chance(3) {
			w.id = nil // a new producer: its first batches are the ones that can be reordered
		}
		return !w.done()
	})
}

// produce sends one batch, if it may.
func (w *kafkaWriter) produce() bool {
	h := w.history
	if w.flying == 0 {
		w.on, w.broken = w.leaderOf(h), false
		w.conn = w.conns.to(w.on)
	}
	if w.conn == nil || !w.conn.open || w.broken {
		return false
	}
	if w.flying == len(w.waiting) &&
		(w.calm || w.flying == w.window || w.healed && h.ackedFrom > w.writeAfter) {
		return false
	}
	if w.idempotent && w.id == nil {
		w.initProducer()
		return false
	}
	if w.flying == len(w.waiting) {
		w.waiting = append(w.waiting, w.next())
	}
	b, p := w.waiting[w.flying], w.on
	w.flying++
	b.sends, b.wire = b.sends+1, w.conn.wire
	w.conn.ask(&kmsg.ProduceRequest{Version: pick[int16](w.world, 7, 11), Acks: -1,
		TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{Topic: h.topic.name,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(h.number),
				Records: b.batch}}}}}, requestTime, func(m kmsg.Response) {
		if w.flying--; m == nil {
			w.failedWith(b, nil)
			return
		}
		r := m.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		if r.ErrorCode == kafkaStorageError { // Kafka's form of STORAGE_FULL
			h.rejectedAt = w.clock.monotonic
		}
		if e := nativeError(r.ErrorCode); e != nil {
			w.failedWith(b, e)
			return
		}
		w.counts.kafkaAcks++
		h.note("acked to a Kafka client", p, r.BaseOffset, b.number)
		w.acked(b, &proto.ProduceResponse{BaseOffset: r.BaseOffset})
	})
	return true
}

func (w *kafkaWriter) initProducer() {
	w.flying, w.broken = 1, true
	w.conn.ask(&kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1},
		requestTime, func(m kmsg.Response) {
			w.flying, w.sequence = 0, 0
			switch r, ok := m.(*kmsg.InitProducerIDResponse); {
			case !ok:
				w.missed(w.history, "InitProducerId", nil)
			case r.ErrorCode != 0:
				w.missed(w.history, "InitProducerId", nativeError(r.ErrorCode))
			default:
				w.tookProducerID(r.ProducerID)
				w.id = &proto.InitProducerResponse{ProducerID: r.ProducerID,
					ProducerEpoch: r.ProducerEpoch}
			}
		})
}

// followKafka tails the partitions of some readers of one topic, in Kafka's protocol.
func (c *cluster) followKafka(readers ...*reader) {
	c.readers = append(c.readers, readers...)
	conns, bytesMin := kafkaConns{}, pick[int32](c.world, 1, 1, 2000)
	c.every(pick[int64](c.world, 20e6, 200e6), func() bool {
		c.fetchKafka(readers, conns, bytesMin)
		return true
	})
}

// fetchKafka sends one Fetch to the leader of a random reader's partition. It lists all partitions
// that the node leads, and sometimes the others too.
func (c *cluster) fetchKafka(readers []*reader, conns kafkaConns, bytesMin int32) {
	if readers[0].busy {
		return
	}
	chosen := pick(c.world, readers...)
	p := chosen.leaderOf(chosen.history)
	conn := conns.to(p)
	if conn == nil {
		return
	}
	m := kmsg.NewPtrFetchRequest()
	m.Version, m.MinBytes, m.MaxWaitMillis = pick[int16](c.world, 11, 12), bytesMin, c.random.Int32N(300)
	m.MaxBytes = pick[int32](c.world, 1000, 1<<20, 1<<20)
	m.Topics = []kmsg.FetchRequestTopic{{Topic: chosen.history.topic.name}}
	var listed []*reader
	for _, r := range readers {
		if r != chosen && !c.chance(8) {
			if leader := r.leaderOf(r.history); leader == nil || leader.node != p.node {
				continue
			}
		}
		wanted := kmsg.NewFetchRequestTopicPartition()
		wanted.Partition, wanted.FetchOffset = int32(r.history.number), r.next
		wanted.PartitionMaxBytes = pick[int32](c.world, 1000, 512<<10, 512<<10)
		m.Topics[0].Partitions, listed = append(m.Topics[0].Partitions, wanted), append(listed, r)
	}
	readers[0].busy = true
	conn.ask(m, requestTime, func(m kmsg.Response) {
		readers[0].busy = false
		for i, r := range listed {
			if m == nil {
				r.refused(p, nil)
				continue
			}
			got := m.(*kmsg.FetchResponse).Topics[0].Partitions[i]
			if e := nativeError(got.ErrorCode); e != nil {
				r.refused(p, e)
				continue
			}
			r.read(p, got.RecordBatches, got.HighWatermark)
			if len(listed) > 1 && len(got.RecordBatches) > 0 {
				c.counts.kafkaSetReads++
			}
		}
	})
}
