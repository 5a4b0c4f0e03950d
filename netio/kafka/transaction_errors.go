package kafka

import "github.com/pulsemq/pulsemq/proto"

// Kafka added PRODUCER_FENCED and TRANSACTION_ABORTABLE to each request in some version. A client
// that uses an earlier version may not know them. Requests that are not listed never return them.
var (
	fencedSince = map[api]int16{apiInitProducerID: 4, apiAddPartitionsToTxn: 2,
		apiAddOffsetsToTxn: 2, apiEndTxn: 2}
	abortableSince = map[api]int16{apiProduce: 11, apiInitProducerID: 5, apiAddOffsetsToTxn: 4,
		apiEndTxn: 4, apiTxnOffsetCommit: 4}
)

// codeForVersion replaces a code about transactions with the one that a request's version knows.
func codeForVersion(c code, h header) code {
	switch c {
	case codeInvalidProducerEpoch:
		if since, ok := fencedSince[h.api]; ok && h.version >= since {
			return codeProducerFenced
		}
	case codeCoordinatorLoading:
		if h.api == apiTxnOffsetCommit && h.version <= 1 {
			return codeUnknownTopicOrPartition // all clients retry this, and kafkajs retries nothing else
		}
	case codeTransactionAbortable:
		if h.api == apiAddPartitionsToTxn {
			// The transaction is too large. Clients abort after this code, whereas
			// INVALID_TXN_STATE is fatal here.
			return codePolicyViolation
		}
		if since, ok := abortableSince[h.api]; !ok || h.version < since {
			if h.api == apiEndTxn {
				return codeUnknownProducerID // Java and librdkafka abort and continue after this code
			}
			return codeInvalidTxnState
		}
	}
	return c
}

// transactionCodeOf maps an error to its Kafka code for a request to a transaction coordinator.
// Transient errors get the same codes as for groups, because other retriable codes are fatal to
// older Java clients.
func transactionCodeOf(e *proto.Error, h header) int16 {
	switch {
	case e == nil:
		return int16(codeNone)
	case e.Code == proto.CodeTransactionBusy:
		return int16(codeConcurrentTransactions)
	case e.Code == proto.CodeInvalidTimeout:
		return int16(codeInvalidTransactionTimeout)
	case e.Code == proto.CodeUnknownTransaction && h.api == apiDescribeTransactions:
		return int16(codeTransactionalIDNotFound)
	}
	return int16(codeForVersion(code(groupCodeOf(e)), h))
}
