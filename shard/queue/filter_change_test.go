package queue_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// runAll acks every job, and counts the jobs by their characters in log.
func runAll(w *shardtest.Worker, log string) map[byte]int {
	counts := map[byte]int{}
	w.Lease(-1)
	for got := w.Credit(uint32(len(log))); len(got) > 0; got = w.Wait(time.Second) {
		for _, d := range got {
			counts[log[d.Offset]]++
		}
		w.MustSettle(queuetest.AckEach(got)...)
	}
	return counts
}

func TestChangedFilterKeepsItsWholeBacklog(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		for _, restart := range []bool{false, true} {
			n, id, w := idleQueue(t, "key=a", settings...)
			backlog := strings.Repeat("ax", 3000) + "b"
			queuetest.Produce(n, id, proto.CodecNone, backlog)
			alter(n, "filter=key=b")
			queuetest.Produce(n, id, proto.CodecNone, "ab")
			alter(n, "filter=key=c")
			if restart {
				shardtest.PowerLoss(n)
			}
			queuetest.Produce(n, id, proto.CodecNone, "abc")
			if ready := queuetest.QueueMetrics(n, id).Ready; ready < 3003 {
				t.Errorf("%d jobs are ready, want at least 3003", ready)
			}
			if got := runAll(w, backlog+"ababc"); got['a'] != 3000 || got['b'] != 2 || got['c'] != 1 || got['x'] != 0 {
				t.Errorf("got %v, want 3000 a, 2 b and 1 c", got)
			}
		}
	})
}

func TestOperatorDropsTheOldFiltersBacklog(t *testing.T) {
	for _, changes := range [][]string{{"filter=key=b filter.backlog=drop"}, {"filter=key=b", "filter.backlog=drop"}} {
		n, id, w := idleQueue(t, "key=a or key=b")
		backlog := strings.Repeat("ab", 2000)
		queuetest.Produce(n, id, proto.CodecNone, backlog)
		w.Lease(-1)
		w.Credit(1)
		w.Disconnect()
		for _, change := range changes {
			alter(n, strings.Fields(change)...)
		}
		if got := runAll(w, backlog); got['a'] != 1 || got['b'] != 2000 {
			t.Errorf("%v: got %v, want every b and only the a that had started", changes, got)
		}
		w.Disconnect()
		queuetest.Produce(n, id, proto.CodecNone, backlog)
		alter(n, "filter=key=c")
		if got := runAll(w, backlog+backlog); got['b'] != 2000 {
			t.Errorf("%v: got %v, want the next change to keep every b", changes, got)
		}
	}
}

func TestAnEarlierDropSkipsNoRequeuedJob(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n, id, w := idleQueue(t, "key=a")
		queuetest.Produce(n, id, proto.CodecNone, "aa")
		queuetest.FailJobs(n, id, 0, 2, 0)
		alter(n, "filter=key=b", "filter.backlog=drop")
		queuetest.EndDead(w, proto.SettlementRequeue, 0, 1, 1)
		if restart {
			shardtest.PowerLoss(n)
		} else {
			alter(n, "queue.max.deliveries=9")
		}
		if got := runAll(w, "aa"); got['a'] != 1 {
			t.Errorf("restart %t: got %v, want the requeued job", restart, got)
		}
	}
}

func TestFirstFilterKeepsTheBacklogOfAGroupThatHasRun(t *testing.T) {
	for finished, want := range []int{0, 2999} {
		n, id, w := idleQueue(t, "")
		backlog := strings.Repeat("a", 3000)
		if queuetest.Produce(n, id, proto.CodecNone, backlog); finished > 0 {
			queuetest.FailJobs(n, id, 0, 1)
		}
		shardtest.PowerLoss(n)
		alter(n, "filter=key=b")
		if got := runAll(w, backlog)['a']; got != want {
			t.Errorf("after %d finished jobs, %d more have run, want %d", finished, got, want)
		}
	}
}

