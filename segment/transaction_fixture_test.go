package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// transactionLog is a replicated log with transactions. As the log's owner, it builds a table of
// aborted ranges from the markers.
type transactionLog struct {
	*fixtureReplica
	*history
	table  *aborted.Table // nil before the first transaction
	stable core.Offset
}

// history is the model: every record that was appended, by offset.
type history struct {
	written   []writtenRecord
	runs      map[core.ProducerID]format.AbortedRange // the open ones
	epoch     core.Term
	tableSize int
}

type writtenRecord struct {
	key       string
	timestamp int64
	producer  core.ProducerID // 0 for a plain record
	aborted   bool
	tombstone bool
}

func compactedSegments(o *storeFixtureOptions) {
	tinySegments(o)
	o.log.Compact = true
}

func tinySegments(o *storeFixtureOptions) {
	o.log.SegmentBytes, o.store.FlushBytes = 32<<10, 8<<10
	o.log.RetentionNanos, o.log.RetentionBytes, o.store.ScrubNanos = -1, -1, -1
}

// newTransactionLog returns a leader whose table keeps the given number of ranges.
func newTransactionLog(t fixtureT, tableSize int, change func(*storeFixtureOptions)) *transactionLog {
	x := (&history{runs: map[core.ProducerID]format.AbortedRange{}, tableSize: tableSize}).newReplica(t, change)
	x.takeOver()
	return x
}

func (h *history) newReplica(t fixtureT, change func(*storeFixtureOptions)) *transactionLog {
	x := &transactionLog{fixtureReplica: &fixtureReplica{fixture: newFixture(t, change)}, history: h}
	x.filler = x.serve(fillerID)[0]
	x.log = x.store.CreateLog(fixtureIdentity(replicaID), x.logOptions(), x)
	return x
}

func (x *transactionLog) takeOver() {
	x.epoch++
	x.lead(x.epoch)
	x.commitAll()
}

// reboot restarts the store, and calls between while it is down.
func (x *transactionLog) reboot(clean bool, between func()) {
	x.t.Helper()
	if x.sync(); clean {
		x.stop()
	}
	x.fs = x.fs.Kill(1)
	between()
	x.reopen()
}

func (x *transactionLog) reopen() {
	x.t.Helper()
	x.start()
	var err error
	if x.log, err = x.store.OpenLog(fixtureIdentity(replicaID), x.logOptions(), x); err != nil {
		x.t.Fatal(err)
	}
	x.filler = x.open(fillerID)
	x.store.Start()
	x.takeOver()
}

func (x *transactionLog) Transactions() (*aborted.Table, core.Offset) { return x.table, x.stable }

func (x *transactionLog) Snapshot(b []byte) []byte {
	if x.table == nil {
		return b
	}
	return x.table.AppendState(binary.BigEndian.AppendUint64(b, uint64(x.stable)))
}

func (x *transactionLog) Restore(state []byte) error {
	if x.table, x.stable = nil, 0; len(state) == 0 {
		return nil
	}
	x.table, x.stable = &aborted.Table{Limit: x.tableSize}, core.Offset(binary.BigEndian.Uint64(state))
	return x.table.Restore(state[8:])
}

func (x *transactionLog) Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte {
	if h.Kind != format.FrameMarker {
		return b
	}
	return append(b, payload...)
}

func (x *transactionLog) Replay(h *format.FrameHeader, excerpt []byte) {
	if x.table == nil && (h.Kind == format.FrameMarker || h.Flags&format.FrameTransactional != 0) {
		x.table = &aborted.Table{Limit: x.tableSize}
	}
	if h.Kind != format.FrameMarker {
		return
	}
	var m format.Marker
	if err := m.Parse(excerpt); err != nil {
		x.t.Fatal(err)
	}
	x.stable = m.Stable
	for _, r := range m.Aborted {
		x.table.Add(r)
	}
}

func (x *transactionLog) sync() {
	x.settle()
	x.commitAll()
}

func producerID(n int) core.ProducerID { return core.TransactionalProducer(0, int64(n)) }

// tombstones is the size of records without a value.
const tombstones = -1

// put appends a batch with a record for each key, outside any transaction.
func (x *transactionLog) put(producer core.ProducerID, timestamp int64, size int, keys ...string) {
	x.t.Helper()
	x.putFlagged(0, producer, timestamp, size, keys)
}

