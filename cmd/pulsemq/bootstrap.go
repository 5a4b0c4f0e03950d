package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/peer"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/metadata"
)

const (
	seedProbePause = 250 * time.Millisecond
	seedWarnPause  = 10 * time.Second
)

// startNode starts the shards. A standalone broker that has data and is one of its own seeds
// bootstraps the cluster once it has seen that the other seeds are empty. It doesn't listen until
// then, so the other seeds can't bootstrap a cluster without it.
func (b *broker) startNode(ctx context.Context, o loop.Options) (*loop.Node, error) {
	node, err := loop.Start(o)
	if !errors.Is(err, metadata.ErrHasData) {
		return node, err
	}
	c := &b.config.Cluster
	others := slices.DeleteFunc(c.SeedList(),
		func(seed string) bool { return seed == c.Advertised || seed == c.Listen })
	if len(others) == len(c.SeedList()) {
		return nil, fmt.Errorf("%w: add this broker's cluster.advertised address to cluster.seeds, or start the broker once with cluster.listen and without cluster.seeds",
			err)
	}
	for _, seed := range others {
		if err := b.awaitEmptySeed(ctx, seed); err != nil {
			return nil, err
		}
	}
	b.log.Info("the other seeds have no data, so this broker bootstraps the cluster with its own data")
	o.Cluster.Bootstrap = true
	return loop.Start(o)
}

// awaitEmptySeed waits until a seed responds, and fails unless it belongs to no cluster.
func (b *broker) awaitEmptySeed(ctx context.Context, seed string) error {
	options := peer.NodesOptions{Node: b.config.Broker.NodeID, ClusterName: b.config.Cluster.Name,
		TLS: b.security.certificates.nodes}
	for warned := time.Now(); ; {
		inCluster, err := peer.Probe(ctx, seed, options)
		rejection, rejected := errors.AsType[*link.Rejection](err)
		switch {
		case inCluster, rejected && rejection.Reason == link.ReasonDirectoryID:
			return fmt.Errorf("%w, and the seed %s already belongs to a cluster: to join it, use an empty data directory",
				metadata.ErrHasData, seed)
		case rejected:
			return fmt.Errorf("the seed %s refused this node: %w", seed, err)
		case err == nil:
			return nil
		case time.Since(warned) >= seedWarnPause:
			warned = time.Now()
			b.log.Warn("the start waits for other nodes of the cluster", "reason", fmt.Sprintf(
				"this broker already has topics, users or grants, so it will bootstrap the cluster once all other seeds are up with empty data directories; waiting for %s: %v",
				seed, err))
		}
		if !core.Sleep(ctx, seedProbePause) {
			return loop.ErrStopped
		}
	}
}
