package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process"
)

// votersWait is how long a new cluster may take until all its nodes vote.
const votersWait = time.Minute

// startCluster gives the run three brokers of its own, which clients reach without a proxy.
func (r *run) startCluster() (err error) {
	folder := filepath.Join(r.kit.folder, r.variable("cluster"))
	if r.cluster, err = process.NewCluster(r.kit.program, folder, 3, process.Small...); err != nil {
		return err
	}
	r.kit.atClose(r.cluster.Destroy)
	r.variables = line.Fields{"brokers": "mq://" + r.cluster.Brokers()}
	if err := r.cluster.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), votersWait)
	defer cancel()
	return awaitVoters(ctx, r.cluster.Brokers(), len(r.cluster.Nodes))
}

// awaitVoters returns when a new cluster can lose a node. It serves before that, while its founder
// alone votes.
func awaitVoters(ctx context.Context, brokers string, want int) error {
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		return err
	}
	defer client.Close()
	for ; ; time.Sleep(20 * time.Millisecond) {
		d, err := client.Admin().DescribeCluster(ctx)
		voters := 0
		for _, n := range d.Nodes {
			if n.Voter {
				voters++
			}
		}
		if voters == want {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%d of %d nodes vote: %w", voters, want, cmp.Or(err, ctx.Err()))
		}
	}
}
