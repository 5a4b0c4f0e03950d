package workload

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// shownWait is how long acknowledged records may take to become visible. shownCheck is the
	// polling interval.
	shownWait  = 5 * time.Second
	shownCheck = 10 * time.Millisecond
)

// awaitEnds returns the end offsets once they have advanced by the given number of records, or have
// stopped advancing. With durability none, readers see records only after they have been written.
func (r *Run) awaitEnds(ctx context.Context, records int64) ([]int64, error) {
	for shown, since := int64(0), time.Now(); ; time.Sleep(shownCheck) {
		to, err := r.topic.Offsets(ctx, core.Version, proto.OffsetKindLatest)
		if err != nil {
			return nil, err
		}
		if n := between(r.from, to); n > shown {
			shown, since = n, time.Now()
		}
		if shown >= records || time.Since(since) > shownWait {
			return to, nil
		}
	}
}

// between returns the number of offsets between two positions, summed over all partitions.
func between(from, to []int64) (n int64) {
	for p := range from {
		n += max(to[p]-from[p], 0)
	}
	return n
}
