package shardtest

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// TransactionalProducer runs one transaction after another, as an SDK does: each gets a new epoch.
// A transaction starts with its first write.
type TransactionalProducer struct {
	mail.Transaction
	// Kafka makes it a Kafka client with KIP-890, whose markers take one offset.
	Kafka     bool
	node      *Node
	sequences map[core.PartitionID]int32
}

// NewTransactionalProducer initializes an SDK's transactional ID with a timeout of a minute. It
// creates the coordinators' topic if necessary.
func (n *Node) NewTransactionalProducer(name string) *TransactionalProducer {
	n.T.Helper()
	return n.initTransactions(proto.SDKTransactionalID("test", name), false)
}

// NewKafkaTransactionalProducer is like NewTransactionalProducer for a Kafka client.
func (n *Node) NewKafkaTransactionalProducer(id string) *TransactionalProducer {
	n.T.Helper()
	return n.initTransactions(id, true)
}

func (n *Node) initTransactions(id string, kafka bool) *TransactionalProducer {
	n.T.Helper()
	if n.View.TopicByName(core.TransactionsTopic) == nil {
		if a := n.Admin(&mail.CreateTransactionsTopic{}); a.Err != nil {
			n.T.Fatal(a.Err)
		}
	}
	p := &TransactionalProducer{Transaction: mail.Transaction{ID: id}, Kafka: kafka, node: n}
	if err := p.Command(mail.TransactionCommand{Op: mail.TransactionInit, Timeout: time.Minute}); err != nil {
		n.T.Fatalf("initializing transactional ID %s: %v", id, err)
	}
	return p
}

// Coordinator returns the partition that coordinates the producer's transactions.
func (p *TransactionalProducer) Coordinator() core.PartitionID {
	number := proto.TransactionCoordinator(p.ID, core.TransactionsPartitions)
	return p.node.View.TopicByName(core.TransactionsTopic).Partitions[number].ID
}

// CommandRequest completes a command with the producer's identity.
func (p *TransactionalProducer) CommandRequest(c mail.TransactionCommand) mail.Request {
	c.ID, c.Producer, c.Native, c.View = p.ID, p.Producer, !p.Kafka, p.node.View
	if p.Kafka {
		c.Origin = mail.Origin{Node: nodeID, Connection: 1, Greeted: p.node.Clock.monotonic + 1}
	}
	return mail.Request{Kind: mail.RequestTransaction, Partition: p.Coordinator(), LeaderEpoch: -1,
		Conn: mail.ConnRef{Slot: 1000, Serial: 1}, Body: &c}
}

// Command sends a command to the coordinator, and takes over any new epoch in the response. The
// responses to other requests remain for Node.Responses.
func (p *TransactionalProducer) Command(c mail.TransactionCommand) *proto.Error {
	p.node.T.Helper()
	return p.TakeResult(p.node.await(p.CommandRequest(c)))
}

// TakeResult returns the error in the response to a command, and takes over any new epoch.
func (p *TransactionalProducer) TakeResult(a mail.Response) *proto.Error {
	if a.Err != nil {
		return a.Err
	}
	result := a.Body.(*mail.TransactionResult)
	if result.Err == nil && result.Producer.ID != 0 && result.Producer != p.Producer {
		p.Producer, p.sequences = result.Producer, map[core.PartitionID]int32{}
	}
	return result.Err
}

// await sends a request, and removes only its response from those that the node has sent. It
// advances the clock only if the response needs a retry between shards.
func (n *Node) await(r mail.Request) (response mail.Response) {
	n.T.Helper()
	onResponse := func() bool {
		for _, o := range n.Outs {
			for i, a := range o.Responses {
				if a.ID == r.ID && a.Conn == r.Conn {
					response, o.Responses = a, append(o.Responses[:i:i], o.Responses[i+1:]...)
					return true
				}
			}
		}
		return false
	}
	n.Send(&r)
	if n.RunUntilIdle(); !onResponse() {
		n.Until("a response", onResponse)
	}
	return response
}

// Current returns the Body for a write in the current transaction.
func (p *TransactionalProducer) Current() *mail.Transaction { return new(p.Transaction) }

// BatchRequest returns a PRODUCE for a batch, to which it gives the producer's next sequence.
func (p *TransactionalProducer) BatchRequest(id core.PartitionID, batch proto.Batch) mail.Request {
	batch.SetProducer(int64(p.Producer.ID), p.Producer.Epoch, p.sequences[id])
	p.sequences[id] += batch.Count()
	r := p.node.ProduceBatch(id, batch)
	r.Body, r.AnySequence = p.Current(), p.Kafka
	return r
}

// ProduceRequest is BatchRequest for a batch built from a spec, whose producer fields are ignored.
func (p *TransactionalProducer) ProduceRequest(id core.PartitionID, s BatchSpec) mail.Request {
	return p.BatchRequest(id, p.node.Batch(s))
}

// Produce stores one batch in the current transaction, and returns its base offset.
func (p *TransactionalProducer) Produce(id core.PartitionID, records int) core.Offset {
	p.node.T.Helper()
	a := p.node.await(p.ProduceRequest(id, BatchSpec{Records: records, Value: 10}))
	if a.Err != nil {
		p.node.T.Fatalf("producing in a transaction: %v", a.Err)
	}
	return a.Offset
}

// Commit commits the current transaction. Its markers are committed too, unless messages are lost.
func (p *TransactionalProducer) Commit() { p.node.T.Helper(); p.end(true) }

// Abort is like Commit, but aborts the transaction.
func (p *TransactionalProducer) Abort() { p.node.T.Helper(); p.end(false) }

func (p *TransactionalProducer) end(commit bool) {
	p.node.T.Helper()
	if err := p.Command(mail.TransactionCommand{Op: mail.TransactionEnd, Commit: commit,
		NewEpoch: true}); err != nil {
		p.node.T.Fatalf("ending a transaction (commit: %t): %v", commit, err)
	}
}
