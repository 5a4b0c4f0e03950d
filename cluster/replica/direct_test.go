package replica

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// direct is a test cluster of replicators with no network or disk latency, so that tests and
// benchmarks exercise only the replicators' own work.
type direct struct {
	replicators []*Replicator
	links       []*directLinks
	logs        [][]*flatLog // by node and partition
	reported    []string     // owner callbacks, recorded unless silent is set
	silent      bool
}

// flatLog is a fake log that tracks positions but stores no entries.
type flatLog struct {
	last   Position
	starts []format.EpochStart
	kept   []Promise
	opened core.Index
	lost   core.Index // entries at the end that are not durable
	reads  []ReadID
	group  []byte // followers copy entries here, as into a group commit buffer
	at     int
	busy   bool // it rejects replicated entries
}

func (l *flatLog) Last() Position { return l.last }

func (l *flatLog) TermAt(index core.Index) core.Term {
	if index > l.last.Index {
		return 0
	}
	for i := len(l.starts) - 1; i >= 0; i-- {
		if index >= l.starts[i].Index {
			return l.starts[i].Term
		}
	}
	return 0
}

func (l *flatLog) DurableIndex() core.Index        { return l.last.Index - l.lost }
func (l *flatLog) TermStarts() []format.EpochStart { return l.starts }
func (l *flatLog) SavePromise(p Promise)           { l.kept = append(l.kept, p) }

func (l *flatLog) Read(_ core.Index, _ int, id ReadID) { l.reads = append(l.reads, id) }

func (l *flatLog) append(term core.Term) {
	if l.last.Index++; l.last.Term != term {
		l.last.Term = term
		l.starts = append(l.starts, format.EpochStart{Term: term, Index: l.last.Index})
	}
}

func (l *flatLog) OpenEpoch(epoch core.Term, _ *Voters) (core.Index, bool) {
	l.append(epoch)
	l.opened = l.last.Index
	return l.last.Index, true
}

func (l *flatLog) AppendReplicated(h *format.FrameHeader, payload []byte) bool {
	if l.busy {
		return false
	}
	if l.at+len(payload) > len(l.group) {
		l.at = 0
	}
	l.at += copy(l.group[l.at:], payload)
	l.append(h.Term)
	return true
}

func (l *flatLog) ClearSuspect() {}

func (l *flatLog) Truncate(next core.Index) bool {
	l.last = Position{l.TermAt(next - 1), next - 1}
	return true
}

// directLinks queues outgoing batches and messages until deliver is called.
type directLinks struct {
	*direct
	self     core.NodeID
	sequence [8]uint64
	batches  []directBatch
	count    int
	messages []link.Message // the next turn delivers them
	to       []link.Address
	acks     [8][]byte
	noCredit bool // simulates having no credit for responses
}

type directBatch struct {
	to     core.NodeID
	head   []byte
	batch  link.Batch
	slab   *core.Slab
	notice Delivery
}

func (l *directLinks) SendBatch(to link.Address, entries []link.Entry, frames []byte,
	slab *core.Slab) bool {
	if l.count == len(l.batches) {
		l.batches = append(l.batches, directBatch{})
	}
	b := &l.batches[l.count]
	l.count++
	l.sequence[to.Node]++
	b.head = link.AppendBatch(b.head[:0], l.sequence[to.Node], to.Shard, entries, len(frames))
	b.to, b.slab = to.Node, slab
	b.batch = link.Batch{Sequence: l.sequence[to.Node],
		Entries: link.Entries(b.head[len(b.head)-len(entries)*link.EntryBytes:]), Frames: frames}
	b.notice = Delivery{From: link.Address{Node: l.self}, Connection: 1, Sequence: b.batch.Sequence}
	return true
}

func (l *directLinks) Send(to link.Address, kind link.MessageKind, body []byte) bool {
	l.messages = append(l.messages, link.Message{From: link.Address{Node: l.self}, Kind: kind,
		Body: append([]byte(nil), body...)})
	l.to = append(l.to, to)
	return true
}

func (l *directLinks) Respond(to link.Address, kind link.MessageKind, body []byte) bool {
	return !l.noCredit && l.Send(to, kind, body)
}

func (l *directLinks) Ack(d *Delivery) {
	l.acks[d.From.Node] = append(l.acks[d.From.Node], 0, 0, 0, 0, byte(d.Sequence>>24),
		byte(d.Sequence>>16), byte(d.Sequence>>8), byte(d.Sequence))
}

