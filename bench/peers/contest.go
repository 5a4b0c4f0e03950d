package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Contest is a workload and its contestants. PulseMQ comes first.
type Contest struct {
	Name        string
	Workload    string // description
	Shape       Workload
	Contestants []Contestant
	Floors      []Floor
}

// run gives every contestant one turn per run.
func (c Contest) run(ctx context.Context, s Settings) ([]Standing, error) {
	standings := make([]Standing, len(c.Contestants))
	for i, one := range c.Contestants {
		unit := " partitions"
		if strings.HasPrefix(one.Key, "nats") {
			unit = " streams"
		}
		standings[i] = Standing{Key: one.Key, Name: one.Name,
			Detail: fmt.Sprint(one.Partitions, unit)}
	}
	for run := range s.Runs {
		for i, one := range c.Contestants {
			standing := &standings[i]
			if standing.Failed != "" {
				continue
			}
			who := fmt.Sprintf("run %d of %d: %s, %s", run+1, s.Runs, one.Name, standing.Detail)
			shape, began := c.Shape, time.Now()
			shape.Partitions = one.Partitions
			o, err := turn(ctx, s, one.Make(), shape)
			switch {
			case err == nil:
				standing.add(o)
				s.Logf("%s: %s: %.0f messages/s, p50 %.3f ms, measured for %.1f s (%.1f s including setup and cleanup)", c.Name,
					who, o.PerSecond(), millis(o.P50), o.Took.Seconds(),
					time.Since(began).Seconds())
			case ctx.Err() != nil || i == 0 || errors.Is(err, errDiskShort):
				return nil, fmt.Errorf("%s: %w", who, err)
			default: // a peer's failure is a result too, so the others continue
				standing.Failed = err.Error()
				s.Logf("%s: %s: %v", c.Name, who, err)
			}
		}
	}
	judge(standings, c.Floors)
	return standings, nil
}
