package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// The heard method returns the calls that the replicators have made to their Owner since it was
// last called.
func (d *direct) heard() string {
	reported := strings.Join(d.reported, "; ")
	d.reported = nil
	return reported
}

func (d *direct) want(t *testing.T, what, reported string) {
	t.Helper()
	if got := d.heard(); got != reported {
		t.Errorf("%s\ntells %q\nwant  %q", what, got, reported)
	}
}

// tick advances all nodes by one tick. All nodes but silent exchange heartbeats; 0 excludes none.
func (d *direct) tick(silent core.NodeID) {
	for n, r := range d.replicators {
		for other := range d.replicators {
			if id := core.NodeID(other + 1); other != n && id != silent &&
				core.NodeID(n+1) != silent {
				r.MarkAlive(id)
			}
		}
		r.Tick(r.now + int64(TickInterval))
	}
	d.settle()
}

func TestLeaderOpensItsEpoch(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	d.want(t, "an appointment", "1: leads true; 1: committed 1; 1: holds 5")
	d.tick(0)
	d.want(t, "the tick after a commit", "")
	d.tick(0)
	d.want(t, "one more tick", "2: committed 1; 3: committed 1")
	sent := d.links[0].sequence
	for range 25 {
		d.tick(0)
	}
	if d.want(t, "an idle cluster", ""); d.links[0].sequence != sent {
		t.Errorf("an idle partition sends batches: %v, before %v", d.links[0].sequence, sent)
	}
}

// A turn sends each follower one batch and gets one ack, however many partitions it touches.
func TestTurnIsOneBatch(t *testing.T) {
	d := newDirect(3, 100)
	d.lead()
	frames, slab := turnFrames(100)
	before := d.links[0].sequence
	d.turn(frames, slab)
	for node := 2; node <= 3; node++ {
		if sent := d.links[0].sequence[node] - before[node]; sent != 1 {
			t.Errorf("node %d was sent %d batches", node, sent)
		}
	}
}

// A large frame is sent directly from its slab, after any smaller frames that were buffered.
func TestLargeFrameIsNotCopied(t *testing.T) {
	d := newPair(t)
	d.lead()
	leader, log := d.replicators[0], d.logs[0][0]
	write := func(bytes int) (*core.Slab, []byte) {
		log.append(5)
		frame := testFrame(17, log.last, string(make([]byte, bytes)))
		slab := leader.ports.Slabs.Get(len(frame))
		frame = slab.Bytes[:copy(slab.Bytes, frame)]
		leader.FrameClosed(0, log.last, frame, slab)
		return slab, frame
	}
	small, _ := write(10)
	large, frame := write(core.DirectWriteBytesMin)
	batches := d.links[0].batches[:d.links[0].count]
	if len(batches) != 2 || batches[0].slab == small || batches[1].slab != large ||
		&batches[1].batch.Frames[0] != &frame[0] {
		t.Fatalf("%d batches, or the wrong ones lie where they were written", len(batches))
	}
	small.Release()
	large.Release()
	d.settle()
	if last := d.logs[1][0].last; last != log.last {
		t.Errorf("the follower has %v, the leader %v", last, log.last)
	}
	if out := leader.ports.Slabs.(*testSlabs).out; out != 0 {
		t.Errorf("%d slabs are not back", out)
	}
}

// sent returns the kinds of the messages that a node has sent but that are not delivered yet.
func (d *direct) sent(node core.NodeID) (kinds []link.MessageKind) {
	d.replicators[node-1].Flush()
	for _, m := range d.links[node-1].messages {
		kinds = append(kinds, m.Kind)
	}
	return kinds
}

// A node makes its promise durable before it reports it or requests promises from other nodes.
func TestPromiseIsDurableFirst(t *testing.T) {
	d := newPair(t)
	both := Voters{1, 2}
	leader, follower := d.replicators[0], d.replicators[1]
	leader.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 5, Leader: 1, Voters: both, Base: both})
	if sent := d.sent(1); sent != nil {
		t.Errorf("the leader sends %v before its own promise is durable", sent)
	}
	leader.PromiseSaved(0, Promise{Epoch: 5, Leader: 1})
	d.deliver(1)
	if sent := d.sent(2); sent != nil {
		t.Errorf("the follower sends %v before its promise is durable", sent)
	}
	follower.PromiseSaved(0, Promise{Epoch: 5, Leader: 1})
	if sent := d.sent(2); !slices.Equal(sent, []link.MessageKind{messageResponse}) {
		t.Errorf("the follower sends %v when its promise is durable", sent)
	}
}

// The entry method makes node 1 append and replicate one log entry. The entry does not become
// durable on any node yet.
func (d *direct) entry() {
	for _, logs := range d.logs {
		logs[0].lost = 1
	}
	log := d.logs[0][0]
	log.append(5)
	d.write(1, 0, testFrame(17, log.last, "data"))
	d.deliver(1)
}

