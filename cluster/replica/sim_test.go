package replica

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// sim simulates a cluster of replicators under every fault that the protocol tolerates. A run is
// fully determined by its seed.
type sim struct {
	r           *rand.Rand
	now         int64 // milliseconds
	nodes       []*simNode
	wires       []wire
	connections uint64
	delay       int // the maximum network delay
	credit      int
	partitions  []*simPartition
	healed      bool
	trace       []string
}

// simNode is a simulated node. Its disks survive a crash, but its replicator does not.
type simNode struct {
	*Replicator
	sim     *sim
	id      core.NodeID
	up      bool
	asleep  int64 // the node is paused until this time
	starts  int
	since   int64
	slabs   *testSlabs
	logs    []*simLog // by partition, nil: no replica
	slot    []Slot
	left    []Promise // the last promises of removed replicas
	commits []core.Index
	asked   []map[uint32]core.Index // the commit index when each confirmation round was requested
}

// simPartition holds a partition's metadata and a ledger of its committed entries.
type simPartition struct {
	id       core.PartitionID
	word     LeaderAssignment
	holds    bool // the leader has reported the latest epoch as active
	resigned bool // its leader has resigned
	since    int64
	ledger   [][]byte    // the committed entries, by index
	epochs   []core.Term // the epoch in which each entry was committed
}

func newSim(seed uint64, nodes, partitions int) *sim {
	s := &sim{r: rand.New(rand.NewPCG(seed, 1)), wires: make([]wire, nodes*nodes)}
	s.delay, s.credit = 1+s.r.IntN(30), 200+s.r.IntN(4000)
	for i := range nodes {
		n := &simNode{sim: s, id: core.NodeID(i + 1), slabs: &testSlabs{},
			logs: make([]*simLog, partitions), slot: make([]Slot, partitions),
			left: make([]Promise, partitions), commits: make([]core.Index, partitions),
			asked: make([]map[uint32]core.Index, partitions)}
		s.nodes = append(s.nodes, n)
	}
	for i := range s.wires {
		s.wires[i].from, s.wires[i].to = core.NodeID(i/nodes+1), core.NodeID(i%nodes+1)
	}
	for i := range partitions {
		p := &simPartition{id: core.PartitionIDFirst + core.PartitionID(i)}
		set := s.voters(min(3, nodes))
		p.word = LeaderAssignment{Voters: set, Base: set}
		s.partitions = append(s.partitions, p)
	}
	for _, n := range s.nodes {
		n.start()
	}
	for i := range s.partitions {
		s.assignLeader(i)
	}
	return s
}

func (s *sim) say(format string, args ...any) {
	s.trace = append(s.trace, fmt.Sprintf("%6d ", s.now)+fmt.Sprintf(format, args...))
}

func (s *sim) voters(count int) (v Voters) {
	for i, n := range s.r.Perm(len(s.nodes))[:count] {
		v[i] = core.NodeID(n + 1)
	}
	return v
}

// start boots the node from the contents of its disks.
func (n *simNode) start() {
	n.up, n.since = true, n.sim.now
	n.starts++
	n.slabs = &testSlabs{}
	n.Replicator = NewReplicator(n.id,
		Ports{Links: simLinks{n.sim, n}, Slabs: n.slabs, Owner: simOwner{n}})
	n.Tick(n.sim.now * 1e6)
	for i, l := range n.logs {
		if l != nil {
			n.add(i, l, false)
		}
	}
}

func (n *simNode) add(i int, l *simLog, suspect bool) {
	n.logs[i], n.commits[i], n.asked[i] = l, 0, map[uint32]core.Index{}
	n.slot[i] = n.Add(l.partition, l, Options{SavedPromise: l.kept, Suspect: suspect, Synced: l.synced})
}

// hear delivers a partition's latest leader assignment to the node.
func (n *simNode) hear(i int) {
	p := n.sim.partitions[i]
	if n.logs[i] == nil {
		if !p.word.Voters.Has(n.id) && (p.word.Active || !p.word.Base.Has(n.id)) {
			return
		}
		n.add(i, &simLog{r: n.sim.r, partition: p.id, synced: i%2 == 0, kept: n.left[i]}, false)
	}
	n.ApplyLeaderAssignment(n.slot[i], p.word)
}

