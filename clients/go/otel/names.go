package otel

import "go.opentelemetry.io/otel/attribute"

// The names of OpenTelemetry's semantic conventions for messaging. They are not stable yet, so they
// stand in this one file.
const (
	keySystem        attribute.Key = "messaging.system"
	keyOperationName attribute.Key = "messaging.operation.name"
	keyOperationType attribute.Key = "messaging.operation.type"
	keyDestination   attribute.Key = "messaging.destination.name"
	keyPartition     attribute.Key = "messaging.destination.partition.id"
	keyGroup         attribute.Key = "messaging.consumer.group.name"
	keyBatchCount    attribute.Key = "messaging.batch.message_count"
	keyOffset        attribute.Key = "messaging.pulsemq.offset"
	keyErrorType     attribute.Key = "error.type"

	system     = "pulsemq"
	otherError = "_OTHER"

	typeSend    = "send"
	typeReceive = "receive"
	typeProcess = "process"
	typeSettle  = "settle"

	metricOperationTime = "messaging.client.operation.duration"
	metricProcessTime   = "messaging.process.duration"
	metricSent          = "messaging.client.sent.messages"
	metricConsumed      = "messaging.client.consumed.messages"
)

// durationBounds are the histograms' buckets, in seconds.
var durationBounds = []float64{0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10}