type directOwner struct {
	*direct
	self core.NodeID
}

func (o directOwner) report(text string, args ...any) {
	if !o.silent {
		o.reported = append(o.reported, fmt.Sprintf("%d: ", o.self)+fmt.Sprintf(text, args...))
	}
}

func (o directOwner) LeadershipChanged(_ Slot, leads bool) { o.report("leads %v", leads) }
func (o directOwner) Resigned(_ Slot, epoch core.Term)     { o.report("resigned from %d", epoch) }
func (o directOwner) Committed(s Slot) {
	if !o.silent {
		o.report("committed %d", o.replicators[o.self-1].Replica(s).CommittedIndex())
	}
}
func (o directOwner) EpochEstablished(_ Slot, epoch core.Term) { o.report("holds %d", epoch) }
func (o directOwner) LeadershipConfirmed(_ Slot, round uint32) { o.report("newest %d", round) }
func (o directOwner) ReadsFailing(Slot, int64)                 {}
func (o directOwner) NeedsCopy(_ Slot, node core.NodeID)       { o.report("has nothing for %d", node) }
func (o directOwner) UncleanElection(Slot)                     { o.report("unclean") }
func (o directOwner) Diverged(Slot)                            { o.report("diverged") }
func (o directOwner) Outdated(Slot)                            { o.report("outdated") }
func (o directOwner) Discarded(Slot)                           { o.report("discarded") }
func (o directOwner) Left(Slot)                                { o.report("left") }

// newDirect creates nodes that each have a replica of every partition. No partition has a leader
// yet.
func newDirect(nodes, partitions int) *direct {
	d := &direct{}
	for n := range nodes {
		id := core.NodeID(n + 1)
		l := &directLinks{direct: d, self: id}
		r := NewReplicator(id, Ports{Links: l, Slabs: &testSlabs{}, Owner: directOwner{d, id}})
		logs := make([]*flatLog, partitions)
		for i := range partitions {
			logs[i] = &flatLog{group: make([]byte, 4<<10)}
			r.Add(17+core.PartitionID(i), logs[i], Options{Synced: true})
		}
		d.replicators, d.links, d.logs = append(d.replicators, r), append(d.links, l),
			append(d.logs, logs)
	}
	for i, r := range d.replicators {
		for n := range nodes {
			if n != i {
				r.Connected(core.NodeID(n+1), 1)
			}
		}
	}
	return d
}

func newPair(testing.TB) *direct { return newDirect(2, 1) }

// deliver ends a node's turn and delivers its output to the other nodes.
func (d *direct) deliver(node core.NodeID) {
	l := d.links[node-1]
	d.replicators[node-1].Flush()
	for i := range l.batches[:l.count] {
		b := &l.batches[i]
		d.replicators[b.to-1].Received(b.notice, &b.batch)
		if b.slab != nil {
			b.slab.Release()
		}
	}
	l.count = 0
	for i, m := range l.messages {
		if err := d.replicators[l.to[i].Node-1].Message(&m); err != nil {
			panic(err)
		}
	}
	l.messages, l.to = l.messages[:0], l.to[:0]
	for to, acks := range l.acks {
		if len(acks) > 0 {
			d.replicators[to-1].Acked(node, link.Sequences(acks))
			l.acks[to] = acks[:0]
		}
	}
}

// settle delivers messages until none are left. Promises become durable immediately.
func (d *direct) settle() {
	for quiet := 0; quiet < 3; quiet++ {
		for n, r := range d.replicators {
			for i, log := range d.logs[n] {
				for _, saved := range log.kept {
					r.PromiseSaved(Slot(i), saved)
					quiet = 0
				}
				log.kept = log.kept[:0]
				if log.opened > 0 {
					d.write(core.NodeID(n+1), i, testFrame(17+core.PartitionID(i), log.last, ""))
					log.opened, quiet = 0, 0
				}
			}
			d.deliver(core.NodeID(n + 1))
		}
	}
}

// write passes the frame of a leader's last entry to its replicator.
func (d *direct) write(node core.NodeID, partition int, frame []byte) {
	r := d.replicators[node-1]
	slab := r.ports.Slabs.Get(len(frame))
	r.FrameClosed(Slot(partition), d.logs[node-1][partition].last, slab.Bytes[:copy(slab.Bytes, frame)],
		slab)
	slab.Release()
}

