package replica

import (
	"errors"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// fill nearly fills a node's disk, and waits until its store detects that.
func (s *stored) fill(n *storedNode) {
	total, free, err := n.fs.Space()
	s.must(err)
	n.fs.SetCapacity(total - free + 64<<10)
	s.until("the full disk", n.store.Full)
}

func TestFullFollowerStopsRecordsButNotControlEntries(t *testing.T) {
	both := Voters{1, 2}
	s := newStored(t, both)
	leader, follower := s.nodes[0], s.nodes[1]
	s.produce(2)
	s.until("replication", s.same)
	s.fill(follower)
	s.append() // the leader has not heard of the full disk yet
	s.cuts = true
	leader.partition().own = OwnEntries{} // so that only the follower's response allows the discard
	s.until("discarding the batch", func() bool {
		s.reappoint(both, 2)
		return leader.log.EndOffset() == 2 && leader.MayServe()
	})
	appender := leader.Replica()
	if _, err := appender.Append(nil, &segment.Entry{}); !errors.Is(err, core.ErrDiskFull) {
		t.Fatalf("appending a batch returns %v, want a full disk", err)
	}
	_, trimErr := appender.MoveLogStart(1)
	s.must(trimErr)
	s.until("the trim", func() bool { return follower.log.StartOffset() == 1 })
	follower.fs.SetCapacity(1 << 50)
	s.until("the news of free space", func() bool { return !leader.LacksRoom() })
	s.produce(1)
	s.until("replication with free space", s.same)
}

// The follower's disk is full, and a power loss may have cost it entries that it acknowledged. The
// test skips an epoch, in which the follower may have acknowledged the batch. The leader may have
// the only remaining copy, so it must keep the batch.
func TestBatchThatAFullSuspectMayHaveLostIsKept(t *testing.T) {
	both := Voters{1, 2}
	s := newStored(t, both)
	follower := s.nodes[1]
	for _, n := range s.nodes {
		n.SetDurability(core.DurabilityBatch)
	}
	s.produce(2)
	s.until("replication", s.same)
	s.fill(follower)
	s.append()
	follower.State().Suspect = true
	for range 10 { // turn fails the test if a log is truncated
		s.pass(1e9)
		s.reappoint(both, 2)
	}
	follower.fs.SetCapacity(1 << 50)
	s.until("replication with free space", s.same)
	if end := follower.log.EndOffset(); end != 3 {
		t.Errorf("the follower has %d records, want 3", end)
	}
}

// The follower is not a voter, so the leader continues without it.
func TestStuckFollowerFreesWhatItsLeaderTrimmed(t *testing.T) {
	s := newStored(t, Voters{1})
	leader, follower := s.nodes[0], s.nodes[1]
	s.planLearner()
	s.produce(32)
	s.until("replication", s.same)
	s.fill(follower)
	s.produce(2)
	s.silent = false
	before := follower.log.SizeBytes()
	s.must(leader.store.Trim(leader.log, 5))
	s.until("freeing a segment", func() bool { return follower.log.SizeBytes() < before })
	if s.pass(3e9); strings.Contains(s.heard(), "outdated") {
		t.Error("a replica that is mostly current was given up")
	}
}

func TestFullFollowerIsDroppedOnlyIfOthersHaveCommittedMore(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	leader, follower := s.nodes[0], s.nodes[1]
	s.produce(3)
	s.must(leader.store.Trim(leader.log, 2))
	s.until("the trim", func() bool { return follower.log.StartOffset() == 2 })
	s.fill(follower)
	s.silent = false
	for _, c := range []struct {
		ahead   core.Index
		suspect bool
		want    string
	}{{0, false, ""}, {1, true, ""}, {1, false, "2: outdated"}, {1, false, ""}} { // the last one is too soon
		follower.State().Suspect = c.suspect
		follower.replicator.handleLogStart(follower.partition().leader.peer,
			logStart{promiseRequest{17, 1}, follower.log.LastIndex() + c.ahead, 2})
		s.want(t, "a log start", c.want)
	}
}

func TestFullLeaderThatLacksRecordsResigns(t *testing.T) {
	both := Voters{1, 2}
	s := newStored(t, both)
	s.produce(2)
	s.until("replication", s.same)
	full := s.nodes[1]
	s.fill(full)
	s.append()
	next := LeaderAssignment{Epoch: full.State().Promise.Epoch + 1, Leader: 2, Voters: both, Base: both}
	for _, n := range s.nodes {
		n.replicator.ApplyLeaderAssignment(0, next)
	}
	if !full.State().IsOpening() {
		t.Fatal("node 2 did not accept its appointment")
	}
	for range 10 {
		s.pass(1e9)
	}
	if !full.State().HasResigned(next) {
		t.Error("node 2 still waits for records that it has no room for")
	}
}

// reappoint assigns node 1 again if it has resigned, advancing the epoch by step.
func (s *stored) reappoint(voters Voters, step core.Term) {
	if leader := s.nodes[0]; !leader.LeadsOrOpens() {
		leader.Resign()
		leader.replicator.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: leader.State().Promise.Epoch + step,
			Leader: 1, Voters: voters, Base: voters})
	}
}