func (n *simNode) crash() {
	s := n.sim
	power := s.r.IntN(2) == 0
	s.say("node %d crashes, power %v", n.id, power)
	n.up, n.since = false, s.now
	for i := range s.wires {
		if w := &s.wires[i]; w.from == n.id || w.to == n.id {
			s.cut(w)
		}
	}
	suspect := make([]bool, len(n.logs))
	for i, l := range n.logs {
		if l == nil {
			continue
		}
		// A topic without fsync tolerates a power failure on only one replica at a time, and only
		// if it has another replica. In other cases, simulate a process crash instead.
		word := &s.partitions[i].word
		others := word.Voters.Count() == 1 || word.Base.Count() == 1
		for _, o := range s.nodes {
			others = others || o != n && o.logs[i] != nil && o.Replica(o.slot[i]).Suspect
		}
		was := n.Replica(n.slot[i]).Suspect
		suspect[i] = l.crash(power && (l.synced || !others)) || was
	}
	n.start()
	n.up = false
	for i, l := range n.logs {
		if l != nil && suspect[i] {
			n.Replica(n.slot[i]).Suspect = true
		}
	}
}

// loseTail drops a log's non-durable entries while the node keeps running.
func (n *simNode) loseTail(i int) {
	l := n.logs[i]
	if end := l.DurableIndex(); end < l.Last().Index {
		n.sim.say("partition %d: node %d loses what lies behind entry %d", i, n.id, end)
		l.Truncate(end + 1)
		n.commits[i] = min(n.commits[i], end)
		n.LostTail(n.slot[i])
	}
}

// turn runs one iteration of the event loop of the node's shard.
func (n *simNode) turn() {
	s := n.sim
	for i, l := range n.logs {
		if l == nil {
			continue
		}
		if !s.healed && s.r.IntN(5000) == 0 {
			n.loseTail(i)
		}
		if s.r.IntN(3) == 0 {
			l.work(n.Replicator, n.slot[i], n.slabs)
		}
		if n.IsLeader(n.slot[i]) && s.r.IntN(10) == 0 && (s.healed || len(l.frames) < 1000) &&
			len(l.frames) < int(n.commits[i])+50 { // beyond this, clients would get OVERLOADED
			size := s.r.IntN(40)
			if s.r.IntN(50) == 0 {
				size = core.DirectWriteBytesMin + s.r.IntN(100)
			}
			payload := make([]byte, 8+size)
			for j := range payload[:8] {
				payload[j] = byte(s.r.Uint32())
			}
			l.add(format.FrameData, n.Replica(n.slot[i]).Promise.Epoch, payload)
		}
		if n.IsLeader(n.slot[i]) && s.r.IntN(10) == 0 {
			n.asked[i][n.ConfirmLeadership(n.slot[i])] = core.Index(len(s.partitions[i].ledger))
		}
		for ; n.IsLeader(n.slot[i]) && l.closed < core.Index(len(l.frames)); l.closed++ {
			frame := l.frames[l.closed]
			slab := n.slabs.Get(len(frame))
			n.FrameClosed(n.slot[i], Position{l.TermAt(l.closed + 1), l.closed + 1},
				slab.Bytes[:copy(slab.Bytes, frame)], slab)
			slab.Release()
		}
	}
	n.Flush()
}

// simOwner checks a replicator's callbacks against the ledger.
type simOwner struct{ *simNode }

func (o simOwner) find(s Slot) int { return int(o.partitions[s].id - core.PartitionIDFirst) }

func (o simOwner) fail(i int, text string, args ...any) {
	panic(fmt.Sprintf("partition %d on node %d: ", i, o.id) + fmt.Sprintf(text, args...))
}

func (o simOwner) LeadershipChanged(s Slot, leads bool) {
	i := o.find(s)
	p, l, epoch := o.sim.partitions[i], o.logs[i], o.Replica(s).Promise.Epoch
	o.sim.say("partition %d: node %d leads epoch %d: %v", i, o.id, epoch, leads)
	for at := range p.ledger {
		if leads && p.epochs[at] < epoch &&
			(at >= len(l.frames) || !bytes.Equal(l.frames[at], p.ledger[at])) {
			o.fail(i, "leads epoch %d without entry %d, committed in epoch %d", epoch, at+1,
				p.epochs[at])
		}
	}
}

// Resigned schedules a new leader assignment.
func (o simOwner) Resigned(s Slot, epoch core.Term) {
	if p := o.sim.partitions[o.find(s)]; epoch == p.word.Epoch && !p.resigned {
		p.resigned, p.since = true, min(p.since, o.sim.now-2900)
	}
}