func (x *transactionLog) putFlagged(flags uint16, producer core.ProducerID, timestamp int64, size int, keys []string) {
	x.t.Helper()
	var b proto.BatchBuilder
	for _, key := range keys {
		r := proto.Record{Timestamp: timestamp, Key: []byte(key)}
		if size != tombstones {
			r.Value = make([]byte, size)
		}
		if err := b.Append(&r); err != nil {
			x.t.Fatal(err)
		}
		x.written = append(x.written, writtenRecord{key: key, timestamp: timestamp, producer: producer,
			tombstone: size == tombstones})
	}
	batch, err := b.Build()
	if err == nil && producer != 0 {
		batch.SetProducer(int64(producer), 0, 0)
	}
	if err == nil {
		owner := storeFixtureOwner{fixture: x.fixture, log: x.log, flags: flags}
		err = owner.tryAppendBatch(batch, len(keys), x.options.log.Durability)
	}
	if err != nil {
		x.t.Fatal(err)
	}
}

// send is like put, but adds the batch to the producer's transaction.
func (x *transactionLog) send(producer core.ProducerID, timestamp int64, size int, keys ...string) {
	x.t.Helper()
	run, open := x.runs[producer]
	if !open {
		run = format.AbortedRange{Producer: producer, First: x.log.end}
	}
	x.putFlagged(format.FrameTransactional, producer, timestamp, size, keys)
	run.Next = x.log.end
	x.runs[producer] = run
}

// end ends a producer's transaction, and returns the marker's payload.
func (x *transactionLog) end(producer core.ProducerID, commit bool) []byte {
	x.t.Helper()
	run, open := x.runs[producer]
	delete(x.runs, producer)
	m := format.Marker{Commit: commit}
	if open && !commit {
		m.Aborted = append(m.Aborted, run)
		for i := run.First; i < run.Next; i++ {
			x.written[i].aborted = x.written[i].aborted || x.written[i].producer == producer
		}
	}
	return x.mark(m)
}

func (x *transactionLog) mark(m format.Marker) []byte {
	x.t.Helper()
	m.Stable = x.log.end
	for run := range maps.Values(x.runs) {
		m.Stable = min(m.Stable, run.First)
	}
	payload := m.Append(nil)
	if err := x.store.AppendControl(x.log, format.FrameMarker, payload, core.DurabilitySync, true); err != nil {
		x.t.Fatal(err)
	}
	x.sync()
	return payload
}

// transact writes a transaction of one record, and returns the marker's payload.
func (x *transactionLog) transact(producer int, key string, commit bool) []byte {
	x.t.Helper()
	x.send(producerID(producer), 1, 10, key)
	return x.end(producerID(producer), commit)
}

// roll appends plain records until the log has n more segments.
func (x *transactionLog) roll(n int) {
	x.t.Helper()
	for want := len(x.log.segments) + n; len(x.log.segments) < want; {
		x.put(0, 1, 9<<10, "filler")
		x.sync()
		x.tick(1e6)
	}
}

// evict aborts enough transactions to fill the table.
func (x *transactionLog) evict() {
	for range x.tableSize {
		x.transact(99, "evictor", false)
	}
}

func (x *transactionLog) compact() {
	for range 3 {
		x.tick(compactNanosDefault)
	}
}

// startRead starts a read of committed records.
func (x *transactionLog) startRead(from core.Offset, bytesMax int) *fixtureRead {
	r := &fixtureRead{Read: Read{Log: x.log, Offset: from, Limit: x.stable, BytesMax: bytesMax, Aborted: x.table}}
	r.Owner = r
	if x.store.Read(&r.Read) {
		r.done = true
	}
	return r
}

// visible returns the offsets of the records that a reader gets, up to the stable offset or an error.
func (x *transactionLog) visible(from core.Offset, bytesMax int) (offsets []core.Offset, err error) {
	x.t.Helper()
	var it proto.RecordIterator
	for from < x.stable {
		r := x.startRead(from, bytesMax)
		if x.until("the read", func() bool { return r.done }); r.Err != nil {
			return offsets, r.Err
		}
		all, next := slices.Concat(r.Slices...), int64(-1)
		if err := format.EachBatch(all, func(_ int, b proto.Batch) error {
			if b.BaseOffset() < next {
				return fmt.Errorf("a batch at %d follows one that ends at %d", b.BaseOffset(), next)
			}
			next = b.NextOffset()
			for _ = it.Reset(b, 1<<20); it.Next(); {
				if offset := core.Offset(it.Record().Offset); offset >= from {
					offsets = append(offsets, offset)
				}
			}
			return b.ValidateCRC()
		}); err != nil || r.Next <= from || next > int64(r.Next) || len(all) != r.Bytes {
			x.t.Fatalf("a read from %d ends at %d, with %d of %d bytes: %v", from, r.Next, len(all), r.Bytes, err)
		}
		from = r.Next
		r.Release()
	}
	return offsets, nil
}

