package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// The stored type is a test cluster of two replicas that run the real storage engine on in-memory
// disks. Node 1 is the leader.
type stored struct {
	direct
	t     *testing.T
	now   int64
	step  int64 // of a turn
	nodes []*storedNode
	cuts  bool // allows logs to be truncated
}

func (s *stored) Now() int64       { return 1_700_000_000e9 + s.now }
func (s *stored) Monotonic() int64 { return s.now }

// storedNode is a node of a stored cluster. Its state machine is a checksum of the applied entries.
type storedNode struct {
	*Replicated
	fs     *mem.FS
	driver *mem.Driver
	jobs   []core.Job
	sum    uint32

	holdsJobs func() bool // may be nil

	restored []core.Term // of the restored frames that were applied

	manifest     *object.Manifest
	bucketHidden bool
}

func (n *storedNode) Manifest() *object.Manifest                      { return n.manifest }
func (n *storedNode) BucketUsable() bool                              { return !n.bucketHidden }
func (n *storedNode) RemotePage(*object.Entry) (object.Entries, bool) { return nil, false }

func (n *storedNode) Submit(j core.Job) bool { n.jobs = append(n.jobs, j); return true }

func (n *storedNode) Advanced(*segment.Log)                       {}
func (n *storedNode) RolledBack(*segment.Log, core.Offset, error) {}
func (n *storedNode) ExpiredCopies(int64) core.Offset             { return 0 }
func (n *storedNode) SizeHold() core.Offset                       { return segment.NoHold }
func (n *storedNode) JobHold() core.Offset                        { return segment.NoHold }
func (n *storedNode) RetentionHold() core.Offset                  { return segment.NoHold }
func (n *storedNode) Transactions() (*aborted.Table, core.Offset) { return nil, 0 }
func (n *storedNode) Replay(h *format.FrameHeader, excerpt []byte) {
	n.sum = 31*n.sum + h.PayloadCRC
	if format.IsRestored(h, excerpt) {
		n.restored = append(n.restored, h.Term)
	}
	if h.Kind == format.FrameManifest {
		n.manifest, _ = object.ParseManifest(excerpt)
	}
}

func (n *storedNode) Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte {
	if h.Kind == format.FrameManifest {
		return append(b, payload...)
	}
	return append(b, payload[:min(4, len(payload))]...)
}

// FreezeState hides the embedded replica's method, which would call this one.
func (n *storedNode) FreezeState() func([]byte) []byte { return nil }

func (n *storedNode) Snapshot(b []byte) []byte {
	if b = binary.BigEndian.AppendUint32(b, n.sum); n.manifest != nil {
		b = n.manifest.Append(b)
	}
	return b
}

func (n *storedNode) Restore(b []byte) error {
	if len(b) > 0 {
		n.sum = binary.BigEndian.Uint32(b)
		n.manifest, _ = object.ParseManifest(b[4:])
	}
	return nil
}

func newStored(t *testing.T, voters Voters) *stored { return newStoredWith(t, voters, 1<<20) }

func newStoredWith(t *testing.T, voters Voters, segmentBytes int64) *stored {
	s := &stored{t: t, now: 1e9, step: 20e6, direct: direct{silent: true}}
	for id := core.NodeID(1); id <= 2; id++ {
		n := &storedNode{fs: mem.New()}
		n.driver = n.fs.Driver(mem.DriverOptions{})
		dir, err := datadir.Open(n.fs,
			datadir.Options{Shards: 1, JournalFileBytes: 1 << 20})
		s.must(err)
		store, err := segment.OpenStore(dir, 0, segment.Ports{Disk: n.driver, FS: n.fs, Clock: s,
			Workers: n, Slabs: core.HeapSlabs{}, Replicas: Standalone{}},
			segment.Options{CacheBytes: 1 << 20, ScrubNanos: 2e9, ScrubBytesPerSecond: 1 << 30})
		s.must(err)
		store.Start()
		links := &directLinks{direct: &s.direct, self: id}
		r := NewReplicator(id, Ports{Links: links, Slabs: core.HeapSlabs{},
			Owner: directOwner{&s.direct, id}})
		r.Tick(s.now)
		r.Connected(3-id, 1)
		n.Replicated = NewReplicated(n)
		r.Replicate(n.Replicated, 17, store, store.CreateLog(segment.LogIdentity{Partition: 17},
			segment.LogOptions{Replicated: true, Durability: core.DurabilitySync,
				SegmentBytes: segmentBytes}, n.Replicated), core.DurabilitySync)
		s.nodes, s.links, s.replicators = append(s.nodes, n), append(s.links, links),
			append(s.replicators, r)
	}
	s.replicators[0].ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 1, Leader: 1, Voters: voters, Base: voters})
	s.until("the opening of the epoch", s.nodes[0].MayServe)
	return s
}

