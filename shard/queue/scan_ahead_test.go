package queue_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/queue/window"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func windowOf(n *shardtest.Node, id core.PartitionID) *window.Window {
	return n.Owner(id).Parts(id).Offsets.Table.Window("g")
}

// The waiting jobs are several times as large as a turn's read budget.
func TestNewJobsDoNotWaitWhileTheKeysOfOlderOnesAreRead(t *testing.T) {
	const waiting = 200_000
	for _, limit := range []string{"order=key", "key.max.rate=1/h"} {
		n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "1h")
		alter(n, limit)
		for range waiting / 4000 {
			queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("a", 4000))
		}
		w := n.Worker(id, 1)
		w.Lease(0)
		settleAll(w, proto.SettlementNack, append(w.Credit(1), w.Wait(time.Second)...))
		shardtest.PowerLoss(n)
		queuetest.Produce(n, id, proto.CodecNone, "a.")
		lease, credit := w.Request(mail.RequestLease), w.Request(mail.RequestLeaseCredit)
		lease.Body, credit.Records = &mail.Lease{Group: "g", Member: w.Name, Owner: 1, Start: -1}, 10
		n.Send(&lease)
		n.Send(&credit)
		for turns := 0; len(w.Got) == 0 && turns < 1000; turns++ {
			n.Turn()
			w.Take(n.Responses())
		}
		if read := windowOf(n, id).Unread(); read > waiting/2 {
			t.Errorf("%s: the first delivery came after %d waiting jobs were read, want it before half of them", limit, read)
		}
		queuetest.WantOffsets(t, limit, w.NewDeliveries(), waiting+1)
		w.RunUntilIdle()
		early := slices.ContainsFunc(w.Got, func(d shardtest.Delivered) bool { return d.Offset > 1 }) // a new leader gives the key a token
		if d := w.Describe(); early || int(d.KeyWaiting)+len(w.Got) != waiting {
			t.Errorf("%s: got %v, and %d jobs wait, want the key's later jobs to wait", limit, w.Got, d.KeyWaiting)
		}
	}
}

// The key "a" has a backlog and "b" is new. "c" has a dead job, which is requeued after the filter has passed it.
func TestKeysStayInOrderWhileOlderJobsAreRead(t *testing.T) {
	for _, requeue := range []bool{false, true} {
		n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "1h", "queue.window.max", "20")
		alter(n, "order=key")
		queuetest.Produce(n, id, proto.CodecNone, "c")
		w := n.Worker(id, 1)
		w.Lease(0)
		settleAll(w, proto.SettlementReject, w.Credit(1))
		queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("a", 99))
		settleAll(w, proto.SettlementNack, w.Credit(1))
		if below := windowOf(n, id).KeyFilter.Below; below != 100 {
			t.Fatalf("the filter covers %d jobs, want 100", below)
		}
		if queuetest.Produce(n, id, proto.CodecNone, "a"); windowOf(n, id).KeyFilter.Below != 101 {
			t.Fatal("the filter of an idle group lacks its newest waiting job")
		}
		want := []int64{101, 103}
		if w.Disconnect(); requeue {
			w.TrySettle(shardtest.Outcome(proto.SettlementRequeue, 0, 0, 1))
			want = []int64{0, 101}
		}
		shardtest.PowerLoss(n)
		queuetest.Produce(n, id, proto.CodecNone, "bbca")
		w.Lease(-1)
		queuetest.WantOffsets(t, "after the restart", w.Credit(200), want...)
		for _, offset := range want {
			w.Ack(1, offset, offset+1)
		}
		got := ackAll(w, w.Wait(time.Second))
		got = append(got, ackAll(w, w.Wait(2*time.Hour))...)
		if f := windowOf(n, id).KeyFilter; windowOf(n, id).Low() != 105 || f.Bytes() != 0 {
			t.Errorf("the filter takes %d bytes after %v, want none and all jobs done", f.Bytes(), got)
		}
	}
}

func TestADeadJobFromBeforeARestartDoesNotPreventAFilter(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "1h", "queue.window.max", "20")
	alter(n, "order=key")
	queuetest.Produce(n, id, proto.CodecNone, "c")
	w := n.Worker(id, 1)
	w.Lease(0)
	settleAll(w, proto.SettlementReject, w.Credit(1))
	shardtest.PowerLoss(n)
	w.Lease(-1)
	queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("a", 99))
	settleAll(w, proto.SettlementNack, w.Credit(1))
	if below := windowOf(n, id).KeyFilter.Below; below != 100 {
		t.Errorf("the filter covers %d jobs, want 100", below)
	}
}
