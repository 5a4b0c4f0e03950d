package queuetest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Acks returns the outcome that acks the jobs in [base, next).
func Acks(attempt uint32, base, next int64) proto.SettledRange {
	return shardtest.Outcome(proto.SettlementAck, attempt, base, next)
}

// AckEach returns one ack for each job.
func AckEach(jobs []shardtest.Delivered) (ranges []proto.SettledRange) {
	for _, d := range jobs {
		ranges = append(ranges, shardtest.Outcome(proto.SettlementAck, d.Attempt, d.Offset, d.Offset+1))
	}
	return ranges
}

// WantOffsets fails the test unless the jobs have exactly these offsets.
func WantOffsets(t *testing.T, what string, got []shardtest.Delivered, want ...int64) {
	t.Helper()
	var offsets []int64
	for _, d := range got {
		offsets = append(offsets, d.Offset)
	}
	if !slices.Equal(offsets, want) {
		t.Fatalf("%s: delivered were %v, want %v", what, offsets, want)
	}
}

// FailJobs has a new worker run the jobs in [base, next). It rejects the given ones, acks the others and
// disconnects.
func FailJobs(n *shardtest.Node, id core.PartitionID, base, next int64, dead ...int64) *shardtest.Worker {
	return FailJobsOf(n.Worker(id, 1), base, next, dead...)
}

// FailJobsOf is FailJobs with an existing worker.
func FailJobsOf(w *shardtest.Worker, base, next int64, dead ...int64) *shardtest.Worker {
	w.Lease(core.Offset(base))
	ranges := AckEach(w.Credit(uint32(next - base)))
	for i := range ranges {
		if r := &ranges[i]; slices.Contains(dead, r.BaseOffset) {
			r.Outcome, r.Reason = proto.SettlementReject, fmt.Sprint("error ", r.BaseOffset)
		}
	}
	slices.SortFunc(ranges, func(a, b proto.SettledRange) int { return int(a.BaseOffset - b.BaseOffset) })
	w.MustSettle(ranges...)
	w.Disconnect()
	return w
}

// EndDead requeues or discards the dead jobs in [base, next), and checks their number.
func EndDead(w *shardtest.Worker, outcome proto.Settlement, base, next int64, want int) {
	w.N.T.Helper()
	results, err := w.TrySettle(shardtest.Outcome(outcome, 0, base, next))
	if err != nil || results[0].Error.Failed() || int(results[0].Settled) != want {
		w.N.T.Fatalf("%v of [%d, %d): got %+v and %v, want %d jobs", outcome, base, next, results, err, want)
	}
}

// TryRequeue requeues the dead jobs in [base, next), and returns the result.
func TryRequeue(w *shardtest.Worker, base, next int64) proto.SettledResult {
	w.N.T.Helper()
	results, err := w.TrySettle(shardtest.Outcome(proto.SettlementRequeue, 0, base, next))
	if err != nil {
		w.N.T.Fatal(err)
	}
	return results[0]
}
