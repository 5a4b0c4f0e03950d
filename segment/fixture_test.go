package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// fixture is the test fixture: a store on an in-memory disk. The test drives it one turn (event loop
// iteration) at a time.
type fixture struct {
	t       fixtureT
	fs      *mem.FS
	driver  *mem.Driver
	clock   *fixtureClock
	workers fixtureWorkers
	dataDir *datadir.Dir
	store   *Store
	options storeFixtureOptions
	owners  map[core.PartitionID]*storeFixtureOwner
	ops     []*core.DiskOp
}

type storeFixtureOptions struct {
	dataDir datadir.Options
	store   Options
	log     LogOptions
	driver  mem.DriverOptions
	slabs   core.SlabSource
	shard   core.ShardID
	said    *slog.Logger
	files   func(core.FS) core.FS // what the store sees instead of the disk's blocking view

	delayMax time.Duration // of the disk scheduler
	limited  bool          // bulk I/O is always limited, as if another shard had a small producer
}

type fixtureClock struct{ wall, mono int64 }

func (c *fixtureClock) Now() int64       { return c.wall }
func (c *fixtureClock) Monotonic() int64 { return c.mono }
func (c *fixtureClock) advance(n int64)  { c.wall += n; c.mono += n }

// fixtureWorkers runs jobs at the end of the turn in which they were submitted.
type fixtureWorkers struct {
	jobs []core.Job
	full bool
}

func (w *fixtureWorkers) Submit(j core.Job) bool {
	if w.full {
		return false
	}
	w.jobs = append(w.jobs, j)
	return true
}

// seeded is a source of salts that is the same in every run.
type seeded struct{ r *rand.Rand }

func (s seeded) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(s.r.Uint32())
	}
	return len(p), nil
}

func newSeeded(seed uint64) io.Reader { return seeded{rand.New(rand.NewPCG(seed, 7))} }

func smallDir(shards int) datadir.Options {
	return datadir.Options{Shards: shards, JournalFileBytes: datadir.JournalFileBytesMin,
		JournalBytes: 4 * datadir.JournalFileBytesMin, Rand: newSeeded(1)}
}

// fixtureT is the subset of *testing.T and *rapid.T that the fixture uses.
type fixtureT interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

func newFixture(t fixtureT, change func(*storeFixtureOptions)) *fixture {
	o := storeFixtureOptions{dataDir: smallDir(1), log: LogOptions{Durability: core.DurabilitySync},
		slabs: core.HeapSlabs{}}
	o.store.FreeBytesLow, o.store.FreeBytesHigh = 1, 2
	o.delayMax = 400 * time.Microsecond
	o.store.RetainNanos = 1 // each tick looks for old segments
	if change != nil {
		change(&o)
	}
	r := &fixture{t: t, fs: mem.New(), options: o, clock: &fixtureClock{wall: 1_700_000_000e9, mono: 1e9}}
	r.start()
	return r
}

