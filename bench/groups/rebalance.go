package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/groups/measure"
)

// rebalance holds one who joins and one who leaves against bounds.
type rebalance struct {
	measure.Rebalance
	settleMax, pauseMax time.Duration
}

func (r *rebalance) flags(set *flag.FlagSet) {
	set.IntVar(&r.Members, "members", 200, "members of the group")
	set.IntVar(&r.Partitions, "partitions", 1_000, "partitions to read")
	set.IntVar(&r.Rounds, "rounds", 5, "rounds in which one member joins and one leaves")
	set.DurationVar(&r.Every, "every", 200*time.Millisecond,
		"interval between records in each partition")
	set.DurationVar(&r.Quiet, "quiet", 5*time.Second, "how long to observe the stable group first")
	set.DurationVar(&r.settleMax, "settle-max", 2*time.Second,
		"fail if a rebalance takes longer than this")
	set.DurationVar(&r.pauseMax, "pause-max", 100*time.Millisecond,
		"fail if a partition that does not move pauses longer than this")
}

func (r *rebalance) settings() []string { return nil }

func (r *rebalance) measure(ctx context.Context, b *measure.Broker, say measure.Say) error {
	changes, err := r.Run(ctx, b, say)
	for _, c := range changes {
		if c.Settled > r.settleMax {
			err = errors.Join(err, fmt.Errorf("%s: stable after %v; the limit is %v", c.What,
				c.Settled, r.settleMax))
		}
		if c.Stayed > r.pauseMax {
			err = errors.Join(err,
				fmt.Errorf("%s: an unmoved partition was paused for %v; the limit is %v", c.What,
					c.Stayed, r.pauseMax))
		}
	}
	return err
}
