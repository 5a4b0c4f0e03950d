package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// message is a Raft message.
type message = raftpb.Message

// The kinds of message between members. Numbers are never reused.
//
//	kind u8 | messageRaft:     raftpb.Message
//	        | messageProposal: token u64 | command
//	        | messageAccepted:   token u64 | index u64 | term u32
//	        | messageRejected: token u64
//	        | messageApplied:  index u64 | term u32
//	        | messageRecover:  token u64
//	        | messageState:    token u64 | Write
const (
	messageRaft     = 1
	messageProposal = 2
	messageAccepted = 3
	messageRejected = 4
	messageApplied  = 5
	messageRecover  = 6
	messageState    = 7
)

// ErrMessage reports a malformed message.
var ErrMessage = errors.New("malformed metadata message")

// ErrTailLost reports that this node is missing entries that it acknowledged. Its disk was wiped,
// was restored from an older copy or lost fsynced data. The node must stop and be replaced.
var ErrTailLost = errors.New("this node's metadata log is missing entries that it had acknowledged: its disk lost fsynced data, was wiped, or was restored from an older copy. Start the node with its newest data directory, or run pulsectl cluster replace and start it with an empty directory")

func appendToken(kind byte, token Token) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, uint64(token))
}

func appendPosition(b []byte, at position) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, uint64(at.Index)),
		uint32(at.Term))
}

func parsePosition(b []byte) position {
	return position{core.Index(binary.BigEndian.Uint64(b)),
		core.Term(binary.BigEndian.Uint32(b[8:]))}
}

func (g *Group) send(m *message) {
	b, err := proto.MarshalOptions{}.MarshalAppend([]byte{messageRaft}, m)
	core.Assert(err == nil, "a Raft message must be encodable")
	g.links.Send(core.NodeID(m.GetTo()), b)
}

// Step handles a message from another member. On error nothing changes.
func (g *Group) Step(from core.NodeID, b []byte) error {
	if len(b) == 0 || from == g.node {
		return ErrMessage
	}
	kind, body := b[0], b[1:]
	switch {
	case kind == messageRaft:
		return g.stepRaft(from, body)
	case kind == messageProposal && len(body) > 8:
		g.handleProposal(from, Token(binary.BigEndian.Uint64(body)), body[8:])
	case kind == messageAccepted && len(body) == 8+12:
		g.handleAccepted(Token(binary.BigEndian.Uint64(body)), parsePosition(body[8:]))
	case kind == messageRejected && len(body) == 8:
		g.handleRejected(Token(binary.BigEndian.Uint64(body)))
	case kind == messageApplied && len(body) == 12:
		g.handleAppliedPosition(from, parsePosition(body))
	case kind == messageRecover && len(body) == 8:
		g.handleRecoveryRequest(from, Token(binary.BigEndian.Uint64(body)))
	case kind == messageState: // a duplicate, meant for this node's previous process
	default:
		return fmt.Errorf("%w: kind %d with %d bytes", ErrMessage, kind, len(body))
	}
	g.flush()
	return nil
}

func (g *Group) stepRaft(from core.NodeID, b []byte) error {
	m := &message{}
	if err := proto.Unmarshal(b, m); err != nil {
		return fmt.Errorf("%w: %w", ErrMessage, err)
	}
	// A ReadIndex request may be forwarded by a former leader.
	if m.GetFrom() != uint64(from) && m.GetType() != raftpb.MsgReadIndex ||
		m.GetTo() != uint64(g.node) {
		return fmt.Errorf("%w: it is addressed from node %d to node %d, but node %d received it from node %d",
			ErrMessage, m.GetFrom(), m.GetTo(), g.node, from)
	}
	if err := g.check(m); err != nil {
		return err
	}
	if m.GetType() == raftpb.MsgPreVote {
		g.links.Send(from, appendPosition([]byte{messageApplied}, g.applied))
	}
	if g.withholdsVote(from, m) {
		return nil
	}
	switch m.GetType() {
	case raftpb.MsgReadIndex:
		if g.members.has(m.GetFrom()) { // raft cannot respond to a node that is not a member yet
			g.queueReadIndex(m)
		}
	case raftpb.MsgHeartbeat, raftpb.MsgApp, raftpb.MsgSnap:
		g.leaderMessages++
		_ = g.raft.Step(m)
	case raftpb.MsgPreVote:
		_ = g.raft.Step(m)
		g.outrun(m)
	case raftpb.MsgVote:
		g.breakTie(from, m.GetTerm())
		_ = g.raft.Step(m)
	case raftpb.MsgPreVoteResp, raftpb.MsgVoteResp:
		if m.GetReject() || !g.abstains() {
			_ = g.raft.Step(m)
		}
	default:
		_ = g.raft.Step(m) // fails for a response from a former member
	}
	g.flush()
	return nil
}

// LeaderMessages returns how many heartbeats, entries and snapshots this member has received. A
// rising count is the only proof that a leader is still active. Status is not proof: a learner
// holds no elections, so it keeps reporting the last leader long after that leader stepped down.
func (g *Group) LeaderMessages() uint64 { return g.leaderMessages }

// check rejects messages that would break raft's invariants. raft does not guard against messages
// that it would never send itself.
func (g *Group) check(m *message) error {
	malformed := fmt.Errorf("%w: %v from node %d", ErrMessage, m.GetType(), m.GetFrom())
	// ReadIndex is the only message without a term.
	if m.GetTerm() > uint64(core.TermMax) ||
		m.GetTerm() == 0 != (m.GetType() == raftpb.MsgReadIndex) || len(m.Responses) > 0 {
		return malformed
	}
	switch m.GetType() {
	case raftpb.MsgApp:
		if !inOrder(m) {
			return malformed
		}
	case raftpb.MsgSnap:
		meta := m.GetSnapshot().GetMetadata()
		if meta.GetIndex() == 0 || meta.GetTerm() == 0 || meta.GetTerm() > m.GetTerm() ||
			len(meta.GetConfState().GetVoters()) == 0 {
			return malformed
		}
	case raftpb.MsgHeartbeat:
		if m.GetTerm() >= uint64(g.hardState.Term) && m.GetCommit() > uint64(g.last) {
			return ErrTailLost
		}
	case raftpb.MsgAppResp:
		if s := g.current(); s.Leader == g.node && m.GetTerm() == uint64(s.Term) &&
			!m.GetReject() &&
			m.GetIndex() > uint64(g.last) {
			return malformed
		}
	case raftpb.MsgHeartbeatResp:
		if n := len(m.GetContext()); n != 0 && n != 8 {
			return malformed
		}
	case raftpb.MsgReadIndex, raftpb.MsgReadIndexResp:
		if len(m.Entries) != 1 || len(m.Entries[0].GetData()) != 8 {
			return malformed
		}
	case raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp,
		raftpb.MsgTimeoutNow:
	default:
		return malformed
	}
	return nil
}

// inOrder reports whether the entries of an append message are consecutive, with valid terms.
func inOrder(m *message) bool {
	index, term := m.GetIndex(), m.GetLogTerm()
	for _, e := range m.Entries {
		if e.GetIndex() != index+1 || e.GetTerm() < term {
			return false
		}
		index, term = e.GetIndex(), e.GetTerm()
	}
	return term <= m.GetTerm()
}
