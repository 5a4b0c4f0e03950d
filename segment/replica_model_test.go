package segment

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

var replicaSeeds = flag.Int("replica-seeds", 12, "histories of TestModelReplicas")

// Three logs replicate under leader changes, write failures and power failures. At all times, each
// log is a prefix of some leader's log, keeps its durable entries, and has applied only committed
// ones.
func TestModelReplicas(t *testing.T) {
	long(t)
	for seed := range uint64(*replicaSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newReplicaModel(t, seed)
			for range 250 {
				m.step(m.nodes[m.dice.IntN(len(m.nodes))])
				m.check()
			}
			m.heal()
		})
	}
}

type replicaModel struct {
	t      *testing.T
	dice   *rand.Rand
	nodes  []*fixtureReplica
	leader *fixtureReplica
	epoch  core.Term
	// written maps each epoch to its leader's log. A replica's log must be a prefix of written[t],
	// where t is the term of the replica's last entry.
	written   map[core.Term][]modelEntry
	committed []modelEntry
	// end is the offset after the last batch that the leader accepted, at time acceptedAt. Batches
	// that are not in written yet are in the leader's open frame.
	end        core.Offset
	acceptedAt int64
}

type modelEntry struct {
	format.FrameHeader
	sum   uint64      // state checksum after this entry
	start core.Offset // log start offset after this entry
}

func newReplicaModel(t *testing.T, seed uint64) *replicaModel {
	m := &replicaModel{t: t, dice: rand.New(rand.NewPCG(seed, 1)),
		written: map[core.Term][]modelEntry{}}
	level := []core.Durability{core.DurabilitySync, core.DurabilityBatch}[seed%2]
	for range 3 {
		n := newReplica(t, func(o *storeFixtureOptions) {
			o.log = LogOptions{Durability: level, SegmentBytes: 128 << 10 << m.dice.IntN(3),
				FlushNanos: 50e6}
			o.store.CacheBytes, o.store.StateBytes, o.store.IdleNanos = 512<<10, 60<<10, 3e9
			o.store.FlushBytes = 8 << 10 << m.dice.IntN(6)
			o.driver = mem.DriverOptions{Reorder: seed%4 > 1, Seed: seed}
			o.limited = seed%3 == 0
			if seed%16 >= 8 {
				o.store.SpacingNanos = testSpacing // frames stay open much more often
			}
		})
		n.closed = func(frame []byte) { m.wrote(n.parse(frame)[0]) }
		m.nodes = append(m.nodes, n)
	}
	return m
}

func (m *replicaModel) wrote(e fixtureEntry) {
	log := m.written[e.Term]
	if int(e.Index) != len(log)+1 {
		m.t.Fatalf("entry %d of term %d is closed behind entry %d", e.Index, e.Term, len(log))
	}
	x := lastOf(log)
	x.FrameHeader, x.sum = e.FrameHeader, sumWith(x.sum, e.Term, e.PayloadCRC)
	if e.Kind == format.FrameControl {
		start, _ := format.ParseLogStart(e.payload)
		x.start = max(x.start, start)
	}
	m.written[e.Term] = append(log, x)
}

func lastOf(log []modelEntry) modelEntry {
	if len(log) == 0 {
		return modelEntry{}
	}
	return log[len(log)-1]
}

// logOf returns a node's closed entries. Like a shard, it calls Flush until no callback is pending,
// because a frame that the segment writer closes is reported by the next Flush.
func (m *replicaModel) logOf(n *fixtureReplica) []modelEntry {
	n.store.Flush(n.clock.mono)
	for n.store.HasPendingCallbacks() {
		n.store.Flush(n.clock.mono)
	}
	log, last := m.written[n.log.Term()], int(n.log.LastIndex())
	if m.hasOpenFrame(n) {
		if age := n.clock.mono - m.acceptedAt; last != len(log)+1 || age >= core.CommitWaitMax {
			m.t.Fatalf("entry %d is open after %d ns, with %d entries closed", last, age, len(log))
		}
		last--
	}
	if last > len(log) {
		m.t.Fatalf("the log ends at entry %d, but the leader of term %d closed only %d", last,
			n.log.Term(), len(log))
	}
	return slices.Clip(log[:last])
}

