package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Cluster describes the nodes, the health of the partitions, and the moves in progress.
type Cluster struct {
	Health operate.ClusterHealth `json:"health"`
	Nodes  []operate.ClusterNode `json:"nodes"`
	Quorum operate.Quorum        `json:"quorum"`
	Moves
}

// Moves are partitions that get other replicas or leaders.
type Moves struct {
	Moves []operate.PlannedMove `json:"moves" doc:"The planned or unfinished moves, up to 10,000."`
	Bytes uint64                `json:"bytes" doc:"The number of bytes left to copy."`

	Blocked []operate.BlockedMove `json:"blocked,omitempty" doc:"The copies that wait for disk space or memory, up to 100."`
}

// Order is a change that the cluster makes in the background, or its dry run. GET /cluster reports
// the progress.
type Order struct {
	Moves
	Executed bool `json:"executed"`
}

// PartitionPath names the partition of a route.
type PartitionPath struct {
	TopicPath
	Partition uint32 `path:"partition"`
}

// NewReplicas specifies a partition's new replicas.
type NewReplicas struct {
	To []uint32 `json:"to" minItems:"1" maxItems:"100" doc:"The node IDs, one for each replica."`
	Confirmation
}

// NewLeader specifies a partition's new leader.
type NewLeader struct {
	To uint32 `json:"to" minimum:"1" doc:"The ID of a node that has a replica of the partition."`
	Confirmation
}

// NewFactor specifies a topic's new replication factor.
type NewFactor struct {
	Replicas uint16 `json:"replicas" minimum:"1"`
	Confirmation
}

// BalancingChange specifies a change to the balancing of partitions between each node's shards.
type BalancingChange struct {
	Action string `json:"action" enum:"off,on,reset" doc:"reset turns balancing off, and returns the partitions to their default placement in the background."`
	Node   uint32 `json:"node,omitempty" doc:"Change only this node. The default is all nodes."`
	Confirmation
}

func (a *API) clusterRoutes() {
	route(a, view, operation("GET /cluster", "getCluster",
		"Get the cluster's nodes, health and partition moves"),
		getCluster)
	route(a, view, operation("GET /cluster/partitions", "listReplicas",
		"List partitions with their leaders and replicas"), listReplicas)
	route(a, all, operation("POST /cluster/balance", "balance",
		"Spread replicas and leaders evenly"), balance)
	route(a, all, operation("POST /cluster/balance-shards", "balanceShards",
		"Turn shard balancing off or on until the next restart, or undo its moves"), balanceShards)
	a.nodeRoute("drain", "Move leaders and replicas away from a node", pulsemq.DrainNode)
	a.nodeRoute("undrain", "Cancel a drain or decommission, and rebalance", pulsemq.UndrainNode)
	a.nodeRoute("decommission", "Drain a node and remove it permanently", pulsemq.DecommissionNode)
	a.nodeRoute("replace", "Discard a failed node's data, so that it can rejoin with an empty disk",
		pulsemq.ReplaceNode)
	route(a, all, operation("POST /topics/{topic}/replicas", "setReplicas",
		"Change the number of replicas"), setReplicas)
	route(a, all, operation("POST /topics/{topic}/partitions/{partition}/move", "movePartition",
		"Move a partition's replicas"), movePartition)
	route(a, all, operation("POST /topics/{topic}/partitions/{partition}/transfer-leader",
		"transferLeader", "Transfer leadership to another replica and wait until the transfer completes"), transferLeader)
}

func (a *API) nodeRoute(verb, summary string, change func(uint32) pulsemq.ClusterChange) {
	route(a, all, operation("POST /brokers/{node}/"+verb, verb+"Node", summary),
		func(ctx context.Context, c *caller, in *struct {
			Node uint32 `path:"node"`
			Body Confirmation
		}) (Order, error) {
			return sendCommand(ctx, c, change(in.Node), in.Body.Execute)
		})
}

func getCluster(ctx context.Context, c *caller, _ *struct{}) (Cluster, error) {
	state, err := operate.LookAtCluster(ctx, c.Admin())
	if err != nil {
		return Cluster{}, err
	}
	moves, bytes := state.MovesLeft(nil)
	return Cluster{state.Health(), state.ListNodes(), state.Quorum(), Moves{moves, bytes, state.BlockedMoves()}}, nil
}

func listReplicas(ctx context.Context, c *caller, in *struct {
	Paging
	Topic     []string `query:"topic,explode"`
	Node      uint32   `query:"node" doc:"List only partitions with a replica on this node."`
	Unhealthy bool     `query:"unhealthy" doc:"List only partitions that have no leader or are under-replicated."`
}) (page List[operate.ClusterPartition], err error) {
	state, err := operate.LookAtCluster(ctx, c.Admin())
	if err != nil {
		return page, err
	}
	list, err := state.ListPartitions(
		operate.PartitionFilter{Topics: in.Topic, Node: in.Node, Unhealthy: in.Unhealthy})
	return pageOf(&in.Paging, list, func(p operate.ClusterPartition) string {
		return fmt.Sprintf("%s,%05d", p.Topic, p.Partition)
	}), err
}

func balance(ctx context.Context, c *caller, in *struct{ Body Confirmation }) (Order, error) {
	return sendCommand(ctx, c, pulsemq.Balance(), in.Body.Execute)
}

func balanceShards(ctx context.Context, c *caller, in *struct{ Body BalancingChange }) (List[operate.ShardBalancing], error) {
	nodes, err := operate.BalanceShards(ctx, c.Admin(), in.Body.Action, in.Body.Node, in.Body.Execute)
	return listOf(nodes), err
}

func setReplicas(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body NewFactor
}) (Order, error) {
	return sendCommand(ctx, c, pulsemq.SetReplicas(in.Topic, in.Body.Replicas), in.Body.Execute)
}

func movePartition(ctx context.Context, c *caller, in *struct {
	PartitionPath
	Body NewReplicas
}) (Order, error) {
	slices.Sort(in.Body.To)
	return sendCommand(ctx, c, pulsemq.MovePartition(in.Topic, in.Partition, in.Body.To), in.Body.Execute)
}

func transferLeader(ctx context.Context, c *caller, in *struct {
	PartitionPath
	Body NewLeader
}) (Order, error) {
	o, err := sendCommand(ctx, c, pulsemq.TransferLeader(in.Topic, in.Partition, in.Body.To), false)
	if o.Executed = in.Body.Execute; err == nil && o.Executed {
		err = operate.TransferLeader(ctx, c.Admin(), in.Topic, in.Partition, in.Body.To)
	}
	return o, err
}

func sendCommand(ctx context.Context, c *caller, change pulsemq.ClusterChange,
	execute bool) (Order, error) {
	state, err := operate.LookAtCluster(ctx, c.Admin()) // for the sizes
	if err != nil {
		return Order{}, err
	}
	err = state.Change(ctx, c.Admin(), change, execute)
	moves, bytes := state.MovesLeft(nil)
	return Order{Moves{moves, bytes, state.BlockedMoves()}, execute}, err
}
