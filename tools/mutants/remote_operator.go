package main

// remoteOperator are the rules of the commands with which operators control tiered storage.
var remoteOperator = []mutant{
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
		Name:  "remote-flush-repair",
		Rule:  "A flush is not done while the leader looks for lost objects or uploads them again.",
		Find:  "newest != nil && !s.pointInDoubt()",
		Put:   "newest != nil",
		Tests: []string{"TestAFlushAfterAResumeWaitsUntilTheLocalRecordsAreInTheBucketAgain"},
	},
	{
		Name:  "remote-flush-groups",
		Rule:  "A flush of all topics waits for the groups' topic, even if no node uploads it yet.",
		Find:  "!t.Enabled && !p.Uploading && !groups",
		Put:   "!t.Enabled && !p.Uploading && (!groups || p.Err == nil)",
		Tests: []string{"TestFlushWaitsUntilTheGroupsTopicUploads"},
	},
}