// A follower that promises a later epoch rejects its unsynced entries before it acks their batch.
func TestEntriesOfEarlierLeaderAreRejected(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	d.heard()
	d.entry()
	all := Voters{1, 2, 3}
	d.replicators[2].ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 6, Leader: 3, Voters: all, Base: all})
	if sent := d.sent(3); !slices.Equal(sent, []link.MessageKind{messageResponse}) ||
		len(d.links[2].acks[1]) != 8 {
		t.Errorf("it sends %v and %d acks", sent, len(d.links[2].acks[1])/8)
	}
	d.deliver(3)
	d.logs[0][0].lost = 0
	d.replicators[0].Advanced(0)
	d.replicators[0].Flush()
	d.want(t, "the refusal", "3: committed 1; 1: leads false; 1: resigned from 5")
}

// A replica is removed before an entry is durable. The batch's ack must not commit that entry, even
// if the link initially has no credit to send the rejection.
func TestLostEntryIsRejectedBeforeItsAck(t *testing.T) {
	d := newPair(t)
	d.lead()
	d.entry()
	d.logs[0][0].lost = 0
	d.replicators[1].Remove(0)
	for _, d.links[1].noCredit = range []bool{true, false} {
		d.deliver(2)
		d.replicators[0].Flush()
		if commit := d.replicators[0].Replica(0).CommittedIndex(); commit != 1 {
			t.Fatalf("entry %d is committed, and the follower has 1", commit)
		}
	}
}

// Acks that were lost when a link broke are sent again.
func TestLostAcksAreResent(t *testing.T) {
	d := newPair(t)
	d.lead()
	d.heard()
	d.entry()
	for n := range d.logs {
		d.logs[n][0].lost = 0
		d.replicators[n].Advanced(0)
	}
	d.replicators[1].Flush()
	d.links[1].acks[1] = nil
	d.links[0].sequence[2] = 0
	d.replicators[0].Connected(2, 1)
	for range 3 {
		d.settle()
		d.read(1)
	}
	d.want(t, "a new link", "2: committed 1; 1: committed 2")
}

// read completes a leader's pending log reads for its followers.
func (d *direct) read(node core.NodeID) {
	r, log := d.replicators[node-1], d.logs[node-1][0]
	for _, id := range log.reads {
		frame := testFrame(17, Position{log.TermAt(id.from), id.from}, "data")
		slab := r.ports.Slabs.Get(len(frame))
		r.ReadDone(id, slab.Bytes[:copy(slab.Bytes, frame)], slab)
	}
	log.reads = nil
}

// Nodes may have different shard counts. Messages go to the partition's shard on the remote node.
func TestOtherNodesHaveOtherShards(t *testing.T) {
	d := newDirect(2, 20)
	d.replicators[0].Connected(2, 4)
	both := Voters{1, 2}
	for s := range Slot(20) {
		d.replicators[0].ApplyLeaderAssignment(s, LeaderAssignment{Epoch: 5, Leader: 1, Voters: both, Base: both})
		d.replicators[0].PromiseSaved(s, Promise{Epoch: 5, Leader: 1})
	}
	d.replicators[0].Flush()
	for i, m := range d.links[0].messages {
		for body := m.Body; len(body) > 0; {
			var a promiseRequest
			a, body, _ = parsePromiseRequest(body)
			if want := (link.Address{Node: 2,
				Shard: core.ShardOf(a.partition, 4)}); d.links[0].to[i] != want {
				t.Errorf("partition %d is looked for at %+v, and is at %+v", a.partition,
					d.links[0].to[i], want)
			}
		}
	}
	if n := len(d.links[0].messages); n != 4 {
		t.Errorf("%d messages go to 4 shards", n)
	}
}

// Once an epoch is active, the leader sends no entries to a replica that was a voter only in the
// previous epoch.
func TestRemovedReplicasAreSentNothing(t *testing.T) {
	d := newDirect(3, 1)
	a := LeaderAssignment{Epoch: 5, Leader: 1, Voters: Voters{2, 1}, Base: Voters{3, 1, 2}}
	d.replicators[0].ApplyLeaderAssignment(0, a)
	d.settle()
	a.Active = true
	for _, r := range d.replicators {
		r.ApplyLeaderAssignment(0, a)
	}
	d.settle()
	d.want(t, "a smaller set", "1: leads true; 1: committed 1; 1: holds 5; 3: left")
	before := d.links[0].sequence
	d.entry()
	if sent := d.links[0].sequence; sent[2] != before[2]+1 || sent[3] != before[3] {
		t.Errorf("batches to the nodes: %v, before %v", sent, before)
	}
}

