package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// partialWait returns how long a partial Admin waits for a broker or an election. It leaves most of a short
// timeout to the brokers that do respond.
func partialWait(ctx context.Context) time.Duration {
	const longest = 3 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		return min(longest, time.Until(deadline)/3)
	}
	return longest
}

// ErrPartial means that a result is missing unavailable partitions.
var ErrPartial = errors.New("pulsemq: the result is incomplete")

// absences are the partitions and transaction coordinators that a partial Admin has left out.
type absences struct {
	mu         sync.Mutex
	partitions map[partKey]error
	// coordinators are partitions of proto.TransactionsTopic.
	coordinators []uint32
	// silent maps the nodes that did not respond in time to their errors. They are not asked again.
	silent sync.Map
}

// Partial returns an Admin for a single inspection of a cluster in which a broker may be down. Its
// GroupOffsets and DescribeQueue methods skip a partition that stays unavailable for a few seconds,
// or for a third of the context's remaining time, and do not ask for it again. A regular Admin waits for a
// new leader instead, but a partition with one replica cannot elect one. ListTransactions skips unavailable
// coordinators.
// Call [Admin.Missing] afterward to find out whether anything was skipped.
func (a *Admin) Partial() *Admin {
	return &Admin{client: a.client, absent: &absences{partitions: map[partKey]error{}}}
}

// Client returns the client that the Admin belongs to.
func (a *Admin) Client() *Client { return a.client }

// Missing returns an [ErrPartial] that lists what a partial Admin skipped, or nil if it skipped
// nothing.
func (a *Admin) Missing() error {
	if a.absent == nil {
		return nil
	}
	a.absent.mu.Lock()
	defer a.absent.mu.Unlock()
	if len(a.absent.partitions)+len(a.absent.coordinators) == 0 {
		return nil
	}
	err := ErrPartial
	if len(a.absent.partitions) > 0 {
		// The cause is not wrapped, so that callers don't take the result for a failed call.
		err = fmt.Errorf("%w: it lacks %v", err, joinPartitions(a.absent.partitions))
	}
	if skipped := a.absent.coordinators; len(skipped) > 0 {
		err = fmt.Errorf("%w: partitions %v of %s are unavailable, so the transactions that they coordinate are missing",
			err, slices.Compact(slices.Sorted(slices.Values(skipped))), proto.TransactionsTopic)
	}
	return err
}

// skip records partitions that later calls must not wait for again.
func (x *absences) skip(partitions map[partKey]error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.Copy(x.partitions, partitions)
}

// skipped reports whether an earlier call has skipped a partition. x is nil in a regular Admin.
func (x *absences) skipped(key partKey) bool {
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.partitions[key] != nil
}
