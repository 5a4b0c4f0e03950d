package consensus

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3/raftpb"
)

// A voter on a copied data directory may have forgotten entries that it helped to commit. Another voter has
// them too, so a distrusted voter supports only a candidate whose log is at least as new as those of all other
// voters. It learns where their logs end from their pre-votes, which every voter without a leader sends.

// Trust ends the effect of Options.Distrusted.
func (g *Group) Trust() { g.logEnds = nil }

// withholdsVote reports whether a message must be dropped because it could elect a leader with the help of
// this member's distrusted log.
func (g *Group) withholdsVote(from core.NodeID, m *message) bool {
	if g.logEnds == nil {
		return false
	}
	switch m.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
		g.logEnds[from] = position{core.Index(m.GetIndex()), core.Term(m.GetLogTerm())}
		return !g.isNewest(g.logEnds[from])
	case raftpb.MsgPreVoteResp, raftpb.MsgVoteResp:
		term, _ := (&storage{log: &g.log}).Term(uint64(g.log.last()))
		return !m.GetReject() && !g.isNewest(position{g.log.last(), core.Term(term)})
	}
	return false
}

// isNewest reports whether the logs of all other voters are known to end at or before a position.
func (g *Group) isNewest(at position) bool {
	for _, voter := range slices.Concat(g.members.Voters, g.members.Outgoing) {
		end, known := g.logEnds[voter]
		if voter != g.node && (!known || end.Term > at.Term || end.Term == at.Term && end.Index > at.Index) {
			return false
		}
	}
	return true
}
