package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// These tests corrupt one file in a data directory written by the store, then start the store.
// Whatever the corruption, startup terminates, uses bounded memory, leaves other partitions
// unharmed, serves only data that was stored, and never reuses an offset that the remaining files
// record as durable.

// fixtureBytesMax bounds the memory allocated by starting up and reading a directory of a few MiB.
const fixtureBytesMax = 256 << 20

// dirFixture is a data directory and a description of its contents.
type dirFixture struct {
	name  string
	fs    *mem.FS
	files []string
	ids   []core.PartitionID
	logs  map[core.PartitionID]*fixtureLog
	clean bool
}

// fixtureLog is a partition's contents before any corruption.
type fixtureLog struct {
	id         core.PartitionID
	start, end core.Offset
	index      core.Index
	batches    map[core.Offset][]byte
	order      []fixtureBatch
	positions  []fixturePosition
	points     []fixturePoint
}

// fixturePosition is a log frame or a write mark, and its location.
type fixturePosition struct {
	file      string
	from, to  int64
	header    format.FrameHeader
	inJournal bool
}

// fixturePoint is on-disk evidence that everything up to an index is durable.
type fixturePoint struct {
	file    string // the file with the evidence
	from    int64  // its position, or -1 for the whole file
	to      int64
	index   core.Index
	next    core.Offset
	journal bool
}

func fixtureOptions(o *storeFixtureOptions) {
	o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 192 << 10}
	o.store.CacheBytes = 256 << 10
	o.store.StateBytes = 60 << 10
	o.store.IdleNanos = 3e9
	o.store.FreeBytesLow, o.store.FreeBytesHigh = 1, 2
}

// newDirFixture runs a workload on a store and then stops or crashes it as requested.
func newDirFixture(t fixtureT, ending string) *dirFixture {
	t.Helper()
	r := newFixture(t, fixtureOptions)
	ids := []core.PartitionID{16, 17, 18}
	owners := r.serve(ids...)
	random := rand.New(rand.NewPCG(uint64(len(ending)), 5))
	for round := range 14 {
		for i, o := range owners {
			for range 1 + random.IntN(6) {
				o.append(1+random.IntN(3), random.IntN(1500))
			}
			if random.IntN(3) == 0 {
				o.append(1, 66<<10)
			}
			if round == 11 && i < 2 { // remove the first segments
				if err := r.store.Trim(o.log, o.history[len(o.history)*2/3].next); err != nil {
					t.Fatal(err)
				}
			}
		}
		if ending == "reopened" && round == 7 {
			before := map[core.PartitionID][]fixtureBatch{}
			r.settle()
			for _, id := range ids {
				before[id] = r.owners[id].history
			}
			r.crash(3, mem.CrashOptions{})
			for i, id := range ids {
				owners[i] = r.open(id)
				owners[i].history, owners[i].batches = before[id], len(before[id])
			}
			r.store.Start()
		}
		r.settle()
		if round%4 == 3 {
			r.tick(4e9) // flush the tails to their segments
		} else {
			r.tick(1e6)
		}
	}
	h := &dirFixture{name: ending, ids: ids, logs: map[core.PartitionID]*fixtureLog{}}
	switch ending {
	case "stopped":
		r.stop()
		h.fs, h.clean = r.fs.Kill(0), true
	case "cut":
		for _, o := range owners {
			o.append(2, 300)
			o.append(1, 70<<10)
		}
		r.store.Flush(r.clock.mono)
		h.fs = r.fs.Crash(11, mem.CrashOptions{})
	default:
		h.fs = r.fs.Kill(5)
	}
	h.files = filesBelow(h.fs, ".")
	h.survey(t, r)
	return h
}

