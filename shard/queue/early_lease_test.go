package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// waitingWorker returns a worker with plenty of credit for an empty queue.
func waitingWorker(t *testing.T, settings ...string) (*shardtest.Node, *shardtest.Worker) {
	n, id := shardtest.NewQueue(t, 0, settings...)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(100)
	return n, w
}

// sendJobs is like produce, but runs no turn.
func sendJobs(w *shardtest.Worker, records string) {
	r := w.N.ProduceBatch(w.ID, queuetest.JobBatch(w.N, proto.CodecNone, records))
	w.N.Send(&r)
}

// sendAck acks the first attempt of a job, and runs no turn.
func sendAck(w *shardtest.Worker, offset int64) {
	r := w.Request(mail.RequestSettle)
	r.ID, r.Body = 5, &mail.Settle{Group: "g", Member: w.Name,
		Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, offset, offset+1)}}
	w.N.Send(&r)
}

func commits(n *shardtest.Node) uint64 { return n.Machines[0].Store.Stats().JournalSyncs }

func wantCommits(n *shardtest.Node, before, want uint64) {
	n.T.Helper()
	if got := commits(n) - before; got != want {
		n.T.Fatalf("the journal made %d commits, want %d", got, want)
	}
}

// wantClaims checks how many jobs are waiting for their leases to be committed.
func wantClaims(w *shardtest.Worker, want int) {
	w.N.T.Helper()
	if got := w.N.Machines[0].Parts(w.ID).Offsets.Table.Window("g").Claims(); got != want {
		w.N.T.Fatalf("%d jobs are being leased, want %d", got, want)
	}
}

func TestANewJobNeedsOneCommit(t *testing.T) {
	for _, c := range []struct {
		name         string
		topic, group []string
		jobs         string
		want         []int64
	}{
		{name: "plain", jobs: "..", want: []int64{0, 1}},
		{name: "ordered", group: []string{"order=key"}, jobs: "aab", want: []int64{0, 2}},
		{name: "filtered", group: []string{"filter=key=b"}, jobs: "aba", want: []int64{1}},
		{name: "priorities", topic: []string{"queue.priorities", "2"}, jobs: ".1", want: []int64{1, 0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, w := waitingWorker(t, c.topic...)
			if c.group != nil {
				alter(n, c.group...)
			}
			before := commits(n)
			n.Held = true
			sendJobs(w, c.jobs)
			w.RunUntilIdle()
			queuetest.WantOffsets(t, "before the commit", w.NewDeliveries())
			if d := w.Describe(); d.HighOffset != 0 || len(d.Blockers) != 0 ||
				d.WindowRecords+d.Available+d.Ready+d.Leased+d.KeyWaiting != 0 {
				t.Errorf("before the commit, the queue is described as %+v, want it empty", d)
			}
			n.Held = false
			w.RunUntilIdle()
			queuetest.WantOffsets(t, "after the commit", w.NewDeliveries(), c.want...)
			wantCommits(n, before, 1)
		})
	}
}

func TestManyWorkersAndPartitionsShareOneCommit(t *testing.T) {
	n := shardtest.New(t, 1)
	var workers []*shardtest.Worker
	for _, p := range n.Create("jobs", 3).Partitions {
		for range 3 {
			w := n.Worker(p.ID, uint32(len(workers)+1))
			w.Lease(0)
			w.Credit(1)
			workers = append(workers, w)
		}
	}
	before := commits(n)
	for _, w := range workers {
		sendJobs(w, ".")
	}
	n.RunUntilIdle()
	responses := n.Responses()
	for _, w := range workers {
		if responses = w.Take(responses); len(w.Got) != 1 {
			t.Errorf("worker %s got %v, want one job", w.Name, w.Got)
		}
	}
	wantCommits(n, before, 1)
}

func TestJobsThatArriveDuringACommitShareTheNextOne(t *testing.T) {
	n, w := waitingWorker(t)
	before, frames := commits(n), n.Machines[0].Snapshot().OffsetFrames
	n.Held = true
	sendJobs(w, ".")
	for range 40 {
		sendJobs(w, ".")
		n.Turn()
	}
	n.Held = false
	w.RunUntilIdle()
	shardtest.WantRecords(t, "the jobs", w.NewDeliveries(), shardtest.Records(1, 0, 41))
	wantCommits(n, before, 2)
	if got := n.Machines[0].Snapshot().OffsetFrames - frames; got != 2 {
		t.Errorf("the leases took %d frames, want one for each commit", got)
	}
}

func TestEarlyLeasesAreBoundedWhileNothingCommits(t *testing.T) {
	n, w := waitingWorker(t)
	n.Held = true
	for range 20 {
		sendJobs(w, ".")
		n.Clock.Advance(3 * time.Millisecond) // longer than a frame stays open
		n.Turn()
	}
	wantClaims(w, 8)
	n.Held = false
	w.RunUntilIdle()
	shardtest.WantRecords(t, "the jobs", w.NewDeliveries(), shardtest.Records(1, 0, 20))
}

