package consensus

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

const (
	// electionTicks is the election timeout. The actual timeout is random, between this value and
	// twice this value.
	electionTicks = 10

	// heartbeatTicks is the heartbeat interval. Each heartbeat wakes two threads on every node.
	heartbeatTicks = 3

	// lagTicks is how long a leader's disk may lag behind the commit index.
	lagTicks = 10

	// snapshotTicks is the timeout after which an unacknowledged snapshot is resent.
	snapshotTicks = 50

	// messageBytesMax bounds the entries of one message, unless one entry is larger.
	messageBytesMax = 1 << 20

	// uncommittedBytesMax limits the size of a leader's uncommitted proposals.
	uncommittedBytesMax = 16 << 20

	// inflightMax limits the append messages in flight to one member.
	inflightMax = 64
)

// Options configure a Group.
type Options struct {
	Node core.NodeID
	// DirectoryID and Start are the data directory's ID and startup count. Together they identify
	// this run of the node, so that a request's Token is never reused after a restart.
	DirectoryID [16]byte
	Start       uint64
	// Distrusted is set if the stored state may be an old copy. Until Trust is called, the member takes part
	// in an election only after it has heard from all other voters.
	Distrusted bool

	Storage Storage
	Links   Links
	Machine Machine
}

// Group is this node's member of the metadata group. The package comment lists its owner's duties.
//
// Invariants: applied <= committed <= last; the machine has all commands up to applied; members is
// the membership as of applied.
type Group struct {
	node    core.NodeID
	raft    *raft.RawNode
	log     log
	storage Storage
	links   Links
	machine Machine

	leaderMessages uint64

	hardState HardState
	last      core.Index // the last index, including pending writes and proposals
	change    position   // the latest membership change in that log
	applied   position
	members   Members
	writes    []*Write // in flight to the disk, in order
	status    Status   // after the last flush
	unflushed bool     // a request was made since then

	ticks       uint64
	campaign    campaign
	silent      silentLeader
	abstention  abstention
	lag         lag
	snapshotsAt map[core.NodeID]uint64 // the tick since which a member has awaited its snapshot
	recoveries  map[core.NodeID]recovery
	logEnds     map[core.NodeID]position // of the other voters; nil unless this member is distrusted

	requests
}

// New creates a member from its stored state. The machine is restored from the snapshot, and then
// applies the committed commands after it.
func New(o Options, stored Stored) *Group {
	g := &Group{
		node: o.Node, storage: o.Storage, links: o.Links, machine: o.Machine,
		snapshotsAt: map[core.NodeID]uint64{}, recoveries: map[core.NodeID]recovery{},
	}
	if o.Distrusted {
		g.logEnds = map[core.NodeID]position{}
	}
	g.requests.init(&o)
	g.log.group = g
	s := &stored.Snapshot
	g.log.reset(position{s.Index, s.Term})
	g.log.store(toRaft(stored.Entries))
	g.applied, g.members, g.last = position{s.Index, s.Term}, s.Members, g.log.last()
	if s.Index > 0 {
		g.machine.Restore(s.State)
	}
	g.hardState = recoverHardState(stored)
	var err error
	g.raft, err = raft.NewRawNode(&raft.Config{
		ID: uint64(o.Node), Applied: uint64(s.Index), Logger: discardLogger{},
		Storage: &storage{log: &g.log, conf: g.members.state(), hard: &raftpb.HardState{
			Term: new(uint64(g.hardState.Term)), Vote: new(uint64(g.hardState.Vote)),
			Commit: new(uint64(g.hardState.Commit)),
		}},
		ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, PreVote: true,
		CheckQuorum:        true,
		AsyncStorageWrites: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		MaxSizePerMsg: messageBytesMax, MaxUncommittedEntriesSize: uncommittedBytesMax,
		MaxInflightMsgs: inflightMax,
	})
	core.Assert(err == nil, "the settings of the metadata group are valid")
	g.flush() // committed entries may change the membership
	if g.isOnlyVoter() {
		_ = g.raft.Campaign()
		g.flush()
	}
	return g
}

