package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the scenarios for transactions.

func (s *scenario) transactional(options ...kgo.Opt) *kgo.Client {
	return s.client(append([]kgo.Opt{kgo.TransactionalID(s.name), kgo.TransactionTimeout(10 * time.Minute)}, options...)...)
}

// begin starts a transaction, and sends a record to each partition.
func (s *scenario) begin(producer *kgo.Client) []*kgo.Record {
	s.Helper()
	must(s, producer.BeginTransaction())
	return s.send(producer)
}

func (s *scenario) transact(producer *kgo.Client, end kgo.TransactionEndTry) []*kgo.Record {
	s.Helper()
	sent := s.begin(producer)
	must(s, producer.EndTransaction(s.step(), end))
	return sent
}

// sendOffset adds the offset after a record to the open transaction. franz-go has no method that does
// so without ending the transaction.
func (s *scenario) sendOffset(producer *kgo.Client, r *kgo.Record) {
	s.Helper()
	id, epoch, err := producer.ProducerID(s.step())
	must(s, err)
	const fields = `"TransactionalID":"$Name","Group":"$Name","ProducerID":%d,"ProducerEpoch":%d`
	s.askWith(producer, `AddOffsetsToTxn {`+fields+`}`, id, epoch)
	s.askWith(producer, `TxnOffsetCommit {`+fields+`,"Topics":[{"Topic":%q,"TopicID":%s,"Partitions":[{"Partition":%d,"Offset":%d,"LeaderEpoch":-1}]}]}`,
		id, epoch, r.Topic, s.topicID(r.Topic), r.Partition, r.Offset+1)
}

func openTransactionCommitsWhole(s *scenario) {
	s.createTopic(3)
	producer, reader := s.transactional(), s.reader(readCommitted)
	first, aborted := s.transact(producer, kgo.TryCommit), s.transact(producer, kgo.TryAbort)
	s.expect(reader, first)
	before := s.begin(producer)
	s.awaitFault()
	after := s.send(producer)
	must(s, producer.EndTransaction(s.step(), kgo.TryCommit))
	s.expect(reader, before, after)
	s.expect(s.reader(), first, aborted, before, after)
}

func successorDiscardsOutputAndOffsets(s *scenario) {
	s.createTopic(3)
	input, zombie := s.send(s.admin), s.transactional()
	s.resetTo(input...)
	s.begin(zombie)
	s.sendOffset(zombie, input[0])
	s.awaitFailover()
	successor := s.transactional()
	output := s.begin(successor)
	s.sendOffset(successor, input[2])
	must(s, successor.EndTransaction(s.step(), kgo.TryCommit))
	if zombie.EndTransaction(s.step(), kgo.TryCommit) == nil {
		s.Error("the fenced producer has committed")
	}
	s.expectCommitted(s.name, 2, input[2].Offset+1)
	s.expect(s.member(readCommitted), input[:2], output)
}

func abandonedTransactionTimesOut(s *scenario) {
	s.createTopic(3)
	s.send(s.admin) // the leaders must be ready before the timeout starts
	s.resetTo(s.begin(s.transactional(kgo.TransactionTimeout(10 * time.Second)))...)
	s.awaitFault()
	s.expect(s.member(readCommitted), s.send(s.admin))
}

func transactionOutlastsRetention(s *scenario) {
	s.create(s.name, scenarioPartitions, 3, "retention.ms=8000")
	producer := s.transactional()
	open, later := s.begin(producer), s.trickle(10*time.Second)
	s.alter(kmsg.ConfigResourceTypeTopic, "retention.ms=-1")
	must(s, producer.EndTransaction(s.step(), kgo.TryCommit))
	s.expect(s.reader(readCommitted), open, later)
}