// survey records what startup finds in the uncorrupted directory, and where.
func (h *dirFixture) survey(t fixtureT, before *fixture) {
	t.Helper()
	r := newFixtureOn(t, h.fs.Kill(1), fixtureOptions)
	frames := r.store.replay.Partitions
	for _, id := range h.ids {
		l := &fixtureLog{id: id, batches: map[core.Offset][]byte{}}
		h.logs[id] = l
		if found := frames[id]; found != nil {
			for _, f := range found.Frames {
				l.positions = append(l.positions, fixturePosition{
					file: format.JournalPath(r.dataDir.Layout(), 0, f.File), from: f.Position,
					to: f.Position + format.FrameHeaderBytes + int64(f.Bytes), inJournal: true,
					header: format.FrameHeader{Kind: f.Kind, Index: f.Index,
						Generation: f.Generation, BaseOffset: f.Base, Span: f.Span, Bytes: f.Bytes},
				})
			}
			if c := found.Checkpoint; c.Sealed.Index > 0 {
				l.points = append(l.points, fixturePoint{index: c.Sealed.Index,
					next: c.Sealed.NextOffset, journal: true})
			}
		}
		o := r.open(id)
		l.start, l.end, l.index = o.log.StartOffset(), o.log.EndOffset(), o.log.LastIndex()
		for _, b := range before.owners[id].history {
			if b.next <= l.end {
				l.batches[b.base] = b.bytes
				l.order = append(l.order, b)
			}
		}
		dir := fixtureIdentity(id).dir()
		for _, name := range h.files {
			if path.Dir(name) != dir {
				continue
			}
			b := before.readAllOf(h.fs, name)
			switch path.Ext(name) {
			case format.LogExtension:
				var s format.Scanner
				if s.Open(bytes.NewReader(b), int64(len(b)), nil) != nil {
					continue
				}
				_ = s.Scan(func(*format.FrameHeader, []byte) error {
					p := fixturePosition{file: name, from: s.Position,
						to:     s.Position + format.FrameHeaderBytes + int64(s.Frame.Bytes),
						header: s.Frame}
					l.positions = append(l.positions, p)
					if s.Frame.Kind == format.FrameWriteMark && s.Frame.Index > 0 {
						l.points = append(l.points, fixturePoint{file: name, from: p.from, to: p.to,
							index: s.Frame.Index, next: s.Frame.BaseOffset})
					}
					return nil
				})
			case format.StateExtension:
				if _, s, err := format.ParseStateFile(b); err == nil {
					l.points = append(l.points, fixturePoint{file: name, from: -1, index: s.Index,
						next: s.NextOffset})
				}
			}
		}
		if len(l.order) == 0 || l.order[len(l.order)-1].next != l.end {
			t.Fatalf("%s: partition %d ends at %d with %d batches", h.name, id, l.end, len(l.order))
		}
	}
}

func (r *fixture) readAllOf(fs *mem.FS, name string) []byte {
	c := fixture{t: r.t, fs: fs}
	return c.readAll(name)
}

// changed returns the range [first, last) in which a file's bytes differ.
func changed(before, after []byte) (first, last int64) {
	n := min(len(before), len(after))
	first = int64(n)
	for i := range n {
		if before[i] != after[i] {
			first = int64(i)
			break
		}
	}
	if len(before) != len(after) {
		return first, int64(max(len(before), len(after)))
	}
	for i := n; i > 0; i-- {
		if before[i-1] != after[i-1] {
			return first, int64(i)
		}
	}
	return first, first
}

// loss describes the data that a corruption has destroyed.
type loss struct {
	file        string
	first, last int64
	journal     bool
	meta        bool
	sealed      bool // checksums were recomputed, so any content may be served
}

// spares reports whether a byte range of a file is untouched by the corruption.
func (w *loss) spares(file string, from, to int64) bool {
	if file != w.file || w.first == w.last {
		return true
	}
	return from >= 0 && (to <= w.first || from >= w.last)
}

// known returns the index and offset that the recovered log must reach at least. It starts at the
// point that the intact files record as durable, and adds the frames that follow without a gap.
func (l *fixtureLog) known(w *loss) (core.Index, core.Offset) {
	index, next := core.Index(0), core.Offset(0)
	for _, p := range l.points {
		if p.journal && w.journal || !p.journal && !w.spares(p.file, p.from, p.to) {
			continue
		}
		if p.index > index {
			index, next = p.index, p.next
		}
	}
	for found := true; found && index < l.index; {
		found = false
		for i := range l.positions {
			p := &l.positions[i]
			if format.FrameIndexed(p.header.Kind) && p.header.Index == index+1 &&
				(!p.inJournal || !w.journal) && w.spares(p.file, p.from, p.to) && l.reached(w, p) {
				index, next, found = p.header.Index, p.header.Next(), true
				break
			}
		}
	}
	return index, next
}