// start opens the data directory and the store, but not the logs.
func (r *fixture) start() {
	r.t.Helper()
	if err := r.tryStart(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *fixture) tryStart() error {
	r.owners = make(map[core.PartitionID]*storeFixtureOwner)
	r.workers = fixtureWorkers{}
	var files core.FS = r.fs
	if r.options.files != nil {
		files = r.options.files(r.fs)
	}
	dir, err := datadir.Open(files, r.options.dataDir)
	if err != nil {
		return err
	}
	r.dataDir = dir
	r.driver = r.fs.Driver(r.options.driver)
	r.store, err = OpenStore(dir, r.options.shard, Ports{
		Replicas: fixtureReplicas{}, Disk: r.driver, FS: files, Clock: r.clock, Workers: &r.workers,
		Slabs: r.options.slabs,
		Log:   r.options.said,

		Scheduler: background.NewScheduler(r.options.delayMax, r.clock, nil),
	}, r.options.store)
	return err
}

func fixtureIdentity(id core.PartitionID) LogIdentity {
	return LogIdentity{Partition: id, Topic: core.TopicID{1, byte(id), byte(id >> 8)},
		Number: core.PartitionNumber(id % 3)}
}

func (r *fixture) create(id core.PartitionID) *storeFixtureOwner {
	o := &storeFixtureOwner{fixture: r, id: id}
	r.owners[id] = o
	o.log = r.store.CreateLog(fixtureIdentity(id), r.options.log, o)
	return o
}

func (r *fixture) tryOpen(id core.PartitionID) (*storeFixtureOwner, error) {
	o := &storeFixtureOwner{fixture: r, id: id}
	l, err := r.store.OpenLog(fixtureIdentity(id), r.options.log, o)
	if err != nil {
		return nil, err
	}
	o.log = l
	r.owners[id] = o
	return o, nil
}

func (r *fixture) open(id core.PartitionID) *storeFixtureOwner {
	r.t.Helper()
	o, err := r.tryOpen(id)
	if err != nil {
		r.t.Fatal(err)
	}
	return o
}

// serve starts the store with new logs.
func (r *fixture) serve(ids ...core.PartitionID) []*storeFixtureOwner {
	var owners []*storeFixtureOwner
	for _, id := range ids {
		owners = append(owners, r.create(id))
	}
	r.store.Start()
	return owners
}

// turn is one round of the loop that drives a shard.
func (r *fixture) turn() {
	if r.options.limited {
		r.store.ports.Scheduler.Protect(r.clock.mono, background.Producers)
	}
	r.store.Flush(r.clock.mono)
	if due := r.store.queue.Due(); due != math.MaxInt64 && r.driver.Pending() == 0 && r.options.driver.Clock == nil {
		r.clock.advance(due - r.clock.mono) // the loop would sleep until bulk work has rested
	}
	r.reap()
}

func (r *fixture) reap() {
	if r.ops == nil {
		r.ops = make([]*core.DiskOp, 64)
	}
	n := r.driver.Reap(r.ops)
	for _, op := range r.ops[:n] {
		r.store.Complete(op)
	}
	r.store.queue.Flush() // so that the driver has an operation pending until a chain has finished
	jobs := r.workers.jobs
	r.workers.jobs = nil
	for _, j := range jobs {
		j.Run()
		j.Done()
	}
}

// settle runs turns until nothing is in flight.
func (r *fixture) settle() {
	r.t.Helper()
	for quiet, turns := 0, 0; quiet < 3; turns++ {
		if turns > 100_000 {
			r.t.Fatalf("after %d turns %d operations are in flight, %d logs wait to be placed, %d to be written",
				turns, r.driver.Pending(), len(r.store.logs.placing), len(r.store.logs.kicked))
		}
		r.turn()
		if r.driver.Pending() == 0 && len(r.workers.jobs) == 0 && len(r.store.logs.placing) == 0 &&
			len(r.store.logs.kicked) == 0 {
			quiet++
		} else {
			quiet = 0
		}
		if r.ops == nil {
			r.t.Fatal("no driver")
		}
	}
}

// until runs turns until the condition is true.
func (r *fixture) until(what string, ok func() bool) {
	r.t.Helper()
	for range 10_000 {
		if ok() {
			return
		}
		r.turn()
	}
	r.t.Fatalf("%s did not happen", what)
}

// tick advances the clocks and runs the store's periodic work.
func (r *fixture) tick(nanos int64) {
	r.clock.advance(nanos)
	r.store.Tick(r.clock.mono)
	r.settle()
}

// branch returns an independent copy of the fixture that continues from the given file system.
func (r *fixture) branch(fs *mem.FS) *fixture {
	r.t.Helper()
	c := *r
	c.ops, c.fs = nil, fs
	clock := *r.clock
	c.clock = &clock
	c.start()
	return &c
}

// crash simulates a power failure and restarts on the surviving data. The caller opens the logs.
func (r *fixture) crash(seed uint64, options mem.CrashOptions) {
	r.t.Helper()
	r.fs = r.fs.Crash(seed, options)
	r.start()
}

func (r *fixture) kill(seed uint64) {
	r.t.Helper()
	r.fs = r.fs.Kill(seed)
	r.start()
}

// stop shuts down cleanly and restarts.
func (r *fixture) stop() {
	r.t.Helper()
	r.store.Stop()
	r.until("the clean stop", func() bool { r.store.Tick(r.clock.mono); return r.store.Stopped() })
	r.settle()
}

// storeFixtureOwner is a partition: its state is a sum over its batches, in order.
type storeFixtureOwner struct {
	flags   uint16 // of its entries
	fixture *fixture
	id      core.PartitionID
	log     *Log
	sum     uint64
	batches int
	history []fixtureBatch // batches replayed, or appended and not rolled back

	advanced int
	reserve  bool // for Entry.Reserve
	rolled   []core.Offset
	rollErr  error
	restored bool
	fixtureTiering
}

type fixtureBatch struct {
	base  core.Offset
	next  core.Offset
	bytes []byte
	sum   uint64 // state checksum after this batch
}

func (o *storeFixtureOwner) Advanced(l *Log) {
	o.advanced++
	t := o.fixture.t
	if l.durable > l.written || l.written > l.end || l.durable > l.end {
		t.Fatalf("durable %d, written %d, end %d are out of order", l.durable, l.written, l.end)
	}
}

func (o *storeFixtureOwner) RolledBack(l *Log, next core.Offset, err error) {
	o.rolled = append(o.rolled, next)
	o.rollErr = err
	for len(o.history) > 0 && o.history[len(o.history)-1].base >= next {
		o.history = o.history[:len(o.history)-1]
	}
	o.sum, o.batches = 0, len(o.history)
	if n := len(o.history); n > 0 {
		o.sum = o.history[n-1].sum
	}
}

func (o *storeFixtureOwner) apply(b []byte) {
	o.sum = o.sum*31 + uint64(proto.CRC(b)) + 1
	o.batches++
	batch := proto.Batch(b)
	o.history = append(o.history, fixtureBatch{core.Offset(batch.BaseOffset()),
		core.Offset(batch.NextOffset()), slices.Clone(b), o.sum})
}

func (o *storeFixtureOwner) Snapshot(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, o.sum)
	return o.appendManifest(binary.BigEndian.AppendUint64(b, uint64(o.batches)))
}

