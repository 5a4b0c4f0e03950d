package coordinator

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

var errTopicDeleted = &proto.Error{Code: proto.CodeTransactionAborted,
	Text: "nothing was committed: one of the transaction's topics was deleted"}

func errUnknownID(name string) *proto.Error {
	return proto.CodeUnknownTransaction.Errorf("transactional ID %s is unknown: it was never initialized, or it has expired",
		core.Quote(name))
}

func errNoTransaction(id *identity) *proto.Error {
	return proto.CodeInvalidTransactionState.Errorf("transactional ID %s has no open transaction",
		core.Quote(id.name))
}

// errNotHolder returns the error for a Kafka producer that is not the ID's current one. The ID may
// be nil.
func errNotHolder(name string, id *identity, p core.Producer) *proto.Error {
	switch {
	case id == nil:
		return errUnknownID(name)
	case id.producer.ID != 0 && !id.recognizes(p.ID):
		return proto.CodeUnknownTransaction.Errorf("transactional ID %s does not have producer ID %d",
			core.Quote(name), p.ID)
	}
	return errFenced(id, p)
}

func errFenced(id *identity, p core.Producer) *proto.Error {
	why := "its epoch is out of date"
	switch {
	case id.producer.ID == 0:
		why = "the coordinator's log has lost history, so all producers must start again"
	case id.last.of == p && id.last.ending != committed:
		why = id.whyAborted()
	}
	return proto.CodeInvalidProducerEpoch.Errorf("producer %d with epoch %d can no longer use transactional ID %s: %s",
		p.ID, p.Epoch, core.Quote(id.name), why)
}

// errForgotten returns the error for a Kafka producer whose ID has expired or been
// evicted. Flink repeats the commits of the checkpoint that it restores. It continues if it is fenced,
// but could never restore that checkpoint if the ID were reported as unknown, as Kafka does.
func errForgotten(name string, p core.Producer) *proto.Error {
	return proto.CodeInvalidProducerEpoch.Errorf("producer %d can no longer use transactional ID %s: the ID has expired or was evicted, so create a new producer",
		p.ID, core.Quote(name))
}

// errStale returns the error for a producer that is too late to end its transaction, when the
// transaction is not known to be committed. For an SDK, the error says whether the transaction
// definitely aborted or its outcome is unknown. The ID may be nil.
func (k *call) errStale(id *identity) *proto.Error {
	p := k.Producer
	switch {
	case !k.Native || id == nil:
		return errNotHolder(k.ID, id, p)
	case id.recognizes(p.ID) && id.last.of == p:
		return proto.CodeTransactionAborted.Errorf("nothing was committed: %s", id.whyAborted())
	case id.recognizes(p.ID) && older(id.last.of, p) && older(p, id.producer):
		// A commit in this epoch would be the last outcome.
		return proto.CodeTransactionAborted.Errorf("nothing was committed: the connection to the coordinator closed before the transaction started")
	}
	return proto.CodeUnknownTransaction.Errorf("transactional ID %s has no record of producer %d with epoch %d, so the outcome of its transaction is unknown",
		core.Quote(id.name), p.ID, p.Epoch)
}

// older reports whether an ID had producer a before b.
func older(a, b core.Producer) bool { return a.ID < b.ID || a.ID == b.ID && a.Epoch < b.Epoch }

// whyAborted explains the abort of the last transaction.
func (id *identity) whyAborted() string {
	switch id.last.ending {
	case abortedByTimeout:
		return fmt.Sprintf("the transaction timed out after %v", id.timeout)
	case abortedByInit:
		return "the transactional ID was initialized again"
	case abortedByOperator:
		return "an operator aborted the transaction, or deleted one of its topics"
	case abortedByDisconnect:
		return "the connection to the coordinator closed during the transaction"
	}
	return "the client aborted the transaction"
}
