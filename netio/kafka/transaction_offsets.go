package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// txnOffsetCommit has the group's coordinator stage offsets in a transaction.
func (s *session) txnOffsetCommit(m *kmsg.TxnOffsetCommitRequest) {
	x, b := (*s.exchanges.Front()).header, binding{id: m.TransactionalID, offsets: true}
	w := &offsetWrites{GroupOffsets: mail.GroupOffsets{Op: mail.OffsetsCommit, Member: m.MemberID,
		Instance: textOf(m.InstanceID), Generation: m.Generation, Origin: s.origin(b),
		Transaction: &mail.Transaction{ID: m.TransactionalID,
			Producer: producerOf(m.ProducerID, m.ProducerEpoch)}}}
	denied := s.allowTransaction(m.TransactionalID, proto.RightProduce)
	response := &kmsg.TxnOffsetCommitResponse{}
	for _, t := range m.Topics {
		var topic authorizedTopic
		if denied == nil {
			topic = s.commitTopic(m.Group, t.Topic)
		}
		results := make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			results[i].Partition = p.Partition
			if denied != nil {
				results[i].ErrorCode = transactionCodeOf(denied, x)
				continue
			}
			w.addChecked(topic, &kmsg.OffsetCommitRequestTopicPartition{Partition: p.Partition,
				Offset: storedOffset(p.Offset), LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata}, &results[i].ErrorCode)
		}
		response.Topics = append(response.Topics,
			kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, Partitions: results})
	}
	if len(w.Offsets) == 0 {
		s.respond(response)
		return
	}
	p := &plan{session: s}
	p.group(&mail.KafkaCommand{Group: m.Group, Request: &w.GroupOffsets},
		func(_ *mail.Response, e *proto.Error) {
			for _, r := range w.results {
				*r.code = int16(codeForVersion(stagedCodeOf(&w.Offsets[r.index], e), x))
			}
			switch {
			case e != nil:
			case w.Offsets[0].Code == proto.CodeTransactionBusy:
				s.keepToken(b, w.Origin.Token)
			default:
				s.keepToken(b, mail.ChallengeToken{})
			}
		})
	p.nextUnlessDeposed([]string{m.Group}, func() { s.respond(response) })
}

// stagedCodeOf returns the Kafka code for the result of staging an offset. e is the error of the
// whole request, if any. A challenge becomes COORDINATOR_LOAD_IN_PROGRESS, because older clients do
// not retry CONCURRENT_TRANSACTIONS here.
func stagedCodeOf(o *mail.GroupOffset, e *proto.Error) code {
	var c code
	switch {
	case e != nil:
		c = code(groupCodeOf(e))
	case o.Code == proto.CodeInvalidProducerEpoch, o.Code == proto.CodeTransactionAborted,
		o.Code == proto.CodeUnknownTransaction, o.Code == proto.CodeInvalidTransactionState:
		c = codes[o.Code]
	default:
		c = code(offsetCodeOf(o))
	}
	if c == codeGroupIDNotFound {
		return codeIllegalGeneration // the producer aborts, whereas the other code would be fatal
	}
	return c
}
