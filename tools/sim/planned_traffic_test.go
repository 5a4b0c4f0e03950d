package main

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	sendInterval  = 4e6
	jobTime       = 6e6 // longer than sendInterval, so that a job is always running
	shareJobTime  = 2e6 // a share consumer fetches nothing meanwhile
	clientBackoff = 100e6
	plannedKeys   = 5
)

// route is one client's idea of a partition's leader. Like an SDK, it retries at once only if it has been
// told of a newer leader.
type route struct {
	*client.Client
	flow   *flow
	topic  string
	number uint32
	leader proto.LeaderHint
}

// attempt sends a request, and calls failed if it must be repeated. The error is nil for a lost connection.
type attempt func(conn *client.Conn, failed func(*proto.Error))

func (r *route) refresh() {
	p := r.NewestView().TopicByName(r.topic).Partitions[r.number]
	r.leader = proto.LeaderHint{NodeID: uint32(p.Leader), LeaderEpoch: int32(p.LeaderEpoch)}
}

func (r *route) do(send attempt) {
	tried := r.leader
	failed := func(e *proto.Error) {
		if e != nil && e.Leader != nil && e.Leader.LeaderEpoch > r.leader.LeaderEpoch {
			r.leader = *e.Leader
		}
		if r.leader.LeaderEpoch > tried.LeaderEpoch {
			r.do(send)
			return
		}
		r.flow.backoffs = append(r.flow.backoffs, fmt.Sprintf("node %d: %v", tried.NodeID, e))
		r.After(clientBackoff, func() { r.refresh(); r.do(send) })
	}
	if conn := r.ConnTo(r.Nodes[tried.NodeID-1]); conn != nil {
		send(conn, failed)
	} else {
		failed(nil)
	}
}

// call repeats a request until it succeeds.
func (r *route) call(request func() proto.Message, done func(proto.Message)) {
	r.do(func(conn *client.Conn, failed func(*proto.Error)) {
		conn.Request(request(), func(m proto.Message, e *proto.Error) {
			if m == nil {
				failed(e)
			} else {
				done(m)
			}
		})
	})
}

// flow is the traffic of one partition: a producer, a consumer for each protocol, and a worker.
type flow struct {
	*plannedScene
	topic     *client.Topic
	number    uint32
	unacked   int                        // sends and acks in flight
	sentAt    map[int64]int64            // by offset
	arrivedAt map[string]map[int64]int64 // by consumer and offset
}

func (s *plannedScene) newFlow(topic *client.Topic, number uint32, consumers ...string) *flow {
	f := &flow{plannedScene: s, topic: topic, number: number, sentAt: map[int64]int64{},
		arrivedAt: map[string]map[int64]int64{}}
	for _, name := range consumers {
		f.arrivedAt[name] = map[int64]int64{}
	}
	s.flows = append(s.flows, f)
	return f
}

func (s *plannedScene) startFlow(number uint32, owner int64) {
	f := s.newFlow(s.topic, number, "consumer", "Kafka consumer", "worker")
	f.produce(f.newRoute())
	f.consume(f.newRoute(), 0)
	f.consumeKafka(f.newRoute(), client.KafkaConns{}, 0)
	f.work(f.newRoute(), owner)
}

func (f *flow) newRoute() *route { return f.newRouteTo(f.topic.Name, f.number) }

func (f *flow) newRouteTo(topic string, number uint32) *route {
	r := &route{Client: f.NewClient("planned"), flow: f, topic: topic, number: number}
	for _, n := range f.Nodes {
		f.wait("a connection", func() bool { return r.ConnTo(n) != nil })
	}
	r.refresh()
	return r
}

func (f *flow) arrived(consumer string, base, next int64) {
	for offset := base; offset < next; offset++ {
		if f.arrivedAt[consumer][offset] != 0 {
			f.Fail("the %s got offset %d of partition %d twice", consumer, offset, f.number)
		}
		f.arrivedAt[consumer][offset] = f.Clock.Elapsed
	}
}

// read records the arrival of batches, and returns the next offset.
func (f *flow) read(consumer string, offset int64, batches []byte) int64 {
	for len(batches) > 0 {
		b, rest, err := proto.NextBatch(batches)
		if err != nil {
			f.t.Fatal(err)
		}
		f.arrived(consumer, offset, b.NextOffset())
		offset, batches = b.NextOffset(), rest
	}
	return offset
}

func (f *flow) produce(r *route) {
	interval := sendInterval * int64(1+2*f.number) // most tests move partition 0
	f.After(f.Between(interval/2, interval*3/2), func() { f.produce(r) })
	if !f.sending {
		return
	}
	f.Builder.Reset(proto.CodecNone)
	f.AppendRecord(&proto.Record{Timestamp: f.Clock.Now() / 1e6, Key: []byte{byte(f.Random.IntN(plannedKeys))}, Value: []byte("job")})
	batch, now := f.BuildBatch(), f.Clock.Elapsed
	f.unacked++
	r.call(func() proto.Message {
		return &proto.ProduceRequest{TopicID: f.topic.ID, Partition: f.number, LeaderEpoch: r.leader.LeaderEpoch,
			Acks: proto.AcksDurable, Batch: batch}
	}, func(m proto.Message) {
		f.unacked--
		f.sentAt[m.(*proto.ProduceResponse).BaseOffset] = now
	})
}