// hasOpenFrame reports whether a node is the leader and has accepted batches since its last closed
// frame.
func (m *replicaModel) hasOpenFrame(n *fixtureReplica) bool {
	last := lastOf(m.written[m.epoch])
	return n == m.leader && m.leads() && m.end > last.Next()
}

func common(a, b []modelEntry) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

func (m *replicaModel) leads() bool { return m.leader != nil && !m.leader.log.following }

func (m *replicaModel) step(n *fixtureReplica) {
	switch action := m.dice.IntN(100); {
	case action < 7 || !m.leads():
		m.elect(n)
	case action < 30:
		m.produce()
	case action < 48:
		m.replicate(n)
	case action < 58:
		m.commit(n)
	case action < 74:
		for range 1 + m.dice.IntN(12) {
			n.turn()
		}
	case action < 84:
		n.pass(m.dice.Int64N(4e9))
	case action < 89:
		kinds := []core.DiskOpKind{core.DiskSync, core.DiskWrite, core.DiskAllocate,
			core.DiskCreate, core.DiskOpen, core.DiskSyncDir, core.DiskRemove, core.DiskRename}
		n.fs.Inject(&mem.Fault{Kind: kinds[m.dice.IntN(len(kinds))], Skip: m.dice.IntN(3),
			Err:  []error{nil, nil, core.ErrDiskFull}[m.dice.IntN(3)],
			Path: []string{"topics*", "topics*", "copies*"}[m.dice.IntN(3)]})
	case action < 90:
		n.recycle(2)
	case action < 92:
		m.recreate(n)
	default:
		m.restart(n)
	}
}

// elect makes a node the leader if it has every committed entry.
func (m *replicaModel) elect(n *fixtureReplica) {
	n.pass(1e9)
	n.turn()
	if common(m.logOf(n), m.committed) < len(m.committed) {
		return
	}
	if m.leader != nil {
		m.stepDown()
	}
	m.epoch++
	n.store.Promise(n.log, Promise{Epoch: m.epoch, Leader: 1}, func(Promise) {})
	m.leader, m.written[m.epoch] = n, slices.Clone(m.logOf(n))
	m.end = n.log.EndOffset()
	_, _ = n.store.OpenEpoch(n.log, m.epoch, []byte{1}) // else the next step elects again
}

// stepDown ends the leader's epoch. That closes its open frame, which stays in the log but is not
// passed to FrameClosed, because the node no longer leads.
func (m *replicaModel) stepDown() {
	n := m.leader
	closed, open := len(m.logOf(n)), m.hasOpenFrame(n)
	n.store.StepDown(n.log)
	if !open {
		return
	}
	for _, frame := range n.log.framesFrom(core.Index(closed + 1)) {
		m.wrote(n.parse(frame)[0])
	}
	if last := lastOf(m.written[m.epoch]); last.Next() != m.end {
		m.t.Fatalf("the leader accepted batches up to offset %d, but kept only %d", m.end, last.Next())
	}
}

// produce appends a random mix of batches, state entries and trim requests to the leader's log. It
// ignores rejections.
func (m *replicaModel) produce() {
	n := m.leader
	for range 1 + m.dice.IntN(6) {
		switch kind := m.dice.IntN(20); {
		case kind == 0:
			_ = n.store.Trim(n.log, core.Offset(m.dice.IntN(1+int(n.log.EndOffset()))))
		case kind < 3:
			_ = n.store.AppendControl(n.log, format.FrameState, []byte{byte(kind)},
				n.options.log.Durability, true)
		case kind < 7:
			m.appendBatch(40<<10 + m.dice.IntN(80<<10))
		default:
			m.appendBatch(m.dice.IntN(3000))
		}
		for range m.dice.IntN(4) {
			n.turn()
		}
	}
}