func TestFirstFilterAppliesToTheNextBatch(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "it replaces the shard's view")
	n, id, w := idleQueue(t, "")
	queuetest.Produce(n, id, proto.CodecNone, "aa")
	queuetest.FailJobs(n, id, 0, 1)
	before, end := n.View, n.Owner(id).Parts(id).Replica.LogEndOffset()
	n.Owner(id).Ports.View = func() core.View { // the shard first sees the filter while it appends the next batch
		if n.Owner(id).Parts(id).Replica.LogEndOffset() == end {
			return before
		}
		return n.View
	}
	alter(n, "filter=key=b")
	queuetest.Produce(n, id, proto.CodecNone, "xb")
	if got := runAll(w, "aaxb"); got['a'] != 1 || got['b'] != 1 || got['x'] != 0 {
		t.Errorf("got %v, want 1 a and 1 b", got)
	}
}

func TestManyFilterChangesDropNoJob(t *testing.T) {
	n, id, w := idleQueue(t, "key=a", "queue.window.max", "10")
	log := strings.Repeat("a", 100)
	queuetest.Produce(n, id, proto.CodecNone, log)
	for i := range 50 {
		alter(n, fmt.Sprint("filter=key=b or key=", i))
		queuetest.Produce(n, id, proto.CodecNone, "b")
		log += "b"
	}
	shardtest.PowerLoss(n)
	if got := runAll(w, log); got['a'] != 100 || got['b'] != 50 {
		t.Errorf("got %v, want 100 a and 50 b", got)
	}
}

func TestAFilterIsRejectedIfTheBacklogHasTooMany(t *testing.T) {
	n, id, w := idleQueue(t, "key=a")
	log := strings.Repeat("ax", 3000)
	queuetest.Produce(n, id, proto.CodecNone, log)
	for i := range 50 {
		err := n.Admin(&proto.AlterQueueRequest{Group: "g",
			Set: []proto.TopicConfig{{Key: "filter", Value: fmt.Sprint("key=b or key=", i)}}}).Err
		if (err != nil) != (i >= 31) || err != nil && err.Code != proto.CodeInvalidConfig {
			t.Errorf("change %d: got %v, want the first 31 to succeed", i, err)
		}
		queuetest.Produce(n, id, proto.CodecNone, "b")
		log += "b"
	}
	shardtest.PowerLoss(n)
	if got := runAll(w, log); got['a'] != 3000 || got['b'] != 50 || got['x'] != 0 {
		t.Errorf("got %v, want 3000 a and 50 b", got)
	}
	alter(n, "filter=key=c")
}

func TestDroppingTheBacklogMakesRoomForAFilter(t *testing.T) {
	n, id, w := idleQueue(t, "key=a")
	log := strings.Repeat("a", 3000) + "xb"
	queuetest.Produce(n, id, proto.CodecNone, log)
	for i := range 31 {
		alter(n, fmt.Sprint("filter=key=", i))
	}
	alter(n, "filter=key=b", "filter.backlog=drop")
	if got := runAll(w, log); len(got) != 1 || got['b'] != 1 {
		t.Errorf("got %v, want only b", got)
	}
}

func TestFirstFilterKeepsTheBacklogOfALeaderlessPartition(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "it replaces the shard's view")
	n, id, w := idleQueue(t, "")
	backlog := strings.Repeat("a", 3000)
	queuetest.Produce(n, id, proto.CodecNone, backlog)
	queuetest.FailJobs(n, id, 0, 1)
	before := n.View
	n.Owner(id).Ports.View = func() core.View { return before } // only the next leader sees the filter
	alter(n, "filter=key=b")
	shardtest.PowerLoss(n)
	queuetest.Produce(n, id, proto.CodecNone, "xb")
	if got := runAll(w, backlog+"xb"); got['a'] != 2999 || got['b'] != 1 || got['x'] != 0 {
		t.Errorf("got %v, want 2999 a and 1 b", got)
	}
}