func (f *flow) consume(r *route, offset int64) {
	r.call(func() proto.Message {
		return &proto.FetchRequest{TopicID: f.topic.ID, Partition: f.number, LeaderEpoch: r.leader.LeaderEpoch,
			Offset: offset, LastEpoch: -1, MinBytes: 1, MaxWaitMs: 1000}
	}, func(m proto.Message) {
		response := m.(*proto.FetchResponse)
		if offset = f.read("consumer", offset, response.Batches); !response.More {
			f.consume(r, offset)
		}
	})
}

func (f *flow) consumeKafka(r *route, conns client.KafkaConns, offset int64) {
	r.do(func(conn *client.Conn, failed func(*proto.Error)) {
		k := conns.To(conn)
		if k == nil { // still connecting
			f.After(500e3, func() { f.consumeKafka(r, conns, offset) })
			return
		}
		request := kmsg.NewPtrFetchRequest()
		request.Version, request.MinBytes, request.MaxWaitMillis = 16, 1, 1000
		request.Topics = []kmsg.FetchRequestTopic{{TopicID: f.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{{
			Partition: int32(f.number), CurrentLeaderEpoch: r.leader.LeaderEpoch, FetchOffset: offset, PartitionMaxBytes: 1 << 20}}}}
		k.Send(request, func(m kmsg.Response) {
			if m == nil {
				failed(nil)
			} else if p := m.(*kmsg.FetchResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 {
				failed(&proto.Error{Code: proto.CodeNotLeader, Text: fmt.Sprint("Kafka error ", p.ErrorCode),
					Leader: &proto.LeaderHint{NodeID: uint32(p.CurrentLeader.LeaderID), LeaderEpoch: p.CurrentLeader.LeaderEpoch}})
			} else {
				f.consumeKafka(r, conns, f.read("Kafka consumer", offset, p.RecordBatches))
			}
		})
	})
}

func (f *flow) work(r *route, owner int64) {
	f.lease(r, "g", owner, 0, func(lease proto.LeasedRange, _ byte) {
		if f.arrived("worker", lease.BaseOffset, lease.NextOffset); lease.Attempt != 1 {
			f.Fail("partition %d: got %+v, want a first attempt", f.number, lease)
		}
		f.unacked++
		f.After(jobTime, func() {
			f.settle(r, "g", lease, proto.SettlementAck, 0, func() { f.unacked-- })
		})
	})
}

// lease subscribes a worker, and passes it each job with its key.
func (f *flow) lease(r *route, group string, owner int64, leaseMs uint32, handle func(job proto.LeasedRange, key byte)) {
	r.do(func(conn *client.Conn, failed func(*proto.Error)) {
		r.Leased = func(_ *client.Conn, _ uint64, m *proto.LeasedPush) {
			if m.Error != nil && m.Error.Failed() {
				failed(m.Error)
			}
			keys := f.keysIn(m.Batches)
			for _, lease := range m.Leases {
				for offset := lease.BaseOffset; offset < lease.NextOffset; offset++ {
					handle(proto.LeasedRange{BaseOffset: offset, NextOffset: offset + 1, Attempt: lease.Attempt}, keys[offset])
				}
			}
		}
		conn.Request(&proto.LeaseRequest{Group: group, MemberID: "m", CreditRecords: 1 << 20, AckTimeoutMs: leaseMs,
			Add: []proto.LeasePartition{{TopicID: f.topic.ID, Partition: f.number, LeaderEpoch: -1, OwnerEpoch: owner}}},
			func(m proto.Message, e *proto.Error) {
				if m == nil {
					failed(e)
				} else if e := client.FirstItemError(m); e != nil {
					failed(e)
				}
			})
	})
}

func (f *flow) keysIn(batches []byte) map[int64]byte {
	keys := map[int64]byte{}
	for len(batches) > 0 {
		b, rest, err := proto.NextBatch(batches)
		if err != nil {
			f.t.Fatal(err)
		}
		f.topic.Partitions[f.number].EachRecord(b, func(r *proto.Record) { keys[r.Offset] = r.Key[0] })
		batches = rest
	}
	return keys
}

// settle sends an outcome, which must take effect. It then calls done, unless that is nil.
func (f *flow) settle(r *route, group string, job proto.LeasedRange, outcome proto.Settlement, delayMs uint32, done func()) {
	r.call(func() proto.Message {
		return &proto.SettleRequest{Group: group, MemberID: "m", TopicID: f.topic.ID, Partition: f.number,
			Ranges: []proto.SettledRange{{BaseOffset: job.BaseOffset, NextOffset: job.NextOffset,
				Attempt: job.Attempt, Outcome: outcome, DelayMs: delayMs}}}
	}, func(m proto.Message) {
		if e := client.FirstItemError(m); e != nil {
			f.Fail("partition %d, group %s: the %v of %+v returned %v", f.number, group, outcome, job, e)
		} else if done != nil {
			done()
		}
	})
}
