package pulsemq

import (
	"context"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// Move describes a change to a partition's replicas or leader.
type Move struct {
	Topic                  string
	Partition              uint32
	Leader, NextLeader     uint32 // NextLeader is 0 if replicas are moving
	Replicas, NextReplicas []uint32
}

// BlockedMove is a copy of a replica that cannot start until a node has more disk space or memory.
type BlockedMove struct {
	Topic     string
	Partition uint32
	Reason    string
}

// ClusterChange is an operation for [Admin.AlterCluster] or [Admin.PlanCluster]. Create one with a
// function such as [Balance] or [DrainNode].
type ClusterChange struct{ request *proto.AlterClusterRequest }

func nodeChange(action proto.ClusterAction, node uint32) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: action, NodeID: node}}
}

// Balance spreads replicas and leaders evenly across the nodes. The cluster also does this
// automatically when a node joins.
func Balance() ClusterChange { return nodeChange(proto.ClusterActionBalance, 0) }

// DrainNode moves as many of a node's leaders and replicas as possible to other nodes.
func DrainNode(node uint32) ClusterChange { return nodeChange(proto.ClusterActionDrain, node) }

// UndrainNode cancels a drain or an unfinished decommission and rebalances the cluster.
func UndrainNode(node uint32) ClusterChange { return nodeChange(proto.ClusterActionUndrain, node) }

// StartMaintenance moves a node's leaders to other nodes, and keeps them away until [EndMaintenance].
// It moves no data.
func StartMaintenance(node uint32) ClusterChange {
	return nodeChange(proto.ClusterActionStartMaintenance, node)
}

// EndMaintenance lets a node lead again. It gets its share of leaders after a minute.
func EndMaintenance(node uint32) ClusterChange {
	return nodeChange(proto.ClusterActionEndMaintenance, node)
}

// DecommissionNode drains a node, whether it is up or down, and removes it permanently. The cluster
// rejects the change if a topic would be left with fewer replicas.
func DecommissionNode(node uint32) ClusterChange {
	return nodeChange(proto.ClusterActionDecommission, node)
}

// ReplaceNode marks a stopped node's data directory as lost. Once the node's state is [NodeVacant],
// start it with an empty directory, and it copies its data from the other nodes.
func ReplaceNode(node uint32) ClusterChange { return nodeChange(proto.ClusterActionReplace, node) }

// AbandonNodes is like [ReplaceNode], for nodes whose loss has left partitions without a majority.
// Those partitions resume with the data on the remaining nodes, so acknowledged messages may be
// lost. The returned moves list the affected partitions.
func AbandonNodes(nodes ...uint32) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionAbandon,
		Replicas: nodes}}
}

// MovePartition moves a partition's replicas to the given nodes. The number of nodes must equal the
// topic's replication factor. To cancel a move, pass the partition's current nodes.
func MovePartition(topic string, partition uint32, nodes []uint32) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas,
		Topic: topic, Partition: partition, Replicas: nodes}}
}

// TransferLeader makes another replica the leader of a partition. The transfer is attempted once;
// use [Admin.DescribeReplicas] to see whether it succeeded.
func TransferLeader(topic string, partition, node uint32) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader,
		Topic: topic, Partition: partition, NodeID: node}}
}

// PreferRacks sets the default of the topic setting leader.racks, and balances the cluster. Without
// arguments, it removes the default.
func PreferRacks(racks ...string) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionPreferRacks,
		LeaderRacks: strings.Join(racks, ",")}}
}

// UnpinTopic releases a topic's partitions from the nodes that a Kafka client assigned, and balances the
// cluster. It does nothing if the topic has no pins.
func UnpinTopic(topic string) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionUnpin, Topic: topic}}
}

// SetReplicas changes a topic's replication factor.
func SetReplicas(topic string, replicas uint16) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionSetFactor,
		Topic: topic, Factor: replicas}}
}

// FinalizeLevel enables the data formats of a feature level. Afterward, releases that do not
// support that level can no longer open the brokers' data.
func FinalizeLevel(level uint16) ClusterChange {
	return ClusterChange{&proto.AlterClusterRequest{Action: proto.ClusterActionFinalizeLevel,
		Level: level}}
}

// AlterCluster starts a change, which the cluster completes in the background. It returns the first
// 10,000 expected moves, including those of earlier changes. [Admin.DescribeCluster] lists the
// moves that remain.
func (a *Admin) AlterCluster(ctx context.Context, change ClusterChange) ([]Move, error) {
	moves, _, err := a.alterCluster(ctx, change, false)
	return moves, err
}

// PlanCluster is a dry run of [Admin.AlterCluster]. It runs the same checks and returns the same
// moves without changing anything.
func (a *Admin) PlanCluster(ctx context.Context, change ClusterChange) ([]Move, error) {
	moves, _, err := a.alterCluster(ctx, change, true)
	return moves, err
}

// PreviewCluster is like [Admin.PlanCluster], but also returns the first 100 copies that don't fit.
func (a *Admin) PreviewCluster(ctx context.Context, change ClusterChange) ([]Move, []BlockedMove, error) {
	return a.alterCluster(ctx, change, true)
}

func (a *Admin) alterCluster(ctx context.Context, change ClusterChange, dry bool) ([]Move, []BlockedMove, error) {
	if change.request == nil {
		return nil, nil, ErrInvalidRequest.Errorf("the ClusterChange is empty; create one with a function such as DrainNode or Balance")
	}
	request := *change.request
	request.ValidateOnly, request.TimeoutMs = dry, timeoutMs(ctx)
	response, err := askGuarded[proto.AlterClusterResponse](ctx, a, &request, &request.MetadataEpoch)
	if err != nil {
		return nil, nil, err
	}
	return movesOf(response.Moves), blockedOf(response.Blocked), nil
}

func movesOf(list []proto.PartitionMove) (moves []Move) {
	for _, m := range list {
		moves = append(moves, Move{m.Topic, m.Partition, m.Leader, m.NextLeader, m.Replicas,
			m.NextReplicas})
	}
	return moves
}

func blockedOf(list []proto.BlockedMove) (blocked []BlockedMove) {
	for _, b := range list {
		blocked = append(blocked, BlockedMove{b.Topic, b.Partition, b.Reason})
	}
	return blocked
}
