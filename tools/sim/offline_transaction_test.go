package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// offlineProducer is a Kafka producer that keeps one epoch for all its transactions.
type offlineProducer struct {
	*offlineScene
	id         string
	producerID int64
	epoch      int16
	conns      client.KafkaConns
}

func (s *offlineScene) newProducer() *offlineProducer {
	p := &offlineProducer{offlineScene: s, id: "p", conns: client.KafkaConns{}}
	s.callKafka(s.coordinator(), &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: p.id, CoordinatorType: 1})
	s.Sleep(3e9)
	p.send(p.transactionCoordinator(), &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &p.id,
		TransactionTimeoutMillis: 120_000, ProducerID: -1, ProducerEpoch: -1})
	return p
}

func (p *offlineProducer) transactionCoordinator() *world.Node {
	all := p.NewestView().TopicByName(core.TransactionsTopic).Partitions
	return p.Nodes[all[proto.TransactionCoordinator(p.id, uint32(len(all)))].Leader-1]
}

// send repeats a request once, because the coordinator challenges a new connection.
func (p *offlineProducer) send(n *world.Node, m kmsg.Request) {
	p.t.Helper()
	p.wait("a connection", func() bool { return p.conns.To(p.Admin.ConnTo(n)) != nil })
	var code int16
	for range 2 {
		var response kmsg.Response
		p.conns[n].Request(m, client.RequestTime, func(m kmsg.Response) { response = m })
		p.wait("a response", func() bool { return response != nil })
		switch r := response.(type) {
		case *kmsg.InitProducerIDResponse:
			code, p.producerID, p.epoch = r.ErrorCode, r.ProducerID, r.ProducerEpoch
		case *kmsg.AddOffsetsToTxnResponse:
			code = r.ErrorCode
		case *kmsg.TxnOffsetCommitResponse:
			code = r.Topics[0].Partitions[0].ErrorCode
		case *kmsg.EndTxnResponse:
			code = r.ErrorCode
		}
		if code == 0 {
			return
		}
	}
	p.t.Fatalf("%T failed with error %d", m, code)
}

func (p *offlineProducer) stage(topic int, offset int64) {
	p.send(p.transactionCoordinator(), &kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: p.id,
		ProducerID: p.producerID, ProducerEpoch: p.epoch, Group: p.group})
	p.send(p.coordinator(), &kmsg.TxnOffsetCommitRequest{Version: 3, TransactionalID: p.id, Group: p.group,
		ProducerID: p.producerID, ProducerEpoch: p.epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: p.topics[topic],
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}})
}

func (p *offlineProducer) end(commit bool) {
	p.send(p.transactionCoordinator(), &kmsg.EndTxnRequest{Version: 3, TransactionalID: p.id,
		ProducerID: p.producerID, ProducerEpoch: p.epoch, Commit: commit})
}

func (p *offlineProducer) restartCoordinators() {
	for _, n := range []*world.Node{p.coordinator(), p.transactionCoordinator()} {
		p.stop(n)
		p.start(n)
		p.Sleep(8e9)
	}
	clear(p.conns)
}

func TestOfflinePartitionReportsTheOutcomeOfATransaction(t *testing.T) {
	for commit, want := range map[bool]int64{true: 3, false: 2} {
		for _, endsFirst := range []bool{false, true} {
			withOfflineScene(t, 1, func(s *offlineScene) {
				p := s.newProducer()
				for offset := range int64(3) {
					p.stage(0, offset)
					p.end(true)
				}
				if p.stage(0, 3); endsFirst {
					p.end(commit)
				}
				s.goOffline()
				if p.restartCoordinators(); !endsFirst {
					p.end(commit)
				}
				for offset := range int64(core.UnfinishedTransactionsMax + 1) {
					p.stage(1, offset)
					p.end(true)
				}
				s.Sleep(1e9)
				s.expectOffsets(want, core.UnfinishedTransactionsMax)
				if s.comeBack(); s.stored(-1) != want {
					t.Fatalf("the partition has offset %d, want %d", s.stored(-1), want)
				}
			})
		}
	}
}