// recoverHardState returns the stored HardState, made consistent with the log for raft. A crash may
// leave it ahead of the log, and a data directory without a group has none.
func recoverHardState(stored Stored) HardState {
	last := position{stored.Snapshot.Index, stored.Snapshot.Term}
	if n := len(stored.Entries); n > 0 {
		last = position{stored.Entries[n-1].Index, stored.Entries[n-1].Term}
	}
	p := stored.HardState
	if last.Term > p.Term {
		p.Term, p.Vote = last.Term, 0
	}
	p.Commit = min(max(p.Commit, stored.Snapshot.Index), last.Index)
	return p
}

func (g *Group) isOnlyVoter() bool {
	return len(g.members.Voters) == 1 && g.members.Voters[0] == g.node && !g.members.Changing()
}

// Tick reports that 100 ms have passed.
func (g *Group) Tick() {
	g.ticks++
	g.raft.Tick()
	g.tickCampaign()
	g.leaveJoint()
	g.transferIfLagging()
	g.resendSnapshots()
	g.expire()
	g.flush()
}

// Written reports that a write and all earlier ones are durable.
func (g *Group) Written(w *Write) {
	i := slices.Index(g.writes, w)
	core.Assert(i >= 0, "a write must complete only once")
	for _, w := range g.writes[:i+1] {
		w.done = true
	}
	g.completeWrites()
	g.flush()
}

// completeWrites delivers the responses of completed writes, in the order that raft issued them.
func (g *Group) completeWrites() {
	for len(g.writes) > 0 && g.writes[0].done {
		w := g.writes[0]
		g.writes = g.writes[1:]
		if s := w.Snapshot; s != nil {
			g.log.reset(position{s.Index, s.Term})
			g.restore(s)
		}
		g.log.store(toRaft(w.Entries))
		for _, m := range w.responses {
			g.deliver(m)
		}
	}
}

func (g *Group) deliver(m *message) {
	if m.GetTo() == uint64(g.node) {
		_ = g.raft.Step(m) // fails only if this member was removed from the group
		return
	}
	g.send(m)
}

// Flush writes and sends pending proposals and ReadIndex requests, and costs nothing if there are
// none. Call it at the end of each event loop iteration. All other methods flush their own work.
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
				for _, response := range m.Responses {
					g.deliver(response)
				}
				g.log.compact(g.applied.Index)
			default:
				g.send(m)
			}
		}
		for _, read := range ready.ReadStates {
			g.handleReadState(read)
		}
		g.stepParkedReads()
	}
	g.status = g.current()
}

// write turns raft's storage request into a Write. A new commit index alone is not worth an fsync,
// because a member that restarts without it learns it again.
func (g *Group) write(m *message) {
	before := g.hardState
	if m.Vote != nil {
		g.hardState = HardState{Term: core.Term(m.GetTerm()), Vote: core.NodeID(m.GetVote()),
			Commit: core.Index(m.GetCommit())}
	}
	w := &Write{HardState: g.hardState, Entries: fromRaft(m.Entries), responses: m.Responses}
	if s := m.GetSnapshot(); s != nil {
		meta := s.GetMetadata()
		w.Snapshot = &Snapshot{Index: core.Index(meta.GetIndex()), Term: core.Term(meta.GetTerm()),
			Members: membersOf(meta.GetConfState()), State: s.GetData()}
		g.last = w.Snapshot.Index
	}
	for _, e := range w.Entries {
		g.last = e.Index
		if e.Kind == EntryMembers {
			g.change = position{e.Index, e.Term}
		}
	}
	g.writes = append(g.writes, w)
	if w.Snapshot != nil || len(w.Entries) > 0 || before.Term != g.hardState.Term ||
		before.Vote != g.hardState.Vote {
		g.storage.Write(w)
		return
	}
	w.done = true
	g.completeWrites()
}

func (g *Group) restore(s *Snapshot) {
	g.applied, g.members = position{s.Index, s.Term}, s.Members
	g.machine.Restore(s.State)
	g.completeRestored()
}

func (g *Group) apply(e *raftpb.Entry) {
	at := position{core.Index(e.GetIndex()), core.Term(e.GetTerm())}
	core.Assert(at.Index == g.applied.Index+1, "entries must be applied in order")
	var result any
	done := len(e.Data) > 0
	switch e.GetType() {
	case raftpb.EntryConfChangeV2:
		change := &raftpb.ConfChangeV2{}
		err := proto.Unmarshal(e.Data, change)
		core.Assert(err == nil, "a membership change in the metadata log must be readable")
		g.members = membersOf(g.raft.ApplyConfChange(change))
	default:
		if done {
			result = g.machine.Apply(at.Index, e.Data)
		}
	}
	g.applied = at
	g.completeApplied(at, done, result)
}

