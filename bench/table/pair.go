package table

import (
	"context"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

// Compare measures produce throughput relative to the no-op server.
func (b *Bench) Compare(ctx context.Context, args []string, partitions int) (*report.Comparison,
	error) {
	out := report.NewComparison("Broker compared with a no-op server", b.Runs, b.Duration,
		report.NewEnvironment(core.Version, b.Dir))
	out.BrokerArguments = b.BrokerArguments()
	row := report.Row{Name: "produce", Workload: report.CommandLine(args)}
	if err := b.pairs(ctx, &row, args, partitions); err != nil {
		return nil, fmt.Errorf("compare: %w", err)
	}
	out.Rows = append(out.Rows, row)
	out.Environment.Steal = b.Steal.Counts
	if b.seen != nil {
		out.Environment.Broker = *b.seen
	}
	return out, nil
}

// pairs alternates between the no-op server and a broker with the same client, and fills in the
// row.
func (b *Bench) pairs(ctx context.Context, row *report.Row, args []string, partitions int) error {
	echo, err := host.StartEcho(b.Dir, "--partitions", number(int64(partitions)))
	if err != nil {
		return err
	}
	defer echo.Destroy()
	addCommand(row, lasting(args, b.Duration))
	return b.withBroker(nil, func(server *host.Server) error {
		all, err := b.alternateTimed(ctx, row,
			runSpec{label: "to the no-op server", server: echo, args: withoutTopic(args), noOp: true},
			runSpec{label: "to the broker", server: server, args: args})
		if err != nil {
			return err
		}
		noOp, broker := all[0], all[1]
		broker.add(row, figureBroker, recordRate)
		broker.add(row, "broker, bytes", byteRate)
		noOp.add(row, "echo ceiling", recordRate)
		broker.addRatio(row, figureShare, noOp)
		broker.addLatencies(row)
		broker.add(row, figureCPU, serverCores)
		broker.add(row, "client's processors beside the broker", clientCores)
		noOp.add(row, "echo's processors", serverCores)
		noOp.add(row, "client's processors beside the echo", clientCores)
		broker.addMemory(row)
		brokerCPU(row, broker)
		return echo.Stop()
	})
}

// withoutTopic drops the arguments that don't apply to the no-op server. Arguments have the form
// --name=value.
func withoutTopic(args []string) []string {
	var kept []string
	for _, arg := range args {
		switch name, _, _ := strings.Cut(arg, "="); name {
		case "--durability", "--replicas", "--topic":
		default:
			kept = append(kept, arg)
		}
	}
	return kept
}
