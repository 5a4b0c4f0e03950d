package native

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// Clients send lookups and admin requests on any connection that they have, and retry there. A node that can't serve
// them because its metadata is outdated therefore closes the connection. It responds first, so that a client with a
// single seed learns of the other nodes.

var errOutdated = &proto.Error{Code: proto.CodeShuttingDown,
	Text: "this node's metadata is out of date; connect to another node"}

// outageCommands are served even under a stale access policy. Clients need them to find the other nodes, and operators
// to diagnose this one.
var outageCommands = []proto.Command{proto.CommandMetadata, proto.CommandDescribeAccess,
	proto.CommandDescribeCluster, proto.CommandDescribeReplicas, proto.CommandDescribeBroker}

// dismiss closes the connection, unless that would lose a response or end a subscription. Closing it also aborts
// the client's transactions, so such a client stays while this node may only be slow.
func (s *session) dismiss() {
	if s.transacting && !s.reactor.Stale() {
		return
	}
	if !s.Busy() && len(s.subscriptions) == 0 && !s.conn.HasUnsentRecords() {
		s.end(0, errOutdated)
	}
}

// dismissAfter is called after the response to METADATA. It dismisses a client that will ask for a topic again.
func (s *session) dismissAfter(topics []proto.MetadataTopic) {
	retries := func(t proto.MetadataTopic) bool { return t.Error.Failed() && t.Error.Code.Retriable() }
	if s.reactor.OthersKnowBetter() && slices.ContainsFunc(topics, retries) {
		s.dismiss()
	}
}
