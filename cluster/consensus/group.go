package consensus

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

const (
	// electionTicks is how long a member hears nothing before it stands for election. The true
	// time is drawn between this and twice of it.
	electionTicks = 10

	// heartbeatTicks is the pause between heartbeats. Each wakes two threads on every node.
	heartbeatTicks = 3

	// lagTicks is how far a leader's disk may be behind what the others have committed.
	lagTicks = 10

	// snapshotTicks is after which time a snapshot that nobody has confirmed is sent again.
	snapshotTicks = 50

	// messageBytesMax bounds the entries of one message, unless one entry is larger.
	messageBytesMax = 1 << 20

	// uncommittedBytesMax bounds what a leader has proposed and not committed.
	uncommittedBytesMax = 16 << 20

	// inflightMax bounds the unanswered messages with entries to one member.
	inflightMax = 64
)

// Options are what a Group is made from.
type Options struct {
	Node core.NodeID
	// Incarnation and Start number are those of the data folder: together they tell this start of
	// the node from all others, so that no token is given twice.
	Incarnation [16]byte
	Start       uint64

	Storage Storage
	Links   Links
	Machine Machine
}

// Group is this node's member of the metadata group. See the package for what it asks of its owner.
//
// Invariants: applied <= committed <= last; the machine has all commands up to applied;
// members are those that the entries up to applied have made.
type Group struct {
	node    core.NodeID
	raft    *raft.RawNode
	log     log
	storage Storage
	links   Links
	machine Machine

	leaderMessages uint64

	promise   Promise
	last      core.Index // of the log with all writes on their way and all proposals
	change    position   // of the newest change of members in that log
	applied   position
	members   Members
	writes    []*Write // on their way to the disk, in order
	status    Status   // after the last flush
	unflushed bool     // something was asked for since then

	ticks       uint64
	campaign    campaign
	lag         lag
	snapshotsAt map[core.NodeID]uint64 // since when a member waits for its snapshot
	recoveries  map[core.NodeID]recovery

	asked
}

// New is a member with what its disk has kept. The machine is given the kept state, and then the
// committed commands behind it.
func New(o Options, kept Kept) *Group {
	g := &Group{
		node: o.Node, storage: o.Storage, links: o.Links, machine: o.Machine,
		snapshotsAt: map[core.NodeID]uint64{}, recoveries: map[core.NodeID]recovery{},
	}
	g.asked.init(&o)
	g.log.group = g
	s := &kept.Snapshot
	g.log.reset(position{s.Index, s.Term})
	g.log.store(toRaft(kept.Entries))
	g.applied, g.members, g.last = position{s.Index, s.Term}, s.Members, g.log.last()
	if s.Index > 0 {
		g.machine.Restore(s.State)
	}
	g.promise = recovered(kept)
	var err error
	g.raft, err = raft.NewRawNode(&raft.Config{
		ID: uint64(o.Node), Applied: uint64(s.Index), Logger: quiet{},
		Storage: &storage{log: &g.log, conf: g.members.state(), hard: &raftpb.HardState{
			Term: new(uint64(g.promise.Term)), Vote: new(uint64(g.promise.Vote)),
			Commit: new(uint64(g.promise.Commit)),
		}},
		ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, PreVote: true,
		CheckQuorum:        true,
		AsyncStorageWrites: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		MaxSizePerMsg: messageBytesMax, MaxUncommittedEntriesSize: uncommittedBytesMax,
		MaxInflightMsgs: inflightMax,
	})
	core.Assert(err == nil, "the settings of the metadata group are valid")
	g.flush() // what is committed may change the members
	if g.alone() {
		_ = g.raft.Campaign()
		g.flush()
	}
	return g
}

// recovered is the promise as raft takes it. A crash may leave it ahead of the log, and a folder
// that knew no group has none.
func recovered(kept Kept) Promise {
	last := position{kept.Snapshot.Index, kept.Snapshot.Term}
	if n := len(kept.Entries); n > 0 {
		last = position{kept.Entries[n-1].Index, kept.Entries[n-1].Term}
	}
	p := kept.Promise
	if last.Term > p.Term {
		p.Term, p.Vote = last.Term, 0
	}
	p.Commit = min(max(p.Commit, kept.Snapshot.Index), last.Index)
	return p
}

