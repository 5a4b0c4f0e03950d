package main

// remoteRewrite holds the rules for when a compacted log is uploaded again, and for what a rewrite may skip.
var remoteRewrite = []mutant{
	{
		Name:  "remote-rewrite-all-records",
		Rule:  "A rewrite's manifest waits for all of its records.",
		Find:  " || s.waitingBytes(s.rewrites.limit) > 0 {",
		Put:   " {",
		Tests: []string{"TestARewriteNeverReplacesAnIntactObjectWithAGap"},
	},
	{
		Name:  "remote-rewrite-all-stored",
		Rule:  "A rewrite's manifest waits for the PUTs of all its objects.",
		Find:  "if s.exporting || s.objects.uploads.Len() > 0 || s.waitingBytes",
		Put:   "if s.exporting || s.waitingBytes",
		Tests: []string{"TestTheFirstUploadOfACompactedLogIsCommittedAsAWhole"},
	},
	{
		Name:  "remote-rewrite-twice-the-bytes",
		Rule:  "A log is rewritten when its manifest has twice the local bytes.",
		Find:  "d.Bytes(s.Replica.LogStartOffset()) >= 2*s.Replica.SizeBytes() ||",
		Put:   "false ||",
		Tests: []string{"TestARewriteStartsWhenTheBucketHasTwiceTheLocalBytes"},
	},
	{
		Name:  "remote-rewrite-weekly",
		Rule:  "A log that has been compacted is rewritten weekly.",
		Find:  "s.Shard.Now >= r.finishedAt+int64(o.RewriteInterval))",
		Put:   "false)",
		Tests: []string{"TestARewriteWaitsForARunningSweep"},
	},
	{
		Name:  "remote-rewrite-only-compacted",
		Rule:  "A log is not rewritten unless compaction has run.",
		Find:  "return s.Replica.CompactionID() != r.compactionID &&",
		Put:   "return true &&",
		Tests: []string{"TestARewriteRemovesCompactedRecordsFromTheBucket"},
	},
	{
		Name:  "remote-rewrite-after-restore",
		Rule:  "A restored compacted log is rewritten.",
		Find:  "return origin.Cluster != s.cluster }",
		Put:   "return false }",
		Tests: []string{"TestARestoredCompactedLogIsUploadedAgain"},
	},
	{
		Name:  "remote-rewrite-after-uploads",
		Rule:  "A rewrite waits for the uploads in flight.",
		Find:  "s.exporting || s.objects.uploads.Len() > 0 || !s.manifestSettled() {",
		Put:   "s.exporting || !s.manifestSettled() {",
		Tests: []string{"TestARewriteWaitsForTheUploadsInFlight"},
	},
	{
		Name:  "remote-rewrite-below-remote-end",
		Rule:  "Compaction leaves alone the segments that the leader has not uploaded.",
		Find:  "l.onlyUploaded(l.compactable(), c.ports.Level)",
		Put:   "l.compactable()",
		Tests: []string{"TestCompactionWaitsForTheUpload"},
	},
	{
		Name:  "remote-rewrite-whole-segments",
		Rule:  "Compaction leaves alone a segment that is only partly uploaded.",
		Find:  "\treturn segments[:n]\n}\n\n// CompactionID",
		Put:   "\treturn segments[:min(n+1, len(segments))]\n}\n\n// CompactionID",
		Tests: []string{"TestCompactionStaysBelowTheRemoteEnd"},
	},
	{
		Name:  "remote-rewrite-known-gap",
		Rule:  "A rewrite passes a gap that the bucket has too.",
		Find:  "\t\tm.addGaps(u)\n",
		Put:   "",
		Tests: []string{"TestARewriteKeepsAGapThatTheBucketHasToo"},
	},
	{
		Name:  "remote-rewrite-missing-gap",
		Rule:  "A rewrite passes corrupt records whose object is missing.",
		Find:  ", s.Manifest.Gaps, s.verified.missing.offsets)",
		Put:   ", s.Manifest.Gaps)",
		Tests: []string{"TestARewriteSkipsRecordsThatAreBothCorruptAndMissing"},
	},
	{
		Name:  "remote-rewrite-each-gap",
		Rule:  "A rewrite that may skip one gap still stops at the next.",
		Find:  "j.SkipLost == nil || !j.SkipLost(gap)",
		Put:   "j.SkipLost == nil",
		Tests: []string{"TestARewriteSkipsOnlyWhatTheBucketLacks"},
	},
}
