package coordinator

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file handles the requests of other shards.

// rpcResponse waits until the state that it reports can no longer be lost.
type rpcResponse struct {
	coordinator *Coordinator
	to          port.Caller
	response    mail.Message
}

// Message handles mail.MessageJoinTransaction and mail.MessageTransactionNumber.
func (c *Coordinator) Message(r *mail.Message) {
	request := port.CallerOf(r)
	if _, repeated := c.responding[request]; repeated || c.waiters >= waitersMax {
		return // the sender repeats its request until it has a response
	}
	var response mail.Message
	if r.Kind == mail.MessageJoinTransaction {
		response = c.joinAll(r.Body)
	} else if response = c.transactionNumber(r.Body); response.Code == proto.CodeNone || response.Code == proto.CodeTransactionBusy {
		// A stale number does no harm, because the join of the staged offset checks it again.
		c.shard.RespondToRPC(r.From, r.RequestID, response)
		return
	}
	c.waiters++
	c.responding[request] = struct{}{}
	c.await(&rpcResponse{c, request, response})
}

// Committed sends the response.
func (r *rpcResponse) Committed() {
	c := r.coordinator
	c.waiters--
	delete(c.responding, r.to)
	c.shard.RespondToRPC(r.to.From, r.to.RequestID, r.response)
}

// Failed makes the sender repeat its request, so that the next coordinator receives it.
func (r *rpcResponse) Failed(*proto.Error) {
	r.response = mail.Message{Code: proto.CodeNotLeader}
	r.Committed()
}

func (c *Coordinator) joinAll(body []byte) mail.Message {
	joins, ok := mail.ParseJoins(body)
	if !ok {
		return mail.Message{Code: proto.CodeInvalidRequest}
	}
	results := make([]byte, len(joins))
	for i := range joins {
		if j := &joins[i]; j.IsOutcomeQuery() {
			results[i] = byte(c.outcomeOf(intentKey{j.Partition, j.Intent}))
			continue
		}
		result := c.join(&joins[i])
		if results[i] = byte(result); joins[i].IsOwnerCheck() && result == mail.OwnerConfirmed {
			continue
		}
		switch result {
		case mail.JoinFenced, mail.JoinRejected, mail.JoinTooLarge, mail.JoinWrongID:
			c.shard.counters.RejectedJoins++
		}
	}
	return mail.Message{Body: results}
}

// join registers an intent, or reports what has become of it.
func (c *Coordinator) join(j *mail.Join) mail.JoinResult {
	key := intentKey{j.Partition, j.Intent}
	id, t := c.byProducer[j.Intent.Producer.ID], c.byIntent[key]
	if t != nil {
		id = t.id
	}
	switch {
	case id == nil && j.TransactionalID != "" && c.resumables.has(j.TransactionalID, j.Intent.Producer):
		return mail.JoinWrongID // Kafka's error for an expired ID, after which clients ask for a new epoch
	case id == nil:
		return mail.JoinFenced
	case j.TransactionalID != "" && j.TransactionalID != id.name:
		return mail.JoinWrongID
	case t != nil && t.ending == notEnded:
		return mail.JoinGranted
	case t != nil && t.ending == committed:
		return mail.JoinCommitted
	case t != nil:
		return mail.JoinAborted
	case j.Intent.Producer != id.producer:
		return mail.JoinFenced
	case j.CheckOnly || !id.expects(j):
		return mail.JoinRejected
	case id.open != nil && len(id.open.intents) >= core.IntentsPerTransactionMax:
		return mail.JoinTooLarge
	}
	growth := intentEntryBytes
	if id.open == nil {
		growth += transactionBytes
	}
	if !c.makeRoom(growth, id) {
		return mail.JoinLater
	}
	c.begin(id)
	c.write(appendIntent(c.shard.scratch, id.key, &intent{key, j.Kind, j.First}))
	c.watches.note(id.producer, j.Partition, j.First)
	c.gatherJoins(id)
	return mail.JoinGranted
}

// gatherJoins lets a transaction's joins share an fsync. An SDK sends its writes in parallel, but their joins
// arrive in different turns. A delay would not help a replicated log, whose followers start their own fsyncs.
func (c *Coordinator) gatherJoins(id *identity) {
	p := c.partition
	if id.expectedJoins < 2 || !id.forSDK() || len(p.Topic.Partitions[p.Number].Voters) > 1 {
		return
	}
	switch len(id.open.intents) {
	case 1:
		c.shard.DelayCommit()
	case int(id.expectedJoins):
		c.shard.ResumeCommit()
	}
}

// expects reports whether a new intent of the current epoch belongs to the current transaction. In
// an explicit epoch it could be a late write of an earlier one.
func (id *identity) expects(j *mail.Join) bool {
	switch {
	case j.Number >= 0 && j.Number != id.number:
		return false
	case !id.explicit:
		return true
	case id.open == nil:
		return false
	}
	_, added := id.open.added[j.Partition]
	return added || j.Number >= 0
}

// transactionNumber tells a group coordinator which transaction a TxnOffsetCommit belongs to.
func (c *Coordinator) transactionNumber(body []byte) mail.Message {
	q, ok := mail.ParseNumberQuery(body)
	if !ok {
		return mail.Message{Code: proto.CodeInvalidRequest}
	}
	id, err := c.holder(q.ID, q.Producer)
	if err != nil {
		return mail.Message{Code: err.Code}
	}
	if token, ok := c.admit(&id.offsets, &q.Origin); !ok {
		return mail.Message{Code: proto.CodeTransactionBusy, Body: token.Append(nil)}
	}
	return mail.Message{Records: uint32(id.number)}
}
