package sdk

import (
	"context"
	"fmt"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// settleWait limits the wait for a cluster. It is long because the machine may be busy.
const settleWait = 2 * time.Minute

// Settled waits until all nodes are up, all replicas are in sync and no move is in progress. It
// returns the controller.
func Settled(ctx context.Context, a *pulsemq.Admin) (controller uint32, err error) {
	for deadline := time.Now().Add(settleWait); ; time.Sleep(100 * time.Millisecond) {
		look, cancel := context.WithTimeout(ctx, settleWait)
		controller, err = settled(look, a)
		cancel()
		if err == nil {
			return controller, nil
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return 0, fmt.Errorf("the cluster did not stabilize: %w", err)
		}
	}
}

func settled(ctx context.Context, a *pulsemq.Admin) (uint32, error) {
	d, err := a.DescribeCluster(ctx)
	if err != nil {
		return 0, err
	}
	voters := 0
	for _, n := range d.Nodes {
		if !n.Up {
			return 0, fmt.Errorf("node %d is down (%v)", n.ID, n.Err)
		}
		if n.Voter {
			voters++
		}
	}
	if d.Controller == 0 || len(d.Nodes) >= 3 && voters < 3 || d.Balancing || len(d.Moves) > 0 {
		return 0, fmt.Errorf("controller %d, %d voters, balancing %v, moves %v", d.Controller,
			voters,
			d.Balancing, d.Moves)
	}
	partitions, err := a.DescribeReplicas(ctx)
	for _, p := range partitions {
		if p.UnderReplicated() {
			return 0, fmt.Errorf("a partition is under-replicated: %+v", p)
		}
	}
	return d.Controller, err
}

// Transfer moves a partition's leadership to a node, and returns once that node is the leader.
func Transfer(ctx context.Context, a *pulsemq.Admin, topic string, partition, to uint32) error {
	ctx, cancel := context.WithTimeout(ctx, settleWait)
	defer cancel()
	for {
		moves, err := a.AlterCluster(ctx, pulsemq.TransferLeader(topic, partition, to))
		if len(moves) == 0 {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}
