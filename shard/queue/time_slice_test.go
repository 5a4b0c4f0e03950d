package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// wideWorker returns a worker without credit that leases from 40 partitions. Each has one job.
func wideWorker(t *testing.T) (*shardtest.Worker, []core.TopicPartition) {
	n := shardtest.New(t, 1)
	partitions := n.Create("jobs", 40).Partitions
	w := n.Worker(partitions[0].ID, 1)
	for _, p := range partitions {
		shardtest.ProduceN(n, p.ID, 1, 1, 10)
		w.ID = p.ID
		w.Lease(0)
	}
	w.ID = partitions[0].ID
	return w, partitions
}

// countPartitions counts the partitions that match.
func countPartitions(partitions []core.TopicPartition, match func(core.PartitionID) bool) (count int) {
	for _, p := range partitions {
		if match(p.ID) {
			count++
		}
	}
	return count
}

func TestSubscriptionEndsInTimeSlices(t *testing.T) {
	for name, c := range map[string]struct {
		end     mail.Request
		credit  uint32
		held    bool // the deliveries wait for the disk
		attempt uint32
	}{
		"a disconnect counts the attempts":     {mail.Request{Kind: mail.RequestDisconnect}, 40, false, 2},
		"a graceful close counts no attempt":   {mail.Request{Kind: mail.RequestUnlease, Body: mail.ReleaseLeases{}}, 40, false, 1},
		"an unsent delivery counts no attempt": {mail.Request{Kind: mail.RequestDisconnect}, 1, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w, partitions := wideWorker(t)
			n := w.N
			n.Held = c.held
			w.Credit(c.credit)
			w.RunUntilIdle()
			w.NewDeliveries()
			n.SlowCPU()
			c.end.Conn, c.end.ID = w.Conn, shardtest.LeaseID
			n.Machines[0].Receive(&c.end)
			n.Held = false
			hasWorkers := func(id core.PartitionID) bool { return n.Machines[0].Parts(id).Queue.HasWorkers("g") }
			if n.Turn(); countPartitions(partitions, hasWorkers) < len(partitions)-2 {
				t.Fatal("the subscription left more than two partitions in two time slices")
			}
			if n.Machines[0].Parts(w.ID).Queue.Drained() {
				t.Error("a partition may move before the subscription has left it")
			}
			w.RunUntilIdle()
			shardtest.WantRecords(t, "after the end", w.NewDeliveries(), nil)
			if left := countPartitions(partitions, hasWorkers); left > 0 {
				t.Fatalf("the subscription is still in %d partitions", left)
			}
			for i, p := range partitions {
				other := n.Worker(p.ID, uint32(2+i))
				other.Lease(-1)
				shardtest.WantRecords(t, "the next worker", append(other.Credit(1), other.Wait(time.Second)...),
					shardtest.Records(c.attempt, 0, 1))
				// The loop takes longer than a lease, which would otherwise expire during another worker's request.
				other.MustSettle(proto.SettledRange{BaseOffset: 0, NextOffset: 1, Attempt: c.attempt, Outcome: proto.SettlementAck})
			}
		})
	}
}

func TestLeaseThatIsExtendedAfterAReconnectOutlivesTheOldSubscription(t *testing.T) {
	w, _ := wideWorker(t)
	n := w.N
	w.Credit(40)
	w.Wait(time.Second)
	again, other := n.Worker(w.ID, 2), n.Worker(w.ID, 3)
	again.Name = w.Name
	again.Lease(-1)
	n.SlowCPU()
	n.Machines[0].Receive(&mail.Request{Kind: mail.RequestDisconnect, Conn: w.Conn})
	again.MustSettle(proto.SettledRange{BaseOffset: 0, NextOffset: 1, Attempt: 1, Outcome: proto.SettlementExtend})
	other.Lease(-1)
	shardtest.WantRecords(t, "another worker", append(other.Credit(1), other.Wait(time.Second)...), nil)
}

func TestSettingsChangeInTimeSlices(t *testing.T) {
	w, partitions := wideWorker(t)
	n := w.N
	n.SlowCPU()
	n.Send(&mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterQueueRequest{Group: "g",
		Set: []proto.TopicConfig{{Key: "paused", Value: "true"}}}})
	paused := func(id core.PartitionID) bool { return n.Machines[0].Parts(id).Queue.ByName()["g"].Paused() }
	for turn := 0; countPartitions(partitions, paused) == 0; turn++ {
		if n.Turn(); turn == 1000 {
			t.Fatal("no partition was paused")
		}
	}
	if got := countPartitions(partitions, paused); got > 2 {
		t.Fatalf("%d partitions were refreshed in one turn, want at most 2", got)
	}
	credit := w.Request(mail.RequestLeaseCredit)
	credit.Records = 1
	n.Send(&credit)
	for range 5 * len(partitions) { // paused groups with workers poll, so a slow CPU is never idle
		n.Turn()
	}
	w.Take(n.Responses())
	shardtest.WantRecords(t, "before all partitions are refreshed", w.NewDeliveries(), nil)

	w.Disconnect() // so that only the time slices refresh the partitions
	alter(n, "paused=false")
	if got := countPartitions(partitions, paused); got > 0 {
		t.Errorf("%d partitions are still paused", got)
	}
}

// Otherwise a share fetch that doesn't wait would never get a job.
func TestRecallRightAfterCreditKeepsIt(t *testing.T) {
	w, _ := wideWorker(t)
	credit, recall := w.Request(mail.RequestLeaseCredit), w.Request(mail.RequestLeaseRecall)
	credit.Records = 1
	w.N.Send(&credit)
	w.N.Send(&recall)
	w.RunUntilIdle()
	shardtest.WantRecords(t, "with a recall", w.NewDeliveries(), shardtest.Records(1, 0, 1))
}
