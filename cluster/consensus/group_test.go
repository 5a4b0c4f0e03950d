package consensus

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

var (
	firstSeed = flag.Uint64("consensus.seed", 1, "of the first history")
	mostRuns  = flag.Uint64("consensus.runs", 60, "how many histories")
)

// history runs a simulation with every kind of fault, followed by a period without faults.
func history(t *testing.T, seed uint64) *world {
	w := newWorld(t, seed, 5, 1+2*int(seed%2))
	w.faults = true
	for range 3000 {
		w.step()
		n := w.nodes[w.IntN(len(w.nodes))]
		if n.Group == nil {
			continue
		}
		switch w.IntN(commandsMax * 8) {
		case 0, 1, 2, 3, 4, 5, 6, 7, 8, 9:
			n.propose()
		case 10, 11, 12:
			n.confirm()
		case 13:
			n.crash(1 + w.IntN(300))
		case 14:
			w.cut[[2]core.NodeID{n.id, w.anybody()}] = true
		case 15, 16:
			clear(w.cut)
		case 17, 18, 19:
			voters := []core.NodeID{w.anybody(), w.anybody(), w.anybody()}
			slices.Sort(voters)
			voters = slices.Compact(voters)
			if l := w.leader(); l != nil {
				_ = l.ChangeMembers(voters, w.others(voters))
			}
		case 20:
			n.TransferLeadership(w.anybody())
		case 21, 22:
			n.keepState()
		case 23:
			n.LeaderDied(n.Status().Leader)
		case 24:
			n.stuck = w.now + w.IntN(500)
		case 25:
			n.LeaderSilent(n.Status().Leader)
		case 26:
			leader := n.Status().Leader
			n.LeaderSilent(leader)
			n.LeaderFailed(leader)
		}
	}
	w.faults = false
	clear(w.cut)
	w.members(1, 2, 3)
	// Commands must still commit while one direction of a connection is permanently cut.
	w.cut[[2]core.NodeID{1, 2}] = true
	committed := len(w.truth)
	w.until(1000, "progress with one direction cut", func() bool {
		if l := w.leader(); l != nil && w.IntN(10) == 0 {
			l.propose()
		}
		return len(w.truth) > committed+5
	})
	clear(w.cut)
	w.until(2000, "the same state everywhere", w.same)
	return w
}

func (w *world) anybody() core.NodeID { return core.NodeID(1 + w.IntN(len(w.nodes))) }

// keepState takes a snapshot and compacts the log up to it, as a node does periodically.
func (n *node) keepState() {
	index, term := n.Position()
	if index <= n.kept.Snapshot.Index {
		return
	}
	n.kept.Entries = slices.Clone(n.kept.Entries[index-n.kept.Snapshot.Index:])
	n.kept.Snapshot = Snapshot{Index: index, Term: term, Members: n.Members(), State: n.Snapshot()}
}

func TestGroupHistories(t *testing.T) {
	commands, done := 0, map[Verdict]int{}
	for seed := *firstSeed; seed < *firstSeed+*mostRuns; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			w := history(t, seed)
			commands += len(w.truth)
			for v, n := range w.done {
				done[v] += n
			}
		})
	}
	t.Logf("%d commands committed; outcomes: %v", commands, done)
	if *mostRuns >= 60 && (done[Committed] == 0 || done[Unknown] == 0 || done[Rejected] == 0) {
		t.Errorf("the histories lack an outcome: %v", done)
	}
}

func TestSameSeedReproducesTheHistory(t *testing.T) {
	if a, b := history(t, 7).hash.Sum64(), history(t, 7).hash.Sum64(); a != b {
		t.Errorf("two runs of one seed differ: %x, %x", a, b)
	}
}

// lead runs the simulation until the given voter is the leader.
func (w *world) lead(id core.NodeID) *node {
	w.t.Helper()
	w.until(2000, fmt.Sprint("node ", id, " leads"), func() bool {
		l := w.leader()
		if l != nil && l.id != id && w.now%100 == 0 {
			l.TransferLeadership(id)
		}
		return l != nil && l.id == id
	})
	return w.nodes[id-1]
}

