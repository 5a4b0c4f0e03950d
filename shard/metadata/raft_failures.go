package metadata

// followVerdict acts on the failure detector's verdict, if that has changed.
func (rn *raftNode) followVerdict() {
	verdict := rn.shard.Ports.Members.Failures.Verdict()
	if verdict == rn.verdict {
		return
	}
	rn.verdict, rn.stepDue = verdict, true
	rn.publishSilent()
	for _, node := range verdict.Silent {
		rn.group.LeaderSilent(node)
	}
	for _, node := range verdict.Failed {
		rn.group.LeaderFailed(node)
	}
}
