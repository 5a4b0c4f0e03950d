package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// spacedWorker returns a waiting worker that has job 0, on a node whose journal spaces its commits.
func spacedWorker(t *testing.T, spacing time.Duration) (*shardtest.Node, *shardtest.Worker) {
	n := shardtest.NewWithStore(t, segment.Options{SpacingNanos: int64(spacing)})
	n.Clock.Advance(spacing) // startup ends with a shared commit
	w := n.Worker(n.Create("jobs", 1).Partitions[0].ID, 1)
	w.Lease(0)
	w.Credit(3)
	sendJobs(w, ".")
	w.RunUntilIdle()
	return n, w
}

// collide sends jobs while the ack of job 0 is being committed.
func collide(w *shardtest.Worker, jobs string) {
	w.N.Held = true
	sendAck(w, 0)
	w.N.Turn()
	sendJobs(w, jobs)
	w.N.Turn()
	w.N.Held = false
	w.RunUntilIdle()
}

func wantAckConfirmed(w *shardtest.Worker, want bool) {
	w.N.T.Helper()
	got := slices.ContainsFunc(w.RunUntilIdle(), func(a mail.Response) bool {
		return a.Kind == mail.ResponseSettle && a.Err == nil
	})
	if got != want {
		w.N.T.Fatalf("the ack was confirmed: %v, want %v", got, want)
	}
}

func TestAnAckSharesTheNextJobsCommit(t *testing.T) {
	n, w := spacedWorker(t, time.Millisecond)
	collide(w, ".")
	before := commits(n)
	sendAck(w, 1)
	wantAckConfirmed(w, false)
	sendJobs(w, ".")
	wantAckConfirmed(w, true)
	queuetest.WantOffsets(t, "the jobs", w.NewDeliveries(), 0, 1, 2)
	wantCommits(n, before, 1)
}

func TestAcksStopWaitingWhenNoJobComes(t *testing.T) {
	n, w := spacedWorker(t, time.Millisecond)
	collide(w, "..")
	sendAck(w, 1)
	wantAckConfirmed(w, false)
	m := n.Machines[0]
	park := m.ParkTimeout(int64(time.Second))
	if park != m.Store.Spacing() {
		t.Fatalf("the shard would park for %d ns, want %d", park, m.Store.Spacing())
	}
	n.Clock.Advance(time.Duration(park))
	wantAckConfirmed(w, true)
	sendAck(w, 2)
	wantAckConfirmed(w, true)
}

func TestAWaitingAckOutlastsItsWorker(t *testing.T) {
	n, w := spacedWorker(t, time.Millisecond)
	collide(w, ".")
	sendAck(w, 1)
	wantAckConfirmed(w, false)
	w.Disconnect()
	w.Wait(time.Millisecond)
	shardtest.PowerLoss(n)
	w.WantState(2, 2, 0, 0, 0, 0)
}

func TestAcksThatDoNotWait(t *testing.T) {
	t.Run("each job follows the previous ack", func(t *testing.T) {
		_, w := spacedWorker(t, time.Millisecond)
		for offset := range int64(3) {
			w.Ack(1, offset, offset+1)
			sendJobs(w, ".")
			w.RunUntilIdle()
		}
	})
	t.Run("without spacing", func(t *testing.T) {
		_, w := spacedWorker(t, 0)
		collide(w, ".")
		w.Ack(1, 1, 2)
	})
	t.Run("with a backlog", func(t *testing.T) {
		_, w := spacedWorker(t, time.Millisecond)
		collide(w, ".....")
		w.Ack(1, 1, 2)
	})
	t.Run("a job waits for its key", func(t *testing.T) {
		n, w := spacedWorker(t, time.Millisecond)
		alter(n, "order=key")
		collide(w, "aa")
		w.Ack(1, 1, 2)
	})
}
