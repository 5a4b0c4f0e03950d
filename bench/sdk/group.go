package sdk

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Code shared by consumer groups and queue groups.
const (
	// closeWait is how long members may take to leave their group.
	closeWait = 10 * time.Second

	// stallWait is how long a group may make no progress. Without it, members would wait forever
	// for missing records.
	stallWait  = 30 * time.Second
	stallCheck = 100 * time.Millisecond
)

// seek resets a group's offsets to the start of the run.
func seek(ctx context.Context, client *pulsemq.Client, spec ConsumersSpec) error {
	offsets := make(map[uint32]int64)
	for p, offset := range spec.From {
		offsets[uint32(p)] = offset
	}
	return client.Admin().SeekGroup(ctx, spec.Group, spec.Topic, offsets, false)
}

// watchStall ends a run whose group has made no progress for too long.
func watchStall(ctx context.Context, cancel context.CancelCauseFunc, done *atomic.Int64, who string,
	of int64) {
	ticker := time.NewTicker(stallCheck)
	defer ticker.Stop()
	for last, since := int64(-1), time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if n := done.Load(); n != last {
			last, since = n, time.Now()
		} else if time.Since(since) > stallWait {
			cancel(fmt.Errorf("%s reached %d of %d records and then stalled for %v", who, last,
				of, stallWait))
			return
		}
	}
}
