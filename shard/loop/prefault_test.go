package loop

import (
	"log/slog"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

func TestReadyMemoryFollowsTheNumberOfReplicas(t *testing.T) {
	config := testConfig(2, 1)
	n := &Node{options: Options{Config: config}, budget: planBudget(config)}
	for replicas, want := range map[int64]core.Size{1: 0, 32: 0, 36: 4 * core.MiB, 10_000: config.Storage.TailCache / 2} {
		if n.replicas.Store(replicas); n.readyBytes() != int64(want) {
			t.Errorf("with %d replicas, a shard keeps %d bytes ready, want %v", replicas, n.readyBytes(), want)
		}
	}
}

func TestIdleNodePreparesMemoryForNewPartitions(t *testing.T) {
	config := testConfig(2, 1)
	node, err := Start(Options{Config: config, Disks: memDisks{mem.New()}, Clock: systemClock{time.Now()},
		Log: slog.New(slog.DiscardHandler), Prefault: true})
	if err != nil {
		t.Fatal(err)
	}
	attachReactors(t, node)[0].create("orders", 48)
	for deadline := time.Now().Add(time.Minute); node.Memory().ResidentBytes < int64(config.Storage.TailCache); {
		if time.Sleep(time.Millisecond); time.Now().After(deadline) {
			t.Fatalf("the arenas stay at %+v", node.Memory())
		}
	}
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
}
