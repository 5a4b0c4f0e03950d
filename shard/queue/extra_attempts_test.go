package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Each letter is how an attempt ends: in a crash, a nack, a timeout, or a disconnect followed by a
// late nack. It is uppercase if the delivery is marked as the last. The job must be dead after the
// final letter, and no sooner.
func TestInterruptedAttemptsAreGivenBack(t *testing.T) {
	for _, attempts := range []string{"nnN", "ccc", "cnnN", "ccnnN", "nnCN", "nccccC", "tnN", "ctt", "lnN"} {
		for _, restart := range []func(*shardtest.Node){
			func(*shardtest.Node) {},
			func(n *shardtest.Node) { shardtest.PowerLoss(n) },
			func(n *shardtest.Node) { n.Stop(); n.Restart(n.Disks[0].Dir.FS) },
		} {
			for _, mode := range []string{"durable", "relaxed"} {
				if mode == "durable" || attempts[0] != 't' && attempts[1] != 't' { // a restart forgets relaxed timeouts
					t.Run(attempts+"/"+mode, func(t *testing.T) { runAttempts(t, attempts, mode, restart) })
				}
			}
		}
	}
}

func TestExtraAttemptsCanBeTurnedOff(t *testing.T) {
	for _, attempts := range []string{"cnN", "ccN", "nnC"} {
		runAttempts(t, attempts, "durable", func(n *shardtest.Node) {
			n.Stop()
			n.Restart(n.Disks[0].Dir.FS, func(o *port.Options) { o.NoExtraAttempts = true })
		})
	}
}

func runAttempts(t *testing.T, attempts, mode string, restart func(*shardtest.Node)) {
	n, id := shardtest.NewQueue(t, 0, "queue.max.deliveries", "3", "queue.attempts", mode,
		"queue.ack.timeout.ms", "10s", "queue.backoff.ms", "1s")
	shardtest.ProduceN(n, id, 1, 1, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	machine := n.Machines[0]
	for i, end := range attempts {
		attempt := uint32(i + 1)
		shardtest.WantRecords(t, "the next attempt", w.Credit(1), shardtest.Records(attempt, 0, 1))
		if last := len(w.Last) > 0; last != (end < 'a') {
			t.Fatalf("attempt %d is marked as the last: %t", attempt, last)
		}
		switch end {
		case 't':
			w.Wait(11 * time.Second)
		case 'l':
			w.Disconnect()
			fallthrough
		case 'n', 'N':
			w.MustSettle(shardtest.Outcome(proto.SettlementNack, attempt, 0, 1))
		}
		w.Disconnect()
		restart(n)
		w = n.Worker(id, attempt+1)
		w.Lease(-1)
		w.Wait(6 * time.Second)
	}
	if restarted := n.Machines[0] != machine; restarted {
		w.Wait(queue.FinalAttemptGrace)
	}
	if got := w.Credit(1); len(got) > 0 || w.Describe().Dead != 1 {
		t.Fatalf("got %v and %+v, want a dead job", got, w.Describe())
	}
}

func TestOneNackCoversJobsWithDifferentLimits(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.max.deliveries", "3")
	shardtest.ProduceN(n, id, 1, 2, 10)
	crashed, w := n.Worker(id, 1), n.Worker(id, 2)
	crashed.Lease(0)
	crashed.Credit(2)
	crashed.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
	crashed.Disconnect()
	w.Lease(-1)
	w.Credit(10)
	for _, attempt := range []uint32{2, 3} {
		w.Wait(time.Second)
		w.MustSettle(shardtest.Outcome(proto.SettlementNack, attempt, 0, 2))
	}
	w.Wait(time.Second)
	shardtest.WantRecords(t, "the last attempts", w.Last, append(shardtest.Records(3, 0, 1), shardtest.Records(4, 1, 2)...))
}
