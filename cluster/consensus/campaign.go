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