// reached reports whether a segment scan reaches a frame despite the corruption. The frame must
// precede the corruption, or follow a write mark that comes after it.
func (l *fixtureLog) reached(w *loss, p *fixturePosition) bool {
	if p.file != w.file || p.inJournal || w.first == w.last || p.to <= w.first {
		return true
	}
	for i := range l.positions {
		m := &l.positions[i]
		if m.file == p.file && m.header.Kind == format.FrameWriteMark && m.from >= w.last &&
			m.from < p.from {
			return true
		}
	}
	return false
}

// fixtureOwner is a stub partition that accepts any state without interpreting it.
type fixtureOwner struct{ restored []byte }

func (o *fixtureOwner) Advanced(*Log)                       {}
func (o *fixtureOwner) RolledBack(*Log, core.Offset, error) {}
func (o *fixtureOwner) Snapshot(b []byte) []byte {
	return binary.BigEndian.AppendUint64(b, 7)
}
func (o *fixtureOwner) Restore(state []byte) error { o.restored = state; return nil }

// Excerpt keeps the frame's whole payload.
func (o *fixtureOwner) Excerpt(b []byte, _ *format.FrameHeader, payload []byte) []byte {
	return append(b, payload...)
}

// Replay makes the same assertion as a real partition: data frames contain whole batches.
func (o *fixtureOwner) Replay(h *format.FrameHeader, payload []byte) {
	if h.Kind != format.FrameData {
		return
	}
	core.Assert(format.EachBatch(payload, func(int, proto.Batch) error { return nil }) == nil,
		"the log replays whole batches")
}

// start opens a corrupted directory. A log that fails to open is nil.
func (h *dirFixture) start(t fixtureT, fs *mem.FS, shards int) (r *fixture, logs map[core.PartitionID]*Log,
	err error) {
	o := storeFixtureOptions{dataDir: smallDir(shards), log: LogOptions{Durability: core.DurabilitySync},
		slabs: core.HeapSlabs{}}
	fixtureOptions(&o)
	r = &fixture{t: t, fs: fs, options: o, clock: &fixtureClock{wall: 1_700_000_100e9, mono: 1e9}}
	if err := r.tryStart(); err != nil {
		return nil, nil, err
	}
	logs = map[core.PartitionID]*Log{}
	for _, id := range h.ids {
		if core.ShardOf(id, shards) != r.options.shard {
			continue
		}
		l, e := r.store.OpenLog(fixtureIdentity(id), r.options.log, &fixtureOwner{})
		logs[id] = l
		err = errors.Join(err, e)
	}
	known := func(id core.PartitionID) bool { return h.logs[id] != nil }
	if err := errors.Join(r.store.HoldFailedLogs(known), r.store.Quarantine(known)); err != nil {
		return nil, nil, err
	}
	r.store.Start()
	return r, logs, err
}

