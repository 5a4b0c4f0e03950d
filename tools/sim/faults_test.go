package main

import (
	"testing"

	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// checkFaults runs the messages workload on three nodes with some faults.
func checkFaults(t *testing.T, faults string, wanted ...world.Counter) {
	t.Helper()
	seeds := runs(1, 2)
	if underMutants() {
		seeds = 100
	}
	checkSeeds(t, on(3, "", faults), seeds, wanted...)
}

func TestClustersWithCrashes(t *testing.T) {
	checkFaults(t, "kill,stop,power,blackout", world.CountPowerCuts)
}

func TestClustersWithNetworkPartitions(t *testing.T) {
	checkFaults(t, "split,cut,delay", world.CountCuts)
}

func TestClustersWithPauses(t *testing.T) { checkFaults(t, "pause", world.CountPauses) }

func TestClustersWithBadDisks(t *testing.T) { checkFaults(t, "stuck,disk,full,flip") }

func TestClustersWithMoves(t *testing.T) { checkFaults(t, "move,drain,exchange", world.CountCommands) }

func TestClustersWithUnequalDisks(t *testing.T) {
	checkFaults(t, "unequal", world.CountUnequalDisks, world.CountNoRoom)
}

func TestClustersWithLostDisks(t *testing.T) { checkFaults(t, "replace,blackout", world.CountCommands) }

func TestClustersWithOldCopies(t *testing.T) { checkFaults(t, "restore", world.CountOldCopies) }

func TestClustersWithRestoredBackups(t *testing.T) { checkFaults(t, "backup", world.CountOldCopies) }

func TestClustersWithClones(t *testing.T) { checkFaults(t, "clone", world.CountOldCopies) }

func TestClustersWithAWrongDate(t *testing.T) { checkFaults(t, "date,move", world.CountJumps) }

func TestClustersWithBlackHoles(t *testing.T) { checkFaults(t, "hole", world.CountSwallowed) }

func TestClustersWithFirewalls(t *testing.T) { checkFaults(t, "reject", world.CountCuts) }

func TestClustersWithFailedReads(t *testing.T) { checkFaults(t, "read", world.CountDiskFailures) }

func TestClustersWithCorruptMetadata(t *testing.T) {
	checkFaults(t, "metadata", world.CountRecoveries, world.CountQuarantined)
}

func TestClustersWithForcedRecovery(t *testing.T) { checkFaults(t, "force", world.CountLostHistories) }

func TestClustersWithForeignNodes(t *testing.T) {
	checkFaults(t, "address,stranger", world.CountStrangers, world.CountMoved)
}

func TestClustersWithFullDisks(t *testing.T) { checkFaults(t, "fill", world.CountFull) }

func TestClustersDeleteStuckReplicas(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes many seeds, so make test-long runs it")
	}
	checkFaults(t, "fill", world.CountDeletedReplicas)
}

func TestClustersOfFive(t *testing.T) { checkSeeds(t, on(5, "", ""), runs(1, 2)) }
