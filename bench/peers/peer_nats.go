package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/pulsemq/pulsemq/bench/peers/nats"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// jetStream is NATS JetStream with file storage. With fast, it uses fast batch publish instead of
// single messages.
func jetStream(syncInterval string, fast bool) func(context.Context, *turn) (measureFunc, error) {
	return func(_ context.Context, t *turn) (measureFunc, error) {
		addresses, err := t.startNATS(syncInterval)
		return func(ctx context.Context, s shape) (outcome, error) {
			streams, err := nats.Create(ctx, addresses, t.newTopic(), t.partitions, fast)
			if err = cmp.Or(err, t.settle(ctx, s)); err != nil {
				return outcome{}, err
			}
			publish := streams.Singles
			if fast {
				publish = streams.Fast
			}
			p, err := publish(ctx, nats.Load{RecordBytes: recordBytes, Connections: s.connections,
				InFlight: s.inFlight, Duration: s.duration})
			if err != nil {
				return outcome{}, err
			}
			return outcome{Acked: p.Acked, Took: p.Took, P50: p.P50, P99: p.P99, P999: p.P999,
				Version: nats.Version}, errors.Join(streams.Verify(ctx, p), streams.Remove(ctx))
		}, err
	}
}

// startNATS starts this program as each node, and returns their addresses for clients.
func (t *turn) startNATS(syncInterval string) (addresses []string, _ error) {
	program, programErr := os.Executable()
	routes, routesErr := freeAddresses(t.nodes)
	err := cmp.Or(programErr, routesErr)
	nodes := make([]*process.Process, t.nodes)
	for i := 0; i < t.nodes && err == nil; i++ { // they wait for each other
		nodes[i], err = t.launch(program, slices.Concat([]string{"serve-nats",
			filepath.Join(t.dir, nats.ServerName(i)), syncInterval}, routes[i:], routes[:i])...)
	}
	for i := 0; i < t.nodes && err == nil; i++ {
		err = nodes[i].Ready(readyWait)
		addresses = append(addresses, nodes[i].Address)
	}
	return addresses, err
}
