package main

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/workload/pressure"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func withPressure(o options) options {
	o.memory = true
	return o
}

func TestMemoryPressure(t *testing.T) {
	seeds := runs(1, 3)
	if underMutants() {
		seeds = 25
	}
	for _, of := range []options{on(3, "", ""), on(1, "attributes", "")}[:runs(1, 2)] {
		checkSeeds(t, withPressure(of), seeds, client.CountEvictions, pressure.EventLateDuplicate,
			pressure.EventLargeRejected, pressure.EventFullKill, world.CountShrunkArenas)
	}
}

// Every kind of state must have been rejected, and both kinds of producer evicted.
func TestEveryWorkloadUnderMemoryPressure(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for i, k := range workloadKinds {
		checkSeed(t, withPressure(on(1, k.name, "")), *firstSeed+uint64(i))
	}
	checkSeeds(t, withPressure(on(3, "transactions,scheduled,attributes,queues", "kill,move")), 1,
		client.MemoryEvents.Counters...)
}

// A leader fails just as its followers' heaps run short. Their arenas must shrink before a new leader is elected,
// still carry the load, and grow back afterward.
func TestArenasShrinkDuringAFailover(t *testing.T) {
	c := client.NewCluster(world.New(1, 3))
	c.Plan.Shards, c.Plan.Reactors, c.Paces = 4, 2, []int64{20e6}
	c.Plan.Pressure = &world.Pressure{Speedup: 1, MayEvict: c.CheckEviction}
	defer c.AbandonProcesses()
	defer c.ReplaceEntropy()()
	wait := func(what string, ok func() bool) {
		t.Helper()
		if !c.Until(c.Clock.Elapsed+world.HealTime, ok) || c.Failed != nil {
			t.Fatalf("waiting for %s (%v): %s", what, c.Failed, c.Describe())
		}
	}
	c.StartNodes()
	c.Heal()
	topic := c.NewReplicatedTopic()
	topic.Resize(1)
	c.CreateAll(topic)
	c.Sleep(5e9) // all nodes become voters of the metadata
	log := topic.Partitions[0]
	c.NewProducer(log)
	c.AwaitWrites(world.HealTime, 1)

	leader := func() core.NodeID { return c.NewestView().TopicByName(topic.Name).Partitions[0].Leader }
	failed := c.Nodes[leader()-1]
	a, b := c.Nodes[failed.ID%3], c.Nodes[(failed.ID+1)%3]
	a.Squeeze(512<<10, 6)
	b.Squeeze(512<<10, 6)
	wait("a shortfall on both followers", func() bool { return a.HeapShortfall() > 0 && b.HeapShortfall() > 0 })
	before := a.ArenasLent() + b.ArenasLent()
	failed.KeptDown, failed.Dark = true, true
	failed.PowerCut()
	wait("a new leader", func() bool { return leader() != failed.ID })
	if x, y := a.ArenasLent(), b.ArenasLent(); x+y <= before || min(x, y) <= world.LendableBytes {
		t.Fatalf("the arenas lent %d bytes before the failover, and %d and %d after it; want growth, to more than %d each",
			before, x, y, world.LendableBytes)
	}
	c.AwaitWrites(world.HealTime, 1)
	c.Calm = true
	c.Await(world.HealTime, c.Written)
	c.AuditLogs()

	c.FreeMemory()
	wait("the arenas to grow back", func() bool { return a.ArenasLent()+b.ArenasLent() == 0 })
}
