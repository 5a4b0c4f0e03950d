package main

// remoteSimulated holds the rules of tiered storage whose absence the simulator found.
var remoteSimulated = []mutant{
	{
		Name:  "remote-restored-gap-is-shown",
		Rule:  "A consumer reaches the end of a restored log whose last records were aborted.",
		Find:  "(p.Transactions != nil || p.Manifest != nil) && !p.Retired",
		Put:   "p.Transactions != nil && !p.Retired",
		Tests: []string{"TestConsumerPassesAbortedRecordsAtTheEndOfARestoredLog"},
	},
	{
		Name:  "index-with-unreadable-blocks-expires",
		Rule:  "An index that may lack markers because of a read error is rebuilt, even if consumers keep using it.",
		Find:  "j.unreadable && j.transactional {",
		Put:   "false {",
		Tests: []string{"TestMarkerIsFoundAfterATemporaryReadError"},
	},
	{
		Name:  "remote-sweep-downloads-twice",
		Rule:  "A sweep reports a page as missing only if two downloads of it are corrupt.",
		Find:  "w.readPage(e, true)",
		Put:   "w.readPage(e, false)",
		Tests: []string{"TestSweepRepeatsACorruptDownloadOfAPage"},
	},
	{
		Name:  "remote-sweep-between-rewrites",
		Rule:  "An abandoned rewrite is repeated only after a sweep has had time to delete its objects.",
		Find:  "max(o.RewriteInterval, 2*o.SweepInterval)",
		Put:   "o.RewriteInterval",
		Tests: []string{"TestASweepRunsBetweenTwoAbandonedRewrites"},
	},
}