func TestLeaderDeathTriggersAnImmediateElection(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	w.lead(1)
	w.until(100, "all know the leader", func() bool {
		return w.nodes[1].Status().Leader == 1 && w.nodes[2].Status().Leader == 1
	})
	w.nodes[0].crash(1000)
	w.wire = nil // drop its in-flight messages, which cannot arrive after its sockets close
	for _, n := range w.nodes[1:] {
		n.propose()
		n.LeaderDied(1)
	}
	w.until(electionTicks*tickSteps/2, "a leader before any election timeout", func() bool {
		return w.leader() != nil
	})
	w.until(requestTimeoutTicks*tickSteps/2, "nobody waits for the dead leader's answer", func() bool {
		return len(w.nodes[1].asked)+len(w.nodes[2].asked) == 0
	})
}

// If a candidate's first attempt fails, it retries without waiting for the election timeout. A
// first attempt fails when the other voter still follows the dead leader and does not campaign
// itself.
func TestCampaignIsRepeated(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	w.lead(1)
	w.until(100, "all have the same log", func() bool {
		return w.nodes[1].Status().Applied == w.nodes[0].last &&
			w.nodes[2].Status().Applied == w.nodes[0].last
	})
	w.nodes[0].crash(1000)
	n := w.nodes[1]
	n.LeaderDied(1)
	n.Tick()
	w.wire = nil
	_ = w.nodes[2].raft.ForgetLeader()
	term := n.Status().Term
	w.until((electionTicks-3)*tickSteps, "an election before any election timeout", func() bool {
		return n.Status().Term > term
	})
}

// Two voters campaign at the same moment if the first learns of the leader's exit two ticks after the
// second. They must not wait for the election timeout after they have split the vote.
func TestSplitVoteIsRepeatedAtOnce(t *testing.T) {
	for seed := range uint64(20) {
		w := newWorld(t, seed, 3, 3)
		w.lead(1)
		w.until(100, "all have the same log", func() bool {
			return w.nodes[1].Status().Applied == w.nodes[0].last &&
				w.nodes[2].Status().Applied == w.nodes[0].last
		})
		w.nodes[0].crash(1000)
		w.wire = nil
		term := w.nodes[1].Status().Term
		for _, n := range w.nodes[1:] {
			n.LeaderDied(1)
			_ = n.raft.Campaign()
			n.flush()
		}
		for range 2 { // the pre-votes cross, and so do their responses
			for i := range w.wire {
				w.wire[i].at = w.now
			}
			w.step()
		}
		for _, n := range w.nodes[1:] {
			if n.hardState.Term != term+1 || n.hardState.Vote != n.id {
				t.Fatalf("seed %d: node %d has %+v, want a split vote", seed, n.id, n.hardState)
			}
		}
		w.until((electionTicks-2)*tickSteps, "a leader before any election timeout", func() bool {
			return w.leader() != nil
		})
	}
}

// One of two voters is removed. The remaining voter then crashes and forgets that the change was
// committed. The removed voter knows of the change and has a longer log, but is no longer allowed
// to lead. A leader must still be elected.
func TestRemovedVoterReportsTheMembershipChange(t *testing.T) {
	w := newWorld(t, 1, 2, 2)
	l := w.lead(2)
	w.until(1000, "a former voter that knows of it", func() bool {
		_ = l.ChangeMembers([]core.NodeID{2}, []core.NodeID{1})
		return slices.Equal(w.nodes[0].Members().Voters, []core.NodeID{2})
	})
	l.propose()
	l.Flush()
	l.written = w.now + 1000
	w.until(100, "the other one has more", func() bool {
		return len(w.nodes[0].kept.Entries) > len(l.kept.Entries)
	})
	l.writes = nil
	l.crash(1)
	l.kept.HardState.Commit = 1
	w.until(1000, "a leader", func() bool { return w.leader() != nil })
}