// In a cluster, a frame that is appended later is also replicated later.
func TestALeaseDoesNotWaitForAnAck(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(1)
	frames := n.Machines[0].Snapshot().OffsetFrames
	n.Held = true
	sendAck(w, 0)
	w.RunUntilIdle()
	w.Credit(1)
	if got := n.Machines[0].Snapshot().OffsetFrames - frames; got != 2 {
		t.Errorf("%d frames were appended, want the ack's and the lease's", got)
	}
	n.Held = false
	w.RunUntilIdle()
	queuetest.WantOffsets(t, "after the commits", w.NewDeliveries(), 1)
}

func TestRelaxedAttemptsDeliverOnlyCommittedJobs(t *testing.T) {
	n, w := waitingWorker(t, "queue.attempts", "relaxed")
	n.Held = true
	sendJobs(w, ".")
	w.RunUntilIdle()
	queuetest.WantOffsets(t, "before the commit", w.NewDeliveries())
	n.Held = false
	w.RunUntilIdle()
	queuetest.WantOffsets(t, "after the commit", w.NewDeliveries(), 0)
}

func TestAnOnlyAttemptIsNotLeasedEarly(t *testing.T) {
	n, w := waitingWorker(t, "queue.max.deliveries", "1")
	n.Held = true
	sendJobs(w, ".")
	w.RunUntilIdle()
	wantClaims(w, 0)
	n.Held = false
	w.RunUntilIdle()
	queuetest.WantOffsets(t, "after the commit", w.NewDeliveries(), 0)
}

func TestEarlyLeasesStopAtAnOpenTransaction(t *testing.T) {
	n, w := waitingWorker(t)
	producer := n.NewTransactionalProducer("t")
	producer.Produce(w.ID, 2)
	sendJobs(w, ".")
	w.RunUntilIdle()
	queuetest.WantOffsets(t, "while the transaction is open", w.NewDeliveries())
	producer.Abort()
	queuetest.WantOffsets(t, "after the abort", w.Wait(time.Second), 2)

	n.Held = true
	sendJobs(w, ".")
	w.RunUntilIdle()
	wantClaims(w, 1)
	n.Held = false
	w.RunUntilIdle()
	queuetest.WantOffsets(t, "the next job", w.NewDeliveries(), 3)
}

func TestAGroupReportsNoUncommittedOffset(t *testing.T) {
	n, w := waitingWorker(t)
	alter(n, "filter=key=a")
	sendJobs(w, "a")
	w.RunUntilIdle()
	n.Held = true
	sendAck(w, 0)
	n.Turn()
	sendJobs(w, "bb")
	n.Turn()
	for n.Held = false; len(n.Responses()) == 0; { // until the ack is committed
		n.Turn()
	}
	n.Held = true
	w.WantState(1, 1, 0, 0, 0, 0)
	n.Held = false
	w.Wait(skipDelay)
	w.WantState(3, 3, 0, 0, 0, 0)
}

func TestAnEarlyLeaseIsUndoneIfItsWorkerLeaves(t *testing.T) {
	n, w := waitingWorker(t)
	n.Held = true
	sendJobs(w, ".")
	w.RunUntilIdle()
	wantClaims(w, 1)
	w.Disconnect()
	n.Held = false
	w.RunUntilIdle()
	other := n.Worker(w.ID, 2)
	other.Lease(-1)
	shardtest.WantRecords(t, "the next worker", other.Credit(1), shardtest.Records(1, 0, 1))
}

func TestAnEarlyLeaseIsLostWithItsJob(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a cluster elects a new leader after a lost write")
	n, w := waitingWorker(t)
	w.Take(n.LoseWrite(w.ID))
	queuetest.WantOffsets(t, "the lost job", w.NewDeliveries())
	other := n.Worker(w.ID, 2)
	other.Lease(-1)
	other.Credit(5)
	sendJobs(other, ".")
	other.RunUntilIdle()
	shardtest.WantRecords(t, "the job that reuses the offset", other.NewDeliveries(), shardtest.Records(1, 0, 1))
}

// A delivered job survives with its attempt count, and a lost job leaves no count for the next job at its offset.
func TestEarlyLeasesSurviveAPowerLoss(t *testing.T) {
	var delivered, lost int64
	for seed := range uint64(12) {
		n, w := waitingWorker(t)
		sent := int64(seed%4 + 1)
		for range sent {
			sendJobs(w, ".")
			n.Turn()
		}
		w.Take(n.Responses())
		seen := int64(len(w.NewDeliveries()))
		n.Crash(seed, mem.CrashOptions{})
		end := int64(n.Machines[0].Parts(w.ID).Log.EndOffset())
		delivered, lost = delivered+seen, lost+sent-end
		w.Lease(-1)
		got := w.Credit(100)
		sendJobs(w, ".")
		got = append(got, w.Wait(5*time.Second)...)
		for _, want := range append(shardtest.Records(2, 0, seen), shardtest.Delivered{Offset: end, Attempt: 1}) {
			if !slices.Contains(got, want) || int64(len(got)) != end+1 {
				t.Fatalf("seed %d: got %v, want %d jobs including %v", seed, got, end+1, want)
			}
		}
	}
	if delivered == 0 || lost == 0 {
		t.Fatalf("%d jobs were delivered before a power loss and %d were lost, want some of each", delivered, lost)
	}
}
