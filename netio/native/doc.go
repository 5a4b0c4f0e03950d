// Package native implements netio.Session for the broker's own protocol, with a handler for each
// command in docs/protocol. Flow control works in both directions: the window limits a client's
// requests in flight, and credit limits the records that the broker pushes to it.
//
//	frame.go         parses frames and enforces the window
//	command.go       dispatches complete requests to handlers, in files named by subject
//	response.go        routes shard responses to their request or subscription
//	scatter.go       splits requests that cover many partitions
//	subscription.go  pushes records for SUBSCRIBE and LEASE
//
// PRODUCE is parsed only up to its batch, which is then streamed to netio.Ingest.
//
// # Limits, and what happens when they are reached
//
//	requests in flight per connection  window        WINDOW_EXCEEDED, closed
//	windows of all connections         budget        windows shrink, down to the minimum
//	parts of a scattered request       64 in flight  the rest wait
//	pushed records                     credit        the rest wait
//	a connection without HELLO         timeout       HANDSHAKE_REQUIRED, closed
//
// A connection's window starts at 16 KiB, and grows as the client uses it. A connection with too many unread
// responses gets OVERLOADED, and so does one that pipelines many lists of all topics.
package native
