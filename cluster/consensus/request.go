package consensus

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

const (
	// pendingMax limits a member's pending requests.
	pendingMax = 1024

	// requestTimeoutTicks is the timeout after which a request's outcome is Unknown.
	requestTimeoutTicks = 100

	// resultsKept is how many recent results of Machine.Apply are kept. A forwarded command can be
	// applied here before the leader reports its log position, so its result is looked up later.
	resultsKept = 64
)

var (
	// ErrNoLeader reports that this member knows of no leader.
	ErrNoLeader = errors.New("the cluster has no controller: a majority of the metadata voters must be up and connected; try again")
	// ErrBusy reports that too many requests are in flight, or that the leader is about to change.
	ErrBusy = errors.New("the controller is changing, or too many metadata changes are in progress; try again")
	// ErrMembersChanging reports that the previous membership change is still in progress.
	ErrMembersChanging = errors.New("the set of metadata voters is changing; try again")
)

// requests tracks this member's unfinished requests.
type requests struct {
	next          Token
	pending       []pending  // in request order
	parkedReads   []*message // ReadIndex requests held until a new leader is ready
	results       [resultsKept]result
	seenProposals map[core.NodeID]*seenTokens
}

// pending is a request that waits for a log entry or for another member's response.
type pending struct {
	token    Token
	deadline uint64
	term     core.Term // the term in which it was made
	at       position  // its entry's position; index 0 until known
	read     bool      // a ReadIndex request, satisfied by any entry at the index
}

// seenTokens holds the tokens of another member's latest proposals, to detect duplicates. It has
// room for as many proposals as a member may have in flight.
type seenTokens struct {
	tokens [pendingMax]Token
	next   int
}

// isDuplicate reports whether a proposal's token was seen before, and remembers it if not.
func (h *seenTokens) isDuplicate(token Token) bool {
	if slices.Contains(h.tokens[:], token) {
		return true
	}
	h.tokens[h.next] = token
	h.next = (h.next + 1) % len(h.tokens)
	return false
}

type result struct {
	at    position
	done  bool
	value any
}

func (a *requests) init(o *Options) {
	h := fnv.New32a()
	h.Write(binary.BigEndian.AppendUint64(o.DirectoryID[:], o.Start))
	a.next, a.seenProposals = Token(h.Sum32())<<32, map[core.NodeID]*seenTokens{}
}

func (g *Group) addPending(p pending) Token {
	g.next++
	p.token, p.deadline, p.term = g.next, g.ticks+requestTimeoutTicks, g.current().Term
	g.pending = append(g.pending, p)
	return p.token
}

// Propose submits a command, forwarding it if this member is not the leader. Machine.Done reports
// the outcome. If Propose returns an error, the command was not accepted and Done is not called.
func (g *Group) Propose(command []byte) (Token, error) {
	core.Assert(len(command) > 0, "a command has a payload")
	leader := g.current().Leader
	switch {
	case leader == 0:
		return 0, ErrNoLeader
	case len(g.pending) >= pendingMax:
		return 0, ErrBusy
	case leader != g.node:
		token := g.addPending(pending{})
		g.links.Send(leader, append(appendToken(messageProposal, token), command...))
		return token, nil
	}
	at, err := g.append(command)
	if err != nil {
		return 0, err
	}
	return g.addPending(pending{at: at}), nil
}

// append adds a command to the leader's log, after all of raft's earlier writes.
func (g *Group) append(command []byte) (position, error) {
	if g.raft.Propose(command) != nil {
		return position{}, ErrBusy
	}
	g.last++
	g.unflushed = true
	return position{g.last, g.current().Term}, nil
}

// handleProposal handles a command forwarded by another member. The message may arrive twice, but
// the command must be proposed only once.
func (g *Group) handleProposal(from core.NodeID, token Token, command []byte) {
	if g.seenProposals[from] == nil {
		g.seenProposals[from] = &seenTokens{}
	}
	if g.seenProposals[from].isDuplicate(token) {
		return
	}
	response := appendToken(messageRejected, token)
	if g.current().Leader == g.node {
		if at, err := g.append(command); err == nil {
			response = appendPosition(appendToken(messageAccepted, token), at)
		}
	}
	g.links.Send(from, response)
}

