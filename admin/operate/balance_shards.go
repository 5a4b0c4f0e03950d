package operate

import (
	"context"
	"slices"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ShardBalancing describes how a node balances its shards.
type ShardBalancing struct {
	Node       uint32 `json:"node"`
	Enabled    bool   `json:"enabled" doc:"Whether balancing is on now."`
	Configured bool   `json:"configured" doc:"The value of broker.balance-shards, which applies again after a restart."`
	Displaced  int    `json:"displaced" doc:"The number of partitions that are not in their default placement."`
	Executed   bool   `json:"executed"`
	Error      string `json:"error,omitempty" doc:"Why the request failed on this node. If this is set, its state is unknown."`
}

var balancingActions = map[string]pulsemq.BalancingAction{
	"off": pulsemq.DisableBalancing, "on": pulsemq.EnableBalancing, "reset": pulsemq.ResetBalancing,
}

// BalanceShards applies "off", "on" or "reset" to one node, or to all if node is 0. Unless execute is set, it only
// reports their state. It returns an error if the request has failed on all of them.
func BalanceShards(ctx context.Context, a *pulsemq.Admin, actionName string, node uint32, execute bool) ([]ShardBalancing, error) {
	action, known := balancingActions[actionName]
	if !known {
		return nil, Inputf("invalid action %q: must be off, on or reset", actionName)
	}
	brokers, err := a.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	brokers = slices.DeleteFunc(slices.Clone(brokers), func(b pulsemq.Broker) bool { return node != 0 && b.NodeID != node })
	if len(brokers) == 0 {
		return nil, Inputf("node %d does not exist", node)
	}
	list, errs := make([]ShardBalancing, len(brokers)), make([]error, len(brokers))
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() {
			state, err := a.BalanceShards(ctx, b.NodeID, action, !execute)
			list[i] = ShardBalancing{Node: b.NodeID, Enabled: state.Enabled, Configured: state.Configured,
				Displaced: state.Displaced, Executed: execute && err == nil}
			if errs[i] = err; err != nil {
				list[i].Error = err.Error()
			}
		})
	}
	asking.Wait()
	if !slices.Contains(errs, nil) {
		return nil, errs[0]
	}
	return list, nil
}
