package consensus

import "github.com/pulsemq/pulsemq/core"

// campaignEvery is the ticks between two tries. Voters begin two ticks apart, and so do not meet.
const campaignEvery = 3

// campaign is a voter's wish to be elected before its election timeout. It tries several times: a
// voter that has not yet heard of the leader's end ignores it, and may itself have too short a log.
type campaign struct {
	at, until uint64    // ticks
	term      core.Term // a later one means that an election is under way, which it would spoil
}

func (g *Group) campaignIn(ticks uint64) {
	g.campaign = campaign{g.ticks + ticks, g.ticks + electionTicks, g.current().Term}
}

func (g *Group) standForElection() {
	c := &g.campaign
	if g.ticks != c.at || c.at > c.until {
		return
	}
	if s := g.current(); s.Leader == 0 && s.Term == c.term {
		c.at += campaignEvery
		_ = g.raft.Campaign()
	}
}