func (g *Group) alone() bool {
	return len(g.members.Voters) == 1 && g.members.Voters[0] == g.node && !g.members.Changing()
}

// Tick says that 100 ms have passed.
func (g *Group) Tick() {
	g.ticks++
	g.raft.Tick()
	g.standForElection()
	g.endChange()
	g.giveWay()
	g.resendSnapshots()
	g.expire()
	g.flush()
}

// Written says that a write and all before it are durable.
func (g *Group) Written(w *Write) {
	i := slices.Index(g.writes, w)
	core.Assert(i >= 0, "a write must complete only once")
	for _, w := range g.writes[:i+1] {
		w.done = true
	}
	g.settleWrites()
	g.flush()
}

// settleWrites hands on the answers of writes, in the order in which raft asked for them.
func (g *Group) settleWrites() {
	for len(g.writes) > 0 && g.writes[0].done {
		w := g.writes[0]
		g.writes = g.writes[1:]
		if s := w.Snapshot; s != nil {
			g.log.reset(position{s.Index, s.Term})
			g.restore(s)
		}
		g.log.store(toRaft(w.Entries))
		for _, m := range w.then {
			g.deliver(m)
		}
	}
}

func (g *Group) deliver(m *message) {
	if m.GetTo() == uint64(g.node) {
		_ = g.raft.Step(m) // an answer to itself after it was removed from the group
		return
	}
	g.send(m)
}

// Flush writes and sends what proposals and confirmations need. It ends each turn and costs nothing
// when there were none; all other calls do the same for what they bring.
func (g *Group) Flush() {
	if g.unflushed {
		g.flush()
	}
}

func (g *Group) flush() {
	g.unflushed = false
	for g.raft.HasReady() {
		ready := g.raft.Ready()
		for _, m := range ready.Messages {
			switch m.GetType() {
			case raftpb.MsgStorageAppend:
				g.write(m)
			case raftpb.MsgStorageApply:
				for _, e := range m.Entries {
					g.apply(e)
				}
				for _, answer := range m.Responses {
					g.deliver(answer)
				}
				g.log.shorten(g.applied.Index)
			default:
				g.send(m)
			}
		}
		for _, read := range ready.ReadStates {
			g.confirmed(read)
		}
		g.confirmEarly()
	}
	g.status = g.current()
}

// write makes a Write of what raft wants to be durable. A new commit index alone is not worth a
// sync: whoever starts without it hears of it again.
func (g *Group) write(m *message) {
	before := g.promise
	if m.Vote != nil {
		g.promise = Promise{Term: core.Term(m.GetTerm()), Vote: core.NodeID(m.GetVote()),
			Commit: core.Index(m.GetCommit())}
	}
	w := &Write{Promise: g.promise, Entries: fromRaft(m.Entries), then: m.Responses}
	if s := m.GetSnapshot(); s != nil {
		meta := s.GetMetadata()
		w.Snapshot = &Snapshot{Index: core.Index(meta.GetIndex()), Term: core.Term(meta.GetTerm()),
			Members: membersOf(meta.GetConfState()), State: s.GetData()}
		g.last = w.Snapshot.Index
	}
	if n := len(w.Entries); n > 0 {
		g.last = w.Entries[n-1].Index
	}
	for _, e := range w.Entries {
		if e.Kind == EntryMembers {
			g.change = position{e.Index, e.Term}
		}
	}
	g.writes = append(g.writes, w)
	if w.Snapshot != nil || len(w.Entries) > 0 || before.Term != g.promise.Term ||
		before.Vote != g.promise.Vote {
		g.storage.Write(w)
		return
	}
	w.done = true
	g.settleWrites()
}

func (g *Group) restore(s *Snapshot) {
	g.applied, g.members = position{s.Index, s.Term}, s.Members
	g.machine.Restore(s.State)
	g.passed()
}