// handleAccepted handles the leader's report of a proposal's log position.
func (g *Group) handleAccepted(token Token, at position) {
	i := g.find(token)
	if i < 0 || g.pending[i].at.Index != 0 || g.pending[i].read || at.Index == 0 {
		return
	}
	if at.Index > g.applied.Index {
		g.pending[i].at = at
		return
	}
	o := Outcome{}
	if r := &g.results[at.Index%resultsKept]; r.at.Index == at.Index {
		o = r.outcome(at)
	}
	g.complete(i, o)
}

// handleRejected handles the leader's rejection of a proposal.
func (g *Group) handleRejected(token Token) {
	if i := g.find(token); i >= 0 && g.pending[i].at.Index == 0 && !g.pending[i].read {
		g.complete(i, Outcome{Verdict: Rejected})
	}
}

// ReadIndex asks a majority whether the leader still leads, for a linearizable read. Once
// Machine.Done reports Committed, the machine has applied every command that was committed before
// this call.
func (g *Group) ReadIndex() (Token, error) {
	switch {
	case g.current().Leader == 0:
		return 0, ErrNoLeader
	case len(g.pending) >= pendingMax:
		return 0, ErrBusy
	}
	token := g.addPending(pending{read: true})
	g.queueReadIndex(&message{
		Type: raftpb.MsgReadIndex.Enum(), From: new(uint64(g.node)),
		Entries: []*raftpb.Entry{{Data: binary.BigEndian.AppendUint64(nil, uint64(token))}},
	})
	return token, nil
}

// queueReadIndex holds a ReadIndex request until a new leader knows what earlier leaders committed,
// and then passes it to raft. The raft library has the same wait, but skips it when the leader is
// the only voter.
func (g *Group) queueReadIndex(m *message) {
	if len(g.parkedReads) < pendingMax {
		g.parkedReads = append(g.parkedReads, m)
	}
	g.unflushed = true
	g.stepParkedReads()
}

func (g *Group) stepParkedReads() {
	if s := g.current(); len(g.parkedReads) == 0 || s.Leader == g.node && !s.Ready {
		return
	}
	for _, m := range g.parkedReads {
		_ = g.raft.Step(m) // dropped when there is no leader: its outcome stays unknown
	}
	g.parkedReads = nil
}

func (g *Group) handleReadState(read raft.ReadState) {
	i := g.find(Token(binary.BigEndian.Uint64(read.RequestCtx)))
	if i < 0 || !g.pending[i].read {
		return
	}
	index := core.Index(read.Index)
	if index <= g.applied.Index {
		g.complete(i, Outcome{Verdict: Committed, Index: index})
		return
	}
	g.pending[i].at.Index = index
}

// ChangeMembers sets the group's voters and learners. Only the leader can do this, one change at a
// time, and Members shows when it has taken effect. A change that overlaps another is dropped.
func (g *Group) ChangeMembers(voters, learners []core.NodeID) error {
	core.Assert(len(voters) > 0, "the metadata group must keep at least one voter")
	s := g.current()
	switch {
	case s.Leader != g.node:
		return ErrNoLeader
	case !s.Ready || g.members.Changing() || g.changeProposed():
		return ErrMembersChanging
	}
	steps := g.members.changes(&Members{Voters: voters, Learners: learners})
	if len(steps) == 0 {
		return nil
	}
	if transferee := g.pickTransferee(voters); transferee != 0 && !slices.Contains(voters, g.node) {
		g.TransferLeadership(transferee)
		return ErrMembersChanging
	}
	if g.raft.ProposeConfChange(&raftpb.ConfChangeV2{Changes: steps}) != nil {
		return ErrBusy
	}
	g.flush()
	return nil
}

// pickTransferee returns the remaining voter with the longest log, or 0 if there is none. A leader
// transfers leadership to that voter before it leaves the group. Otherwise the group would have no
// leader until the next election.
func (g *Group) pickTransferee(voters []core.NodeID) (transferee core.NodeID) {
	longest := uint64(0)
	g.raft.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
		stays := kind == raft.ProgressTypePeer && id != uint64(g.node) &&
			slices.Contains(voters, core.NodeID(id))
		if stays && p.RecentActive && p.Match > longest {
			transferee, longest = core.NodeID(id), p.Match
		}
	})
	return transferee
}

