package main

// consensus are the rules of what nodes agree on.
var consensus = []mutant{
	{
		Name:  "commit-kept-with-entries",
		Rule:  "A member knows after a crash which changes of voters in its log were committed.",
		Find:  "			Commit: core.Index(m.GetCommit())}\n",
		Put:   "			Commit: 0}\n",
		Tests: []string{"TestGroupHistories"},
	},
	{
		Name:  "former-voters-tell",
		Rule:  "Former voters tell those who ask for their vote which change was committed.",
		Find:  "	if s.Leader != 0 || at.Index <= g.applied.Index || err != nil || core.Term(term) != at.Term {\n",
		Put:   "	if s.Leader != 0 || at.Index >= 0 || err != nil || core.Term(term) != at.Term {\n",
		Tests: []string{"TestFormerVoterTellsOfTheChange"},
	},
	{
		Name:  "only-voter-confirms-late",
		Rule:  "A new leader confirms nothing before it knows what was committed.",
		Find:  "len(g.heldReads) == 0 || s.Leader == g.node && !s.Ready {",
		Put:   "len(g.heldReads) == 0 || s.Leader == g.node && false {",
		Tests: []string{"TestOnlyVoterConfirmsWhatItHadCommitted"},
	},
	{
		Name:  "stuck-disk-gives-way",
		Rule:  "A leader whose disk is behind what the others have committed lets another one lead.",
		Find:  "	if g.ticks-g.lag.since < lagTicks {\n",
		Put:   "	if g.ticks >= g.lag.since {\n",
		Tests: []string{"TestLeaderWithAStuckDiskGivesWay"},
	},
	{
		Name:  "change-proposed-once",
		Rule:  "A change of members that is asked for again while it is under way adds nothing to the log.",
		Find:  "g.members.Changing() || g.changeProposed():\n",
		Put:   "g.members.Changing():\n",
		Tests: []string{"TestChangeOfMembersIsProposedOnce"},
	},
	{
		Name:  "proposal-taken-once",
		Rule:  "A command that a node passes on is proposed once, however often its message comes.",
		Find:  "	if g.seenProposals[from].isDuplicate(token) {\n",
		Put:   "	if token == 0 {\n",
		Tests: []string{"TestGroupHistories"},
	},
	{
		Name:  "levels-guard-the-log",
		Rule:  "Nothing that the first release cannot read is taken before its level is finalized.",
		Find:  "level := levelOf(c); level > finalized {\n",
		Put:   "level := levelOf(c); level > 99 {\n",
		Tests: []string{"TestClusterCommandsWaitForTheirLevel"},
	},
	{
		Name:  "base-until-active",
		Rule:  "The voters of the last active epoch are asked until another one is active.",
		Find:  "			m.setTransition(i.Partition, a.Base, target)\n",
		Put:   "			m.setTransition(i.Partition, voters, target)\n",
		Tests: []string{"TestAppointments", "TestFirstAppointmentOfAnOldPartition"},
	},
	{
		Name:  "replaced-folder-has-no-vote",
		Rule:  "A node gets another data folder when no partition counts on the former one.",
		Find:  "	case votes > 0 || n.Replacement != c.DirectoryID:\n",
		Put:   "	case n.Replacement != c.DirectoryID:\n",
		Tests: []string{"TestReplaceWaitsForTheVoters"},
	},
	{
		Name:  "older-copy-refused",
		Rule:  "A data folder that is an older copy does not take part.",
		Find:  "	if c.Start <= n.Start && !renews ||",
		Put:   "	if c.Start < n.Start && !renews ||",
		Tests: []string{"TestOlderCopyOfAFolderIsRefused"},
	},
	{
		Name:  "new-controller-waits",
		Rule:  "A new controller takes nobody for dead who had no time to speak.",
		Find:  "	return !c.alive(id, now) && now-c.startedAt >= int64(nodeTimeout)\n",
		Put:   "	return !c.alive(id, now)\n",
		Tests: []string{"TestNewControllerWaits"},
	},
}
