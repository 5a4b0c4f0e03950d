package replica

import (
	"math/rand/v2"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// simLog is an in-memory partition log that can lose unsynced entries in a crash.
type simLog struct {
	r         *rand.Rand
	partition core.PartitionID
	synced    bool // the topic requires fsync

	frames  [][]byte
	starts  []format.EpochStart
	written core.Index
	durable core.Index
	closed  core.Index // given to Replicator.FrameClosed

	kept     Promise
	promises []Promise // not durable yet
	reads    []simRead
	full     bool // the disk is currently full
}

type simRead struct {
	from core.Index
	most int
	id   ReadID
}

func (l *simLog) Last() Position {
	last := core.Index(len(l.frames))
	return Position{l.TermAt(last), last}
}

func (l *simLog) TermAt(index core.Index) core.Term {
	if index == 0 || index > core.Index(len(l.frames)) {
		return 0
	}
	for i := len(l.starts) - 1; ; i-- {
		if l.starts[i].Index <= index {
			return l.starts[i].Term
		}
	}
}

func (l *simLog) DurableIndex() core.Index {
	if l.synced {
		return l.durable
	}
	return l.written
}

func (l *simLog) TermStarts() []format.EpochStart { return l.starts }

func (l *simLog) add(kind format.FrameKind, term core.Term, payload []byte) core.Index {
	index := core.Index(len(l.frames) + 1)
	h := format.FrameHeader{Kind: kind, PayloadCRC: proto.CRC(payload), Partition: l.partition,
		Index: index, Term: term, Bytes: uint32(len(payload))}
	frame := make([]byte, format.FrameHeaderBytes, format.FrameHeaderBytes+len(payload))
	h.Put(frame)
	l.frames = append(l.frames, append(frame, payload...))
	if n := len(l.starts); n == 0 || l.starts[n-1].Term != term {
		core.Assert(n == 0 || l.starts[n-1].Term < term, "terms rise in a log")
		l.starts = append(l.starts, format.EpochStart{Term: term, Index: index})
	}
	return index
}

func (l *simLog) OpenEpoch(epoch core.Term, voters *Voters) (core.Index, bool) {
	if l.full {
		return 0, false
	}
	return l.add(format.FrameMembership, epoch, []byte{byte(voters.Count())}), true
}

func (l *simLog) AppendReplicated(h *format.FrameHeader, payload []byte) bool {
	if l.full {
		return false
	}
	core.Assert(h.Index == core.Index(len(l.frames)+1), "a follower's log has no gaps")
	l.add(h.Kind, h.Term, payload)
	l.closed = h.Index
	return true
}

func (l *simLog) Truncate(next core.Index) bool {
	l.frames = slices.Delete(l.frames, int(next-1), len(l.frames))
	for len(l.starts) > 0 && l.starts[len(l.starts)-1].Index >= next {
		l.starts = l.starts[:len(l.starts)-1]
	}
	l.written, l.durable, l.closed = min(l.written, next-1), min(l.durable, next-1),
		min(l.closed, next-1)
	return true
}

func (l *simLog) SavePromise(p Promise) { l.promises = append(l.promises, p) }

func (l *simLog) Read(from core.Index, bytesMax int, id ReadID) {
	l.reads = append(l.reads, simRead{from, bytesMax, id})
}

// work simulates the disk making progress on pending I/O.
func (l *simLog) work(r *Replicator, s Slot, slabs *testSlabs) {
	l.written = core.Index(len(l.frames))
	if l.r.IntN(3) > 0 {
		l.durable = l.written - core.Index(l.r.IntN(2))*core.Index(l.r.IntN(int(l.written-l.durable)+1))
	}
	if n := len(l.promises); n > 0 && l.r.IntN(2) == 0 {
		saved := l.promises[0]
		l.promises = slices.Delete(l.promises, 0, 1)
		l.kept = saved
		r.PromiseSaved(s, saved)
	}
	r.Advanced(s)
	reads := l.reads
	l.reads = nil
	for _, read := range reads {
		l.find(r, read, slabs)
	}
	l.full = l.r.IntN(40) == 0
}

func (l *simLog) find(r *Replicator, read simRead, slabs *testSlabs) {
	var found []byte
	for i := read.from - 1; i < core.Index(len(l.frames)) &&
		(found == nil || len(found)+len(l.frames[i]) <= read.most); i++ {
		found = append(found, l.frames[i]...)
		if l.r.IntN(50) == 0 {
			break
		}
	}
	if found == nil {
		r.ReadDone(read.id, nil, nil)
		return
	}
	slab := slabs.Get(len(found))
	r.ReadDone(read.id, slab.Bytes[:copy(slab.Bytes, found)], slab)
}

// crash keeps the durable entries and a random prefix of the rest. If power is set, it simulates a
// power failure, which also loses the page cache.
func (l *simLog) crash(power bool) (lost bool) {
	safe := l.DurableIndex()
	end := l.durable
	if !power {
		end = max(end, l.written)
	}
	end += core.Index(l.r.IntN(len(l.frames) - int(end) + 1))
	l.Truncate(end + 1)
	l.written, l.durable, l.closed = end, end, end
	l.promises, l.reads, l.full = nil, nil, false
	return end < safe
}

// testSlabs allocates slabs and counts those that have not been released.
type testSlabs struct {
	free map[int][]*core.Slab
	out  int
}

func (s *testSlabs) Get(n int) *core.Slab {
	size := core.SlabClassBytes(n)
	s.out++
	if free := s.free[size]; len(free) > 0 {
		s.free[size] = free[:len(free)-1]
		return free[len(free)-1].Issue()
	}
	return core.NewSlab(make([]byte, size), s).Issue()
}

func (s *testSlabs) Put(slab *core.Slab) {
	s.out--
	for i := range slab.Bytes[:256] {
		slab.Bytes[i] = 0xdb // poison the slab to expose any use after release
	}
	if s.free == nil {
		s.free = map[int][]*core.Slab{}
	}
	s.free[len(slab.Bytes)] = append(s.free[len(slab.Bytes)], slab)
}

func (l *simLog) ClearSuspect() {}
