package pulsemq

import (
	"context"
	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"

	"github.com/pulsemq/pulsemq/proto"
)

// DescribeBroker asks one of Brokers for a report about itself. Query and report are JSON;
// docs/protocol/describe_broker.md names the reports.
func (a *Admin) DescribeBroker(ctx context.Context, node uint32, report string,
	query []byte) ([]byte, error) {
	// Who asks how a broker is must not wait out the back-off of one that is down.
	live, err := a.client.cluster.Link(cluster.RoleProduce, node).Probe(ctx)
	if err != nil {
		return nil, err
	}
	answer, err := conn.Call[proto.DescribeBrokerResponse](ctx, live,
		&proto.DescribeBrokerRequest{Report: report, Query: query})
	if err != nil {
		return nil, err
	}
	return answer.Document, nil
}

// CloseConnection has one of Brokers close a client's connection, and says whether it was open.
// The id is from the report "connections".
func (a *Admin) CloseConnection(ctx context.Context, node uint32, id string) (bool, error) {
	answer, err := askNode[proto.CloseConnectionResponse](ctx, a, node,
		&proto.CloseConnectionRequest{Connection: id})
	return err == nil && answer.Closed, err
}
