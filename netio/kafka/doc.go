// Package kafka speaks Kafka's protocol, so that its clients work unchanged. docs/kafka.md says
// what they find and what not; handlers.go lists the requests and what serves each.
//
//	size i32 | api i16 | version i16 | correlation i32 | client id | fields
//
// PRODUCE is parsed while it arrives (parser.go, produce.go): each batch goes from the socket into
// a slab as a native one does, and is one request to its shard. Batches are stored and served as
// they were sent; ours are Kafka's. FETCH is parsed by hand too (fetch*.go), and waits for many
// partitions at once (watch.go). Everything else is rare; package kmsg reads and writes it, and a
// plan (plan.go) asks the shards. Groups live in package shard/group.
//
// Answers go out in the order of the requests (pipeline.go).
//
// # What is bounded, and what happens at the bound
//
// Kafka's clients know no windows, so one that is far ahead is not read (flow.go). Beyond that:
//
//	batches on their way to a shard            arena             "try again", with a time to wait
//	requests and batches without an answer     of a connection   it is closed
//	bytes of requests, beside their batches    of a reactor      the connection is closed
//	items of large requests (memory.go)        of a reactor      the request waits
//	answers that the client does not read      of a connection   its requests wait, then it is closed
//	records of an answer                       of a connection   the client asks again for the rest
package kafka