func (o simOwner) Committed(s Slot) {
	i := o.find(s)
	p, l, commit := o.sim.partitions[i], o.logs[i], o.Replica(s).CommittedIndex()
	if commit < o.commits[i] || int(commit) > len(l.frames) {
		o.fail(i, "committed up to %d, before up to %d, of %d entries", commit, o.commits[i],
			len(l.frames))
	}
	for at := o.commits[i]; at < commit; at++ {
		switch {
		case int(at) == len(p.ledger):
			p.ledger = append(p.ledger, l.frames[at])
			p.epochs = append(p.epochs, o.Replica(s).Promise.Epoch)
		case !bytes.Equal(p.ledger[at], l.frames[at]):
			o.fail(i, "entry %d has two contents", at+1)
		}
	}
	o.commits[i] = commit
}

func (o simOwner) EpochEstablished(s Slot, epoch core.Term) {
	if p := o.sim.partitions[o.find(s)]; epoch == p.word.Epoch {
		p.holds = true
	}
}

func (o simOwner) LeadershipConfirmed(s Slot, round uint32) {
	i := o.find(s)
	for asked, committed := range o.asked[i] {
		if asked > round {
			continue
		}
		if commit := o.Replica(s).CommittedIndex(); commit < committed {
			o.fail(i, "says that %d is newest, when %d was committed", commit, committed)
		}
		delete(o.asked[i], asked)
	}
}

func (o simOwner) NeedsCopy(s Slot, node core.NodeID) {
	o.fail(o.find(s), "has nothing for node %d", node)
}

func (o simOwner) ReadsFailing(Slot, int64) {}
func (o simOwner) UncleanElection(s Slot)   { o.fail(o.find(s), "counts suspects") }
func (o simOwner) Diverged(s Slot)          { o.fail(o.find(s), "has diverged") }

func (o simOwner) Outdated(s Slot)  { o.fail(o.find(s), "is outdated") }
func (o simOwner) Discarded(s Slot) { o.fail(o.find(s), "has discarded its tail") }

func (o simOwner) Left(s Slot) {
	i := o.find(s)
	o.sim.say("partition %d: node %d leaves", i, o.id)
	o.left[i] = o.Replica(s).Promise
	o.logs[i] = nil
	o.Remove(s)
}

// assignLeader starts a new epoch with a random leader, and sometimes changes the voters.
func (s *sim) assignLeader(i int) {
	p := s.partitions[i]
	a := LeaderAssignment{Epoch: p.word.Epoch + 1, Voters: p.word.Voters, Base: p.word.Base}
	if p.word.Active {
		a.Base = p.word.Voters
	}
	if !s.healed && s.r.IntN(3) == 0 {
		a.Voters = s.voters([...]int{1, 2, 3, 3, 3}[s.r.IntN(5)])
	}
	a.Leader = a.Voters[s.r.IntN(a.Voters.Count())]
	s.say("partition %d: %+v", i, a)
	p.word, p.holds, p.resigned, p.since = a, false, false, s.now
}

// step advances the simulation by one millisecond.
func (s *sim) step() {
	s.now++
	for i := range s.wires {
		w := &s.wires[i]
		from, to := s.nodes[w.from-1], s.nodes[w.to-1]
		switch {
		case w.from == w.to:
		case w.connection == 0:
			if from.up && to.up && s.now-w.since > 50 {
				s.connect(w)
			}
		case !s.healed && s.r.IntN(4000) == 0:
			s.cut(w)
		case !s.healed && s.r.IntN(4000) == 0:
			w.stuck[s.r.IntN(2)] = true
		case (w.stuck[0] || w.stuck[1]) && (s.healed || s.r.IntN(1500) == 0):
			s.cut(w)
		default:
			s.deliver(w)
		}
	}
	for _, n := range s.nodes {
		switch {
		case !n.up:
			if s.healed || s.r.IntN(300) == 0 {
				n.up = true
			}
			continue
		case !s.healed && s.r.IntN(3000) == 0:
			n.crash()
			continue
		case !s.healed && s.r.IntN(5000) == 0:
			n.asleep = s.now + int64(s.r.IntN(2000))
		}
		if n.asleep > s.now && !s.healed {
			continue
		}
		if s.now%100 == 0 {
			for _, o := range s.nodes {
				if there, back := s.wire(n.id, o.id),
					s.wire(o.id, n.id); o.up && there.connection != 0 && back.connection != 0 &&
					there.stuck == [2]bool{} && back.stuck == [2]bool{} {
					n.MarkAlive(o.id)
				}
			}
			n.Tick(s.now * 1e6)
		}
		if s.r.IntN(30) == 0 {
			n.hear(s.r.IntN(len(s.partitions)))
		}
		n.turn()
	}
	for i, p := range s.partitions {
		if p.holds && !p.word.Active && s.r.IntN(10) == 0 {
			p.word.Active = true
		}
		if !s.healed && s.r.IntN(2000) == 0 ||
			s.now-p.since > 3000 && !(s.led(i) && p.word.Active) {
			s.assignLeader(i)
		}
	}
}

