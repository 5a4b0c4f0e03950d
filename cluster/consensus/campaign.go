package consensus

import (
	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3"
)

// campaignEvery is the number of ticks between a voter's attempts to get elected. Voters make their
// first attempts two ticks apart, so that they do not split the vote.
const campaignEvery = 3

// campaign is a voter's attempt to get elected right after the leader has exited or the vote was
// split, without waiting for the election timeout. Other voters ignore the attempt until they too
// learn of the exit, so it is retried. Leaving the election to them is not enough, because their
// logs may be too short to win.
type campaign struct {
	at, until uint64    // ticks
	term      core.Term // a later term means an election is in progress; don't disrupt it
}

func (g *Group) campaignIn(ticks uint64) {
	g.campaign = campaign{g.ticks + ticks, g.ticks + electionTicks, g.current().Term}
}

// LeaderSilent reports that this node has stopped hearing from a node. If that is the leader, this member
// no longer ignores candidates. It does not campaign, because the others may still hear the leader.
func (g *Group) LeaderSilent(node core.NodeID) {
	if s := g.current(); node != g.node && s.Leader == node {
		g.silent = silentLeader{node, s.Term}
		_ = g.raft.ForgetLeader()
		g.flush()
	}
}

// silentLeader is a leader that LeaderSilent has made this member forget.
type silentLeader struct {
	node core.NodeID
	term core.Term
}

// lacksSilentLeader reports whether this member has known no leader since it forgot a silent one.
func (g *Group) lacksSilentLeader() bool {
	s := g.current()
	return g.silent.node != 0 && s.Leader == 0 && s.Term == g.silent.term
}

// LeaderFailed reports that a majority has called LeaderSilent for a node. If that was the leader, the first
// of the other voters campaigns at once, and the rest follow as in LeaderDied.
func (g *Group) LeaderFailed(node core.NodeID) {
	if !g.lacksSilentLeader() || g.silent.node != node {
		return
	}
	if g.campaignWithout(node) {
		_ = g.raft.Campaign()
		g.campaignIn(campaignEvery)
		g.flush()
	}
}

// campaignWithout schedules this member's campaign to replace a leader, if it is a voter. It reports whether
// it is the first in line.
func (g *Group) campaignWithout(leader core.NodeID) (first bool) {
	rank := uint64(0)
	for _, voter := range g.members.Voters {
		if voter == g.node {
			g.campaignIn(1 + 2*rank)
			return rank == 0
		}
		if voter != leader {
			rank++
		}
	}
	return false
}

// outrun is called with a pre-vote. If the candidate to replace a silent leader has an older log than this
// member, it may be unable to win, so this member campaigns without waiting for its turn.
func (g *Group) outrun(m *message) {
	if !g.lacksSilentLeader() || g.raft.BasicStatus().RaftState != raft.StateFollower {
		return
	}
	term, _ := (&storage{log: &g.log}).Term(uint64(g.log.last()))
	if term > m.GetLogTerm() || term == m.GetLogTerm() && uint64(g.last) > m.GetIndex() {
		_ = g.raft.Campaign()
	}
}

// breakTie is called with another voter's request for a vote. If this voter is a candidate in the
// same term, the vote is split, and both may have to wait for the election timeout. The one with the
// lower ID therefore campaigns again.
func (g *Group) breakTie(rival core.NodeID, term uint64) {
	s := g.raft.BasicStatus()
	if s.RaftState == raft.StateCandidate && s.GetTerm() == term && g.node < rival {
		g.campaignIn(1)
	}
}

func (g *Group) tickCampaign() {
	c := &g.campaign
	if g.ticks != c.at || c.at > c.until {
		return
	}
	if s := g.current(); s.Leader == 0 && s.Term == c.term {
		c.at += campaignEvery
		_ = g.raft.Campaign()
	}
}

// abstention keeps a candidate from winning after another member has reported a committed entry that
// the candidate lacks. Raft rules that out by itself, unless a voter was restored from a disk snapshot
// and has forgotten the entry. The abstention expires, because that member may never lead.
type abstention struct {
	lacks core.Index
	until uint64 // ticks
}

// noteApplied is called with the position that another member has applied.
func (g *Group) noteApplied(at position) {
	last, _ := (&storage{log: &g.log}).Term(uint64(g.log.last()))
	if at.Index > g.last && at.Term >= core.Term(last) { // a forced recovery has a later term
		g.abstention = abstention{at.Index, g.ticks + 2*electionTicks}
	}
}

func (g *Group) abstains() bool { return g.abstention.lacks > g.last && g.ticks < g.abstention.until }
