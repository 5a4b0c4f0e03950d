package mail

import "github.com/pulsemq/pulsemq/proto"

// overloadWaitMillis is the backoff that OVERLOADED asks of a client. It covers a few disk
// operations, so that a full queue has made progress by the retry.
const overloadWaitMillis = 20

// Overloaded returns the error with which a shard rejects a request that it has no room for.
func Overloaded(text string) *proto.Error {
	return &proto.Error{Code: proto.CodeOverloaded,
		Text: text + "; the request had no effect, so try again shortly", WaitMs: overloadWaitMillis}
}
