// Package deadletter defines the format of a dead letter: a record that failed permanently in a
// queue group, with added headers that describe its origin and the failure. The broker writes dead
// letters, and tools read them. Everything here is a pure function of its input.
//
// The key, value and headers are unchanged, and the headers below are appended. Existing headers
// that start with mq- are dropped, so these always describe the latest failure:
//
//	mq-topic      name of the topic that the record was consumed from
//	mq-partition  its partition, decimal
//	mq-offset     its offset there, decimal
//	mq-timestamp  its timestamp there, Unix milliseconds, decimal
//	mq-group      name of the queue group in which it failed
//	mq-attempts   how often it was delivered to that group, decimal
//	mq-reason     one word, optionally followed by ": " and the worker's error text and stack trace
//	mq-hops       only on some dead letters of dead letters; see hops.go
//
// The headers mq-id and mq-priority are kept for a replay. They have no effect in the dead-letter
// topic, because the batch is not marked as having attributes.
//
// A dead letter's timestamp is the time it was written, so the dead-letter topic's retention counts
// from then. Otherwise a record that was already old when it failed could be deleted before anyone
// saw it.
//
// Marks records which dead letters have been replayed or discarded.
package deadletter
