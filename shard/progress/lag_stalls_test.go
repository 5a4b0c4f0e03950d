package progress_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// wantStall lets time pass, and checks the only group of the topic jobs.
func wantStall(n *shardtest.Node, after, stalled time.Duration, active int) progress.Stall {
	n.T.Helper()
	n.Machines[0].Snapshot() // dates the messages
	n.Clock.Advance(after)
	n.RunUntilIdle()
	s := n.Machines[0].Snapshot()
	got := s.Lags[0]
	stall := s.Stalls[progress.Reader{Group: got.Group, Topic: "jobs"}]
	if time.Duration(got.StalledNanos).Round(time.Minute) != stalled || got.Active != active ||
		min(stall.WaitingNanos, stall.IdleNanos) != got.StalledNanos {
		n.T.Fatalf("got %+v and %v, want a stall of %v and %d active partitions", got, s.Stalls, stalled, active)
	}
	return stall
}

func TestAConsumerGroupStallsWithoutCommits(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	commit := func(offset int64) {
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: offset})
	}
	n.Own(id, "g", 1)
	commit(2)
	wantStall(n, 2*time.Minute, 2*time.Minute, 1)
	commit(2) // an automatic commit without progress
	wantStall(n, 4*time.Minute, 6*time.Minute, 0)
	n.ReadAll(id)
	wantStall(n, time.Minute, 7*time.Minute, 1)
	commit(3)
	wantStall(n, 0, 0, 1)
	commit(10)
	wantStall(n, 10*time.Minute, 0, 0)
	shardtest.ProduceN(n, id, 1, 1, 1)
	wantStall(n, time.Minute, time.Minute, 0)
}

func TestASubscribedGroupThatNeverCommitsDoesNotStall(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	n.Own(id, "g", 1)
	wantStall(n, 6*time.Minute, 6*time.Minute, 0)
	n.Subscribe(id, 0)
	// The reader may belong to another group, so a member's error must still find the waiting messages.
	if got := time.Duration(wantStall(n, 6*time.Minute, 0, 1).WaitingNanos); got.Round(time.Minute) != 12*time.Minute {
		t.Errorf("the messages have waited for %v, want 12 minutes", got)
	}
}

func TestAQueueGroupStallsOnlyWithoutWorkers(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	wantStall(n, 6*time.Minute, 0, 1) // a busy worker gives no credit
	w.Disconnect()
	wantStall(n, 6*time.Minute, 6*time.Minute, 0)
	w = n.Worker(id, 2)
	w.Lease(0)
	wantStall(n, 0, 0, 1)
	w.Disconnect()
	pause := &proto.AlterQueueRequest{Group: w.Group, Set: []proto.TopicConfig{{Key: "paused", Value: "true"}}}
	if a := n.Admin(pause); a.Err != nil {
		t.Fatal(a.Err)
	}
	wantStall(n, 6*time.Minute, 0, 0)
}
