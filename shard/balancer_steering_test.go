package shard_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// steeredNode has two shards, and a topic whose busy partitions both start on one of them.
type steeredNode struct {
	*shardtest.Node
	partitions []core.PartitionID
	sends      int32
}

func newSteeredNode(t *testing.T, setting bool) *steeredNode {
	n := &steeredNode{Node: shardtest.New(t, 2, func(o *port.Options) { o.BalanceShards = setting })}
	n.AllowMoves()
	for _, p := range n.Create("t", 4).Partitions {
		n.partitions = append(n.partitions, p.ID)
	}
	return n
}

func (n *steeredNode) placement() (shards []core.ShardID) {
	for _, id := range n.partitions {
		shards = append(shards, n.Owner(id).Options.Shard)
	}
	return shards
}

func (n *steeredNode) steer(action proto.BalancingAction, dryRun bool) proto.BalanceShardsResponse {
	n.T.Helper()
	n.Send(&mail.Request{Kind: mail.RequestBalanceShards, Partition: core.MetadataPartition,
		Body: &proto.BalanceShardsRequest{Action: action, ValidateOnly: dryRun}})
	n.RunUntilIdle()
	n.ConfirmPauses()
	return *n.Responses()[0].Body.(*proto.BalanceShardsResponse)
}

// run keeps two partitions busy, and reports whether any partition has changed its shard.
func (n *steeredNode) run(seconds int) (moved bool) {
	before := n.placement()
	for range seconds {
		for range 50 {
			produceAs(n.Node, n.partitions[0], 1, n.sends)
			produceAs(n.Node, n.partitions[2], 1, n.sends)
			n.sends++
		}
		n.Clock.Advance(time.Second)
		n.AwaitMove(func() bool { return !slices.ContainsFunc(n.Machines, (*shard.Machine).Departing) })
	}
	return !slices.Equal(n.placement(), before)
}

func TestAnOperatorTurnsBalancingOffAndOn(t *testing.T) {
	for _, setting := range []bool{true, false} {
		n := newSteeredNode(t, setting)
		if got := n.steer(proto.BalancingActionDisable, false); got.Enabled || got.Configured != setting || n.run(45) {
			t.Errorf("with balancing off, the state is %+v and the placement is %v", got, n.placement())
		}
		if got := n.steer(proto.BalancingActionEnable, true); got.Enabled || n.run(15) {
			t.Errorf("after a dry run, the state is %+v and the placement is %v", got, n.placement())
		}
		if got := n.steer(proto.BalancingActionEnable, false); !got.Enabled || !n.run(15) {
			t.Errorf("with balancing on, the state is %+v and the placement is %v", got, n.placement())
		}
	}
}

func TestAResetUndoesTheBalancersMoves(t *testing.T) {
	n := newSteeredNode(t, true)
	original, log := n.placement(), captureLog(n.Node)
	if !n.run(45) {
		t.Fatal("the balancer has moved nothing")
	}
	if got := n.steer(proto.BalancingActionReset, true); got.Displaced != 1 || n.run(5) {
		t.Fatalf("after a dry run, the state is %+v and the placement is %v", got, n.placement())
	}
	shards := n.Machines[0].Ports.Shards
	shards.BeginMove() // the node refuses the first attempt
	n.steer(proto.BalancingActionReset, false)
	shards.EndMove()
	if n.run(60); !slices.Equal(n.placement(), original) {
		t.Errorf("the placement is %v, want %v", n.placement(), original)
	}
	if got := n.steer(proto.BalancingActionReset, true); got.Enabled || got.Displaced != 0 ||
		!strings.Contains(log.String(), "not_moved=0") {
		t.Errorf("the state is %+v, and the log has %q", got, log)
	}
}

func TestAResetEndsIfAPartitionCannotMove(t *testing.T) {
	n := newSteeredNode(t, false)
	log := captureLog(n.Node)
	n.MovePartition(n.partitions[0], 1-n.placement()[0])
	n.Machines[0].Ports.Shards.BeginMove()
	if n.steer(proto.BalancingActionReset, false); n.run(15) || !strings.Contains(log.String(), "not_moved=1") {
		t.Errorf("the placement is %v, and the log has %q", n.placement(), log)
	}
}
