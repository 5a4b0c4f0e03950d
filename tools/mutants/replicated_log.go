package main

// replicatedLog are the rules by which a replica's log is cut, applied, dropped and copied.
var replicatedLog = []mutant{
	{
		Name:  "log-state-waits-for-commit",
		Rule:  "A state is taken and written when its index is applied.",
		Find:  "r != nil && l.AppliedIndex() < l.index {\n\t\tr.pendingSnapshot,",
		Put:   "r != nil && false {\n\t\tr.pendingSnapshot,",
		Tests: []string{"TestStateAndLogStartWaitForTheCommit"},
	},
	{
		Name:  "log-trim-waits-for-commit",
		Rule:  "The start of a replicated log moves when its frame is applied.",
		Find:  "n, reached := 0, l.AppliedIndex()",
		Put:   "n, reached := 0, l.durableIndex",
		Tests: []string{"TestStateAndLogStartWaitForTheCommit"},
	},
	{
		Name:  "log-applied-is-durable",
		Rule:  "An entry that others have committed is applied when it is durable here.",
		Find:  " && u.frames[u.head].Index <= l.durableIndex",
		Put:   "",
		Tests: []string{"TestModelReplicas"},
	},
	{
		Name:  "log-recovery-applies-committed",
		Rule:  "A start replays only what is known to be committed.",
		Find:  "h.Index <= commit)",
		Put:   "h.Index <= commit+indexMax)",
		Tests: []string{"TestTruncateAcrossSegmentsAndCrashes"},
	},
	{
		Name:  "log-cut-begins-a-generation",
		Rule:  "What is cut does not come back after a crash.",
		Find:  "\tl.generation, l.generationStart = l.generation+1, next\n",
		Put:   "",
		Tests: []string{"TestTruncateAcrossSegmentsAndCrashes"},
	},
	{
		Name:  "log-dropped-is-forgotten",
		Rule:  "The journal forgets a replica that has left.",
		Find:  "\t\t*p = Partition{Journaled: p.Journaled, Dropped: true}\n",
		Put:   "",
		Tests: []string{"TestNothingOfADroppedReplicaComesBack"},
	},
	{
		Name:  "log-suspect-lasts",
		Rule:  "A replica stays suspect over restarts.",
		Find:  "\t\t\tc.Flags |= format.CheckpointSuspect\n",
		Put:   "",
		Tests: []string{"TestSuspectUntilTrusted"},
	},
	{
		Name:  "log-start-finishes-a-swap",
		Rule:  "A start puts a copy in place that the journal calls finished.",
		Find:  "return swapDirs(files, format.CopyDir(id.Partition), id.dir())",
		Put:   "return nil",
		Tests: []string{"TestCopyTakesThePlaceOfALogAtOnce"},
	},
	{
		Name:  "log-copy-is-synced",
		Rule:  "A copy is durable before it takes the place of a log.",
		Find:  "errors.Join(headerErr, err, f.Sync(), f.Close())",
		Put:   "errors.Join(headerErr, err, f.Close())",
		Tests: []string{"TestCopyTakesThePlaceOfALogAtOnce"},
	},
	{
		Name:  "log-copy-takes-nothing-back",
		Rule:  "A copy does not take the place of a newer log.",
		Find:  "!p.MayInstall(request.epoch, c.Node, end, p.log) || ",
		Put:   "",
		Tests: []string{"TestRepairUnderLoadTakesNothingBack"},
	},
	{
		Name:  "log-compacted-segment-is-closed",
		Rule:  "Nothing is appended to a compacted segment that a copy left at the end of a log.",
		Find:  "l.writing.rollWanted || g.header.ReplacesNext != 0",
		Put:   "l.writing.rollWanted",
		Tests: []string{"TestNothingIsAppendedToACompactedCopy"},
	},
}
