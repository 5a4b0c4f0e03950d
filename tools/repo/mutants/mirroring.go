package main

// mirroring holds the rules that keep a mirror identical to its source.
var mirroring = []mutant{
	{
		Name:  "standby-delivers-nothing",
		Rule:  "A standby keeps its scheduled messages until it is promoted.",
		Find:  "if r.table.Standby() {",
		Put:   "if false {",
		Tests: []string{"TestAStandbyDeliversNothingUntilItIsPromoted"},
	},
	{
		Name:  "standby-leases-nothing",
		Rule:  "A queue group that a mirror copies gets no jobs before the promotion.",
		Find:  "if !p.Topic.Config.HoldsGroup(group) {",
		Put:   "if true {",
		Tests: []string{"TestAHeldGroupGetsNoJobsUntilThePromotion"},
	},
	{
		Name:  "mirror-only-at-log-end",
		Rule:  "A mirrored batch is stored only at its own base offset.",
		Find:  "!b.Duplicate && b.Base != end {",
		Put:   "false {",
		Tests: []string{"TestMirroredBatchIsStoredOnlyAtTheLogEnd"},
	},
	{
		Name:  "mirror-duplicate-waits",
		Rule:  "A duplicate is acknowledged only once its original is durable.",
		Find:  "a.acks, a.nextOffset = r.Acks, b.Next()",
		Put:   "if a.acks, a.nextOffset = r.Acks, b.Next(); b.Duplicate && r.Mirrored { a.nextOffset = 0 }",
		Tests: []string{"TestMirroredDuplicateIsAcknowledgedOnlyWithItsOriginal"},
	},
	{
		Name:  "mirror-rejects-producers",
		Rule:  "A mirror topic rejects ordinary batches.",
		Find:  "if r.Mirrored || p.Topic.Config.Mirror {",
		Put:   "if r.Mirrored {",
		Tests: []string{"TestMirrorRejectsEveryOtherWrite"},
	},
	{
		Name:  "mirror-drops-aborted",
		Rule:  "A mirror copies no aborted records.",
		Find:  "aborting[aborted[0].ProducerID] = true",
		Put:   "aborting[aborted[0].ProducerID] = false",
		Tests: []string{"TestOnlyCommittedRecordsAreCopied"},
	},
	{
		Name:  "mirror-compares-tail",
		Rule:  "A mirror stops if the source has other records at the destination's last offsets.",
		Find:  "t.compare(batches, ",
		Put:   "t.compare(nil, ",
		Tests: []string{"TestTruncatedSourceStopsThePartition"},
	},
	{
		Name:  "mirror-source-id",
		Rule:  "A mirror copies only from the topic that it began with.",
		Find:  `id != "" && id != s.id.String()`,
		Put:   "false",
		Tests: []string{"TestRecreatedSourceStopsTheTopic"},
	},
	{
		Name:  "mirror-offsets-follow-data",
		Rule:  "Groups' offsets count as safe only after every partition has reached its watermark.",
		Find:  "c != nil && m.reached(c)",
		Put:   "c != nil",
		Tests: []string{"TestOffsetsAreProvisionalWhileTheirOutputMayBeMissing"},
	},
	{
		Name:  "mirror-stopped-holds-offsets",
		Rule:  "No offset counts as safe while a partition has stopped.",
		Find:  "func(p *partition) bool { return p.stopped }",
		Put:   "func(p *partition) bool { return false }",
		Tests: []string{"TestMirrorNeverDivergesSilently"},
	},
	{
		Name:  "mirror-keeps-moved-group",
		Rule:  "A group that has moved to the destination is not set back.",
		Find:  "source.offset < safe && setBack && !c.overtaken",
		Put:   "source.offset < safe",
		Tests: []string{"TestOffsetsFollowTheSourceButNeverRewindAGroupThatAdvanced"},
	},
	{
		Name:  "mirror-promotion-waits",
		Rule:  "A promotion waits for writes, open transactions and active groups.",
		Find:  "case failure == nil && len(obstacles) == 0:",
		Put:   "case failure == nil:",
		Tests: []string{"TestPromotionWaitsForEachObstacle", "TestPromotionCopiesTheRestItself"},
	},
}
