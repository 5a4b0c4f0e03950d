package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the scenarios in which a partition loses its only replica.

// createDoomedTopic creates the scenario's topic, and a second one whose only replica is on failingNode. It
// returns a record of the second topic.
func (s *scenario) createDoomedTopic() *kgo.Record {
	s.Helper()
	s.createTopic(3)
	topic := s.name + ".single"
	s.create(topic, 1, 1)
	s.reassign(topic, failingNode)
	return s.send(s.admin, s.records(topic, 1)...)[0]
}

// awaitOffline waits for the fault, and checks that it has taken a record's partition offline.
func (s *scenario) awaitOffline(r *kgo.Record) {
	s.Helper()
	s.awaitFailover()
	m := dial(s.T, s.cluster.addresses[0]).ask(s.request(`Metadata {"Version":9,"Topics":[{"Topic":%q}]}`, r.Topic))
	if leader := m.(*kmsg.MetadataResponse).Topics[0].Partitions[0].Leader; leader != -1 {
		s.Fatalf("node %d leads the partition that should be offline", leader)
	}
}

func groupReadsPastAnOfflinePartition(s *scenario) {
	lost := s.createDoomedTopic()
	both := kgo.ConsumeTopics(s.name, lost.Topic)
	member := s.member(both)
	s.consume(member, s.send(s.admin), []*kgo.Record{lost})
	s.awaitOffline(lost)
	s.consume(member, s.send(s.admin))
	member.Close()
	s.consume(s.member(both), s.send(s.admin))
}

func shareGroupReadsPastAnOfflinePartition(s *scenario) {
	lost := s.createDoomedTopic()
	s.alter(kmsg.ConfigResourceTypeGroupConfig, "share.auto.offset.reset=earliest")
	worker := s.shareConsumer(s.name, lost.Topic)
	s.acknowledge(worker, kgo.AckAccept, s.send(s.admin), []*kgo.Record{lost})
	worker.Close()
	s.awaitOffline(lost)
	s.acknowledge(s.shareConsumer(s.name, lost.Topic), kgo.AckAccept, s.send(s.admin))
}

// A lag exporter asks for every partition. The answer for an unused one can't come from its leader, which is down.
func scrapeIgnoresUnusedTopics(s *scenario) {
	lost := s.createDoomedTopic()
	next := s.send(s.admin)[0]
	s.resetTo(next)
	s.awaitOffline(lost)
	s.expectCommitted(s.name, 0, next.Offset)
	s.expectCommitted(lost.Topic, 0, -1)
}

// Kafka deletes the group, and PulseMQ returns an error. Either way, a consumer can then use the name.
func groupIsUsableAfterADeletionAttempt(s *scenario) {
	lost := s.createDoomedTopic()
	s.resetTo(lost)
	s.awaitOffline(lost)
	s.ask(`DescribeGroups {"Groups":["$Name"]}`) // the coordinator is ready
	_, err := s.client(kgo.RequestRetries(0)).Request(s.step(), s.request(`DeleteGroups {"Groups":["$Name"]}`))
	if err != nil && !kerr.IsRetriable(err) {
		s.Errorf("the deletion got no response: %v", err)
	}
	s.consume(s.member(), s.send(s.admin))
}

func producerRestartsWithAnOfflineInput(s *scenario) {
	lost, producer := s.createDoomedTopic(), s.transactional()
	output := s.begin(producer)
	s.sendOffset(producer, lost)
	s.awaitOffline(lost)
	must(s, producer.EndTransaction(s.step(), kgo.TryCommit))
	producer = s.transactional()
	for range 10 {
		output = append(output, s.transact(producer, kgo.TryCommit)...)
	}
	s.expect(s.reader(readCommitted), output)
}
