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
	// askedMax bounds what a member waits for.
	askedMax = 1024

	// askedTicks is after which time an outcome is Unknown.
	askedTicks = 100

	// resultsKept is how many results of Apply are kept for commands whose place in the log is
	// heard of after they were applied.
	resultsKept = 64
)

var (
	// ErrNoLeader reports that the group has no leader that this member knows of.
	ErrNoLeader = errors.New("the cluster has no controller: a majority of the metadata voters must be up and connected; try again")
	// ErrBusy reports that too much is under way, or that the leader is about to change.
	ErrBusy = errors.New("the controller is changing, or too many metadata changes are in progress; try again")
	// ErrMembersChanging reports that the last change of members is under way.
	ErrMembersChanging = errors.New("the set of metadata voters is changing; try again")
)

// asked is what this member has been asked for and not answered.
type asked struct {
	next    Token
	pending []pending  // in the order in which they were asked
	early   []*message // confirmations for a new leader
	results [resultsKept]result
	heard   map[core.NodeID]*heard
}

// pending waits for an entry of the log, or for the word of another member.
type pending struct {
	token    Token
	deadline uint64
	term     core.Term // in which it was asked
	at       position  // of its entry; index 0: not known yet
	read     bool      // a confirmation: any entry at the index will do
}

// heard are the last proposals of another member: as many as it may have under way.
type heard struct {
	tokens [askedMax]Token
	next   int
}

// again says whether a proposal has come before, and remembers it.
func (h *heard) again(token Token) bool {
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

func (a *asked) init(o *Options) {
	h := fnv.New32a()
	h.Write(binary.BigEndian.AppendUint64(o.Incarnation[:], o.Start))
	a.next, a.heard = Token(h.Sum32())<<32, map[core.NodeID]*heard{}
}

func (g *Group) ask(p pending) Token {
	g.next++
	p.token, p.deadline, p.term = g.next, g.ticks+askedTicks, g.current().Term
	g.pending = append(g.pending, p)
	return p.token
}

// Propose wants a command to be the next one. A member that does not lead passes it on.
// Machine.Done says what became of it; after an error it was not taken, and is not heard of again.
func (g *Group) Propose(command []byte) (Token, error) {
	core.Assert(len(command) > 0, "a command has a payload")
	leader := g.current().Leader
	switch {
	case leader == 0:
		return 0, ErrNoLeader
	case len(g.pending) >= askedMax:
		return 0, ErrBusy
	case leader != g.node:
		token := g.ask(pending{})
		g.links.Send(leader, append(appendToken(messageProposal, token), command...))
		return token, nil
	}
	at, err := g.append(command)
	if err != nil {
		return 0, err
	}
	return g.ask(pending{at: at}), nil
}

// append puts a command into the leader's log, behind all that raft had to write before.
func (g *Group) append(command []byte) (position, error) {
	if g.raft.Propose(command) != nil {
		return position{}, ErrBusy
	}
	g.last++
	g.unflushed = true
	return position{g.last, g.current().Term}, nil
}

// proposed takes a command from another member. Its message may come twice, and must not be
// proposed twice.
func (g *Group) proposed(from core.NodeID, token Token, command []byte) {
	if g.heard[from] == nil {
		g.heard[from] = &heard{}
	}
	if g.heard[from].again(token) {
		return
	}
	at, err := position{}, error(ErrNoLeader)
	if g.current().Leader == g.node {
		at, err = g.append(command)
	}
	if err != nil {
		g.links.Send(from, appendToken(messageDeclined, token))
		return
	}
	g.links.Send(from, appendPosition(appendToken(messagePlaced, token), at))
}

// placed hears where the leader has put a proposal.
func (g *Group) placed(token Token, at position) {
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
	g.end(i, o)
}

// declined hears that a leader has not taken a proposal.
func (g *Group) declined(token Token) {
	if i := g.find(token); i >= 0 && g.pending[i].at.Index == 0 && !g.pending[i].read {
		g.end(i, Outcome{Verdict: Refused})
	}
}

// Confirm asks a majority whether the leader still leads. Once Machine.Done has said Committed, the
// machine has every command that had been committed when this was called.
func (g *Group) Confirm() (Token, error) {
	switch {
	case g.current().Leader == 0:
		return 0, ErrNoLeader
	case len(g.pending) >= askedMax:
		return 0, ErrBusy
	}
	token := g.ask(pending{read: true})
	g.confirm(&message{
		Type: raftpb.MsgReadIndex.Enum(), From: new(uint64(g.node)),
		Entries: []*raftpb.Entry{{Data: binary.BigEndian.AppendUint64(nil, uint64(token))}},
	})
	return token, nil
}

// confirm hands a confirmation to raft. It waits until a new leader knows what was committed before
// it: raft sees to that itself, but not when the leader is the only voter.
func (g *Group) confirm(m *message) {
	if len(g.early) < askedMax {
		g.early = append(g.early, m)
	}
	g.unflushed = true
	g.confirmEarly()
}

func (g *Group) confirmEarly() {
	if s := g.current(); len(g.early) == 0 || s.Leader == g.node && !s.Ready {
		return
	}
	for _, m := range g.early {
		_ = g.raft.Step(m) // dropped when there is no leader: its outcome stays unknown
	}
	g.early = nil
}

func (g *Group) confirmed(read raft.ReadState) {
	i := g.find(Token(binary.BigEndian.Uint64(read.RequestCtx)))
	if i < 0 || !g.pending[i].read {
		return
	}
	index := core.Index(read.Index)
	if index <= g.applied.Index {
		g.end(i, Outcome{Verdict: Committed, Index: index})
		return
	}
	g.pending[i].at.Index = index
}

// ChangeMembers makes others the voters and learners of the group. The leader alone can do that,
// one change at a time, and Members says when it has happened: a change that meets another one is
// dropped.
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
	if heir := g.heir(voters); heir != 0 && !slices.Contains(voters, g.node) {
		g.Transfer(heir)
		return ErrMembersChanging
	}
	if g.raft.ProposeConfChange(&raftpb.ConfChangeV2{Changes: steps}) != nil {
		return ErrBusy
	}
	g.flush()
	return nil
}

