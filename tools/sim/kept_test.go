package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// kept are seeds that have found a bug. A seed's run changes with the code and may no longer reach that
// bug, so each seed names a test that sets up the bug's conditions directly.
var kept = []struct {
	options
	seed      uint64
	found     string
	dir, test string // dir is relative to the repository's root
}{
	{on(1, "", ""), 6, "a FETCH that a shutdown had rejected got a second response",
		"netio/native", "TestDrainedFetchEndsOnce"},
	{on(1, "", ""), 529, "a read error during a change of the shard count lost journal data",
		"segment", "TestShardChangeKeepsUnreadableData"},
	{on(1, "", ""), 101010, "recycling freed the journal frames of a partition that could not be opened",
		"segment", "TestPartitionThatFailsToOpenLosesNothing"},
	{on(1, "", ""), 200357, "recycling freed the first records of a partition that could not be opened",
		"segment", "TestPartitionThatFailsToOpenLosesNothing"},
	{on(1, "", ""), 101681, "the ledger counted records as durable that a kill had lost",
		"tools/sim/client", "TestLedgerOfRecordsLostInACrash"},
	{on(1, "", ""), 1005409, "a fetch in flight ignored a raised durability",
		"shard/read", "TestReadsInFlightRespectARaisedDurability"},
	{on(1, "", ""), 907151, "a power cut lost a segment's header, which a killed process had not synced",
		"segment", "TestHeaderOfAnEmptySegmentIsDurable"},
	{on(1, "", ""), 804659, "the ledger counted records as durable that a power cut had lost",
		"tools/sim/client", "TestLedgerOfTruncationSeenByAReader"},
	{on(1, "", ""), 900290, "unsynced records kept retention from deleting older ones",
		"segment", "TestRetentionDeletesOldRecordsOfAnUnsyncedSegment"},
	{on(1, "queues", ""), 70480, "a partly sent FETCH continued in a log that had been rolled back",
		"shard", "TestRollbackBetweenChunksIsReported"},
	{on(1, "any", ""), 236879449339863, "a read of expired transactional records was retried forever",
		"segment", "TestTheSearchFindsTheMarkersOfExpiredRecords"},
	{on(3, "", ""), 1988, "an entry that was corrupt only on the leader was never committed",
		"cluster/replica", "TestUnreadableEntryThatAFollowerHasIsCommitted"},
	{on(3, "", ""), 4990, "a follower replaced intact records with a gap from its leader's log",
		"cluster/replica", "TestFollowerKeepsEntriesThatItsLeaderHasLost"},
	{on(3, "", ""), 43564, "a replica that had lost state to corruption served as the leader",
		"tools/sim", "TestAReplicaThatHasLostStateWaitsForAnIntactOne"},
	{on(3, "", ""), 80003, "a replica that could not be opened never recovered",
		"tools/sim", "TestAReplicaThatCannotBeOpenedIsReplaced"},
	{on(5, "", ""), 126203, "a suspect replica stopped acknowledging entries that it had accepted",
		"cluster/replica", "TestASuspectKeepsAcknowledgingWhenItLearnsItsLeadersEnd"},
	{on(3, "", ""), 122827, "a heartbeat that a shutdown had rejected got a second response",
		"netio/native", "TestDrainRespondsOnceToAHeartbeatThatWaitsForTheGroupsTopic"},
	{on(5, "", ""), 5421, "a deposed coordinator rejected a heartbeat as invalid",
		"shard/group", "TestHeartbeatWithANewerAssignmentIsRetriableOnlyInACluster"},
	{on(3, "", ""), 7096, "a follower's reader stalled after the durability was lowered",
		"shard", "TestFollowerReadsUseTheCurrentDurability"},
	{on(3, "", ""), 5187, "a full disk blocked a follower's cache",
		"segment", "TestFollowerAcceptsControlFramesWhileAFullDiskBlocksTheCache"},
	{on(3, "", ""), 935, "a shutdown kept the memory of an uncommitted lease",
		"shard", "TestShutdownFailsEverythingThatWaitsForAQuorum"},
	{on(3, "", ""), 1094, "a clock that had gone back was not corrected while one node was cut off",
		"netio/peer", "TestClocksWithoutAMajority"},
	{on(3, "", ""), 3805, "a leader discarded a batch that a replaced node had helped commit",
		"cluster/replica", "TestUnreadableEntryIsKeptIfAReducedBaseMayHaveACopy"},
	{on(3, "", ""), 3894, "a node that was killed after a metadata quarantine could not start",
		"tools/sim", "TestANodeFetchesItsMetadataAgainIfTheStateFileIsMissing"},
	{on(3, "", ""), 4422, "a follower that lost a write reported a truncation to its readers",
		"tools/sim", "TestAFollowerThatLosesAWriteRedirectsItsReaders"},
	{on(3, "", ""), 106986, "dead letters got no buffer while all free memory was in blocks for other sizes",
		"segment", "TestAppendEvictsAWholeBlockForASmallBuffer"},
	{withPressure(on(1, "any", "")), 9400038, "a failed write erased batches that a worker was still reading",
		"segment", "TestRollbackKeepsTheBatchesThatAReaderHolds"},
	{withPressure(on(1, "any", "")), 9401270, "a list of a group's offsets omitted a partition that could not be opened",
		"shard/group", "TestKafkaFetchOfAllOffsetsReportsAPartitionThatCannotBeOpened"},
	{withPressure(on(1, "any", "")), 9400149, "an exhausted pool stopped a rebalance",
		"shard", "TestExistingStateHasOnlyItsOwnOverdraftWhileThePoolIsExhausted"},
	{on(3, "", ""), 9303114, "the workers' queue was full each time that the controller wanted to plan moves",
		"cluster/controller", "TestReplicasMoveAlthoughTheWorkersAreBusyWheneverPlanningIsDue"},
	{on(1, "messages,groups,queues,kafka", ""), 11, "a power cut soon after a startup with a wrong clock delayed retries by two days",
		"shard/queue", "TestDelaysSurviveACrashSoonAfterAStartupWithAWrongClock"},
}

func TestRegressionSeeds(t *testing.T) {
	for _, k := range kept[:runs(1, len(kept))] {
		if o := simulate(k.seed, k.options); o.failed != nil {
			t.Errorf("%s: %s", k.found, o.failure(k.options))
		}
	}
}

func TestEveryKeptSeedNamesAnExistingTest(t *testing.T) {
	for _, k := range kept {
		files, err := filepath.Glob(filepath.Join("..", "..", k.dir, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		exists := false
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			exists = exists || bytes.Contains(source, []byte("\nfunc "+k.test+"(t *testing.T)"))
		}
		if !exists {
			t.Errorf("seed %d names the test %q, which is not in %q", k.seed, k.test, k.dir)
		}
	}
}
