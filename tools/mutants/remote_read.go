package main

// remoteRead holds the rules that keep a bad bucket from costing a reader any records.
var remoteRead = []mutant{
	{
		Name:  "remote-read-two-downloads",
		Rule:  "A frame counts as corrupt only if two downloads agree.",
		Find:  "case !slices.EqualFunc(r.holes, it.suspect, hole.sameOffsets):",
		Put:   "case false:",
		Tests: []string{"TestAFrameIsCorruptOnlyAfterTwoDownloads"},
	},
	{
		Name:  "remote-read-retries-timeouts",
		Rule:  "A download that times out is retried.",
		Find:  "d.abort(c.retry, op.Err)",
		Put:   "d.abort(c.fail, op.Err)",
		Tests: []string{"TestASubscriptionWaitsForTheBucket"},
	},
	{
		Name:  "remote-read-foreign-frames",
		Rule:  "Intact frames in the wrong place are a storage error, which no consumer skips.",
		Find:  "case errors.Is(err, object.ErrForeign), errors.Is(err, format.ErrFrameUnknown):",
		Put:   "case false:",
		Tests: []string{"TestAnUnusableObjectIsNeverSkipped"},
	},
	{
		Name:  "remote-read-own-key",
		Rule:  "An object or page of another partition or key is rejected.",
		Find:  "if gotMagic != magic || gotID != id || got != want {",
		Put:   "if gotMagic != magic {",
		Tests: []string{"TestAnObjectOrPageUnderAnotherKeyIsRejected"},
	},
	{
		Name:  "remote-read-no-empty-response",
		Rule:  "A native fetch whose download is late gets an error, not an empty response.",
		Find:  "	if f.gaps == mail.GapsShown {\n		f.fail(port.ErrDownloading)",
		Put:   "	if false {\n		f.fail(port.ErrDownloading)",
		Tests: []string{"TestAFetchWaitsForTheBucketWithoutMemory"},
	},
	{
		Name:  "remote-read-one-chunk",
		Rule:  "A response never promises a chunk that may need a download.",
		Find:  "!p.Offloaded(f.offset) //",
		Put:   "true //",
		Tests: []string{"TestAColdFetchHasOneChunk"},
	},
	{
		Name:  "remote-read-falls-back",
		Rule:  "Uploaded records that are corrupt on disk are read from the bucket.",
		Find:  "corrupt && !p.Retired && p.inBucket(r.Offset)",
		Put:   "corrupt && false",
		Tests: []string{"TestUploadedRecordsAreReadFromTheBucketIfTheDiskFails"},
	},
	{
		Name:  "remote-read-lag-downloads-nothing",
		Rule:  "Lag metrics never download anything.",
		Find:  "if p.Offloaded(offset) {\n				p.estimateOffloaded(offset)",
		Put:   "if false {\n				p.estimateOffloaded(offset)",
		Tests: []string{"TestOffloadedJobsExpireWithoutAWorker"},
	},
}