// A late response to one leadership confirmation round does not count toward a later round.
func TestLateConfirmationDoesNotCount(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	d.heard()
	leader := d.replicators[0]
	leader.ConfirmLeadership(0)
	d.deliver(1)
	d.deliver(2)
	d.replicators[2].Flush()
	late := d.links[2].messages
	d.links[2].messages, d.links[2].to = nil, nil
	leader.Flush()
	d.want(t, "one of two confirmations", "1: newest 1")
	leader.ConfirmLeadership(0)
	leader.Flush()
	for _, m := range late {
		if err := leader.Message(&m); err != nil || m.Kind != messageConfirmed {
			t.Fatalf("%#x: %v", m.Kind, err)
		}
	}
	leader.Flush()
	d.want(t, "the other one, after a new question", "")
}

// All partitions in a turn share one leadership confirmation request. A caller that arrives during
// a round waits for the next round.
func TestPartitionsShareOneLeadershipConfirmation(t *testing.T) {
	d := newDirect(3, 50)
	d.lead()
	d.heard()
	leader := d.replicators[0]
	for s := range Slot(50) {
		if round := leader.ConfirmLeadership(s); round != 1 {
			t.Fatalf("the first round is %d", round)
		}
	}
	leader.Flush()
	if n := len(d.links[0].messages); n != 2 {
		t.Errorf("two followers get %d messages", n)
	}
	if round := leader.ConfirmLeadership(0); round != 2 {
		t.Errorf("a question during round 1 is answered by round %d", round)
	}
	d.settle()
	if reported := d.heard(); strings.Count(reported, "newest 1") != 50 ||
		strings.Count(reported, "newest 2") != 1 {
		t.Errorf("the owner hears %s", reported)
	}
	// The other two nodes have promised later epochs, so the old leader has no quorum and cannot
	// confirm its leadership.
	all := Voters{1, 2, 3}
	d.replicators[2].ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 6, Leader: 3, Voters: all, Base: all})
	d.replicators[1].ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 7, Leader: 2, Voters: all, Base: all})
	leader.ConfirmLeadership(0)
	d.deliver(1)
	d.deliver(2)
	d.deliver(3)
	leader.Flush()
	if reported := d.heard(); strings.Contains(reported, "newest") {
		t.Errorf("a leader that others have followed hears %s", reported)
	}
}

func TestLeaderWithoutMajorityResigns(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	for range 5 {
		d.tick(0)
	}
	d.heard()
	// After its process was suspended, the leader checks on its followers before it resigns.
	d.replicators[0].Tick(d.replicators[0].now + 60e9)
	d.settle()
	for range 20 {
		d.tick(2) // the leader still has a majority without node 2
	}
	d.want(t, "a majority", "")
	for range 8 {
		d.replicators[0].Tick(d.replicators[0].now + int64(TickInterval))
	}
	d.replicators[0].Flush()
	d.want(t, "a silence of 0.9 s", "")
	d.replicators[0].Tick(d.replicators[0].now + int64(TickInterval))
	d.replicators[0].Flush()
	d.want(t, "a silence of 1 s", "1: leads false; 1: resigned from 5")
}

// A follower that needs trimmed entries is reported, instead of being retried forever.
func TestMissingEntriesAreReported(t *testing.T) {
	d := newPair(t)
	for range 10 {
		d.logs[0][0].append(3)
	}
	d.lead()
	d.heard()
	leader := d.replicators[0]
	f := &leader.partitions[0].followers[0]
	leader.ReadDone(ReadID{from: 1, stream: f.stream, session: f.peer.node.session, node: f.peer.node},
		nil, nil)
	d.want(t, "an empty read", "1: has nothing for 2")
	if f.peer.node.catchUpBytes != 0 || f.state != stateNeedsCopy {
		t.Errorf("%d bytes are still reserved, mode %d", f.peer.node.catchUpBytes, f.state)
	}
	// The log now starts at index 5, and the term of the preceding entry is unknown.
	d.logs[0][0].starts = []format.EpochStart{{Term: 3, Index: 5}}
	f.next = 5
	slab := leader.ports.Slabs.Get(100)
	leader.ReadDone(ReadID{from: 5, stream: f.stream, session: f.peer.node.session, node: f.peer.node},
		slab.Bytes[:copy(slab.Bytes, testFrame(17, Position{3, 5}, ""))], slab)
	d.want(t, "a read that begins with the log", "1: has nothing for 2")
}

