package main

// links are the rules by which nodes trust each other's words, and shards bear what comes late.
var links = []mutant{
	{
		Name:  "link-incarnation",
		Rule:  "A node whose disk was replaced is not taken for the one that was registered.",
		Find:  "	case peer.DirectoryID != known.DirectoryID:\n",
		Put:   "	case false:\n",
		Tests: []string{"TestRefusals"},
	},
	{
		Name:  "link-start",
		Rule:  "A node that runs on an old copy of its data folder is refused.",
		Find:  "	case peer.Start < known.Start:\n",
		Put:   "	case false:\n",
		Tests: []string{"TestRefusals"},
	},
	{
		Name:  "link-members-only",
		Rule:  "A node that the metadata have removed takes no part in replication.",
		Find:  "if peer.Link == link.Control || r.isMember(peer) && r.isMember(&r.Peers.Self.Hello) {",
		Put:   "if true {",
		Tests: []string{"TestRemovedAndReplacedNodesAreCutOff"},
	},
	{
		Name:  "link-credit",
		Rule:  "A node is sent no more than it has granted, so that a slow one costs no memory.",
		Find:  "inFlight > c.granted/smallShare && inFlight+uint64(frameBytes)+reserve > c.granted {",
		Put:   "inFlight == 1 {",
		Tests: []string{"TestCreditBoundsWhatIsSent", "TestLinkModel"},
	},
	{
		Name:  "link-alive-both-ways",
		Rule:  "A node that is heard and does not hear is not alive.",
		Find:  "	return ok && l.nodes[i].hearsUs && l.nodes[i].heard(now)\n",
		Put:   "	return ok && l.nodes[i].heard(now)\n",
		Tests: []string{"TestAliveNeedsBothDirections"},
	},
	{
		Name:  "message-late-change",
		Rule:  "What a shard is told of a topic late does not undo what came after it.",
		Find:  "	if r.Epoch < m.metadataEpoch {\n",
		Put:   "	if false {\n",
		Tests: []string{"TestTopicsWithFaultyMessages"},
	},
	{
		Name:  "message-late-deletion",
		Rule:  "Deleting a group's offsets late takes nothing from the next group of the name.",
		Find:  "Group: d.name, Owner: d.owner}",
		Put:   "Group: d.name, Owner: 1 << 62}",
		Tests: []string{"TestGroupsWithFaultyMessages"},
	},
	{
		Name:  "message-lost-deletion",
		Rule:  "Offsets whose deletion did not reach the disk are not said to be deleted.",
		Find:  "	if !d.lost {\n",
		Put:   "	if true {\n",
		Tests: []string{"TestLostDeletionIsAskedAgain"},
	},
	{
		Name:  "message-double-letter",
		Rule:  "Dead letters that come twice are stored once.",
		Find:  "p.producers.stored(b); w.records > 0 {",
		Put:   "p.producers.stored(b); w.records > 1<<30 {",
		Tests: []string{"TestDeadLettersWithFaultyMessages"},
	},
}