// try corrupts the directory and starts it.
func (h *dirFixture) try(t fixtureT, x *corruption, shards int) (outcome string) {
	t.Helper()
	fs := h.fs.Kill(1)
	name, before, after := x.apply(t, fs, h.files)
	w := &loss{file: name, journal: strings.HasSuffix(name, ".jnl"),
		meta: strings.HasPrefix(name, format.MetaDir), sealed: x.action%corruptionActions == corruptSealed}
	w.first, w.last = changed(before, after)
	about := func(format string, args ...any) {
		t.Helper()
		t.Fatalf("%s folder, %s hurt by action %d at [%d, %d): %s", h.name, name,
			x.action%corruptionActions, w.first, w.last, fmt.Sprintf(format, args...))
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	allocated := m.TotalAlloc
	r, logs, err := h.start(t, fs, shards)
	if r == nil {
		if !w.journal && !w.meta {
			about("the whole shard refuses to start: %v", err)
		}
		return "refused"
	}
	outcome = "whole"
	for _, id := range h.ids {
		l, want := logs[id], h.logs[id]
		own := path.Dir(name) == fixtureIdentity(id).dir()
		if l == nil {
			if core.ShardOf(id, shards) != r.options.shard {
				continue
			}
			// Retention may have left only one state file. If that one is corrupt, there is no
			// older state to fall back to.
			base := path.Ext(name) == format.StateExtension && errors.Is(err, ErrStateMissing)
			if !w.journal && !(own && (path.Ext(name) == format.LogExtension || base || w.sealed)) {
				about("partition %d refuses: %v", id, err)
			}
			outcome = "partition refused"
			continue
		}
		if w.sealed && (own || w.journal) {
			h.readAny(r, l)
			continue
		}
		if o := want.check(r, l, w, want.end, about); o != "" {
			outcome = o
		}
	}
	// Records appended now must survive the next restart.
	type appended struct {
		base core.Offset
		sum  uint32
	}
	fresh := map[core.PartitionID]appended{}
	for _, id := range h.ids { // not in map order, which would change what the journal holds
		l := logs[id]
		if l == nil || l.EndOffset() > 1<<40 || l.LastIndex() > 1<<40 {
			continue
		}
		o := &storeFixtureOwner{fixture: r, id: id, log: l}
		at := l.EndOffset()
		if err := o.tryAppend(2, 100, core.DurabilitySync); err != nil {
			about("partition %d takes no append: %v", id, err)
		}
		fresh[id] = appended{at, proto.CRC(o.history[0].bytes)}
	}
	r.settle()
	if err := r.store.Err(); err != nil {
		about("the store failed: %v", err)
	}
	r.tick(4e9)
	for id, a := range fresh {
		if d := logs[id].DurableOffset(); d < a.base+2 {
			about("partition %d: an append at %d is not durable, %d is", id, a.base, d)
		}
	}
	r, again, err := h.start(t, r.fs.Kill(3), shards)
	if r == nil {
		about("the second start refuses: %v", err)
	}
	for id, a := range fresh {
		l := again[id]
		if w.sealed && (w.journal || path.Dir(name) == fixtureIdentity(id).dir()) {
			continue // the forged data may claim that other frames come next
		}
		if l == nil {
			about("partition %d refuses at the second start: %v", id, err)
		}
		read := &storeFixtureOwner{fixture: r, id: id, log: l}
		b, err := read.read(a.base, a.base+2, 1<<20)
		if err != nil || proto.CRC(b) != a.sum {
			about("partition %d: what was appended at %d after the start reads as %d bytes, %v", id,
				a.base, len(b), err)
		}
		if !w.sealed {
			h.logs[id].check(r, l, w, a.base, about)
		}
	}
	runtime.ReadMemStats(&m)
	if n := m.TotalAlloc - allocated; n > fixtureBytesMax {
		about("two starts and two reads of everything allocated %d MiB", n>>20)
	}
	return outcome
}

// readAny reads the whole log without checking its contents.
func (h *dirFixture) readAny(r *fixture, l *Log) {
	at := l.StartOffset()
	for range 2000 {
		if at >= l.EndOffset() {
			return
		}
		x := &fixtureRead{Read: Read{Log: l, Offset: at, Limit: l.EndOffset(), BytesMax: 64 << 10}}
		x.Owner = x
		if !r.store.Read(&x.Read) {
			r.until("the read", func() bool { return x.done })
		}
		var bad *CorruptError
		switch {
		case errors.As(x.Err, &bad) && bad.Next > at:
			at = bad.Next
		case x.Err != nil || x.Next <= at:
			at++
		default:
			at = x.Next
		}
		x.Release()
	}
}

// check reads a log from start to end and compares it with the fixture. The comparison stops at the
// end argument, because records from that offset on differ from the fixture's.
func (want *fixtureLog) check(r *fixture, l *Log, w *loss, end core.Offset,
	about func(string, ...any)) (outcome string) {
	index, known := want.known(w)
	if l.EndOffset() < known {
		about("partition %d ends at %d, but up to %d (index %d) was known", want.id, l.EndOffset(),
			known, index)
	}
	served, reported := map[core.Offset]bool{}, map[core.Offset]bool{}
	for at := l.StartOffset(); at < min(l.EndOffset(), end); {
		x := &fixtureRead{Read: Read{Log: l, Offset: at, Limit: l.EndOffset(), BytesMax: 64 << 10}}
		x.Owner = x
		err := r.awaitVerdict(func() error {
			if x.done = false; !r.store.Read(&x.Read) {
				r.until("the read", func() bool { return x.done })
			}
			return x.Err
		})
		var bad *CorruptError
		if errors.As(err, &bad) {
			if bad.Start > at || bad.Next <= at {
				about("partition %d: a read at %d ends with %v", want.id, at, bad)
			}
			for _, b := range want.order {
				if b.base < bad.Next && b.next > bad.Start {
					// The log start or the end of a corrupt range may fall within a batch.
					reported[b.base] = true
				}
			}
			at, outcome = bad.Next, "damaged"
			continue
		}
		if x.Err != nil {
			about("partition %d: a read at %d of [%d, %d): %v", want.id, at, l.StartOffset(),
				l.EndOffset(), x.Err)
		}
		if x.Next <= at {
			about("partition %d: a read at %d makes no progress", want.id, at)
		}
		for _, run := range x.Slices {
			for len(run) > 0 {
				batch, rest, err := proto.NextBatch(run)
				if err != nil {
					about("partition %d: a read at %d gives no batches: %v", want.id, at, err)
				}
				base := core.Offset(batch.BaseOffset())
				if base < end && !bytes.Equal(batch, want.batches[base]) {
					about("partition %d: wrong bytes at offset %d", want.id, base)
				}
				served[base] = true
				run = rest
			}
		}
		at = x.Next
		x.Release()
	}
	for _, b := range want.order {
		if b.base >= l.StartOffset() && b.next <= min(l.EndOffset(), end) && !served[b.base] &&
			!reported[b.base] {
			about("partition %d: offsets [%d, %d) are neither served nor called damaged", want.id,
				b.base, b.next)
		}
	}
	sealed := core.Index(0) // recovery ignores journal copies below this index
	for _, p := range want.points {
		if p.journal || p.from < 0 {
			sealed = max(sealed, p.index)
		}
	}
	if g := l.active(); g != nil { // earlier segments were synced before it was created
		sealed = max(sealed, g.header.BaseIndex-1)
	}
	for i := range want.positions {
		p := &want.positions[i]
		if p.inJournal && p.header.Index <= sealed {
			continue
		}
		if p.header.Kind != format.FrameData || p.header.Index > index ||
			p.inJournal && w.journal || !w.spares(p.file, p.from, p.to) || !want.reached(w, p) {
			continue
		}
		for _, b := range want.order {
			if b.base >= p.header.BaseOffset && b.next <= p.header.Next() &&
				b.base >= l.StartOffset() && !served[b.base] {
				about("partition %d: offsets [%d, %d) stand unhurt in %s at %d and are not served; the log is [%d, %d), %+v",
					want.id, b.base, b.next, p.file, p.from, l.StartOffset(), l.EndOffset(),
					l.CorruptRanges())
			}
		}
	}
	if outcome == "" && l.EndOffset() < want.end {
		outcome = "cut"
	}
	return outcome
}

var fixtureEndings = []string{"killed", "stopped", "cut", "reopened"}

// randomCorruption returns one of many likely and unlikely corruptions.
func randomCorruption(random *rand.Rand, h *dirFixture) *corruption {
	x := &corruption{file: uint16(random.IntN(len(h.files))), action: uint8(random.IntN(corruptionActions)),
		at: random.Uint32()}
	switch random.IntN(4) {
	case 0: // near the beginning
		x.at = uint32(random.IntN(2 * format.FileHeaderBytes))
	case 1: // at the start of a block
		x.at = uint32(random.IntN(300)) * core.DiskAlignment
		if random.IntN(2) == 0 {
			x.at += uint32(random.IntN(2 * format.FrameHeaderBytes))
		}
	}
	x.bytes = make([]byte, []int{1, 2, 4, 8, 64, 500, 5000}[random.IntN(7)])
	switch random.IntN(3) {
	case 0:
		for i := range x.bytes {
			x.bytes[i] = byte(random.Uint32())
		}
	case 1:
		for i := range x.bytes {
			x.bytes[i] = 0xff
		}
	}
	return x
}

// TestRecoveryOfEachSegment destroys each segment in turn, in whole or in part.
func TestRecoveryOfEachSegment(t *testing.T) {
	long(t)
	outcomes := map[string]int{}
	for _, ending := range []string{"killed", "reopened"} {
		h := newDirFixture(t, ending)
		for i, name := range h.files {
			if path.Ext(name) != format.LogExtension {
				continue
			}
			for _, x := range []corruption{
				{action: corruptRemove},
				{action: corruptReplace, bytes: []byte("gone")},
				{action: corruptTruncate, at: 140_000},
				{action: corruptTruncate, at: format.FileHeaderBytes},
				{action: corruptTruncate, at: 90_000},
				// header, first mark, first frames
				{action: corruptZero, at: format.FileHeaderBytes - 4, bytes: make([]byte, 440)},
				{action: corruptZero, at: format.FileHeaderBytes, bytes: make([]byte, 5000)},
			} {
				x.file = uint16(i)
				outcomes[h.try(t, &x, 1)]++
			}
		}
	}
	t.Logf("%v", outcomes)
}

// Writes contents that no broker would write, but with valid checksums. A partition may fail to
// open, but startup must not panic.
func TestRecoveryOfAnInvalidSealedSegment(t *testing.T) {
	long(t)
	outcomes := map[string]int{}
	ones := bytes.Repeat([]byte{0xff}, 8)
	h := newDirFixture(t, "killed")
	try := func(file string, at int64, b []byte) {
		for i, name := range h.files {
			if name == file {
				outcomes[h.try(t, &corruption{file: uint16(i), action: corruptSealed, at: uint32(at),
					bytes: b}, 1)]++
			}
		}
	}
	seen := map[core.PartitionID]int{}
	for _, id := range h.ids {
		positions := h.logs[id].positions
		for i := len(positions) - 1; i >= 0 && seen[id] < 2; i-- {
			p := &positions[i]
			if p.header.Kind != format.FrameData {
				continue
			}
			seen[id]++
			for _, at := range []int64{32, 36, 40, 48} { // term, generation, base offset, span
				try(p.file, p.from+at, ones[:4])
			}
			try(p.file, p.from+24, ones)                              // index
			try(p.file, p.from+format.FrameHeaderBytes+8, ones[:4])   // the first batch's length
			try(p.file, p.from+format.FrameHeaderBytes+16, []byte{9}) // its magic
		}
	}
	for _, name := range h.files {
		if path.Ext(name) == format.StateExtension {
			for at := int64(format.FileHeaderBytes); at < format.FileHeaderBytes+format.StateHeadBytes; at += 8 {
				try(name, at, ones)
			}
		}
	}
	if outcomes["partition refused"] == 0 {
		t.Error("nothing was refused")
	}
	t.Logf("%v", outcomes)
}

// TestRecoveryOfAnyBytes corrupts directories in many ways, using fixed seeds.
func TestRecoveryOfAnyBytes(t *testing.T) {
	outcomes := map[string]int{}
	for i, ending := range fixtureEndings {
		h := newDirFixture(t, ending)
		random := rand.New(rand.NewPCG(uint64(i), 9))
		rounds := 40
		if testing.Short() {
			rounds = 8
		}
		if s := os.Getenv("HURT_ROUNDS"); s != "" { // the long form
			if rounds, _ = strconv.Atoi(s); rounds < 1 {
				t.Fatalf("HURT_ROUNDS is %q: a number is expected", s)
			}
		}
		for n := range rounds {
			shards := 1
			if n%8 == 7 {
				shards = 2
			}
			outcomes[h.try(t, randomCorruption(random, h), shards)]++
		}
	}
	t.Logf("%v", outcomes)
}

// FuzzRecovery lets the fuzzer choose the corruption.
func FuzzRecovery(f *testing.F) {
	var dirs []*dirFixture
	for i, ending := range fixtureEndings {
		h := newDirFixture(f, ending)
		dirs = append(dirs, h)
		random := rand.New(rand.NewPCG(uint64(i), 10))
		for range 5 {
			x := randomCorruption(random, h)
			f.Add(uint8(i), x.file, x.action, x.at, x.bytes)
		}
	}
	f.Fuzz(func(t *testing.T, ending uint8, file uint16, action uint8, at uint32, b []byte) {
		if len(b) > 1<<20 {
			return
		}
		h := dirs[int(ending)%len(dirs)]
		h.try(t, &corruption{file: file, action: action, at: at, bytes: b}, 1+int(ending)/len(dirs)%2)
	})
}
