package main

// moves holds the rules for moving a partition between the shards of a node.
var moves = []mutant{
	{
		Name:  "move-release-waits-for-claim",
		Rule:  "The old journal releases a partition only after the new journal's claim is durable.",
		Find:  "	s.logs.checkpoint(checkpointWrite{log: d.arriving, done: done})\n",
		Put:   "	s.logs.checkpoint(checkpointWrite{log: d.arriving})\n	done()\n",
		Tests: []string{"TestAMoveSurvivesACrashAfterEachDiskOperation"},
	},
	{
		Name:  "move-startup-releases-loser",
		Rule:  "If an interrupted move has left a partition in two journals, startup releases it in one.",
		Find:  "			if o.Journaled[id] == s.shard {\n",
		Put:   "			if true {\n",
		Tests: []string{"TestStartupReleasesTheLoserOfAnInterruptedMove"},
	},
	{
		Name:  "move-stand-in-survives-recycling",
		Rule:  "The old journal keeps restating the checkpoint of a log that has left, until it releases the log.",
		Find:  "	l.replaceInJournal(d.leaving)\n",
		Put:   "",
		Tests: []string{"TestAMoveSurvivesRecyclingBetweenItsSteps"},
	},
	{
		Name:  "move-claim-survives-recycling",
		Rule:  "The new journal keeps restating the checkpoint of a log that it has claimed, even if the log stays idle.",
		Find:  "	d.arriving.replaceInJournal(l)\n",
		Put:   "	d.arriving.leaveJournal()\n",
		Tests: []string{"TestAMoveSurvivesRecyclingBetweenItsSteps"},
	},
	{
		Name:  "move-unrecorded-partition-goes-to-corrupt-journal",
		Rule:  "A partition without records is opened by a corrupt journal's shard, because its records may have been there.",
		Find:  "		func(r *startup) bool { return r.Corruptions > 0 },\n",
		Put:   "",
		Tests: []string{"TestALogWithoutRecordsGoesToTheCorruptJournal"},
	},
	{
		Name:  "move-release-is-repeated",
		Rule:  "A release is written twice, so that one corrupt write can't give the partition back to its old journal.",
		Find:  "		s.logs.checkpoint(release)\n",
		Put:   "",
		Tests: []string{"TestACorruptReleaseDoesNotBringBackAnOldPromise"},
	},
	{
		Name:  "move-claim-is-marked",
		Rule:  "A write mark follows the claim of an idle log, so that a corrupt claim doesn't look like an unfinished write.",
		Find:  "	s.logs.markLater(l) // otherwise",
		Put:   "	// otherwise",
		Tests: []string{"TestTheCorruptClaimOfAnIdleLogIsNoticed"},
	},
	{
		Name:  "move-query-is-repeated",
		Rule:  "A query of all shards is repeated if a partition has moved between their responses.",
		Find:  "Complete() bool { return !c.moved }",
		Put:   "Complete() bool { return true }",
		Tests: []string{"TestADeletionCoversAMovingPartition", "TestAFetchOfAllOffsetsCoversAMovingPartition"},
	},
	{
		Name:  "move-query-waits-for-transit",
		Rule:  "No shard responds to a query of all shards while a partition is in transit.",
		Find:  "+ version, version%2 == 0",
		Put:   "+ version, true",
		Tests: []string{"TestADeletionCoversAMovingPartition", "TestAFetchOfAllOffsetsCoversAMovingPartition"},
	},
}
