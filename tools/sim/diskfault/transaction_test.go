package diskfault

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const transactionalID = "application"

func (r *run) transactionCoordinator() *world.Node {
	if _, leader := client.TransactionCoordinator(transactionalID, false).In(r.NewestView()); leader != 0 {
		return r.Nodes[leader-1]
	}
	return r.anyNode()
}

// transact sends a batch in a transaction, and commits or aborts it. It starts over if the broker aborts it first.
func (r *run) transact(t *topic, prefix string, commit bool) {
	messages := r.newMessages(prefix, 4, 3<<10)
	r.await(func() string {
		producer := ask[*proto.InitTransactionResponse](r, r.transactionCoordinator,
			&proto.InitTransactionRequest{Name: transactionalID, TimeoutMs: 600_000})
		ref := proto.TransactionRef{Name: transactionalID, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch}
		batch := r.sequencedBatch(proto.CodecNone, ref.ProducerID, ref.ProducerEpoch, messages)
		response, e := r.ask(r.leaderOf(t.name), &proto.ProduceRequest{TopicID: t.id, LeaderEpoch: -1, Acks: proto.AcksDurable,
			Batch: batch, Transaction: &ref}, proto.CodeTransactionAborted)
		if e == nil {
			_, e = r.ask(r.transactionCoordinator, &proto.EndTransactionRequest{Transaction: ref, Commit: commit}, proto.CodeTransactionAborted)
		}
		if e != nil {
			return e.Error()
		}
		if commit {
			t.acknowledge(messages, response.(*proto.ProduceResponse).BaseOffset)
		}
		return ""
	})
}
