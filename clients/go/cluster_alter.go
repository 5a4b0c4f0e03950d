package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/proto"
)

// Move is a partition that gets other replicas, or another leader.
type Move struct {
	Topic                  string
	Partition              uint32
	Leader, NextLeader     uint32 // NextLeader is 0 when it is replicas that move
	Replicas, NextReplicas []uint32
}

// ClusterChange is an order for AlterCluster and PlanCluster. The functions below make one.
type ClusterChange struct{ request *proto.AlterClusterRequest }

func nodeChange(action proto.ClusterAction, node uint32) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: action, NodeID: node}}
}

// Balance spreads replicas and leaders evenly, as happens by itself when a node joins.
func Balance() ClusterChange { return nodeChange(proto.ClusterActionBalance, 0) }

// DrainNode moves a node's leaders and replicas to the others, as far as these can take them.
func DrainNode(node uint32) ClusterChange { return nodeChange(proto.ClusterActionDrain, node) }

// UndrainNode ends a drain, or a decommission that is not through, and balances.
func UndrainNode(node uint32) ClusterChange { return nodeChange(proto.ClusterActionUndrain, node) }

// DecommissionNode drains a node, living or not, and removes it for good. It is refused when a
// topic would be left with fewer replicas.
func DecommissionNode(node uint32) ClusterChange {
	return nodeChange(proto.ClusterActionDecommission, node)
}

// ReplaceNode gives up the data folder of a node that is down. Once its state is NodeVacant it can
// be started with an empty one, and is filled from the others.
func ReplaceNode(node uint32) ClusterChange { return nodeChange(proto.ClusterActionReplace, node) }

// AbandonNodes is ReplaceNode for nodes without which partitions have no majority. These go on with
// what the other nodes have, so acknowledged messages may be lost. They are the moves of the order.
func AbandonNodes(nodes ...uint32) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionAbandon,
		Replicas: nodes}}
}

// MovePartition puts a partition on the given nodes, as many as its topic has replicas. Those that
// have it now call a move off.
func MovePartition(topic string, partition uint32, nodes []uint32) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas,
		Topic: topic, Partition: partition, Replicas: nodes}}
}

// TransferLeader lets another replica lead a partition. It is tried once: DescribeReplicas tells
// whether it has happened.
func TransferLeader(topic string, partition, node uint32) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader,
		Topic: topic, Partition: partition, NodeID: node}}
}

// SetReplicas raises or lowers the number of replicas of each partition of a topic.
func SetReplicas(topic string, replicas uint16) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionSetFactor,
		Topic: topic, Factor: replicas}}
}

// FinalizeLevel lets the brokers write what a feature level brings. Releases that do not read it
// cannot be started on their data any more.
func FinalizeLevel(level uint16) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionFinalizeLevel,
		Level: level}}
}

// AlterCluster gives the cluster an order, which it carries out by itself: DescribeCluster lists
// what is left. It returns the first 10,000 moves that are to be expected, those of earlier orders
// included.
func (a *Admin) AlterCluster(ctx context.Context, change ClusterChange) ([]Move, error) {
	return a.alterCluster(ctx, change, false)
}

// PlanCluster is the dry run of AlterCluster: the same checks and moves, and no change.
func (a *Admin) PlanCluster(ctx context.Context, change ClusterChange) ([]Move, error) {
	return a.alterCluster(ctx, change, true)
}

func (a *Admin) alterCluster(ctx context.Context, change ClusterChange, dry bool) ([]Move, error) {
	if change.request == nil {
		return nil, ErrInvalidRequest.Errorf("the ClusterChange is empty; create one with a function such as DrainNode or Balance")
	}
	request := *change.request
	request.ValidateOnly, request.TimeoutMs = dry, timeoutMs(ctx)
	answer, err := ask[proto.AlterClusterResponse](ctx, a, &request)
	if err != nil {
		return nil, err
	}
	return movesOf(answer.Moves), nil
}

func movesOf(list []proto.PartitionMove) (moves []Move) {
	for _, m := range list {
		moves = append(moves, Move{m.Topic, m.Partition, m.Leader, m.NextLeader, m.Replicas,
			m.NextReplicas})
	}
	return moves
}
