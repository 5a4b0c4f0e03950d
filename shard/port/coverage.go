package port

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A query that goes to all shards misses a partition if its new shard responds before a move, and its old shard
// afterward. Each response therefore has the version of its node's shard map, and the sender repeats the query if
// one node's versions differ (ADR 8).

// ShardQuery is an RPC about all of a shard's partitions. The shard must look at them in the turn in which it has
// accepted the query, but it may respond later.
type ShardQuery struct {
	Caller
	mapVersion uint64
}

// AcceptQuery begins a query. While a partition is in transit between two of the node's shards, it asks the
// sender to try again, and returns false.
func (s *Shard) AcceptQuery(r *mail.Message) (q ShardQuery, accepted bool) {
	q.Caller, accepted = CallerOf(r), true
	if s.Ports.Shards != nil {
		q.mapVersion, accepted = s.Ports.Shards.ResponseVersion(s.Wall)
	}
	if !accepted {
		s.RespondToRPC(r.From, r.RequestID, mail.Message{Code: proto.CodeNotLeader})
	}
	return q, accepted
}

// RespondToQuery responds to an accepted query.
func (s *Shard) RespondToQuery(q ShardQuery, response mail.Message) {
	response.MapVersion = q.mapVersion
	s.RespondToRPC(q.From, q.RequestID, response)
}

// Coverage checks whether the responses to a query of all shards cover every partition. The zero value has seen
// no response.
type Coverage struct {
	nodes []nodeVersion
	moved bool
}

type nodeVersion struct {
	node    core.NodeID
	version uint64
}

// Add records a response.
func (c *Coverage) Add(response *mail.Message) {
	v := nodeVersion{response.From.Node, response.MapVersion}
	if i := slices.IndexFunc(c.nodes, func(other nodeVersion) bool { return other.node == v.node }); i < 0 {
		c.nodes = append(c.nodes, v)
	} else if c.nodes[i] != v {
		c.moved = true
	}
}

// Complete reports whether no partition has moved between the responses of its node's shards.
func (c *Coverage) Complete() bool { return !c.moved }
