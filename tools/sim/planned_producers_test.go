package main

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// This file has the flows of scheduled messages and of transactions. Each has a topic of its own.

const (
	scheduleDelay    = 30e6
	scheduleInterval = 50e6 // the broker batches messages that are due more often
	transactionalID  = "planned"
)

// newSideFlow returns a flow with only a consumer, for a topic that has one partition.
func (s *plannedScene) newSideFlow(create func(*client.Topic)) *flow {
	topic := s.NewTopic()
	topic.Factor = min(3, len(s.Nodes))
	topic.Resize(1)
	create(topic)
	f := s.newFlow(topic, 0, "consumer")
	s.Sleep(500e6) // its leader becomes active
	f.consume(f.newRoute(), 0)
	return f
}

// startScheduledFlow schedules one message at a time. Each counts as sent when it is due.
func (s *plannedScene) startScheduledFlow() {
	var waiting *client.Topic
	f := s.newSideFlow(func(t *client.Topic) { waiting = s.CreateScheduled(t).Topic })
	r := f.newRouteTo(waiting.Name, 0)
	f.whileSending(func(next func()) {
		attributes := proto.Attributes{DeliverAt: (f.Clock.Now() + scheduleDelay) / 1e6}
		f.sentAt[int64(len(f.sentAt))] = f.Clock.Elapsed + attributes.DeliverAt*1e6 - f.Clock.Now()
		f.Builder.Reset(proto.CodecNone)
		f.Builder.UseAttributes()
		f.AppendRecord(&proto.Record{Value: []byte("later"), Headers: attributes.AppendHeaders(nil, nil)})
		batch := f.BuildBatch()
		r.call(func() proto.Message {
			return &proto.ProduceRequest{TopicID: waiting.ID, LeaderEpoch: r.leader.LeaderEpoch, Acks: proto.AcksDurable, Batch: batch}
		}, func(proto.Message) { f.After(scheduleInterval, next) })
	})
}

// startTransactionalFlow commits one transaction at a time. Its message counts as sent when the commit is.
func (s *plannedScene) startTransactionalFlow() {
	s.callKafka(s.Nodes[0], &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: transactionalID, CoordinatorType: 1})
	f := s.newSideFlow(func(t *client.Topic) { s.CreateAll(t) })
	coordinator, leader := f.newRouteTo(core.TransactionsTopic, s.transactionCoordinator()), f.newRoute()
	id := s.call(s.Nodes[coordinator.leader.NodeID-1],
		&proto.InitTransactionRequest{Name: transactionalID, TimeoutMs: 60_000}).(*proto.InitTransactionResponse)
	ref := proto.TransactionRef{Name: transactionalID, ProducerID: id.ProducerID, ProducerEpoch: id.ProducerEpoch}
	f.whileSending(func(next func()) {
		f.Builder.Reset(proto.CodecNone)
		f.AppendRecord(&proto.Record{Timestamp: f.Clock.Now() / 1e6, Value: []byte("result")})
		batch, begun := f.BuildBatch(), f.Clock.Elapsed
		batch.SetProducer(ref.ProducerID, ref.ProducerEpoch, 0)
		leader.call(func() proto.Message {
			return &proto.ProduceRequest{TopicID: f.topic.ID, LeaderEpoch: leader.leader.LeaderEpoch, Acks: proto.AcksDurable,
				Batch: batch, Transaction: &ref}
		}, func(m proto.Message) {
			if took := time.Duration(f.Clock.Elapsed - begun); took > plannedDelayMax {
				f.Fail("a send in a transaction took %v", took)
			}
			f.sentAt[m.(*proto.ProduceResponse).BaseOffset] = f.Clock.Elapsed
			coordinator.call(func() proto.Message { return &proto.EndTransactionRequest{Transaction: ref, Commit: true} },
				func(m proto.Message) {
					r := m.(*proto.EndTransactionResponse)
					ref.ProducerID, ref.ProducerEpoch = r.ProducerID, r.ProducerEpoch
					next()
				})
		})
	})
}

func (s *plannedScene) transactionCoordinator() uint32 {
	return proto.TransactionCoordinator(transactionalID, uint32(len(s.NewestView().TopicByName(core.TransactionsTopic).Partitions)))
}

// whileSending repeats a step, which calls next when it has finished.
func (f *flow) whileSending(step func(next func())) {
	next := func() { f.After(f.Between(0, 2*sendInterval), func() { f.whileSending(step) }) }
	if f.sending {
		step(next)
	} else {
		next()
	}
}
