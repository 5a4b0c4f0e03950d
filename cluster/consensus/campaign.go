package consensus

import "github.com/pulsemq/pulsemq/core"

// campaignEvery is the number of ticks between a voter's attempts to get elected. Voters make their
// first attempts two ticks apart, so that they do not split the vote.
const campaignEvery = 3

// campaign is a voter's attempt to get elected right after the leader has exited, without waiting
// for the election timeout. Other voters ignore the attempt until they too learn of the exit, so it
// is retried. Leaving the election to them is not enough, because their logs may be too short to
// win.
type campaign struct {
	at, until uint64    // ticks
	term      core.Term // a later term means an election is in progress; don't disrupt it
}

func (g *Group) campaignIn(ticks uint64) {
	g.campaign = campaign{g.ticks + ticks, g.ticks + electionTicks, g.current().Term}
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