// led reports whether the node assigned for the latest epoch is acting as leader.
func (s *sim) led(i int) bool {
	n := s.nodes[s.partitions[i].word.Leader-1]
	return n.logs[i] != nil && n.IsLeader(n.slot[i])
}

func (p *partition) String() string {
	text := fmt.Sprintf("%+v role %d, kept %+v, matched %d, first %d, refused %v", p.Promise,
		p.role, p.savedPromise, p.matched, p.epochStart, p.rejected)
	for _, f := range p.followers {
		text += fmt.Sprintf("; %d: mode %d, next %d, answered %v, linked %v", f.node, f.state,
			f.next, f.responded, f.peer != nil)
		if f.peer != nil {
			n := f.peer.node
			text += fmt.Sprintf(" (behind %d, copied %d, under way %d)", n.catchUpQueue.Len(), n.catchUpBytes,
				n.inflight.batches.Len())
		}
	}
	return text
}

// The served method reports whether partition i has an active leader, and every voter's commit
// index is greater than the before argument.
func (s *sim) served(i int, before int) bool {
	p := s.partitions[i]
	for _, node := range p.word.Voters {
		if n := node; n != 0 && (s.nodes[n-1].logs[i] == nil ||
			int(s.nodes[n-1].commits[i]) <= before ||
			s.nodes[n-1].Replica(s.nodes[n-1].slot[i]).Suspect) {
			return false
		}
	}
	return p.word.Active && s.led(i)
}

// run injects faults, heals them all, and checks that every partition makes progress again.
func (s *sim) run(faults int) (err error) {
	defer func() {
		if broken := recover(); broken != nil {
			err = fmt.Errorf("%v", broken)
		}
	}()
	for range faults {
		s.step()
	}
	s.healed = true
	s.say("healed")
	before := make([]int, len(s.partitions))
	for i, p := range s.partitions {
		before[i] = len(p.ledger)
	}
	for range 20_000 {
		s.step()
		if all := !slices.ContainsFunc(s.partitions, func(p *simPartition) bool {
			i := int(p.id - core.PartitionIDFirst)
			return !s.served(i, before[i])
		}); all {
			return nil
		}
	}
	for i := range s.partitions {
		if !s.served(i, before[i]) {
			for _, n := range s.nodes {
				if n.logs[i] != nil {
					p := &n.partitions[n.slot[i]]
					s.say("partition %d, node %d: %v, log ends with %v, commit %d", i, n.id, p,
						n.logs[i].Last(), n.commits[i])
				}
			}
			err = fmt.Errorf("partition %d is not served again: %+v, committed %d, before %d", i,
				s.partitions[i].word, len(s.partitions[i].ledger), before[i])
		}
	}
	return err
}

// Under random faults, a cluster loses no committed entries and recovers afterward. Set
// REPLICA_SEED to run and print one history, or REPLICA_SEEDS to choose how many to run.
func TestHistories(t *testing.T) {
	first, count := uint64(1), uint64(60)
	if testing.Short() {
		count = 10
	}
	if seed, err := strconv.ParseUint(os.Getenv("REPLICA_SEED"), 10, 64); err == nil {
		first, count = seed, 1
	} else if seeds, err := strconv.ParseUint(os.Getenv("REPLICA_SEEDS"), 10, 64); err == nil {
		count = seeds
	}
	committed, epochs := 0, core.Term(0)
	for seed := first; seed < first+count; seed++ {
		s := newSim(seed, 3+2*int(seed%2), 3)
		if err := s.run(10_000); err != nil {
			trace := s.trace
			if count > 1 {
				trace = trace[max(0, len(trace)-40):]
			}
			for _, line := range trace {
				t.Log(line)
			}
			t.Fatalf("seed %d: %v", seed, err)
		}
		for _, p := range s.partitions {
			committed += len(p.ledger)
			epochs += p.word.Epoch
		}
	}
	t.Logf("%d histories, %d entries committed in %d epochs", count, committed, epochs)
}