func TestPart(t *testing.T) {
	for _, test := range []struct {
		name         string
		ours, theirs string // the term of each entry
		want         core.Index
	}{
		{"the same", "1122", "1122", 4},
		{"theirs is shorter", "1122", "112", 3},
		{"theirs is longer", "112", "1122", 3},
		{"theirs has a newer term", "112", "1123", 3},
		{"ours has a newer term", "1123", "112", 3},
		{"other terms in between", "1144", "1123", 2},
		{"theirs is longer in an older term", "1123", "11111", 2},
		{"ours is longer in an older term", "11111", "1123", 2},
		{"nothing in common", "22", "133", 0},
		{"ours is empty", "", "11", 0},
		{"theirs is empty", "11", "", 0},
	} {
		log := func(terms string) *flatLog {
			l := &flatLog{}
			for _, term := range terms {
				l.append(core.Term(term - '0'))
			}
			return l
		}
		var a response
		a.describeLog(log(test.theirs))
		if got := lastCommonIndex(log(test.ours), &a); got != test.want {
			t.Errorf("%s: %s and %s part behind entry %d, want %d", test.name, test.ours,
				test.theirs, got, test.want)
		}
	}
}

// If a log has too many terms to list, the promise response includes the newest ones.
func TestPromiseResponseListsTheNewestTerms(t *testing.T) {
	l := &flatLog{}
	for term := core.Term(1); term <= 3*startsMax; term++ {
		l.append(term)
	}
	var a, b response
	a.describeLog(l)
	if rest, err := parseResponse(&b, appendResponse(nil, &a)); err != nil || len(rest) > 0 || b != a {
		t.Errorf("%v: %+v is read as %+v", err, a, b)
	}
	if a.count != startsMax || a.starts[0] != (Position{3 * startsMax, 3 * startsMax}) {
		t.Errorf("%d starts, the first one %v", a.count, a.starts[0])
	}
}

func TestEntryBeyondTheLogEndIsRejected(t *testing.T) {
	d := newPair(t)
	d.lead()
	follower, log := d.replicators[1].Replica(0), d.logs[1][0]
	beyond := Position{0, 7} // from a log that no longer knows the term before its start
	e := Entry{Epoch: 5, Leader: 1, Prev: beyond, At: Position{5, 8}}
	if verdict := follower.AcceptEntry(&e, log); verdict != VerdictMismatch {
		t.Errorf("an entry far behind the log's end gets the verdict %d", verdict)
	}
	follower.Match(5, 1, beyond, log)
	if follower.Commit(5, 1, 7); follower.CommittedIndex() > log.last.Index {
		t.Errorf("committed is %d, of %d entries", follower.CommittedIndex(), log.last.Index)
	}
}

// A follower rejects a corrupt entry and reports the reason to the leader.
func TestCorruptEntriesAreRejected(t *testing.T) {
	good := testFrame(17, Position{5, 2}, "data")
	flipped := slices.Clone(good)
	flipped[format.FrameHeaderBytes] ^= 1
	for name, frame := range map[string][]byte{
		"flipped":           flipped,
		"cut":               good[:len(good)-1],
		"with more":         append(slices.Clone(good), 0),
		"of another":        testFrame(18, Position{5, 2}, "data"),
		"behind a gap":      testFrame(17, Position{5, 3}, "data"),
		"of an older term":  testFrame(17, Position{4, 2}, "data"),
		"of a later leader": testFrame(17, Position{6, 2}, "data"),
		"good":              good,
	} {
		d := newPair(t)
		d.lead()
		follower := d.replicators[1]
		entries := []link.Entry{{Partition: 17, Epoch: 5, PreviousTerm: 5, PreviousIndex: 1,
			Bytes: uint32(len(frame)), Flags: entryFirst}}
		head := link.AppendBatch(nil, 99, 0, entries, len(frame))
		follower.Received(Delivery{From: link.Address{Node: 1}, Sequence: 99},
			&link.Batch{Entries: link.Entries(head[len(head)-link.EntryBytes:]), Frames: frame})
		follower.Flush()
		taken, reported := d.logs[1][0].last.Index == 2, len(d.links[1].messages) == 1
		if taken != (name == "good") || reported == taken || len(d.links[1].acks[1]) != 8 {
			t.Errorf("a frame that is %s: taken %v, refusal sent %v, acks %d", name, taken, reported,
				len(d.links[1].acks[1])/8)
		}
	}
}

// A follower acks a batch even if it has rejected the batch's entries.
func TestLeaderThatAwaitsItsSuccessorDoesNotCommitRejectedEntries(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	leader := &d.replicators[0].partitions[0]
	leader.awaitsSuccessor = true
	for _, r := range d.replicators[1:] {
		p := &r.partitions[0]
		p.Fence(leader.Promise.Epoch+1, 2, p.log)
	}
	before := leader.commit
	d.turn(turnFrames(1))
	if !leader.replaced || leader.commit != before {
		t.Errorf("replaced is %v and the commit index is %d, want true and %d", leader.replaced, leader.commit, before)
	}
}