func TestSoleVoterConfirmsItsCommittedEntries(t *testing.T) {
	w := newWorld(t, 1, 1, 1)
	n := w.lead(1)
	n.propose()
	w.until(100, "a command", func() bool { return w.acked > 0 })
	n.crash(1)
	n.kept.HardState.Commit = 1
	w.until(2, "a start", func() bool { return n.Group != nil })
	w.until(100, "a leader", func() bool { return n.Status().Leader == 1 })
	n.verdict = Unknown
	n.confirm() // Done checks that all acknowledged commands are applied
	n.Flush()
	w.until(100, "a confirmation", func() bool { return n.verdict == Committed })
}

// A single node's log becomes the group's initial state, and other nodes can then join.
func TestSingleNodeBecomesAGroup(t *testing.T) {
	w := newWorld(t, 1, 3, 0)
	n := w.nodes[0]
	n.kept.Snapshot = Snapshot{Index: 500, Term: 7, Members: Members{Voters: []core.NodeID{1}}}
	n.begin()
	w.until(10, "it leads without waiting", func() bool { return w.leader() == n })
	if s := n.Status(); s.Term <= 7 || s.Applied != 501 {
		t.Errorf("it goes on with %+v", s)
	}
	n.propose()
	w.members(1, 2, 3)
	w.until(1000, "the same state everywhere", w.same)
}

// A follower that needs compacted entries gets a snapshot, even if the first one sent is lost.
func TestLaggingMemberGetsASnapshot(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	l := w.lead(1)
	w.nodes[2].crash(1 << 30)
	for range 3 * logBytesMin / (100 << 10) {
		w.commands++
		text := string(cluster.AppendCommand(nil, &cluster.TopicCreate{
			Name: fmt.Sprint(w.commands, string(make([]byte, 100<<10)))}))
		if _, err := l.Group.Propose([]byte(text)); err != nil {
			t.Fatal(err)
		}
		l.asked[l.next] = asking{command: text}
		w.until(1000, "a command", func() bool { return w.truth[w.acked] == text })
	}
	if l.log.before.Index <= 1 || l.log.bytes > 2*logBytesMin {
		t.Errorf("%d bytes of the log are in memory, from entry %d on", l.log.bytes,
			l.log.before.Index+1)
	}
	w.nodes[2].down = 1
	w.until(100, "a snapshot on its way", func() bool {
		return slices.ContainsFunc(w.wire, func(p parcel) bool {
			return p.to == 3 && len(p.bytes) > logBytesMin
		})
	})
	w.wire = nil
	w.until(2000, "the same state everywhere", w.same)
}

