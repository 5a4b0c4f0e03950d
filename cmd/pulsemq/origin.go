package main

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/origin"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// distrustMax limits how long elections wait for missing nodes because this node's data directory is a copy.
const distrustMax = 5 * time.Minute

// checkOrigin finds out whether the data directory is a copy. Without remote.url that doesn't matter,
// because the bucket is inside the directory, and a copy has its own.
func (b *broker) checkOrigin() (origin.State, error) {
	if b.config.Remote.URL == "" {
		return origin.Original, nil
	}
	state, err := origin.Check(b.config.Storage.DataDir)
	if err == nil && state == origin.Copy {
		b.log.Warn("the data directory is a copy; this node uses the bucket only after its cluster or an operator has accepted the copy")
	}
	return state, err
}

// recordOrigin makes the data directory the original.
func (b *broker) recordOrigin() { b.writeOrigin(origin.Record) }

func (b *broker) writeOrigin(record func(dir string) error) {
	if err := record(b.config.Storage.DataDir); err != nil {
		b.log.Warn("cannot record that the data directory is the original", "error", err)
	}
}

// distrustCopy keeps a cluster node on a copied data directory from deciding elections (ADR 14). The caller
// must call started once the node has joined its cluster.
func (b *broker) distrustCopy(ctx context.Context, cluster *loop.Cluster) (started func(), err error) {
	state := origin.Original
	if cluster != nil {
		if state, err = origin.CheckNode(b.config.Storage.DataDir); err != nil {
			return nil, err
		}
	}
	switch state {
	case origin.Original:
		return func() {}, nil
	case origin.Unrecorded, origin.Rebooted:
		return func() { b.writeOrigin(origin.RecordNode) }, nil
	}
	wait := min(distrustMax, b.config.Cluster.SuspectTimeout)
	cluster.DistrustUntil = b.clock.Monotonic() + int64(wait)
	b.log.Warn("this node runs on a copied data directory; until it has caught up, elections that need its vote wait for all replicas",
		"longest_wait", wait)
	return func() { go b.trustCopyAfter(ctx, time.Duration(cluster.DistrustUntil-b.clock.Monotonic())) }, nil
}

// trustCopyAfter records the copy only at the end of the wait, so that a restart doesn't cut the wait short.
func (b *broker) trustCopyAfter(ctx context.Context, wait time.Duration) {
	if core.Sleep(ctx, wait) {
		b.writeOrigin(origin.RecordNode)
		b.log.Info("elections now trust this node's copied data directory")
	}
}
