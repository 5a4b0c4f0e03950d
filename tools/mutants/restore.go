package main

// restore holds the rules for flushes, clones and restoring from the bucket.
var restore = []mutant{
	{
		Name:  "remote-resume-permission",
		Rule:  "Only a manager of the cluster resumes a fenced topic.",
		Find:  "if resume || m.Topic == \"\" {",
		Put:   "if m.Topic == \"\" {",
		Tests: []string{"TestResumeNeedsThePermissionToManageTheCluster"},
	},
	{
		Name:  "remote-flush-index",
		Rule:  "A flush is done only when a restore point covers the log as it was at the start.",
		Find:  "p.RestorePointIndex < min(target, p.Index)",
		Put:   "min(target, p.Index) == 0",
		Tests: []string{"TestFlushWaitsForTheIndexThatItFirstSaw"},
	},
	{
		Name:  "remote-flush-metadata",
		Rule:  "A flush is done only when the metadata is in the bucket.",
		Find:  "controller.Pending && controller.UploadedEpoch < f.epoch",
		Put:   "false",
		Tests: []string{"TestFlushWaitsForTheMetadata"},
	},
	{
		Name:  "remote-never-starts-over",
		Rule:  "The controller uploads nothing to a bucket that has lost its snapshot.",
		Find:  "case missing && !foreign:",
		Put:   "case false:",
		Tests: []string{"TestWrongBucketIsUnavailableUntilResumed"},
	},
	{
		Name:  "remote-foreign-key-fences",
		Rule:  "A snapshot under an unknown token fences the cluster.",
		Find:  "case (isSnapshot || isMarker) && len(d.foreign) < listedMax:",
		Put:   "case false:",
		Tests: []string{"TestCloneDeletesNothingOfTheOriginal", "TestOldCopyFencesItselfBeforeItWrites"},
	},
	{
		Name:  "remote-purge-only-deleted",
		Rule:  "The controller removes only partitions that its snapshot shows as deleted, and not unknown ones.",
		Find:  "ok && status == cluster.PartitionDeleted",
		Put:   "ok && status != cluster.PartitionLive",
		Tests: []string{"TestDeletedPartitionLeavesTheBucketAfterAnHour"},
	},
	{
		Name:  "remote-clone-fence-stops-partitions",
		Rule:  "A fenced cluster doesn't upload, delete or offload, even after the foreign key is gone.",
		Find:  "return s.Mode == RemoteActive && now",
		Put:   "return s.Mode != RemoteUnused && now",
		Tests: []string{"TestFenceOutlastsTheForeignKey"},
	},
	{
		Name:  "remote-clone-topic-id",
		Rule:  "A restore point of another topic is never installed.",
		Find:  "topic.ID[:]); !own {",
		Put:   "topic.ID[:]); !own && false {",
		Tests: []string{"TestRestoreRejectsTheRestorePointOfAClonesTopic", "TestLostPartitionRejectsTheRestorePointOfAClonesTopic"},
	},
	{
		Name:  "remote-restore-marker",
		Rule:  "No broker starts on a directory whose restore is unfinished.",
		Find:  "\t\treturn nil, err\n\t}\n\treturn open(files, o)\n}\n\nfunc open(",
		Put:   "\t\t_ = err\n\t}\n\treturn open(files, o)\n}\n\nfunc open(",
		Tests: []string{"TestRestoreCanBeRepeatedAfterAnyFailedRequest"},
	},
	{
		Name:  "remote-restore-frame",
		Rule:  "Every restored log ends with a restored frame.",
		Find:  "[]core.NodeID{p.options.Config.Broker.NodeID}, true)",
		Put:   "[]core.NodeID{p.options.Config.Broker.NodeID}, false)",
		Tests: []string{"TestCountersNeverRepeatAfterRestores"},
	},
	{
		Name:  "remote-restore-clone",
		Rule:  "A restore doesn't choose between the snapshots of a cluster and its clone.",
		Find:  "err = s.checkOwnsAll(keys)",
		Put:   "err = nil",
		Tests: []string{"TestSnapshotOfACloneNeedsTheOperatorsChoice"},
	},
	{
		Name:  "remote-restore-producer-ids",
		Rule:  "A restored frame moves a transaction coordinator's producer IDs forward.",
		Find:  "s.counter = max(s.counter, min(era, eraMax)*countersPerEra)",
		Put:   "",
		Tests: []string{"TestCountersNeverRepeatAfterRestores"},
	},
}
