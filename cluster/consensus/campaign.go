package consensus

import "github.com/pulsemq/pulsemq/core"

// campaignEvery is the number of ticks between attempts. Voters start two ticks apart, so that they
// do not collide.
const campaignEvery = 3

// campaign is a voter's attempt to get elected before its election timeout. The attempt is retried,
// because other voters ignore it until they learn that the leader has exited. Their own logs may be
// too short for them to win instead.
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
