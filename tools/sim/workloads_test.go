package main

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/workload/jobs"
	"github.com/pulsemq/pulsemq/tools/sim/workload/mirror"
	"github.com/pulsemq/pulsemq/tools/sim/workload/replays"
	"github.com/pulsemq/pulsemq/tools/sim/workload/tiering"
	"github.com/pulsemq/pulsemq/tools/sim/workload/transactions"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// checkWorkload runs a workload with random faults on three nodes and, except under -short, on one.
func checkWorkload(t *testing.T, name string, single, cluster int, wanted ...world.Counter) {
	t.Helper()
	if underMutants() {
		single, cluster = 20, 10
	}
	if !testing.Short() {
		checkSeeds(t, on(1, name, ""), single, wanted...)
	}
	checkSeeds(t, on(3, name, ""), runs(1, cluster), wanted...)
}

// checkEvents runs a workload until all its events have happened, except under -short.
func checkEvents(t *testing.T, name string, short, all int, wanted []world.Counter) {
	t.Helper()
	if testing.Short() {
		wanted = nil
	}
	checkMix(t, []options{on(1, name, ""), on(3, name, "")}, runs(short, all), wanted)
}

func TestKafkaClients(t *testing.T) {
	checkWorkload(t, "kafka", 1, 2, client.CountKafkaAcks, client.CountKafkaCommits, client.CountKafkaTakeovers)
}

func TestExpiryAndDeduplication(t *testing.T) { checkWorkload(t, "attributes", 3, 3, client.CountAcks) }

func TestRequestsAndReplies(t *testing.T) { checkWorkload(t, "requests", 2, 2, client.CountShown) }

func TestJobsAreNeitherLostNorRerun(t *testing.T) {
	checkWorkload(t, "jobs", 3, 1, append(jobs.Events.Counters, client.CountSettled)...)
}

func TestDeadJobsFilterChangesAndSuspects(t *testing.T) {
	checkWorkload(t, "triage", 2, 2, jobs.TriageEvents.Counters...)
}

func TestDeadLettersAreReplayedOnce(t *testing.T) {
	checkWorkload(t, "replays", 2, 2, replays.Events.Counters...)
}

func TestOrderLimitsAndPriorities(t *testing.T) { checkWorkload(t, "order", 4, 1, client.CountSettled) }

func TestScheduledMessages(t *testing.T) {
	checkWorkload(t, "scheduled", 2, 2, client.CountShown)
	of := on(1, "scheduled", "")
	of.faultyMessages = true
	checkSeeds(t, of, runs(1, 2), world.CountLost)
}

func TestTransactions(t *testing.T) {
	checkEvents(t, "transactions", 4, 14, transactions.Events.Counters)
}

func TestTiering(t *testing.T) {
	checkEvents(t, "tiering", 2, 16, slices.Concat(tiering.Events.Counters, world.BucketEvents.Counters))
}

func TestTieringOnFiveNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	checkSeeds(t, on(5, "tiering", ""), 2, tiering.EventObject)
}

func TestMirror(t *testing.T) { checkWorkload(t, "mirror", 2, 3, mirror.Events.Counters...) }

// Each of these faults must have taken effect in at least one seed.
func TestCombinations(t *testing.T) {
	for name, c := range map[string]struct {
		options
		wanted []world.Counter
	}{
		"transactions with a rebalance":     {on(3, "transactions", "move,drain,exchange"), []world.Counter{transactions.EventCommit, world.CountCommands}},
		"transactions with a deleted topic": {on(3, "transactions", "delete,kill"), []world.Counter{transactions.EventEndedAfterDeletion}},
		"transactions with a restored disk": {on(3, "transactions", "restore,backup"), []world.Counter{transactions.EventCommit, world.CountOldCopies}},
		"tiering with a full disk":          {on(3, "tiering", "fill"), []world.Counter{tiering.EventOffload, world.CountFull}},
		"tiering with a lost bucket":        {on(3, "tiering", "bucket,kill"), []world.Counter{tiering.EventOffloadedLost}},
		"tiering with a lost majority":      {on(3, "tiering", "force"), []world.Counter{tiering.EventOffload, world.CountForcedControllers}},
		"timers with wrong clocks":          {on(3, "scheduled,jobs", "clock,date,kill"), []world.Counter{world.CountJumps}},
		"transactions, tiering, queues and Kafka": {on(3, "transactions,tiering,queues,kafka", ""),
			[]world.Counter{transactions.EventCommit, tiering.EventOffload, client.CountSettled, client.CountKafkaCommits}},
		"whatever the seed picks on one node":  {on(1, "any", ""), nil},
		"whatever the seed picks in a cluster": {on(3, "any", ""), nil},
	} {
		t.Run(name, func(t *testing.T) { checkSeeds(t, c.options, runs(1, 2), c.wanted...) })
	}
}