// heir is the voter with the longest log that stays a voter: a leader that goes lets it lead first,
// or nobody would lead until an election. 0: there is none.
func (g *Group) heir(voters []core.NodeID) (heir core.NodeID) {
	longest := uint64(0)
	g.raft.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
		stays := kind == raft.ProgressTypePeer && id != uint64(g.node) &&
			slices.Contains(voters, core.NodeID(id))
		if stays && p.RecentActive && p.Match > longest {
			heir, longest = core.NodeID(id), p.Match
		}
	})
	return heir
}

// Transfer asks the leader, which this member is, to let another voter lead. It takes no proposals
// until that has happened, or for a second.
func (g *Group) Transfer(to core.NodeID) {
	if g.current().Leader == g.node {
		g.raft.TransferLeader(uint64(to))
		g.flush()
	}
}

// LeaderDied says that the leader's process has ended, which a closed socket and a refused
// connection prove. The voters do not wait for the end of their patience then, but stand for
// election one after the other, so that they do not take each other's votes.
func (g *Group) LeaderDied(node core.NodeID) {
	if node == g.node || g.current().Leader != node {
		return
	}
	_ = g.raft.ForgetLeader()
	rank := uint64(0)
	for _, voter := range g.members.Voters {
		if voter == g.node {
			g.campaignIn(1 + 2*rank)
		}
		if voter != node {
			rank++
		}
	}
	g.flush()
}

// heardCommitted takes the word of a member, whom this one has asked for its vote, on what it has
// applied. Without it a group can wait for ever after a change of members: the former voters know
// that it is committed and cannot stand for election; the new ones do not know, need the votes of
// the former, and do not get them when those have a longer log.
func (g *Group) heardCommitted(from core.NodeID, at position) {
	s := g.current()
	term, err := (&storage{log: &g.log}).Term(uint64(at.Index))
	if s.Leader != 0 || at.Index <= g.applied.Index || err != nil || core.Term(term) != at.Term {
		return
	}
	// The same entry is in this log, so all before it are the same, too, and committed.
	_ = g.raft.Step(&message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(from)), To: new(uint64(g.node)),
		Term: new(uint64(s.Term)), Commit: new(uint64(at.Index)),
	})
	_ = g.raft.ForgetLeader()
	g.campaignIn(1)
}

// reached ends what waited for an entry that has been applied.
func (g *Group) reached(at position, done bool, value any) {
	r := &g.results[at.Index%resultsKept]
	*r = result{at, done, value}
	for i := 0; i < len(g.pending); {
		switch p := &g.pending[i]; {
		case !p.read && p.at.Index > at.Index && p.at.Term < at.Term:
			g.end(i, Outcome{Verdict: Refused}) // terms never fall along a log
		case p.at.Index == 0 && p.term < at.Term:
			g.end(i, Outcome{}) // the leader that was asked will hardly answer any more
		case p.at.Index != at.Index:
			i++
		case p.read:
			g.end(i, Outcome{Verdict: Committed, Index: at.Index})
		default:
			g.end(i, r.outcome(p.at))
		}
	}
}

// outcome of a command that was put at a position. Another term there means that the entry was
// replaced before it was committed.
func (r *result) outcome(at position) Outcome {
	if r.at != at || !r.done {
		return Outcome{Verdict: Refused}
	}
	return Outcome{Verdict: Committed, Index: at.Index, Result: r.value}
}

// passed ends what waited for entries that a snapshot stands for.
func (g *Group) passed() {
	for i := 0; i < len(g.pending); {
		switch p := &g.pending[i]; {
		case p.at.Index == 0 || p.at.Index > g.applied.Index:
			i++
		case p.read:
			g.end(i, Outcome{Verdict: Committed, Index: p.at.Index})
		default:
			g.end(i, Outcome{})
		}
	}
}

// expire ends what has waited for too long. The oldest come first.
func (g *Group) expire() {
	for len(g.pending) > 0 && g.pending[0].deadline <= g.ticks {
		g.end(0, Outcome{})
	}
}

func (g *Group) find(token Token) int {
	return slices.IndexFunc(g.pending, func(p pending) bool { return p.token == token })
}

func (g *Group) end(i int, o Outcome) {
	token := g.pending[i].token
	g.pending = slices.Delete(g.pending, i, i+1)
	g.machine.Done(token, o)
}
