package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// stallsWithin lets time pass, and reports whether the shard has reported a stalled disk.
func stallsWithin(n *shardtest.Node, d time.Duration) (stalled bool) {
	for ; d > 0; d -= 100 * time.Millisecond {
		n.Clock.Advance(100 * time.Millisecond)
		n.RunUntilIdle()
		stalled = stalled || n.Machines[0].Snapshot().StalledShards > 0
	}
	return stalled
}

// withWriter runs a test for each durability. Only sync topics get an fsync while the test runs.
func withWriter(t *testing.T, test func(t *testing.T, n *shardtest.Node, write func())) {
	shardtest.SingleBrokerOnly(t, "a cluster node reports a stall sooner")
	for _, level := range []string{"sync", "batch", "none"} {
		t.Run(level, func(t *testing.T) {
			n := shardtest.New(t, 1)
			id := n.Create("t", 1, "durability", level, "flush.ms", "1h").Partitions[0].ID
			test(t, n, func() {
				r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 10})
				n.Send(&r)
			})
		})
	}
}

func TestASingleBrokerReportsAHungDisk(t *testing.T) {
	withWriter(t, func(t *testing.T, n *shardtest.Node, write func()) {
		n.Held = true
		if write(); !stallsWithin(n, 12*time.Second) {
			t.Fatal("a write has waited for 12 seconds, but no stall is reported")
		}
		n.Held = false
		if stallsWithin(n, time.Second); stallsWithin(n, 30*time.Second) {
			t.Fatal("the stall is still reported after the write has finished")
		}
	})
}

func TestASlowDiskIsNotStalled(t *testing.T) {
	withWriter(t, func(t *testing.T, n *shardtest.Node, write func()) {
		for range 4 {
			n.Held = true
			if write(); stallsWithin(n, 9*time.Second) {
				t.Fatal("a stall is reported, although no write has waited for 10 seconds")
			}
			n.Held = false
			n.RunUntilIdle()
		}
	})
}

func TestAPausedProcessIsNotAStalledDisk(t *testing.T) {
	withWriter(t, func(t *testing.T, n *shardtest.Node, write func()) {
		n.Held = true
		write()
		stallsWithin(n, 2*time.Second)
		if n.Clock.Advance(time.Minute); stallsWithin(n, time.Second) {
			t.Fatal("the pause is reported as a stall")
		}
	})
}