// appendBatch offers the leader a batch of one record.
func (m *replicaModel) appendBatch(size int) {
	if m.leader.tryAppend(size) == nil {
		m.end, m.acceptedAt = m.end+1, m.leader.clock.mono
	}
}

// replicate brings a follower some way towards the leader's log.
func (m *replicaModel) replicate(n *fixtureReplica) {
	same := common(m.logOf(n), m.logOf(m.leader))
	if n == m.leader {
		return
	}
	if n.log.Promise().Epoch < m.epoch {
		n.store.Promise(n.log, Promise{Epoch: m.epoch, Leader: 1}, func(Promise) {})
	}
	entries, err := m.leader.readFrames(core.Index(same+1), 1<<(10+m.dice.IntN(12)))
	if errors.Is(err, ErrFramesUnavailable) &&
		m.leader.log.segments[0].header.BaseIndex <= core.Index(same+1) {
		m.t.Fatal(err)
	}
	if errors.Is(err, ErrFramesUnavailable) || m.dice.IntN(10) == 0 {
		m.copyTo(n)
		return
	}
	if err != nil || !n.store.Truncate(n.log, core.Index(same+1)) {
		return
	}
	for i, e := range entries {
		if want := m.written[m.epoch][same+i].FrameHeader; e.FrameHeader != want {
			m.t.Fatalf("read %+v, written was %+v", e.FrameHeader, want)
		}
		if err := n.store.AppendReplicated(n.log, &e.FrameHeader, e.payload); errors.Is(err,
			ErrFramesInconsistent) {
			m.t.Fatal(err)
		} else if err != nil {
			return
		}
	}
}

// copyTo sends a follower the next few pieces of a full copy of the leader's log. It does not wait
// for the last of them to be written.
func (m *replicaModel) copyTo(n *fixtureReplica) {
	c := n.log.replica.copy
	if c == nil && n.log.index%2 == 0 {
		c, _ = n.store.BeginRepair(n.log)
	} else if c == nil {
		c, _ = n.store.BeginCopy(n.log)
	}
	for pieces := 1 + m.dice.IntN(5); pieces > 0 && c != nil && c == n.log.replica.copy &&
		c.done == nil && !c.cancelled; pieces-- {
		p, err := m.leader.readPiece(c.Next(), 1<<(16+m.dice.IntN(5)))
		if err != nil {
			return
		}
		if s := p.State; s != nil && cmp.Or(cmp.Compare(s.Term, n.log.Term()),
			cmp.Compare(s.Index, n.log.LastIndex())) < 0 {
			p.State = nil
		}
		c.Write(p, func(_ bool, err error) {
			if errors.Is(err, transfer.ErrPiece) {
				m.t.Fatal(err)
			}
		})
		n.turn()
	}
}

// commit finds the entries that are durable on two nodes, and notifies one node.
func (m *replicaModel) commit(n *fixtureReplica) {
	log := m.written[m.epoch]
	var held []int
	for _, n := range m.nodes {
		held = append(held, min(common(m.logOf(n), log), int(n.log.DurableIndex())))
	}
	if slices.Sort(held); held[1] > len(m.committed) {
		m.committed = log[:held[1]]
	}
	for _, n := range []*fixtureReplica{n, m.leader} {
		n.store.Commit(n.log, core.Index(common(m.logOf(n), m.committed)))
	}
}

// recreate removes a replica and adds it back, if the others have every committed entry.
func (m *replicaModel) recreate(n *fixtureReplica) {
	for _, o := range m.nodes {
		if o != n && int(o.log.AppliedIndex()) < len(m.committed) {
			return
		}
	}
	n.store.DropLog(n.log, nil)
	n.createLog()
}

