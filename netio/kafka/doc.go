// Package kafka implements Kafka's protocol, so that Kafka clients work unchanged. docs/kafka.md
// describes what is supported, and handlers.go maps requests to their handlers.
//
//	size i32 | api i16 | version i16 | correlation i32 | client id | fields
//
// Produce is parsed as it streams in (parser.go, produce.go). Like a native batch, each batch goes
// from the socket into a shard's memory and becomes one shard request. Batches need no conversion,
// because PulseMQ uses Kafka's batch format. Fetch is also parsed by hand (fetch*.go), and can wait
// on many partitions at once (watch.go), which a client need not list again (fetch_session.go).
// Other requests are less frequent: package kmsg decodes and
// encodes them, and a plan (plan.go) queries the shards. Groups are in package shard/group,
// and transactions (transaction*.go, challenge.go) in shard/transaction.
//
// Responses are sent in request order (pipeline.go).
//
// # Limits, and what happens when they are reached
//
// Kafka's protocol has no flow control, so the broker stops reading from a client that is too far
// ahead (flow.go). The other limits are:
//
//	batches in flight to a shard         arena           retriable error with a throttle time
//	requests and batches in flight       per connection  the connection is closed
//	request bytes, excluding batches     per reactor     the connection is closed
//	watched partitions                   per reactor     the connection polls its partitions
//	partitions in fetch sessions         per reactor     the session ends
//	items of large requests (memory.go)  per reactor     the request waits
//	unread responses                     per connection  requests wait, then it is closed
//	records in a response                per connection  the client fetches the rest later
package kafka