// Node 3 is down, so it cannot report that it lacks the batch. The leader may still discard its own
// batch, even if an epoch was skipped. After a restart it must keep the batch, because it may have
// committed it with node 3. The follower then stores it in the space that is left.
func TestOwnBatchIsDiscardedWithOneReplicaDownAndOneFull(t *testing.T) {
	for _, c := range []struct {
		step      core.Term
		restarted bool
		want      core.Offset
	}{{1, false, 2}, {2, false, 2}, {1, true, 3}} {
		step, want := c.step, c.want
		all := Voters{1, 2, 3}
		s := newStored(t, all)
		leader := s.nodes[0]
		s.produce(2)
		s.until("replication", s.same)
		s.fill(s.nodes[1])
		total, free, _ := s.nodes[1].fs.Space()
		s.nodes[1].fs.SetCapacity(total - free + 450<<10) // still full, but the batch fits in half of this
		if s.append(); c.restarted {
			leader.partition().own = OwnEntries{}
		}
		s.cuts = true
		for range 10 {
			s.pass(1e9)
			s.reappoint(all, step)
		}
		if end := leader.log.EndOffset(); end != want || !leader.MayServe() {
			t.Errorf("%d epochs later: %d records, want %d; serving: %v", step, end, want,
				leader.MayServe())
		}
		if !leader.LacksRoom() {
			t.Errorf("%d epochs later: the leader accepts records", step)
		}
	}
}

// The leader has committed more records than the follower has room for, with a node that is now down.
// The trim that would free space is after those records in the log.
func TestTrimFreesAFullFollowerThatIsFarBehind(t *testing.T) {
	s := newStored(t, Voters{1})
	leader, follower := s.nodes[0], s.nodes[1]
	s.planLearner()
	s.produce(32)
	s.until("replication", s.same)
	s.fill(follower)
	s.produce(8)
	both := Voters{1, 2}
	next := LeaderAssignment{Epoch: leader.State().Promise.Epoch + 1, Leader: 1, Voters: both, Base: Voters{1}}
	for _, n := range s.nodes {
		n.replicator.ApplyLeaderAssignment(0, next)
	}
	for range 5 {
		s.pass(1e9)
	}
	if leader.MayServe() || !leader.AwaitsBacklog() {
		t.Fatal("the backlog fits without a trim")
	}
	leader.TrimEarly(40)
	s.until("the leader's first commit", leader.MayServe)
}

// Nodes 3 to 5 have full disks and node 2 has room. The leader must not send node 2 an entry that
// it is about to discard, or node 2 would be elected next and bring the entry back.
func TestNewLeaderHoldsBackOlderEntriesWhileItLacksRoom(t *testing.T) {
	for _, full := range []int{2, 3} {
		d := newDirect(5, 1)
		d.lead()
		d.logs[0][0].append(5)
		r, all := d.replicators[0], Voters{1, 2, 3, 4, 5}
		r.partitions[0].stored = &Replicated{replicator: r}
		for i := range full {
			r.handleDiskFull(r.peer(link.Address{Node: core.NodeID(5 - i)}), logRange{})
		}
		r.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 6, Leader: 1, Voters: all, Base: all})
		d.settle()
		p := &r.partitions[0]
		roomy := &p.followers[p.followerIndex(2)]
		if held := roomy.state == stateProbe; held != (full == 3) {
			t.Errorf("%d of 5 disks are full: entries are held back: %v", full, held)
		}
		if p.followers[p.followerIndex(5)].state == stateProbe {
			t.Errorf("%d of 5 disks are full: a full follower gets no entry to refuse", full)
		}
		r.now += 2 * fullReportTTL
		for i := range full {
			r.handleDiskFull(r.peer(link.Address{Node: core.NodeID(5 - i)}), logRange{})
		}
		if r.delaysOldEntries(p, roomy, 1) {
			t.Errorf("%d of 5 disks are full: entries are held back forever", full)
		}
	}
}
