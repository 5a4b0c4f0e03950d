package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// Error is an error response from a broker, with a code, a message and any details specific to the
// code. Use errors.As to get it, or test for a code with errors.Is(err, pulsemq.ErrUnknownTopic).
type Error = proto.Error

// These are the protocol's error codes. Use errors.Is to test any error from this package for them.
const (
	ErrInternal                 = proto.CodeInternal
	ErrUnknownCommand           = proto.CodeUnknownCommand
	ErrUnsupportedVersion       = proto.CodeUnsupportedVersion
	ErrMalformedRequest         = proto.CodeMalformedRequest
	ErrFrameTooLarge            = proto.CodeFrameTooLarge
	ErrHandshakeRequired        = proto.CodeHandshakeRequired
	ErrWindowExceeded           = proto.CodeWindowExceeded
	ErrOverloaded               = proto.CodeOverloaded
	ErrTimedOut                 = proto.CodeTimedOut
	ErrShuttingDown             = proto.CodeShuttingDown
	ErrInvalidRequest           = proto.CodeInvalidRequest
	ErrTooManyConnections       = proto.CodeTooManyConnections
	ErrTooManySubscriptions     = proto.CodeTooManySubscriptions
	ErrConnectionIdle           = proto.CodeConnectionIdle
	ErrSlowConsumer             = proto.CodeSlowConsumer
	ErrUnknownSubscription      = proto.CodeUnknownSubscription
	ErrUnauthenticated          = proto.CodeUnauthenticated
	ErrNotAllowed               = proto.CodeNotAllowed
	ErrLoginEnded               = proto.CodeLoginEnded
	ErrUnknownTopic             = proto.CodeUnknownTopic
	ErrTopicExists              = proto.CodeTopicExists
	ErrInvalidName              = proto.CodeInvalidName
	ErrInvalidPartition         = proto.CodeInvalidPartition
	ErrInvalidPartitionCount    = proto.CodeInvalidPartitionCount
	ErrInvalidReplicationFactor = proto.CodeInvalidReplicationFactor
	ErrInvalidConfig            = proto.CodeInvalidConfig
	ErrNotLeader                = proto.CodeNotLeader
	ErrFencedLeaderEpoch        = proto.CodeFencedLeaderEpoch
	ErrUnknownLeaderEpoch       = proto.CodeUnknownLeaderEpoch
	ErrLogTruncated             = proto.CodeLogTruncated
	ErrOffsetOutOfRange         = proto.CodeOffsetOutOfRange
	ErrPartitionUnavailable     = proto.CodePartitionUnavailable
	ErrCorruptRecord            = proto.CodeCorruptRecord
	ErrCorruptBatch             = proto.CodeCorruptBatch
	ErrBatchTooLarge            = proto.CodeBatchTooLarge
	ErrInvalidTimestamp         = proto.CodeInvalidTimestamp
	ErrUnsupportedCompression   = proto.CodeUnsupportedCompression
	ErrInvalidProducerEpoch     = proto.CodeInvalidProducerEpoch
	ErrOutOfOrderSequence       = proto.CodeOutOfOrderSequence
	ErrUnknownProducer          = proto.CodeUnknownProducer
	ErrDuplicateSequence        = proto.CodeDuplicateSequence
	ErrStorageFull              = proto.CodeStorageFull
	ErrStorageError             = proto.CodeStorageError
	ErrUnknownGroup             = proto.CodeUnknownGroup
	ErrUnknownMember            = proto.CodeUnknownMember
	ErrStaleEpoch               = proto.CodeStaleEpoch
	ErrGroupNotEmpty            = proto.CodeGroupNotEmpty
	ErrGroupKindMismatch        = proto.CodeGroupKindMismatch
	ErrGroupFull                = proto.CodeGroupFull
	ErrInvalidTimeout           = proto.CodeInvalidTimeout
	ErrLeaseLost                = proto.CodeLeaseLost
	ErrTransactionAborted       = proto.CodeTransactionAborted
	ErrUnknownTransaction       = proto.CodeUnknownTransaction
	ErrInvalidTransactionState  = proto.CodeInvalidTransactionState
	ErrTransactionBusy          = proto.CodeTransactionBusy
)