// check compares the log with the model: a reader gets every committed record that compaction may
// not remove, no aborted one, and none whose tombstone is gone. It returns the offsets that were read.
func (x *transactionLog) check(from core.Offset, bytesMax int) []core.Offset {
	x.t.Helper()
	got, err := x.visible(from, bytesMax)
	if err != nil {
		x.t.Fatal(err)
	}
	replaced, deleted := map[string]bool{}, map[string]bool{}
	for offset := x.stable - 1; offset >= from; offset-- {
		r := x.written[offset]
		_, seen := slices.BinarySearch(got, offset)
		if !seen && r.tombstone && !r.aborted && !replaced[r.key] && x.options.log.Compact {
			replaced[r.key], deleted[r.key] = true, true
		}
		if seen && (r.aborted || deleted[r.key]) || !seen && !r.aborted && !replaced[r.key] {
			x.t.Fatalf("reading from %d: offset %d is visible: %t, but it is %+v", from, offset, seen, r)
		}
		replaced[r.key] = replaced[r.key] || !r.aborted && x.options.log.Compact
	}
	return got
}

func (x *transactionLog) checkAll() []core.Offset {
	x.t.Helper()
	return x.check(x.log.start, 1<<20)
}

// files returns the paths of the log's files with an extension.
func (x *transactionLog) files(extension string) (paths []string) {
	entries, _ := x.fs.List(x.log.id.dir())
	for _, e := range entries {
		if strings.HasSuffix(e.Name, extension) {
			paths = append(paths, x.log.id.dir()+"/"+e.Name)
		}
	}
	return paths
}

func (x *transactionLog) removeIndexes() { x.remove(format.IndexExtension) }

func (x *transactionLog) remove(extension string) {
	for _, name := range x.files(extension) {
		if err := x.fs.Remove(name); err != nil {
			x.t.Fatal(err)
		}
	}
}

// find returns the segment file that has a payload, and the payload's position.
func (x *transactionLog) find(payload []byte) (name string, at int) {
	x.t.Helper()
	for _, name := range x.files(format.LogExtension) {
		b, _ := format.ReadFile(x.fs, name, 1<<30)
		if at := bytes.Index(b, payload); at >= 0 {
			return name, at
		}
	}
	x.t.Fatal("no segment has the payload")
	return "", 0
}

// corrupt changes a payload in the segment that has it.
func (x *transactionLog) corrupt(payload []byte) {
	x.t.Helper()
	name, at := x.find(payload)
	f, err := x.fs.Open(name)
	if err == nil {
		defer f.Close()
		_, err = f.WriteAt([]byte{^payload[0]}, int64(at))
	}
	if err != nil {
		x.t.Fatal(err)
	}
}

// copyInto replaces a follower's log with a copy, and calls between after each piece.
func (x *transactionLog) copyInto(to *transactionLog, pieceBytes int, between func()) {
	x.t.Helper()
	to.promise(x.epoch)
	c, err := to.store.BeginCopy(to.log)
	for installed := false; !installed && err == nil; {
		p, readErr := x.readPiece(c.Next(), pieceBytes)
		if readErr != nil {
			x.t.Fatal(readErr)
		}
		written := false
		c.Write(p, func(done bool, e error) { written, installed, err = true, done, e })
		if to.until("the write", func() bool { return written }); !installed {
			between()
		}
	}
	if err != nil {
		x.t.Fatal(err)
	}
	to.settle()
}

// copy returns a new replica that has copied the log.
func (x *transactionLog) copy(pieceBytes int, between func()) *transactionLog {
	x.t.Helper()
	to := x.newReplica(x.t, func(o *storeFixtureOptions) { o.log, o.store = x.options.log, x.options.store })
	x.copyInto(to, pieceBytes, between)
	return to
}

type lookupResult struct {
	Lookup
	err  error
	done bool
}

func (l *lookupResult) LookupDone(found Lookup, err error) { *l = lookupResult{found, err, true} }

// lookUp runs a lookup, and returns the offset that it finds.
func (x *transactionLog) lookUp(start func(LookupOwner)) core.Offset {
	x.t.Helper()
	var l lookupResult
	start(&l)
	if x.until("the lookup", func() bool { return l.done }); l.err != nil {
		x.t.Fatal(l.err)
	}
	return l.Offset
}