func (s *stored) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// turn advances the cluster by one step.
func (s *stored) turn() {
	s.now += s.step
	var ops [64]*core.DiskOp
	for i, n := range s.nodes {
		end := n.log.LastIndex()
		if n.store.Tick(s.now); s.now%int64(TickInterval) == 0 {
			n.replicator.MarkAlive(core.NodeID(2 - i))
			n.replicator.Tick(s.now)
		}
		n.store.Flush(s.now)
		s.deliver(core.NodeID(i + 1))
		for _, op := range ops[:n.driver.Reap(ops[:])] {
			n.store.Complete(op)
		}
		if n.holdsJobs != nil && n.holdsJobs() {
			continue
		}
		jobs := n.jobs
		n.jobs = nil
		for _, j := range jobs {
			j.Run()
			j.Done()
		}
		if n.log.LastIndex() < end && !s.cuts {
			s.t.Fatalf("node %d has gone back from entry %d to %d", i+1, end, n.log.LastIndex())
		}
	}
}

func (s *stored) until(what string, done func() bool) {
	s.t.Helper()
	for limit := s.now + 100e9; !done(); s.turn() {
		if s.now > limit {
			s.t.Fatalf("%s did not happen", what)
		}
	}
}

func (s *stored) pass(nanos int64) {
	end := s.now + nanos
	s.until("the end of the wait", func() bool { return s.now >= end })
}

func (s *stored) same() bool {
	a, b := s.nodes[0], s.nodes[1]
	return b.log.AppliedIndex() == a.log.LastIndex() && a.sum == b.sum
}

func storedValue(offset int) []byte { return bytes.Repeat([]byte{byte(1 + offset)}, 200<<10) }

func (s *stored) produce(records int) {
	for range records {
		s.append()
		s.pass(100e6)
	}
}

func (s *stored) append() {
	leader := s.nodes[0].Replica()
	var b proto.BatchBuilder
	s.must(b.Append(&proto.Record{Value: storedValue(int(leader.LogEndOffset()))}))
	batch, err := b.Build()
	s.must(err)
	e := segment.Entry{Slab: core.HeapSlabs{}.Get(256 << 10), Start: core.BatchRoomBytes,
		Span:       1,
		RecordsCRC: batch.RecordsCRC(), Level: core.DurabilitySync, AppendTime: s.Now()}
	e.Bytes = uint32(copy(e.Slab.Bytes[e.Start:], batch))
	_, err = leader.Append(e.Slab.Bytes[e.Start:e.Start+e.Bytes], &e)
	s.must(err)
}

// hurt corrupts a record in a node's segment files, and waits until the node detects it.
func (s *stored) hurt(n *storedNode, offset int) {
	dir := format.PartitionDir(core.TopicID{}, 0)
	files, err := n.fs.List(dir)
	s.must(err)
	for _, e := range files {
		b, err := format.ReadFile(n.fs, path.Join(dir, e.Name), 128<<20)
		s.must(err)
		if at := bytes.Index(b, storedValue(offset)); at >= 0 {
			f, err := n.fs.Open(path.Join(dir, e.Name))
			s.must(err)
			_, err = f.WriteAt([]byte{0}, int64(at+1000))
			s.must(errors.Join(err, f.Close()))
		}
	}
	s.until("finding the damage", func() bool { return len(n.corruptRanges()) > 0 })
}

// A new replica needs entries that were trimmed, so it copies the whole log. It requests lost
// chunks again.
func TestLearnerIsFilledByCopy(t *testing.T) {
	s := newStored(t, Voters{1})
	leader, learner := s.nodes[0], s.nodes[1]
	s.produce(30)
	s.must(leader.store.Trim(leader.log, 12))
	s.pass(2e9)
	s.planLearner()
	lost := 0
	s.until("the copy", func() bool {
		if m := &leader.partition().followers[0].peer.outbox; len(m.body) > 100<<10 && lost < 2 &&
			learner.store.Stats().CopiedBytes > 0 {
			m.clear()
			lost++
		}
		return s.same()
	})
	s.produce(1)
	s.until("replication behind the copy", s.same)
	if got := learner.store.Stats(); got.Copies != 1 || got.CopiedBytes > 5<<20 || lost != 2 ||
		learner.log.StartOffset() != 12 || !leader.InSync(2) {
		t.Fatalf("%d copies of %d bytes, %d pieces lost, start %d", got.Copies, got.CopiedBytes,
			lost,
			learner.log.StartOffset())
	}
}

