package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"

	"github.com/pulsemq/pulsemq/proto"
)

// DescribeBroker requests a report from one of the brokers that [Admin.Brokers] lists. The query
// and the report are JSON. The reports are listed in docs/protocol/describe_broker.md.
func (a *Admin) DescribeBroker(ctx context.Context, node uint32, report string,
	query []byte) ([]byte, error) {
	// A status check must not wait for the reconnect backoff of a broker that is down.
	live, err := a.client.cluster.Link(cluster.RoleProduce, node).Probe(ctx)
	if err != nil {
		return nil, err
	}
	response, err := conn.Call[proto.DescribeBrokerResponse](ctx, live,
		&proto.DescribeBrokerRequest{Report: report, Query: query})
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
