package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// A request that fails temporarily is repeated after a pause that doubles within these bounds.
const (
	offlinePauseMin = 250 * time.Millisecond
	offlinePauseMax = 8 * time.Second
)

// offlineBucket is the bucket as the subcommands of pulsemq remote use it.
type offlineBucket struct {
	config   *core.Config
	store    bucket.Store
	location string
	// reached is set once a request has succeeded. Until then, an error probably means a wrong setting,
	// and is reported at once.
	reached atomic.Bool
}

// openOfflineBucket checks a command's output format and configuration, and opens the bucket.
func openOfflineBucket(cmd *cobra.Command, sources config.Sources, output string) (*offlineBucket, error) {
	if output != "text" && output != "json" {
		return nil, fmt.Errorf("--output %q: must be text or json", output)
	}
	loaded, err := loadOrReport(cmd.ErrOrStderr(), sources)
	if err != nil {
		return nil, err
	}
	store, err := bucket.Open(&loaded.Config)
	if err != nil {
		return nil, failure{exitUsage, err}
	}
	return &offlineBucket{config: &loaded.Config, store: store, location: bucket.Location(&loaded.Config)}, nil
}

// Do runs a request, and repeats it after temporary errors.
func (b *offlineBucket) Do(ctx context.Context, op *core.BucketOp) {
	for pause := offlinePauseMin; ; pause *= 2 {
		if b.store.Do(ctx, op); op.Err == nil {
			b.reached.Store(true)
			return
		}
		if !b.reached.Load() || pause > offlinePauseMax || errors.Is(op.Err, core.ErrObjectMissing) ||
			errors.Is(op.Err, core.ErrBucketDenied) || !core.Sleep(ctx, pause) {
			return
		}
	}
}

// options adds the bucket and the configuration to a command's options.
func (b *offlineBucket) options(o restore.Options) restore.Options {
	o.Store, o.Config, o.Parallel = b, b.config, loop.ParallelFor
	return o
}

// plan finds a cluster's metadata and restore points.
func (b *offlineBucket) plan(ctx context.Context, o restore.Options) (*restore.Plan, error) {
	plan, err := restore.NewPlan(ctx, b.options(o))
	if !errors.Is(err, restore.ErrUnknownCluster) {
		return plan, b.explain(err)
	}
	ids, err := restore.Clusters(ctx, b)
	if err != nil {
		return nil, b.explain(err)
	}
	if len(ids) == 0 {
		return nil, b.errEmpty()
	}
	const shownMax = 5
	if len(ids) > shownMax {
		ids = append(ids[:shownMax], "...")
	}
	return nil, fmt.Errorf("%s has no metadata of a cluster with the ID %s; it has %s (see pulsemq remote list)",
		b.location, core.Quote(o.Cluster), strings.Join(ids, ", "))
}

func (b *offlineBucket) errEmpty() error {
	return fmt.Errorf("%s has no clusters: set remote.url to the value that the cluster used, without the cluster's ID",
		b.location)
}

// explain adds advice to an error of the very first request.
func (b *offlineBucket) explain(err error) error {
	if err == nil || b.reached.Load() {
		return err
	}
	return fmt.Errorf("cannot read %s: %w\nCheck remote.url, remote.endpoint and remote.credentials", b.location, err)
}
