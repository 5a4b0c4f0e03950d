package coordinator

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// An older Kafka client keeps its epoch for many transactions, so its requests don't say which
// transaction they belong to. A delayed request on a connection that the client has abandoned could
// end or extend its next transaction. So a request from a new connection gets a retriable error, the
// challenge, and only the retry takes effect. A client never retries on an abandoned connection.

// binding is the connection that a client is known to use.
type binding struct {
	to      connection
	version uint32 // from Shard.bindings; 0 until the first change under this coordinator
	since   int64  // monotonic time of the last change
	free    bool   // the next connection is bound without a challenge
}

// connection identifies a Kafka connection in the cluster. The zero value means none.
type connection struct {
	node core.NodeID
	id   uint64
}

var errChallenge = &proto.Error{Code: proto.CodeTransactionBusy,
	Text: "the transactional ID was last used on another connection: try again"}

// rebind changes a binding, which invalidates the tokens and greetings from before.
func (c *Coordinator) rebind(b *binding, to connection) {
	m := c.shard
	m.bindings = max(m.bindings+1, 1)
	// The turn's time may be earlier than the arrival of the request that is being handled.
	*b = binding{to: to, version: m.bindings, since: m.Ports.Clock.Monotonic()}
}

func (c *Coordinator) bind(b *binding, from *mail.Origin) {
	if to := (connection{from.Node, from.Connection}); b.to != to {
		c.rebind(b, to)
	}
}

// admit binds a request's connection if the client has shown that it still uses it. Otherwise it
// returns the token that the retry must carry.
func (c *Coordinator) admit(b *binding, from *mail.Origin) (token mail.ChallengeToken, ok bool) {
	if b.version == 0 {
		*b = c.started
	}
	token = mail.ChallengeToken{LeaderEpoch: c.partition.LeaderEpoch(), Bindings: b.version}
	greeted := from.Node == c.shard.Options.Rules.Node && from.Greeted > b.since
	// A client that can't retry is challenged only if it is known to have left this connection.
	greeted = greeted || from.Opened != 0 && (b.to == connection{} || from.Opened > b.since)
	if b.free || greeted || from.Token == token || b.to == (connection{from.Node, from.Connection}) {
		c.bind(b, from)
		return mail.ChallengeToken{}, true
	}
	c.shard.counters.Challenges++
	return token, false
}

// challenged reports whether the call was answered with a challenge. An SDK needs none, because it
// uses each epoch for only one transaction.
func (k *call) challenged(id *identity) bool {
	if k.Native {
		return false
	}
	token, ok := k.coordinator.admit(&id.control, &k.Origin)
	if !ok {
		k.result = mail.TransactionResult{Err: errChallenge, Token: token}
		k.Committed() // at once, because a challenge says nothing about the transaction
	}
	return !ok
}
