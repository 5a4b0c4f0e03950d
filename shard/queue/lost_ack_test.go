package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// runTwoJobs returns a worker that has leased jobs 0 and 1 for a minute.
func runTwoJobs(t *testing.T, settings ...string) *shardtest.Worker {
	shardtest.SingleBrokerOnly(t, "in a cluster, the worker resends its outcomes to the next leader")
	n, id := shardtest.NewQueue(t, 0, append(settings, "queue.ack.timeout.ms", "60s")...)
	shardtest.ProduceN(n, id, 1, 2, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "the first attempt", w.Credit(2), shardtest.Records(1, 0, 2))
	return w
}

// loseOutcome sends an outcome for job 0, and fails its write.
func loseOutcome(t *testing.T, w *shardtest.Worker, outcome proto.Settlement) {
	t.Helper()
	r := w.Request(mail.RequestSettle)
	r.ID, r.Body = 5, &mail.Settle{Group: w.Group, Member: w.Name,
		Ranges: []proto.SettledRange{shardtest.Outcome(outcome, 1, 0, 1)}}
	got := w.Take(w.N.LoseWrite(w.ID, r))
	if len(got) != 1 || got[0].Err == nil || got[0].Err.Code != proto.CodeStorageError {
		t.Fatalf("the outcome gets %+v, want STORAGE_ERROR", got)
	}
}

// Job 1 gets no outcome, so it must still fail at its delivery limit.
func TestALostAckFinishesItsJob(t *testing.T) {
	for name, lose := range map[string]func(*testing.T, *shardtest.Worker){
		"the lease expires": func(t *testing.T, w *shardtest.Worker) {
			w.Wait(58 * time.Second)
			loseOutcome(t, w, proto.SettlementAck)
		},
		"the worker disconnects": func(t *testing.T, w *shardtest.Worker) {
			loseOutcome(t, w, proto.SettlementAck)
			w.Disconnect()
		},
		"the worker has reconnected": func(t *testing.T, w *shardtest.Worker) {
			w.Disconnect()
			w.Conn.Serial++
			loseOutcome(t, w, proto.SettlementAck)
		},
		"more writes are lost": func(t *testing.T, w *shardtest.Worker) {
			loseOutcome(t, w, proto.SettlementAck)
			disk := w.N.Disks[0].Dir.FS
			disk.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Count: -1})
			for range 70 {
				large := w.N.ProduceRequest(w.ID, shardtest.BatchSpec{Records: 1, Value: 700 << 10, Producer: -1})
				w.N.Send(&large)
				w.Wait(time.Second)
			}
			disk.ClearFaults()
		},
	} {
		for _, attempts := range []string{"durable", "relaxed"} {
			t.Run(name+"/"+attempts, func(t *testing.T) {
				w := runTwoJobs(t, "queue.max.deliveries", "1", "queue.attempts", attempts)
				lose(t, w)
				w.Wait(2 * time.Minute)
				shardtest.PowerLoss(w.N)
				if d := w.Describe(); d.Dead != 1 || d.LowOffset == 0 {
					t.Errorf("got %+v, want job 0 finished and job 1 dead", d)
				}
			})
		}
	}
}

func TestALostAckDoesNotWaitForItsLease(t *testing.T) {
	w := runTwoJobs(t)
	loseOutcome(t, w, proto.SettlementAck)
	w.Wait(5 * time.Second)
	w.WantState(1, 2, 0, 1, 0, 0)
}

func TestALostAckCanBeResent(t *testing.T) {
	w := runTwoJobs(t)
	loseOutcome(t, w, proto.SettlementAck)
	w.Ack(1, 0, 2)
	w.Wait(5 * time.Second)
	w.WantState(2, 2, 0, 0, 0, 0)
}

func TestANackReplacesALostAck(t *testing.T) {
	w := runTwoJobs(t)
	loseOutcome(t, w, proto.SettlementAck)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
	w.Wait(10 * time.Second)
	w.Lease(0)
	shardtest.WantRecords(t, "after the nack", w.Credit(2), shardtest.Records(2, 0, 1))
}

func TestAJobRunsAgainIfTheDiskLosesItsNack(t *testing.T) {
	w := runTwoJobs(t)
	loseOutcome(t, w, proto.SettlementNack)
	w.Wait(2 * time.Minute)
	w.Lease(0)
	shardtest.WantRecords(t, "after the timeout", w.Credit(2), shardtest.Records(2, 0, 2))
}

func TestALostReleaseUsesNoAttempt(t *testing.T) {
	w := runTwoJobs(t, "queue.max.deliveries", "1")
	loseOutcome(t, w, proto.SettlementRelease)
	w.Wait(2 * time.Minute)
	w.Lease(0)
	shardtest.WantRecords(t, "after the release", w.Credit(2), shardtest.Records(1, 0, 1))
}