// Status is a member's view of its group.
type Status struct {
	// Leader is the group's leader, or 0 if this member knows of none.
	Leader core.NodeID
	Term   core.Term
	// Applied is the index of the last applied entry.
	Applied core.Index
	// Ready is set on a leader that has applied everything committed in earlier terms. Only then
	// may it validate requests against its state.
	Ready bool
}

// Status returns the member's status. It is cheap enough to call in every turn.
func (g *Group) Status() Status { return g.status }

func (g *Group) current() Status {
	s := g.raft.BasicStatus()
	return Status{
		Leader: core.NodeID(s.Lead), Term: core.Term(s.GetTerm()), Applied: g.applied.Index,
		Ready: s.RaftState == raft.StateLeader && uint64(g.applied.Term) == s.GetTerm(),
	}
}

// HasUnapplied reports whether the log has entries that are not applied yet, including proposals.
func (g *Group) HasUnapplied() bool { return g.last > g.applied.Index }

// Members returns the membership as of the last applied entry, which a snapshot must include.
func (g *Group) Members() Members { return g.members }

// Position returns the index and term of the last applied entry, which a snapshot must include.
func (g *Group) Position() (core.Index, core.Term) { return g.applied.Index, g.applied.Term }

// leaveJoint ends joint consensus. The raft library normally does that when it applies entries, but
// not during a leadership transfer. If no other command is proposed after the transfer, the group
// would stay in joint consensus.
func (g *Group) leaveJoint() {
	if g.members.Changing() && g.ticks%electionTicks == 0 && g.current().Ready &&
		!g.changeProposed() {
		_ = g.raft.ProposeConfChange(&raftpb.ConfChangeV2{}) // retried later if rejected
		g.flush()
	}
}

// changeProposed reports whether the leader's log has a membership change that is not applied yet.
// If so, raft would replace a second change with an empty entry. Only the current term is checked,
// because changes from earlier terms are applied or truncated by the time Status.Ready is set.
func (g *Group) changeProposed() bool {
	return g.change.Index > g.applied.Index && g.change.Term == g.current().Term
}

// lag records a commit index that the leader's disk has not reached yet, and when the wait began.
type lag struct {
	committed  core.Index
	since      uint64
	transferee core.NodeID // the last target of a leadership transfer
}

// transferIfLagging transfers leadership when the leader's disk is slow or stuck. The others commit
// without it, but it applies only locally durable entries, so its state and its decisions would
// fall further and further behind.
func (g *Group) transferIfLagging() {
	s := g.raft.BasicStatus()
	if s.RaftState != raft.StateLeader || g.lag.committed <= g.log.last() {
		g.lag = lag{committed: core.Index(s.GetCommit()), since: g.ticks}
		return
	}
	if g.ticks-g.lag.since >= lagTicks {
		g.transferFromLag()
	}
}

// DiskHangs reports that one of the owner's writes has been waiting for long. If the others have committed an
// entry that this leader's disk lacks, it transfers leadership without waiting for lagTicks.
func (g *Group) DiskHangs() {
	if g.raft.BasicStatus().RaftState == raft.StateLeader && g.DiskLags() && g.lag.transferee == 0 {
		g.transferFromLag()
	}
}

// DiskLags reports whether the other members have committed an entry that this member's disk lacks.
func (g *Group) DiskLags() bool {
	s := g.raft.BasicStatus()
	return core.Index(s.GetCommit()) > g.log.last()
}

func (g *Group) transferFromLag() {
	// Prefer a different target than last time. The previous target may have stopped being a voter,
	// through a membership change that this node has not applied yet.
	transferee := g.pickTransferee(slices.DeleteFunc(slices.Clone(g.members.Voters),
		func(voter core.NodeID) bool {
			return voter == g.lag.transferee
		}))
	if transferee == 0 {
		transferee = g.pickTransferee(g.members.Voters)
	}
	if transferee != 0 {
		g.lag.transferee, g.lag.since = transferee, g.ticks
		g.TransferLeadership(transferee)
	}
}

// resendSnapshots reports lost snapshots as failed. raft would otherwise wait for them forever.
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