func (m *replicaModel) restart(n *fixtureReplica) {
	n.fs.ClearFaults()
	durable := m.logOf(n)[:n.log.DurableIndex()]
	if n.log.replica.copy != nil && n.log.replica.paused { // may replace a stale tail
		durable = durable[:common(durable, m.committed)]
	}
	promise, kept := n.log.Promise(), n.log.replica.unsyncedCheckpoints == 0
	switch m.dice.IntN(4) {
	case 0:
		n.store.Stop()
		n.until("the stop", func() bool { n.pass(20e6); return n.store.Stopped() })
		n.crash(m.dice.Uint64(), mem.CrashOptions{})
	case 1:
		n.kill(m.dice.Uint64())
	default:
		n.crash(m.dice.Uint64(), mem.CrashOptions{})
	}
	n.reopen()
	n.verify()
	if same := common(m.logOf(n), durable); same < len(durable) || n.store.stats.Corruptions > 0 {
		m.t.Fatalf("%d of %d durable entries are left, with %d damages", same, len(durable),
			n.store.stats.Corruptions)
	}
	if got := n.log.Promise(); kept && got != promise || got.Epoch < n.log.Term() {
		m.t.Fatalf("promised %+v, found %+v and term %d", promise, got, n.log.Term())
	}
}

func (m *replicaModel) check() {
	for i, n := range m.nodes {
		l, log := n.log, m.logOf(n)
		last, commit, applied := lastOf(log), lastOf(log[:l.CommitIndex()]), lastOf(log[:n.applied])
		end := last.Next()
		if n == m.leader && m.leads() {
			end = m.end
		}
		switch {
		case int(l.WrittenIndex()) > len(log):
			m.t.Fatalf("node %d has written entry %d, which is not closed", i, l.WrittenIndex())
		case int(l.CommitIndex()) > common(log, m.committed):
			m.t.Fatalf("node %d calls %d committed", i, l.CommitIndex())
		case n.applied != l.AppliedIndex() || n.applied != min(l.CommitIndex(), l.DurableIndex()):
			m.t.Fatalf("node %d: owner at %d, applied %d, commit %d, durable %d", i, n.applied,
				l.AppliedIndex(), l.CommitIndex(), l.DurableIndex())
		case n.sum != applied.sum || l.StartOffset() != applied.start:
			m.t.Fatalf("node %d: state %d, start %d behind %+v", i, n.sum, l.StartOffset(), applied)
		case l.EndOffset() != end || l.CommitOffset() != commit.Next():
			m.t.Fatalf("node %d: end %d, commit offset %d", i, l.EndOffset(), l.CommitOffset())
		case len(l.CorruptRanges()) > 0:
			m.t.Fatalf("node %d: %+v", i, l.CorruptRanges())
		}
	}
}

// heal clears the faults and checks that all replicas converge on the same applied log and the same
// records on disk.
func (m *replicaModel) heal() {
	for round, same := 0, 0; same < len(m.nodes); round++ {
		if round > 3000 {
			m.t.Fatal("the logs do not come together")
		}
		n := m.nodes[round%len(m.nodes)]
		n.fs.ClearFaults()
		if same++; !m.leads() {
			m.elect(n)
			same = 0
			continue
		}
		m.replicate(n)
		n.pass(1e9)
		for range 10 {
			n.turn()
		}
		m.commit(n)
		if m.check(); int(n.applied) < len(m.written[m.epoch]) {
			same = 0
		}
	}
	var want []byte
	last := lastOf(m.committed)
	for i, n := range m.nodes {
		n.store.StepDown(n.log)
		n.restart()
		got, err := (&storeFixtureOwner{fixture: n.fixture, log: n.log}).read(last.start, last.Next(), 1<<20)
		if err != nil || i > 0 && !slices.Equal(got, want) {
			m.t.Fatalf("node %d reads %d bytes, the one before %d: %v", i, len(got), len(want), err)
		}
		want = got
		n.verify()
	}
	m.check()
}
