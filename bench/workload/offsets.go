package workload

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// shownWait is how long a broker may take to show more of what it has acknowledged, and
	// shownCheck how often it is asked.
	shownWait  = 5 * time.Second
	shownCheck = 10 * time.Millisecond
)

// awaitEnds returns where the logs end once they have grown by so many records, or grow no more.
// At durability none a log ends, for readers, behind what has been written; the rest follows.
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

// between is how many offsets lie between two places in every partition.
func between(from, to []int64) (n int64) {
	for p := range from {
		n += max(to[p]-from[p], 0)
	}
	return n
}