// lead makes node 1 the leader of all partitions, with all nodes as voters.
func (d *direct) lead() {
	var all Voters
	for i := range d.replicators {
		all[i] = core.NodeID(i + 1)
	}
	for i := range d.logs[0] {
		d.replicators[0].ApplyLeaderAssignment(Slot(i),
			LeaderAssignment{Epoch: 5, Leader: 1, Voters: all, Base: all})
	}
	d.settle()
	for i := range d.logs[0] {
		d.replicators[0].ApplyLeaderAssignment(Slot(i),
			LeaderAssignment{Epoch: 5, Leader: 1, Voters: all, Base: all, Active: true})
	}
}

// turn writes 256 bytes to each partition and returns once all replicas have committed them.
func (d *direct) turn(frames [][]byte, slab *core.Slab) {
	leader := d.replicators[0]
	for i, log := range d.logs[0] {
		log.append(5)
		h := format.FrameHeader{Kind: format.FrameData, PayloadCRC: testPayloadCRC,
			Partition: 17 + core.PartitionID(i), Index: log.last.Index, Term: 5,
			Bytes: testPayloadBytes}
		h.Put(frames[i])
		leader.FrameClosed(Slot(i), log.last, frames[i], slab)
		leader.Advanced(Slot(i))
	}
	d.deliver(1)
	d.deliver(2)
	d.deliver(3)
	leader.Flush()
}

const testPayloadBytes = 256

var testPayloadCRC = format.FrameHeaderCRC(make([]byte, 64)) // set by turnFrames

// turnFrames returns one frame per partition, contiguous in one slab.
func turnFrames(partitions int) ([][]byte, *core.Slab) {
	const size = format.FrameHeaderBytes + testPayloadBytes
	slab := core.NewSlab(make([]byte, partitions*size), &testSlabs{}).Issue()
	frames := make([][]byte, partitions)
	for i := range frames {
		frames[i] = slab.Bytes[i*size : (i+1)*size]
	}
	whole := testFrame(17, Position{5, 1}, string(make([]byte, testPayloadBytes)))
	h, _, _ := format.ParseFrame(whole)
	testPayloadCRC = h.PayloadCRC
	return frames, slab
}

// A turn allocates nothing, however many partitions it touches.
func TestTurnAllocatesNothing(t *testing.T) {
	const partitions = 500
	d := newDirect(3, partitions)
	d.lead()
	d.silent = true
	frames, slab := turnFrames(partitions)
	for range 50 { // warm up, so that slices reach their final capacity
		d.turn(frames, slab)
	}
	before := d.replicators[0].Replica(0).CommittedIndex()
	if n := testing.AllocsPerRun(20, func() { d.turn(frames, slab) }); n != 0 {
		t.Errorf("a turn with %d partitions allocates %v times", partitions, n)
	}
	for i := range partitions {
		if p := d.replicators[0].Replica(Slot(i)); p.CommittedIndex() != before+21 ||
			p.CommittedIndex() != d.logs[2][i].last.Index {
			t.Fatalf("partition %d is committed up to %d, before up to %d", i, p.CommittedIndex(),
				before)
		}
	}
}

// BenchmarkTurn measures the cost per partition and turn, summed over three replicas. A 256-byte
// frame is copied for two followers, verified and copied by each, acked and committed. There is no
// disk or network I/O.
func BenchmarkTurn(b *testing.B) {
	for _, partitions := range []int{128, 1_000, 10_000} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) {
			d := newDirect(3, partitions)
			d.lead()
			d.silent = true
			frames, slab := turnFrames(partitions)
			for range 5 {
				d.turn(frames, slab)
			}
			runtime.GC()
			b.ReportAllocs()
			b.ResetTimer()
			turns, start := 0, processorTime()
			for b.Loop() {
				d.turn(frames, slab)
				turns++
			}
			b.ReportMetric(float64(processorTime()-start)/float64(turns*partitions),
				"cpu-ns/partition")
		})
	}
}

// processorTime returns this process's CPU time, which is less noisy than wall time on a busy host.
func processorTime() int64 {
	var used syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &used) != nil {
		return 0
	}
	return used.Utime.Nano() + used.Stime.Nano()
}