// The group is idle in most iterations of its shard's event loop, so those must cost nothing.
func TestIdleTurnCostsNothing(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	l := w.lead(1)
	if n := testing.AllocsPerRun(100, func() {
		l.Flush()
		if l.Status().Leader != 1 {
			t.Fatal("no leader")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestWithoutAMajority(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	l := w.lead(1)
	w.nodes[1].crash(1 << 30)
	w.nodes[2].crash(1 << 30)
	l.propose()
	w.until(2*requestTimeoutTicks*tickSteps, "an outcome", func() bool { return len(l.asked) == 0 })
	if l.verdict != Unknown {
		t.Errorf("the outcome is %v: the command is in the log and may yet be committed", l.verdict)
	}
	if _, err := l.Propose([]byte("x")); err != ErrNoLeader {
		t.Errorf("a command without a majority: %v", err)
	}
	if _, err := l.ReadIndex(); err != ErrNoLeader {
		t.Errorf("a confirmation without a majority: %v", err)
	}
	if err := l.ChangeMembers([]core.NodeID{1}, nil); err != ErrNoLeader {
		t.Errorf("a change of members without a majority: %v", err)
	}
}

// A node whose disk lost acknowledged entries returns an error, where the raft library would panic.
func TestLostTail(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	l := w.lead(1)
	n := w.nodes[2]
	l.propose()
	w.until(1000, "the same state everywhere", func() bool { return len(w.truth) == 1 && w.same() })
	n.kept.Entries = nil
	n.kept.HardState.Commit = 1
	start := n.start
	n.begin()
	n.start = start
	for w.now < 1000 {
		w.now++
		if w.now%tickSteps == 0 {
			l.Tick()
		}
		for _, p := range w.wire {
			if p.to == 3 && p.from == 1 {
				if err := n.Step(1, p.bytes); err == ErrTailLost {
					return
				} else if err != nil {
					t.Fatal(err)
				}
			}
		}
		w.wire = nil
	}
	t.Error("nobody noticed that acknowledged entries are gone")
}

// Nodes 1 and 2 commit a command while node 3 is down. All of them restart, and node 2 comes back from
// a disk snapshot that lacks the command. Nodes 2 and 3 must not outvote node 1.
func TestRestoredVoterDoesNotOutvoteAReachableOne(t *testing.T) {
	for seed := range uint64(20) {
		w := newWorld(t, seed, 3, 3)
		l := w.lead(1)
		w.until(1000, "the same state everywhere", w.same)
		restored := w.nodes[1]
		snapshot := restored.kept
		snapshot.Entries = slices.Clone(snapshot.Entries)
		w.nodes[2].crash(1 << 30)
		for n := 1; n <= 2; n++ { // the second write makes the first one's commit durable
			l.propose()
			w.until(1000, "a commit", func() bool { return len(w.truth) == n && len(l.writes) == 0 })
		}
		for _, n := range w.nodes {
			n.crash(1)
		}
		restored.kept = snapshot
		w.until(2000, "an election", func() bool { return w.leader() != nil })
		if id := w.leader().id; id != 1 {
			t.Errorf("seed %d: node %d was elected without the committed commands", seed, id)
		}
	}
}

// Replacing a node's data directory resets its start counter. Its messages must still be accepted.
func TestNodeWithAReplacedDirectoryIsAccepted(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	w.lead(1)
	n := w.nodes[2]
	for dir := range 3 {
		n.dir, n.start = [16]byte{byte(dir)}, 0
		n.begin()
		w.until(100, "a leader", func() bool { return n.Status().Leader == 1 })
		n.verdict = Unknown
		n.propose()
		w.until(100, "a command", func() bool { return n.verdict == Committed })
	}
}

// A wiped node is removed from the group before it rejoins, and then receives the whole state.
func TestWipedNodeCatchesUpFromScratch(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	w.lead(1).propose()
	w.until(1000, "the same state everywhere", func() bool { return w.acked > 0 && w.same() })
	n := w.nodes[2]
	n.crash(1 << 30)
	two := []core.NodeID{1, 2}
	w.until(1000, "a group without it", func() bool {
		l := w.leader()
		if l != nil {
			_ = l.ChangeMembers(two, nil)
		}
		return l != nil && slices.Equal(l.Members().Voters, two) && len(l.Members().Learners) == 0
	})
	n.kept, n.dir, n.down = Stored{}, [16]byte{3}, 1
	w.members(1, 2, 3)
	w.until(1000, "the same state everywhere", w.same)
}

// The caller may repeat a membership change until it takes effect. Repeats must not grow the log.
func TestMembershipChangeIsProposedOnce(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	l := w.lead(1)
	before := l.last
	w.members(1)
	if l.last > before+3 { // enter the joint configuration, leave it, and one spare
		t.Errorf("a change of members took %d entries", l.last-before)
	}
}

// A leader applies only entries that are durable on its own disk. If that disk is stuck, the others
// commit without it and it must give up leadership.
func TestLeaderWithAStuckDiskStepsDown(t *testing.T) {
	for name, ask := range map[string]func(l *node){
		"command": func(l *node) { l.propose() },
		// The followers know that node 2 is no longer a voter, but the leader does not.
		"change of members": func(l *node) {
			if err := l.ChangeMembers([]core.NodeID{1, 3, 4, 5}, []core.NodeID{2}); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 5, 5)
			l := w.lead(1)
			l.stuck = 1 << 30
			ask(l)
			w.until(1000, "another leader", func() bool {
				return w.leader() != nil && w.leader() != l
			})
		})
	}
}
