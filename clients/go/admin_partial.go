package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// partialWait is how long a partial Admin waits for one broker of a cluster.
const partialWait = 3 * time.Second

// ErrPartial means that a result is missing the partitions of unreachable brokers.
var ErrPartial = errors.New("pulsemq: the result is incomplete")

// absences are the brokers and transaction coordinators that a partial Admin has left out.
type absences struct {
	mu    sync.Mutex
	nodes []uint32
	// coordinators are partitions of proto.TransactionsTopic.
	coordinators []uint32
}

// Partial returns an Admin for a single inspection of a cluster in which a broker may be down. Its
// GroupOffsets, GroupOffsetsIn and DescribeQueue methods skip the partitions of an unresponsive
// broker and do not contact that broker again. A regular Admin waits for a new leader instead, but
// a partition with one replica cannot elect one. ListTransactions skips unavailable coordinators.
// Call [Admin.Missing] afterward to find out whether anything was skipped.
func (a *Admin) Partial() *Admin {
	return &Admin{client: a.client, absent: &absences{}}
}

// Missing returns an [ErrPartial] that lists what a partial Admin skipped, or nil if it skipped
// nothing.
func (a *Admin) Missing() error {
	if a.absent == nil {
		return nil
	}
	a.absent.mu.Lock()
	defer a.absent.mu.Unlock()
	if len(a.absent.nodes)+len(a.absent.coordinators) == 0 {
		return nil
	}
	err := ErrPartial
	for _, node := range slices.Sorted(slices.Values(a.absent.nodes)) {
		err = fmt.Errorf("%w: node %d is not responding, so the partitions it leads are missing", err, node)
	}
	if skipped := a.absent.coordinators; len(skipped) > 0 {
		err = fmt.Errorf("%w: partitions %v of %s are unavailable, so the transactions that they coordinate are missing",
			err, slices.Compact(slices.Sorted(slices.Values(skipped))), proto.TransactionsTopic)
	}
	return err
}

// askLeader is like askNode, but returns a nil response if a partial Admin skips the node.
func askLeader[R any, P answerMessage[R]](ctx context.Context, a *Admin, node uint32,
	request proto.Message) (*R, error) {
	if a.absent == nil || !a.client.cluster.Several() {
		return askNode[R, P](ctx, a, node, request)
	}
	a.absent.mu.Lock()
	defer a.absent.mu.Unlock()
	if slices.Contains(a.absent.nodes, node) {
		return nil, nil
	}
	short, cancel := context.WithTimeout(ctx, partialWait)
	defer cancel()
	answer, err := askNode[R, P](short, a, node, request)
	if err != nil && ctx.Err() == nil && (errors.Is(err, ErrUnreachable) || short.Err() != nil) {
		a.absent.nodes = append(a.absent.nodes, node)
		return nil, nil
	}
	return answer, err
}
