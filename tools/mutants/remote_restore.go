package main

// remoteRestore holds the rules for restoring a cluster or a partition from the bucket.
var remoteRestore = []mutant{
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
		Find:  "[]core.NodeID{x.options.Config.Broker.NodeID}, true)",
		Put:   "[]core.NodeID{x.options.Config.Broker.NodeID}, false)",
		Tests: []string{"TestCountersNeverRepeatAfterRestores"},
	},
	{
		Name:  "remote-restore-later-era",
		Rule:  "A restore continues after the epochs of earlier restores.",
		Find:  "int64(point), int64(m.restoredEpoch))",
		Put:   "int64(point))",
		Tests: []string{"TestEveryRestoreBeginsALaterEra"},
	},
	{
		Name:  "remote-restore-copies-points",
		Rule:  "A restored cluster has its own restore points before it starts.",
		Find:  "return put(ctx, x.options.Store, object.PointKey(x.dir.ClusterID, id, key.PointName), b)",
		Put:   "return nil",
		Tests: []string{"TestClusterThatNeverStartedCanBeRestored"},
	},
	{
		Name:  "remote-restore-keeps-finished",
		Rule:  "A repeated restore deletes nothing under a prefix that has a snapshot.",
		Find:  "err := snapshotKeys(ctx, store, id); !errors.Is(err, ErrUnknownCluster)",
		Put:   "err := snapshotKeys(ctx, store, id); err != nil && !errors.Is(err, ErrUnknownCluster)",
		Tests: []string{"TestRepeatedRestoreLeavesAFinishedClusterAlone"},
	},
	{
		Name:  "remote-restore-clone",
		Rule:  "A restore doesn't choose between the snapshots of a cluster and its clone.",
		Find:  "err = s.checkOwnsAll(keys)",
		Put:   "err = nil",
		Tests: []string{"TestSnapshotOfACloneNeedsTheOperatorsChoice"},
	},
	{
		Name:  "remote-restore-refill-gap",
		Rule:  "A refilled partition continues after a gap in its epochs.",
		Find:  "case f.epoch < f.point.Epoch+core.LeaderEpochGap/2:",
		Put:   "case f.epoch <= f.point.Epoch:",
		Tests: []string{"TestLostPartitionContinuesFromItsRestorePoint"},
	},
	{
		Name:  "remote-restore-refill-empty-bucket",
		Rule:  "A lost partition starts empty only if the bucket has its cluster's metadata.",
		Find:  "\t\tif len(op.Keys) == 0 {\n\t\t\treturn errors.New(\"the bucket has no metadata",
		Put:   "\t\tif false {\n\t\t\treturn errors.New(\"the bucket has no metadata",
		Tests: []string{"TestLostPartitionDoesNotTrustAnEmptyBucket"},
	},
}