// These errors originate in the client.
var (
	// ErrClosed is returned by a client, producer or consumer that has been closed.
	ErrClosed = conn.ErrClosed

	// ErrUnfinished means that the application read or committed past a message that it had not acked. The
	// message is redelivered, and the consumer can still be used. The error's text says which call to add.
	ErrUnfinished = errors.New("pulsemq: a message was not acked")

	// ErrBufferFull is returned by Send and SendAsync when the buffer is full and the producer was
	// created with ProducerBufferBlock(false).
	ErrBufferFull = errors.New("pulsemq: the producer's buffer is full")

	// ErrDeliveryTimeout means that a message was not acknowledged within the delivery timeout. If
	// the message was sent, it may have been stored anyway. The error also wraps the underlying
	// cause.
	ErrDeliveryTimeout = errors.New("pulsemq: not acknowledged within the delivery timeout")

	// ErrMaybeStored accompanies the error of a send if the broker may have stored the message anyway.
	// Sending such a message again can store it twice, unless it has an ID.
	ErrMaybeStored = errors.New("pulsemq: the message may have been stored")

	// ErrUnreachable means that the client could not connect to a broker. The error also wraps the
	// underlying cause.
	ErrUnreachable = cluster.ErrUnreachable

	// ErrPlaintextToken means that the client has refused to send a bearer token without TLS. See
	// [ClientAllowPlaintextToken].
	ErrPlaintextToken = conn.ErrPlaintextToken

	// ErrDisconnected means that the connection was lost before the response arrived. The request
	// may have taken effect.
	ErrDisconnected = conn.ErrDisconnected

	// ErrRequestTimeout means that a broker did not respond in time. The request may have taken
	// effect.
	ErrRequestTimeout = conn.ErrRequestTimeout

	// ErrEndOfLog is returned by Poll when a consumer with [ConsumerStopAtEnd] has read every
	// partition to its end.
	ErrEndOfLog = errors.New("pulsemq: reached the end of the log")
)

// Retriable reports whether the same call may succeed later, for example because the broker was
// busy or unreachable, or the leader moved. An error caused only by the caller's own context is not
// retriable.
func Retriable(err error) bool {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, ErrClosed) ||
		errors.Is(err, ErrOutcomeUnknown) || errors.Is(err, ErrPlaintextToken) {
		return false
	}
	if code, ok := proto.CodeOf(err); ok {
		return code.Retriable()
	}
	for _, e := range []error{ErrUnreachable, ErrDisconnected, ErrRequestTimeout,
		ErrDeliveryTimeout, ErrBufferFull} {
		if errors.Is(err, e) {
			return true
		}
	}
	var n net.Error
	return errors.As(err, &n) && !errors.Is(err, context.DeadlineExceeded)
}

// PartitionError reports a problem with one partition. Poll returns it in order with that
// partition's messages.
type PartitionError struct {
	Topic     string
	Partition uint32

	// Err is the cause, such as [ErrOffsetOutOfRange], [ErrLogTruncated], [ErrCorruptRecord] or
	// [ErrUnknownTopic].
	Err error

	// Stopped is true if the consumer has stopped reading the partition. If [PartitionError.Temporary] is true,
	// reading resumes by itself. Otherwise the error's text says what to do, which is usually to call Seek.
	// If Stopped is false, the error is informational, and reading continues at Next.
	Stopped bool

	// [Base, Next) is the range of missing or requested offsets. If the range is empty, both fields
	// hold the consumer's position.
	Base, Next int64
}

// Temporary reports whether the consumer keeps trying the stopped partition, and resumes when the cause
// has ended. An example is a permission that is revoked and then granted again.
func (e *PartitionError) Temporary() bool { return e.Stopped && e.recovery() == recoveryByRetry }

func (e *PartitionError) Error() string {
	fate := "the partition is stopped until you call Seek or Unassign"
	switch how := e.recovery(); {
	case !e.Stopped:
		fate = fmt.Sprintf("reading continues at offset %d", e.Next)
	case how == recoveryByRetry:
		fate = "the partition is stopped, and resumes when the cause is fixed"
	case how == recoveryByAssignment:
		fate = "the group resumes if the topic is recreated"
	case how == recoveryNone:
		fate = "the consumer is leaving its group"
	}
	return fmt.Sprintf("pulsemq: topic %q partition %d at offset %d: %v; %s", e.Topic, e.Partition,
		e.Base, e.Err, fate)
}

// Unwrap returns the cause.
func (e *PartitionError) Unwrap() error { return e.Err }

// appendReport queues an error for Poll. It replaces an older one of the same partition, which bounds the queue.
func appendReport(queued []*PartitionError, e *PartitionError) []*PartitionError {
	return append(slices.DeleteFunc(queued, func(old *PartitionError) bool {
		return old.Partition == e.Partition && old.Topic == e.Topic
	}), e)
}

// unprefixed returns the text of err without the package's name.
func unprefixed(err error) string { return strings.TrimPrefix(err.Error(), "pulsemq: ") }

// markMaybeStored returns an error with the same text that also matches ErrMaybeStored.
func markMaybeStored(err error) error { return conn.Reword(err.Error(), err, ErrMaybeStored) }

// wrapTopic adds the topic's name to an error.
func wrapTopic(topic string, err error) error {
	return fmt.Errorf("pulsemq: topic %q: %w", topic, err)
}
