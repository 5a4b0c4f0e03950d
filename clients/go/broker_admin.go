package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"

	"github.com/pulsemq/pulsemq/proto"
)

// DescribeBroker requests a report from one of the brokers that [Admin.Brokers] lists, or from any
// broker if node is 0. The query and the report are JSON. The reports are listed in docs/protocol/describe_broker.md.
func (a *Admin) DescribeBroker(ctx context.Context, node uint32, report string,
	query []byte) ([]byte, error) {
	request := &proto.DescribeBrokerRequest{Report: report, Query: query}
	if node == 0 {
		response, err := ask[proto.DescribeBrokerResponse](ctx, a, request)
		if err != nil {
			return nil, err
		}
		return response.Document, nil
	}
	// A status check must not wait for the reconnect backoff of a broker that is down.
	live, err := a.client.cluster.Link(cluster.RoleProduce, node).Probe(ctx)
	if err != nil {
		return nil, err
	}
	response, err := conn.Call[proto.DescribeBrokerResponse](ctx, live, request)
	if err != nil {
		return nil, err
	}
	return response.Document, nil
}

// CloseConnection closes a client's connection on the given broker and reports whether it was open.
// Connection IDs come from the "connections" report of [Admin.DescribeBroker].
func (a *Admin) CloseConnection(ctx context.Context, node uint32, id string) (bool, error) {
	response, err := askNode[proto.CloseConnectionResponse](ctx, a, node,
		&proto.CloseConnectionRequest{Connection: id})
	return err == nil && response.Closed, err
}

// AcknowledgeAlert clears an alert about lost data on the given broker, and reports whether it was
// firing there. The subject is the group or the node ID that the alert is about.
func (a *Admin) AcknowledgeAlert(ctx context.Context, node uint32, alert, subject string) (bool, error) {
	response, err := askNode[proto.AcknowledgeAlertResponse](ctx, a, node,
		&proto.AcknowledgeAlertRequest{Alert: alert, Subject: subject})
	return err == nil && response.Cleared, err
}

// BalanceShards turns the balancing of partitions between the given broker's shards off or on, or undoes its moves.
// The broker's setting broker.balance-shards applies again after a restart. A dry run only reports the current state.
func (a *Admin) BalanceShards(ctx context.Context, node uint32, action BalancingAction, dryRun bool) (ShardBalancing, error) {
	live, err := a.client.cluster.Link(cluster.RoleProduce, node).Probe(ctx)
	if err != nil {
		return ShardBalancing{}, err
	}
	response, err := conn.Call[proto.BalanceShardsResponse](ctx, live,
		&proto.BalanceShardsRequest{Action: action, ValidateOnly: dryRun})
	if err != nil {
		return ShardBalancing{}, err
	}
	return ShardBalancing{Enabled: response.Enabled, Configured: response.Configured, Displaced: int(response.Displaced)}, nil
}

// BalancingAction is a change that [Admin.BalanceShards] makes.
type BalancingAction = proto.BalancingAction

const (
	// DisableBalancing leaves the partitions on their current shards.
	DisableBalancing = proto.BalancingActionDisable
	// EnableBalancing lets the broker move partitions between its shards.
	EnableBalancing = proto.BalancingActionEnable
	// ResetBalancing turns balancing off, and returns the partitions to their default placement in the background.
	ResetBalancing = proto.BalancingActionReset
)

// ShardBalancing describes how a broker balances its shards.
type ShardBalancing struct {
	// Enabled is true if balancing is on now.
	Enabled bool
	// Configured is true if balancing will be on after a restart.
	Configured bool
	// Displaced is the number of partitions that are not in their default placement.
	Displaced int
}