// TransferLeadership hands leadership to another voter if this member is the leader. Proposals are
// rejected until the transfer completes, or for one second.
func (g *Group) TransferLeadership(to core.NodeID) {
	if g.current().Leader == g.node {
		g.raft.TransferLeader(uint64(to))
		g.flush()
	}
}

// LeaderDied reports that the leader's process has exited, as proven by a closed socket and a
// refused connection. The voters then campaign without waiting for the election timeout, one after
// another so that they do not split the vote.
func (g *Group) LeaderDied(node core.NodeID) {
	if node == g.node || g.current().Leader != node && !(g.lacksSilentLeader() && g.silent.node == node) {
		return
	}
	_ = g.raft.ForgetLeader()
	g.campaignWithout(node)
	g.flush()
}

// handleAppliedPosition handles the applied position that a member sends in response to a pre-vote.
// The position tells this member what is committed, which prevents a deadlock after a membership
// change. In that deadlock, the former voters know that the change is committed, so they cannot
// campaign. The new voters do not know, so they still ask the former voters for votes. A former
// voter with a longer log refuses.
func (g *Group) handleAppliedPosition(from core.NodeID, at position) {
	g.noteApplied(at)
	s := g.current()
	term, err := (&storage{log: &g.log}).Term(uint64(at.Index))
	if s.Leader != 0 || at.Index <= g.applied.Index || err != nil || core.Term(term) != at.Term {
		return
	}
	// This log has the same entry, so all earlier entries match too, and are committed.
	_ = g.raft.Step(&message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(from)), To: new(uint64(g.node)),
		Term: new(uint64(s.Term)), Commit: new(uint64(at.Index)),
	})
	_ = g.raft.ForgetLeader()
	g.campaignIn(1)
}

// completeApplied completes the requests that were waiting for an entry that is now applied.
func (g *Group) completeApplied(at position, done bool, value any) {
	r := &g.results[at.Index%resultsKept]
	*r = result{at, done, value}
	for i := 0; i < len(g.pending); {
		switch p := &g.pending[i]; {
		case !p.read && p.at.Index > at.Index && p.at.Term < at.Term:
			g.complete(i, Outcome{Verdict: Rejected}) // terms never decrease along a log
		case p.at.Index == 0 && p.term < at.Term:
			g.complete(i, Outcome{}) // the old leader is unlikely to respond now
		case p.at.Index != at.Index:
			i++
		case p.read:
			g.complete(i, Outcome{Verdict: Committed, Index: at.Index})
		default:
			g.complete(i, r.outcome(p.at))
		}
	}
}

// outcome returns the outcome of a command that the leader appended at the given log position. If
// the applied entry has a different term, the command was overwritten before it was committed.
func (r *result) outcome(at position) Outcome {
	if r.at != at || !r.done {
		return Outcome{Verdict: Rejected}
	}
	return Outcome{Verdict: Committed, Index: at.Index, Result: r.value}
}

// completeRestored completes the requests that were waiting for entries covered by a snapshot.
func (g *Group) completeRestored() {
	for i := 0; i < len(g.pending); {
		switch p := &g.pending[i]; {
		case p.at.Index == 0 || p.at.Index > g.applied.Index:
			i++
		case p.read:
			g.complete(i, Outcome{Verdict: Committed, Index: p.at.Index})
		default:
			g.complete(i, Outcome{})
		}
	}
}

// expire ends the requests that have timed out, oldest first.
func (g *Group) expire() {
	for len(g.pending) > 0 && g.pending[0].deadline <= g.ticks {
		g.complete(0, Outcome{})
	}
}

func (g *Group) find(token Token) int {
	return slices.IndexFunc(g.pending, func(p pending) bool { return p.token == token })
}

func (g *Group) complete(i int, o Outcome) {
	token := g.pending[i].token
	g.pending = slices.Delete(g.pending, i, i+1)
	g.machine.Done(token, o)
}
