package main

// transactionCorruption holds the rules for transactions in a log whose entries are corrupt, trimmed
// or compacted.
var transactionCorruption = []mutant{
	{
		Name:  "transactional-frame-is-flagged",
		Rule:  "A frame with a transactional batch is flagged, so replay needs no earlier marker to notice the batch.",
		Find:  "e.Flags&^c.frameFlags != 0 ||",
		Put:   "",
		Tests: []string{"TestFramesAreFlaggedAsTransactionalUntilTheyAreCompacted"},
	},
	{
		Name:  "repeated-abort-marker-hides-run",
		Rule:  "A repeated abort marker hides its run, because the original marker may be lost.",
		Find:  "s.aborted.Add(in.offsets())",
		Put:   "",
		Tests: []string{"TestNoLostEntryExposesUncommittedBatches"},
	},
	{
		Name:  "run-ends-at-gap",
		Rule:  "Replay continues no run across missing entries, which may have held its marker.",
		Find:  "in != nil && in.ID.Index >= s.afterGap",
		Put:   "in != nil",
		Tests: []string{"TestNoLostEntryExposesUncommittedBatches"},
	},
	{
		Name:  "run-in-doubt-stays-open",
		Rule:  "Replay never assumes that a run was committed if its abort marker may be lost.",
		Find:  "in.ID.Index < s.afterGap && !in.inDoubt()",
		Put:   "in.ID.Index < s.afterGap",
		Tests: []string{"TestReplayEndsRunsBelowTheStableOffset"},
	},
	{
		Name:  "stable-offset-alone-commits-no-run",
		Rule:  "Replay assumes that compaction dropped a run's commit marker only if a gap follows the run.",
		Find:  "in.ID.Index < s.afterGap && !in.inDoubt()",
		Put:   "!in.inDoubt()",
		Tests: []string{"TestAnIntactReplicaDoesNotCommitARunThatItsLeaderLost"},
	},
	{
		Name:  "incomplete-coordinator-retires-producers",
		Rule:  "A coordinator that has lost an entry aborts its open transactions and fences its producers.",
		Find:  "retired := c.retireIfIncomplete()",
		Put:   "retired := false",
		Tests: []string{"TestATransactionCannotCommitAfterItsCoordinatorLostAnIntent"},
	},
	{
		Name:  "incomplete-coordinator-awaits-handover",
		Rule:  "A coordinator that has lost an entry first waits for a healthy replica to take over.",
		Find:  "if c.Incomplete() && c.awaitHandover() {",
		Put:   "if false {",
		Tests: []string{"TestACoordinatorThatLostStateWaitsForAHealthyReplica"},
	},
	{
		Name:  "lost-state-outlasts-retention",
		Rule:  "A replica with incomplete state stays marked for repair after its segments are deleted.",
		Find:  "return d.Cause != errStateLost &&\n",
		Put:   "return true &&\n",
		Tests: []string{"TestReplayOfACompactedLogFindsNoLostRecordsOrMarkers"},
	},
	{
		Name:  "lost-state-outlasts-restarts",
		Rule:  "A replica with incomplete transaction state stays marked for repair after any number of restarts.",
		Find:  " || s.Log != nil && s.Log.HasLostState()",
		Put:   "",
		Tests: []string{"TestAReplicaRemembersALostEntryAcrossRestarts"},
	},
	{
		Name:  "lost-marker-is-not-a-commit",
		Rule:  "A batch whose marker may be lost is reported as corrupt.",
		Find:  "if len(o.search.unknown) > 0 {",
		Put:   "if false {",
		Tests: []string{"TestALostMarkerNeverReadsAsACommit"},
	},
	{
		Name:  "search-notices-a-trim",
		Rule:  "A read fails if its markers may have been trimmed while it searched for them.",
		Find:  "case r.Offset < l.start: // the markers",
		Put:   "case false: // the markers",
		Tests: []string{"TestATrimDuringTheSearchDoesNotExposeAbortedRecords"},
	},
	{
		Name:  "compaction-keeps-abort-markers",
		Rule:  "Compaction keeps the markers that abort a run, for copies in progress.",
		Find:  "return h.Index != lastMarker && format.CountAborted(h.Kind, payload) == 0",
		Put:   "return h.Index != lastMarker",
		Tests: []string{"TestACopyGetsTheMarkerOfABatchThatCompactionHasDropped"},
	},
	{
		Name:  "compaction-waits-for-outcomes",
		Rule:  "Compaction ends before a batch whose marker it cannot see.",
		Find:  "case old.Overlaps(o.stable, t.CompleteFrom):",
		Put:   "case false:",
		Tests: []string{"TestCompactionWaitsForAMarkerThatItCannotSee"},
	},
}
