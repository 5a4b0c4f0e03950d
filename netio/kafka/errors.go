package kafka

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// code is a Kafka error code.
type code int16

const (
	codeUnknownServerError        code = -1
	codeNone                      code = 0
	codeOffsetOutOfRange          code = 1
	codeCorruptMessage            code = 2
	codeUnknownTopicOrPartition   code = 3
	codeLeaderNotAvailable        code = 5
	codeNotLeader                 code = 6
	codeRequestTimedOut           code = 7
	codeMessageTooLarge           code = 10
	codeOffsetMetadataTooLarge    code = 12
	codeCoordinatorLoading        code = 14
	codeCoordinatorNotAvailable   code = 15
	codeNotCoordinator            code = 16
	codeInvalidTopic              code = 17
	codeNotEnoughReplicas         code = 19
	codeInvalidRequiredAcks       code = 21
	codeIllegalGeneration         code = 22
	codeInconsistentGroup         code = 23
	codeInvalidGroupID            code = 24
	codeUnknownMember             code = 25
	codeInvalidSessionTimeout     code = 26
	codeInvalidCommitSize         code = 28
	codeTopicNotAllowed           code = 29
	codeGroupNotAllowed           code = 30
	codeClusterNotAllowed         code = 31
	codeInvalidTimestamp          code = 32
	codeUnsupportedMechanism      code = 33
	codeIllegalSASLState          code = 34
	codeUnsupportedVersion        code = 35
	codeTopicAlreadyExists        code = 36
	codeInvalidPartitions         code = 37
	codeInvalidReplication        code = 38
	codeInvalidReplicaAssignment  code = 39
	codeInvalidConfig             code = 40
	codeNotController             code = 41
	codeInvalidRequest            code = 42
	codePolicyViolation           code = 44
	codeOutOfOrderSequence        code = 45
	codeInvalidProducerEpoch      code = 47
	codeInvalidTxnState           code = 48
	codeInvalidProducerIDMapping  code = 49
	codeInvalidTransactionTimeout code = 50
	codeConcurrentTransactions    code = 51
	codeTransactionNotAllowed     code = 53
	codeSecurityDisabled          code = 54
	codeNotAttempted              code = 55
	codeStorageError              code = 56
	codeSASLFailed                code = 58
	codeUnknownProducerID         code = 59
	codeNonEmptyGroup             code = 68
	codeGroupIDNotFound           code = 69
	codeFetchSessionNotFound      code = 70
	codeInvalidFetchSessionEpoch  code = 71
	codeFencedLeaderEpoch         code = 74
	codeUnknownLeaderEpoch        code = 75
	codeUnsupportedCompression    code = 76
	codeGroupMaxSizeReached       code = 81
	codeInvalidRecord             code = 87
	codeProducerFenced            code = 90
	codeResourceNotFound          code = 91
	codeDuplicateResource         code = 92
	codeUnacceptableCredential    code = 93
	codeUnknownTopicID            code = 100
	codeTransactionalIDNotFound   code = 105
	codeFetchSessionTopicID       code = 106
	codeMismatchedEndpointType    code = 114
	codeTransactionAbortable      code = 120
	codeInvalidRecordState        code = 121
	codeShareSessionNotFound      code = 122
	codeInvalidShareEpoch         code = 123
	codeInvalidRegularExpression  code = 128
	codeRebootstrapRequired       code = 129
)

