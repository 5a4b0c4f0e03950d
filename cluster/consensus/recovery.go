package consensus

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
)

// A member whose log is corrupt has forgotten its votes and the entries that it acknowledged. It has
// no Group until the leader has sent it a state that makes up for both:
//
//   - The leader first commits a new entry, which the member cannot have acknowledged. The state at
//     that entry has everything that the member ever helped, or could still help, to commit.
//   - The member continues recoveryTermGap terms ahead, past any election in which it may have voted.
//     That costs the group one election.

// recoveryTermGap is how many terms a recovered member skips. No candidate can get nearly this far
// ahead of a majority, because a majority must approve each new term in a pre-vote.
const recoveryTermGap = 64

// recovery identifies the log entry that the leader appended for a member's RecoveryRequest.
type recovery struct {
	token Token
	at    position
}

// RecoveryRequest returns the message with which a member asks for the state. The member repeats it
// to all nodes, with the same random token, until ParseRecovery accepts a response.
func RecoveryRequest(token Token) []byte { return appendToken(messageRecover, token) }

// ParseRecovery returns the state to restart the member from, if message is the response to its
// request.
func ParseRecovery(message []byte, token Token) (stored Stored, ok bool) {
	if len(message) < 9 || message[0] != messageState ||
		Token(binary.BigEndian.Uint64(message[1:])) != token {
		return stored, false
	}
	w, err := ParseWrite(message[9:])
	if err != nil || w.Snapshot == nil {
		return stored, false
	}
	return Stored{Snapshot: *w.Snapshot,
		HardState: HardState{Term: w.HardState.Term + recoveryTermGap, Commit: w.Snapshot.Index}}, true
}

// handleRecoveryRequest appends an entry for a new request, and responds to a retry once that
// entry is applied.
func (g *Group) handleRecoveryRequest(from core.NodeID, token Token) {
	s, r := g.current(), g.recoveries[from]
	switch {
	case s.Leader != g.node || !g.members.has(uint64(from)):
	case r.token != token || r.at.Term != s.Term:
		if at, err := g.append(nil); err == nil {
			g.recoveries[from] = recovery{token, at}
		}
	case g.applied.Index >= r.at.Index:
		w := Write{HardState: HardState{Term: s.Term}, Snapshot: &Snapshot{Index: g.applied.Index,
			Term: g.applied.Term, Members: g.members, State: g.machine.Snapshot()}}
		g.links.Send(from, w.Append(appendToken(messageState, token)))
	}
}
