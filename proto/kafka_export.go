package proto

// KafkaExportTag is the tagged field of Kafka's ListOffsets in which a mirror sends a native request, such as
// EXPORT_JOBS or DESCRIBE_ACCESS, to the Kafka port. Its value is the command's number in one byte,
// and then the payload. The response has the same field, with the result or an ERROR. Kafka ignores the field.
const KafkaExportTag = 0x504d

// KafkaDeadLetterReport is a report of DESCRIBE_BROKER that only KafkaExportTag can ask for. It has the dead-letter
// topics of all topics and queue groups, and needs the secure permission. Releases before 0.9 reject it.
const KafkaDeadLetterReport = "dead-letter-topics"

// KafkaAppendTimeBase plus a time in Unix milliseconds is a special timestamp for Kafka's ListOffsets. It asks for
// the offset below which the broker had stored all records by that time, whatever their timestamps are.
const KafkaAppendTimeBase = -1 << 62