func (g *Group) apply(e *raftpb.Entry) {
	at := position{core.Index(e.GetIndex()), core.Term(e.GetTerm())}
	core.Assert(at.Index == g.applied.Index+1, "entries must be applied in order")
	var result any
	done := len(e.Data) > 0
	switch e.GetType() {
	case raftpb.EntryConfChangeV2:
		change := &raftpb.ConfChangeV2{}
		unmarshal(e.Data, change)
		g.members = membersOf(g.raft.ApplyConfChange(change))
	default:
		if done {
			result = g.machine.Apply(at.Index, e.Data)
		}
	}
	g.applied = at
	g.reached(at, done, result)
}

// Status is what a member knows of its group.
type Status struct {
	// Leader is who leads the group; 0: nobody that this member knows of.
	Leader core.NodeID
	Term   core.Term
	// Applied is the newest entry whose command the machine has.
	Applied core.Index
	// Ready says of a leader that it has applied all that was committed before it: only then may it
	// judge requests by its state.
	Ready bool
}

// Status is cheap enough to be asked for in every turn.
func (g *Group) Status() Status { return g.status }

func (g *Group) current() Status {
	s := g.raft.BasicStatus()
	return Status{
		Leader: core.NodeID(s.Lead), Term: core.Term(s.GetTerm()), Applied: g.applied.Index,
		Ready: s.RaftState == raft.StateLeader && uint64(g.applied.Term) == s.GetTerm(),
	}
}

// Members are those of the newest applied entry. They belong into a snapshot that is taken then.
func (g *Group) Members() Members { return g.members }

// Position is the newest applied entry, as a snapshot that is taken then has to say.
func (g *Group) Position() (core.Index, core.Term) { return g.applied.Index, g.applied.Term }

// endChange leaves the state in which two sets of voters have a say. raft does that by itself when
// entries are applied, but not while the leader is about to change; and without another command no
// entry would follow.
func (g *Group) endChange() {
	if g.members.Changing() && g.ticks%electionTicks == 0 && g.current().Ready &&
		!g.changeProposed() {
		_ = g.raft.ProposeConfChange(&raftpb.ConfChangeV2{}) // what is refused is tried again
		g.flush()
	}
}

// changeProposed says of a leader that it has a change of members in its log that is not applied.
// raft would turn any further one into an empty entry. Those of former terms are applied once the
// leader is ready, or were cut off.
func (g *Group) changeProposed() bool {
	return g.change.Index > g.applied.Index && g.change.Term == g.current().Term
}

// lag is what a leader's disk still had to store at some time, while it was committed.
type lag struct {
	committed core.Index
	since     uint64
	heir      core.NodeID // who was asked last to lead instead
}

// giveWay lets another voter lead when the disk of the leader is slow or stuck. The others commit
// without it, but it applies only what is durable here: its machine would fall behind further and
// further, and with it all that a leader decides.
func (g *Group) giveWay() {
	s := g.raft.BasicStatus()
	if s.RaftState != raft.StateLeader || g.lag.committed <= g.log.last() {
		g.lag = lag{committed: core.Index(s.GetCommit()), since: g.ticks}
		return
	}
	if g.ticks-g.lag.since < lagTicks {
		return
	}
	// Another one than last time, who may have lost its vote by a change that is not applied here.
	heir := g.heir(slices.DeleteFunc(slices.Clone(g.members.Voters), func(voter core.NodeID) bool {
		return voter == g.lag.heir
	}))
	if heir == 0 {
		heir = g.heir(g.members.Voters)
	}
	if heir != 0 {
		g.lag.heir, g.lag.since = heir, g.ticks
		g.Transfer(heir)
	}
}

// resendSnapshots lets go of snapshots that got lost: raft waits for their receivers for ever.
func (g *Group) resendSnapshots() {
	if g.current().Leader != g.node {
		clear(g.snapshotsAt)
		return
	}
	var lost []uint64
	g.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		node := core.NodeID(id)
		if p.PendingSnapshot == 0 {
			delete(g.snapshotsAt, node)
		} else if since, waits := g.snapshotsAt[node]; !waits {
			g.snapshotsAt[node] = g.ticks
		} else if g.ticks-since >= snapshotTicks {
			delete(g.snapshotsAt, node)
			lost = append(lost, id)
		}
	})
	for _, id := range lost {
		g.raft.ReportSnapshot(id, raft.SnapshotFailure)
	}
}