// A follower must finish repairing its log under load, without losing acked entries. With two
// voters, no entry commits until the follower has it. The follower's log is therefore always ahead
// of the entries that the leader has applied and can offer in a copy.
func TestRepairUnderLoadLosesNoAckedEntries(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	leader, follower := s.nodes[0].Replica(), s.nodes[1]
	s.produce(8)
	s.hurt(follower, 2)
	s.until("the repair", func() bool {
		_, err := leader.AppendControl(format.FrameState, []byte{byte(s.now >> 24)}, core.DurabilitySync)
		s.must(err)
		return len(follower.corruptRanges()) == 0
	})
	s.until("replication behind the repair", s.same)
}

func TestCorruptionOnEveryReplicaIsNotCopied(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	s.produce(8)
	for _, n := range s.nodes {
		s.hurt(n, 2)
	}
	s.pass(5e9)
	if copied := s.nodes[1].store.Stats().CopiedBytes; copied > 0 || !s.nodes[0].CorruptOn(2) {
		t.Fatalf("%d bytes were copied, or the leader does not know of the damage", copied)
	}
}

// planLearner adds node 2 as a learner.
func (s *stored) planLearner() {
	s.replicators[0].ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 1, Leader: 1, Voters: Voters{1}, Active: true,
		Target: Voters{1, 2}})
}

// A learner must not count as in sync too early: it would become a voter and could stall all
// writes.
func TestNewLearnerIsNotInSync(t *testing.T) {
	s := newStored(t, Voters{1})
	s.produce(40)
	s.planLearner()
	s.until("being in sync", func() bool { return s.nodes[0].InSync(2) })
	if end := s.nodes[1].log.DurableOffset(); end != 40 {
		t.Errorf("it is in sync with %d of 40 records", end)
	}
}

func TestRaisedDurabilityWaitsForTheFollowerToKnow(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	leader, follower := s.nodes[0], s.nodes[1]
	follower.SetDurability(core.DurabilityBatch)
	s.produce(1)
	if s.pass(1e9); leader.log.CommitOffset() != 0 {
		t.Fatal("a follower that waits for no sync has committed a record")
	}
	follower.SetDurability(core.DurabilitySync)
	s.until("the commit", func() bool { return leader.log.CommitOffset() == 1 })
}

// A follower has a record but does not know that it is committed, as happens after a restart. The
// leader's copy of that record is corrupt. In the second test case, the leader's next record is
// corrupt too. The follower must keep the record that it has.
func TestFollowerKeepsEntriesThatItsLeaderHasLost(t *testing.T) {
	for _, corrupt := range [][]int{{2}, {2, 3}} {
		s := newStored(t, Voters{1})
		leader, follower := s.nodes[0], s.nodes[1]
		s.planLearner()
		s.produce(2)
		s.until("replication", s.same)
		s.append()
		s.until("the third record", func() bool { return follower.log.EndOffset() == 3 })
		s.disconnect()
		s.produce(20)
		follower.State().matched = 0
		for _, offset := range corrupt {
			s.hurt(leader, offset)
		}
		leader.replicator.Connected(2, 1)
		s.until("catching up", s.same)
		if lost := follower.corruptRanges(); len(lost) != len(corrupt)-1 ||
			lost != nil && lost[0].Start != 3 {
			t.Errorf("the leader has lost %v, the follower %v", corrupt, lost)
		}
	}
}

// A record's ack is lost when the link breaks, and the leader cannot read the record to resend it.
func TestUnreadableEntryThatAFollowerHasIsCommitted(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	leader, follower := s.nodes[0], s.nodes[1]
	s.append()
	s.until("the record", func() bool { return follower.log.EndOffset() == 1 })
	s.disconnect()
	s.produce(20)
	s.hurt(leader, 0)
	leader.replicator.Connected(2, 1)
	s.until("catching up", s.same)
}

// disconnect breaks the leader's replication link. Heartbeats between the nodes continue.
func (s *stored) disconnect() {
	s.replicators[0].Disconnected(2)
	s.replicators[0].node(2).inflight.reset()
	s.links[0].sequence[2] = 0
}