func (o *storeFixtureOwner) Restore(state []byte) error {
	o.restored = state != nil
	o.sum, o.batches, o.history, o.manifest = 0, 0, nil, nil // startup may retry
	if state == nil {
		return nil
	}
	if len(state) < 16 {
		return fmt.Errorf("a state of %d bytes", len(state))
	}
	o.sum, o.batches = binary.BigEndian.Uint64(state), int(binary.BigEndian.Uint64(state[8:]))
	return o.loadManifest(state[16:])
}

// Excerpt implements LogOwner. It keeps the entry's whole payload for Replay.
func (o *storeFixtureOwner) Excerpt(b []byte, _ *format.FrameHeader, payload []byte) []byte {
	return append(b, payload...)
}

func (o *storeFixtureOwner) Replay(h *format.FrameHeader, payload []byte) {
	if h.Kind == format.FrameManifest {
		if err := o.loadManifest(payload); err != nil {
			o.fixture.t.Fatal(err)
		}
	}
	if h.Kind != format.FrameData {
		return
	}
	if err := format.EachBatch(payload,
		func(_ int, b proto.Batch) error { o.apply(b); return nil }); err != nil {
		o.fixture.t.Fatal(err)
	}
}

// makeBatch builds a batch of count records of about size bytes each.
func makeBatch(count, size int, timestamp int64, seed uint64) proto.Batch {
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	random := rand.New(rand.NewPCG(seed, 3))
	for i := range count {
		value := make([]byte, 0, size+7)
		for len(value) < size {
			value = binary.LittleEndian.AppendUint64(value, random.Uint64())
		}
		if err := b.Append(&proto.Record{Timestamp: timestamp + int64(i),
			Value: value[:size]}); err != nil {
			panic(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	return append(proto.Batch(nil), batch...)
}

var batchSeed uint64

// append appends a batch to the log and records it in the history.
func (o *storeFixtureOwner) tryAppend(count, size int, level core.Durability) error {
	batchSeed++
	return o.tryAppendBatch(makeBatch(count, size, 1000*int64(batchSeed), batchSeed), count, level)
}

func (o *storeFixtureOwner) tryAppendBatch(batch proto.Batch, count int, level core.Durability) error {
	l := o.log
	batch.SetBaseOffset(int64(l.EndOffset()))
	batch.SetLeaderEpoch(int32(l.Term()))
	slab := o.fixture.options.slabs.Get(core.BatchRoomBytes + len(batch) + core.DiskAlignment)
	if slab == nil {
		return ErrStoreBusy
	}
	copy(slab.Bytes[core.BatchRoomBytes:], batch)
	e := Entry{
		Slab: slab, Start: core.BatchRoomBytes, Bytes: uint32(len(batch)),
		BaseOffset: l.EndOffset(), Span: uint32(count),
		MaxTimestamp: batch.MaxTimestamp(), RecordsCRC: batch.RecordsCRC(), Level: level,
		AppendTime: o.fixture.store.Stamp(o.fixture.clock.wall, o.fixture.clock.mono), Reserve: o.reserve,
		Flags: o.flags,
	}
	if err := o.fixture.store.Append(l, &e); err != nil {
		slab.Release()
		return err
	}
	o.apply(batch)
	return nil
}

func (o *storeFixtureOwner) append(count, size int) {
	o.fixture.t.Helper()
	if err := o.tryAppend(count, size, o.log.options.Durability); err != nil {
		o.fixture.t.Fatal(err)
	}
}

// ReadDone implements ReadOwner. It does nothing, because the fixture polls the read.
func (o *storeFixtureOwner) ReadDone(*Read) {}

type fixtureRead struct {
	Read
	done bool
}

func (r *fixtureRead) ReadDone(*Read) { r.done = true }

// read returns the batches in [from, limit), using as many reads as needed.
func (o *storeFixtureOwner) read(from, limit core.Offset, bytesMax int) ([]byte, error) {
	o.fixture.t.Helper()
	var all []byte
	for from < limit {
		r := &fixtureRead{Read: Read{Log: o.log, Offset: from, Limit: limit, BytesMax: bytesMax}}
		r.Owner = r
		if !o.fixture.store.Read(&r.Read) {
			o.fixture.until("the read", func() bool { return r.done })
		}
		if r.Err != nil {
			return all, r.Err
		}
		if r.Next <= from {
			o.fixture.t.Fatalf("a read from %d of [%d, %d) came back without progress", from,
				o.log.StartOffset(), limit)
		}
		var last proto.Batch
		for _, s := range r.Slices {
			all = append(all, s...)
			if err := format.EachBatch(s, func(_ int,
				b proto.Batch) error {
				last = b
				return nil
			}); err != nil {
				o.fixture.t.Fatal(err)
			}
		}
		if last != nil && core.Offset(last.NextOffset()) == r.Next &&
			r.Term != core.Term(last.LeaderEpoch()) {
			o.fixture.t.Fatalf("a read from %d is said to end in term %d, its last batch is of term %d",
				from, r.Term, last.LeaderEpoch())
		}
		from = r.Next
		r.Release()
	}
	return all, nil
}

// check compares the log with its history from an offset on.
func (o *storeFixtureOwner) check(from core.Offset) {
	o.fixture.t.Helper()
	o.checkFrom(from, 256<<10)
}

func (o *storeFixtureOwner) checkFrom(from core.Offset, bytesMax int) {
	o.fixture.t.Helper()
	l := o.log
	var want []byte
	next := l.start
	for _, b := range o.history {
		if b.next > from {
			want = append(want, b.bytes...)
		}
		next = b.next
	}
	if len(o.history) > 0 && next != l.EndOffset() {
		o.fixture.t.Fatalf("the log ends at %d, its history at %d", l.EndOffset(), next)
	}
	got, err := o.read(from, l.EndOffset(), bytesMax)
	if err != nil {
		o.fixture.t.Fatalf("read [%d, %d): %v", from, l.EndOffset(), err)
	}
	if !bytes.Equal(got, want) {
		o.fixture.t.Fatalf("read %d bytes from %d on, want %d: %s", len(got), from, len(want),
			firstDifference(got, want))
	}
}

func firstDifference(a, b []byte) string {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("they differ at byte %d", i)
		}
	}
	return "one is the beginning of the other"
}

// verify runs the offline verifier on the disk's current contents.
func (r *fixture) verify() {
	r.t.Helper()
	var out bytes.Buffer
	sum, err := inspect.Verify(r.fs, inspect.NewReport(&out, false))
	if err != nil {
		r.t.Fatalf("verify: %v", err)
	}
	if !sum.Healthy() {
		r.t.Fatalf("verify finds damage:\n%s", out.String())
	}
}

// batchTimestamp is the time of a batch's first record.
func batchTimestamp(b fixtureBatch) int64 { return proto.Batch(b.bytes).BaseTimestamp() }

// valueBatch is a batch of one record with a value.
func valueBatch(value []byte) proto.Batch {
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	if err := b.Append(&proto.Record{Timestamp: 1000, Value: value}); err != nil {
		panic(err)
	}
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	return slices.Clone(batch)
}

// fixtureReplicas stands in for the replication layer. It acts as if each partition had one replica.
type fixtureReplicas struct{}

func (fixtureReplicas) Reopened(s *Store, l *Log) {
	s.SetTerm(l, l.Term()+1)
}

func (fixtureReplicas) Retain(s *Store, l *Log, start core.Offset) error {
	return s.SetLogStart(l, start)
}
