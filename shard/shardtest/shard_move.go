package shardtest

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// AllowMoves gives the node a shard map. Existing partitions stay on their default shards. The node must not be
// restarted afterward.
func (n *Node) AllowMoves() {
	shards := new(mail.ShardMap)
	for range n.Machines[0].Options.Reactors {
		shards.AddReactor()
	}
	for _, m := range n.Machines {
		m.Ports.Shards = shards
	}
}

// MovePartition asks for a partition to be moved to a shard, and reports whether it has moved. It needs AllowMoves.
func (n *Node) MovePartition(id core.PartitionID, to core.ShardID) bool {
	n.T.Helper()
	var ended, moved bool
	n.Owner(id).MovePartition(id, to, func(ok bool) { ended, moved = true, ok })
	n.AwaitMove(func() bool { return ended })
	return moved
}

// AwaitMove lets a move continue, in steps of a millisecond, until enough returns true.
func (n *Node) AwaitMove(enough func() bool) {
	n.T.Helper()
	for range 10_000 {
		n.RunUntilIdle()
		if n.ConfirmPauses(); enough() {
			return
		}
		n.Clock.Advance(time.Millisecond)
	}
	n.T.Fatal("the move never gets that far")
}

// ConfirmPauses plays the reactors' part in a move, and removes the responses that are meant for them.
func (n *Node) ConfirmPauses() {
	for i, out := range n.Outs {
		out.Responses = slices.DeleteFunc(out.Responses, func(a mail.Response) bool {
			if a.Kind == mail.ResponsePause {
				n.Machines[i].Receive(&mail.Request{Kind: mail.RequestPaused, ID: a.ID})
			}
			return a.Kind == mail.ResponsePause || a.Kind == mail.ResponseResume
		})
	}
}