// codes maps PulseMQ errors to Kafka errors. Each is chosen for how clients react to it: by
// retrying, refreshing the leader, or reporting it to the application.
var codes = map[proto.Code]code{
	proto.CodeNone:               codeNone,
	proto.CodeInternal:           codeUnknownServerError,
	proto.CodeUnknownCommand:     codeUnsupportedVersion,
	proto.CodeUnsupportedVersion: codeUnsupportedVersion,
	proto.CodeMalformedRequest:   codeInvalidRequest,
	proto.CodeFrameTooLarge:      codeMessageTooLarge,
	proto.CodeHandshakeRequired:  codeInvalidRequest,
	proto.CodeWindowExceeded:     codeInvalidRequest,
	// Kafka has no error for an overloaded broker. NOT_ENOUGH_REPLICAS means "not persisted", and
	// every client retries it. The response also carries a throttle time.
	proto.CodeOverloaded: codeNotEnoughReplicas,
	proto.CodeTimedOut:   codeRequestTimedOut,
	// This code makes clients refresh their metadata, which names either this broker again or no
	// leader.
	proto.CodeShuttingDown:             codeNotLeader,
	proto.CodeInvalidRequest:           codeInvalidRequest,
	proto.CodeTooManyConnections:       codeInvalidRequest,
	proto.CodeTooManySubscriptions:     codeInvalidRequest,
	proto.CodeConnectionIdle:           codeInvalidRequest,
	proto.CodeSlowConsumer:             codeInvalidRequest,
	proto.CodeUnknownSubscription:      codeInvalidRequest,
	proto.CodeUnknownTopic:             codeUnknownTopicOrPartition,
	proto.CodeTopicExists:              codeTopicAlreadyExists,
	proto.CodeInvalidName:              codeInvalidTopic,
	proto.CodeInvalidPartition:         codeUnknownTopicOrPartition,
	proto.CodeInvalidPartitionCount:    codeInvalidPartitions,
	proto.CodeInvalidReplicationFactor: codeInvalidReplication,
	proto.CodeInvalidConfig:            codeInvalidConfig,
	proto.CodeUnconfirmedDataLoss:      codePolicyViolation,
	proto.CodeNotLeader:                codeNotLeader,
	proto.CodeFencedLeaderEpoch:        codeFencedLeaderEpoch,
	proto.CodeUnknownLeaderEpoch:       codeUnknownLeaderEpoch,
	// Kafka consumers detect truncation with OffsetForLeaderEpoch.
	proto.CodeLogTruncated:           codeOffsetOutOfRange,
	proto.CodeOffsetOutOfRange:       codeOffsetOutOfRange,
	proto.CodePartitionUnavailable:   codeNotLeader,
	proto.CodeCorruptRecord:          codeCorruptMessage,
	proto.CodeCorruptBatch:           codeInvalidRecord,
	proto.CodeBatchTooLarge:          codeMessageTooLarge,
	proto.CodeInvalidTimestamp:       codeInvalidTimestamp,
	proto.CodeUnsupportedCompression: codeUnsupportedCompression,
	proto.CodeInvalidProducerEpoch:   codeInvalidProducerEpoch,
	proto.CodeOutOfOrderSequence:     codeOutOfOrderSequence,
	proto.CodeUnknownProducer:        codeOutOfOrderSequence, // an earlier batch was rejected
	proto.CodeDuplicateSequence:      codeOutOfOrderSequence, // clients take error 46 for success
	proto.CodeStorageFull:            codeStorageError,
	proto.CodeStorageError:           codeStorageError,
	proto.CodeUnknownGroup:           codeGroupIDNotFound,
	proto.CodeUnknownMember:          codeUnknownMember,
	proto.CodeStaleEpoch:             codeIllegalGeneration,
	proto.CodeGroupNotEmpty:          codeNonEmptyGroup,
	proto.CodeGroupKindMismatch:      codeInconsistentGroup,
	proto.CodeGroupFull:              codeGroupMaxSizeReached,
	proto.CodeInvalidTimeout:         codeInvalidSessionTimeout,
	proto.CodeLeaseLost:              codeInvalidRecordState,
	proto.CodeUnauthenticated:        codeSASLFailed,
	proto.CodeLoginEnded:             codeSASLFailed,
	proto.CodeNotAllowed:             codeTopicNotAllowed,
	// Some of these depend on the request's version; see codeForVersion.
	proto.CodeTransactionAborted:      codeTransactionAbortable,
	proto.CodeUnknownTransaction:      codeInvalidProducerIDMapping,
	proto.CodeInvalidTransactionState: codeInvalidTxnState,
	proto.CodeTransactionBusy:         codeConcurrentTransactions,
}

// codeOf returns the Kafka code for an error.
func codeOf(e *proto.Error) code {
	switch {
	case e == nil:
		return codeNone
	case e == mail.ErrLeftBehind:
		return codeNotController
	case e == errTransactionNotAllowed:
		return codeTransactionNotAllowed
	case e == errReassignedReplicas:
		return codeInvalidReplicaAssignment
	case e == errCompactedTopic:
		return codePolicyViolation
	case e == errGroupNotAllowed:
		return codeGroupNotAllowed
	case e == errClusterNotAllowed:
		return codeClusterNotAllowed
	case e == errUnknownTopicID:
		return codeUnknownTopicID
	case e == errSecurityDisabled || e == errACLsHidden:
		return codeSecurityDisabled
	case e == errAcks || e == errTransactionAcks:
		return codeInvalidRequiredAcks
	}
	if c, ok := codes[e.Code]; ok {
		return c
	}
	return codeUnknownServerError
}

// errorOf returns the code and message for a response that has an error message field.
func errorOf(e *proto.Error) (int16, *string) {
	if e == nil {
		return int16(codeNone), nil
	}
	return int16(codeOf(e)), &e.Text
}

var (
	errAcks            = &proto.Error{Code: proto.CodeInvalidRequest, Text: "acks must be -1 (all), 0 or 1"}
	errTransactionAcks = &proto.Error{Code: proto.CodeInvalidRequest,
		Text: "a transactional producer needs acks=all"}
)
