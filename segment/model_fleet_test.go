package segment

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// fleet is a node's shards on one disk, along with each partition's expected contents.
type fleet struct {
	t          fixtureT
	fs         *mem.FS
	clock      *fixtureClock
	options    storeFixtureOptions
	fixtures   []*fixture
	partitions []*modelled // live ones, ascending
	deleted    map[core.PartitionID]bool
	nextID     core.PartitionID
	lost       bool // a journal failed: nothing more is acked until restart
}

// modelled is the model's view of a partition.
type modelled struct {
	id      core.PartitionID
	options LogOptions
	owner   *storeFixtureOwner
	keep    []fixtureBatch // acked as durable: must survive until the partition is deleted
	written core.Offset
	epoch   int32       // of the newest batch acked or visible at any durability
	start   core.Offset // acked log start offset
	asked   core.Offset // highest trim offset requested
	retains bool        // retention may also advance the log start
}

func (f *fleet) fixtureOf(id core.PartitionID) *fixture {
	return f.fixtures[core.ShardOf(id, len(f.fixtures))]
}

// start opens the data directory with the given number of shards, then opens every partition.
func (f *fleet) start(shards int) {
	f.t.Helper()
	f.options.dataDir.Shards = shards
	f.lost = false
	dir, err := datadir.Open(f.fs, f.options.dataDir)
	if err != nil {
		f.t.Fatal(err)
	}
	f.fixtures = nil
	for shard := range shards {
		o := f.options
		o.driver.Seed += uint64(shard)
		r := &fixture{t: f.t, fs: f.fs, options: o, clock: f.clock, dataDir: dir,
			driver: f.fs.Driver(o.driver), owners: map[core.PartitionID]*storeFixtureOwner{}}
		r.store, err = OpenStore(dir, core.ShardID(shard),
			Ports{Replicas: fixtureReplicas{}, Disk: r.driver, FS: f.fs, Clock: f.clock,
				Workers: &r.workers, Slabs: o.slabs},
			o.store)
		if err != nil {
			f.t.Fatal(err)
		}
		f.fixtures = append(f.fixtures, r)
	}
}

// serve completes startup.
func (f *fleet) serve() {
	f.t.Helper()
	for _, r := range f.fixtures {
		known := func(id core.PartitionID) bool { return f.deleted[id] }
		if err := errors.Join(r.store.HoldFailedLogs(known), r.store.Quarantine(known)); err != nil {
			f.t.Fatal(err)
		}
		if r.store.stats.Quarantined > 0 {
			f.t.Fatal("frames of a known partition were put into quarantine")
		}
		r.store.Start()
	}
}

func (f *fleet) create(o LogOptions) *modelled {
	p := &modelled{id: f.nextID, options: o, retains: o.RetentionBytes > 0}
	f.nextID++
	r := f.fixtureOf(p.id)
	p.owner = &storeFixtureOwner{fixture: r, id: p.id}
	p.owner.log = r.store.CreateLog(fixtureIdentity(p.id), o, p.owner)
	r.owners[p.id] = p.owner
	f.partitions = append(f.partitions, p)
	return p
}

// delete drops a partition. The deletion counts as committed from this point on.
func (f *fleet) delete(p *modelled) {
	f.deleted[p.id] = true
	f.partitions = slices.DeleteFunc(f.partitions, func(q *modelled) bool { return q == p })
	f.fixtureOf(p.id).store.DropLog(p.owner.log, nil)
}

// upload appends a manifest that covers a partition's durable batches.
func (f *fleet) upload(p *modelled) {
	l := p.owner.log
	m := manifestUpTo(l.DurableOffset())
	if f.fixtureOf(p.id).store.AppendControl(l, format.FrameManifest, m.Append(nil), core.DurabilitySync, true) == nil {
		p.owner.manifest = m
	}
}

// checkOffloaded checks that a partition's manifest covers the records that are not local.
func (f *fleet) checkOffloaded(p *modelled) {
	f.t.Helper()
	if l := p.owner.log; l.LocalStart() > max(l.StartOffset(), l.offloadLimit()) {
		f.t.Fatalf("partition %d starts at %d and locally at %d, but its manifest ends at %d", p.id,
			l.StartOffset(), l.LocalStart(), l.offloadLimit())
	}
}

// turn runs one turn of every shard, recording acks before and after.
func (f *fleet) turn() {
	f.t.Helper()
	for _, r := range f.fixtures {
		r.turn()
		f.lost = f.lost || r.store.Err() != nil
	}
	f.note()
}

// turns runs a limited number of turns, stopping early if nothing is in flight.
func (f *fleet) turns(most int) {
	f.t.Helper()
	for range most {
		f.turn()
		if !slices.ContainsFunc(f.fixtures, (*fixture).busy) {
			return
		}
	}
}

func (r *fixture) busy() bool {
	s := r.store
	return r.driver.Pending() > 0 || len(r.workers.jobs) > 0 || len(s.logs.placing) > 0 ||
		len(s.logs.kicked) > 0
}

func (f *fleet) tick(nanos int64) {
	f.clock.advance(nanos)
	for _, r := range f.fixtures {
		r.store.Tick(f.clock.mono)
	}
}

// note records everything acked so far.
func (f *fleet) note() {
	f.t.Helper()
	for _, p := range f.partitions {
		l, o := p.owner.log, p.owner
		if len(p.keep) > len(o.history) {
			f.t.Fatalf("partition %d was rolled back to %d batches, %d are acked", p.id,
				len(o.history), len(p.keep))
		}
		for len(p.keep) < len(o.history) && o.history[len(p.keep)].next <= l.DurableOffset() {
			p.keep = append(p.keep, o.history[len(p.keep)])
		}
		if n := len(p.keep); n > 0 && p.keep[n-1].next > l.DurableOffset() {
			f.t.Fatalf("partition %d: the durable offset went back to %d", p.id, l.DurableOffset())
		}
		p.written = l.WrittenOffset()
		for i := len(o.history) - 1; i >= 0; i-- {
			if b := o.history[i]; b.next <= l.ReachedOffset(p.options.Durability) {
				p.epoch = max(p.epoch, proto.Batch(b.bytes).LeaderEpoch())
				break
			}
		}
		if l.StartOffset() < p.start {
			f.t.Fatalf("partition %d: the log start went back from %d to %d", p.id, p.start,
				l.StartOffset())
		}
		f.checkOffloaded(p)
		p.start = l.StartOffset()
		if p.start > p.asked && !p.retains {
			f.t.Fatalf("partition %d begins at %d, asked for was %d", p.id, p.start, p.asked)
		}
	}
}

// crashKind is the way in which a node goes down.
type crashKind int

const (
	endPower crashKind = iota
	endKill
	endStop
)

// restart takes the node down, starts it again and checks the recovered logs against the acks. Each
// partition must hold a prefix of its appends that includes every durable batch and, after a kill
// without power loss, every written one.
func (f *fleet) restart(kind crashKind, seed uint64, shards int) {
	f.t.Helper()
	f.note()
	if kind == endStop {
		f.stop()
	}
	f.addStats()
	if f.lost {
		kind = min(kind, endKill)
	}
	if kind == endPower {
		f.fs = f.fs.Crash(seed, mem.CrashOptions{})
	} else {
		f.fs = f.fs.Kill(seed)
	}
	for id := range f.deleted {
		if err := f.fs.RemoveAll(fixtureIdentity(id).dir()); err != nil {
			f.t.Fatal(err)
		}
	}
	f.start(shards)
	for _, p := range f.partitions {
		f.reopen(p, kind)
	}
	f.serve()
}

func (f *fleet) stop() {
	f.t.Helper()
	for _, r := range f.fixtures {
		r.store.Stop()
	}
	for range 5000 {
		f.turn()
		f.tick(1e6)
		if f.lost || !slices.ContainsFunc(f.fixtures, func(r *fixture) bool { return !r.store.Stopped() }) {
			f.turns(100)
			return
		}
	}
	f.t.Fatal("the stop does not end")
}

func (f *fleet) reopen(p *modelled, kind crashKind) {
	f.t.Helper()
	before, r := p.owner.history, f.fixtureOf(p.id)
	o := &storeFixtureOwner{fixture: r, id: p.id}
	l, err := r.store.OpenLog(fixtureIdentity(p.id), p.options, o)
	if err != nil {
		f.t.Fatal(err)
	}
	o.log, p.owner, r.owners[p.id] = l, o, o
	skipped := o.batches - len(o.history) // batches covered by the state are not replayed
	if o.batches > len(before) {
		f.t.Fatalf("partition %d has %d batches, %d were appended", p.id, o.batches, len(before))
	}
	for i, b := range o.history {
		if want := before[skipped+i]; b.base != want.base || b.sum != want.sum {
			f.t.Fatalf("partition %d: batch %d came back at offset %d with another content or place, it was at %d",
				p.id, skipped+i, b.base, want.base)
		}
	}
	o.history = slices.Clone(before[:o.batches])
	end := core.Offset(0)
	if n := len(o.history); n > 0 {
		end = o.history[n-1].next
		if o.sum != o.history[n-1].sum {
			f.t.Fatalf("partition %d: the derived state differs after the start (restored %v)",
				p.id, o.restored)
		}
	}
	least := len(p.keep)
	switch {
	case kind == endStop:
		least = len(before)
	case kind == endKill && !f.lost && end < p.written:
		f.t.Fatalf("partition %d ends at %d after a kill, %d was written", p.id, end, p.written)
	}
	if o.batches < least || end != l.EndOffset() || len(l.CorruptRanges()) > 0 {
		f.t.Fatalf("partition %d ends at %d with %d batches up to %d, %d must be there; damaged %+v",
			p.id, l.EndOffset(), o.batches, end, least, l.CorruptRanges())
	}
	if l.StartOffset() < p.start || l.StartOffset() > p.asked && !p.retains {
		f.t.Fatalf("partition %d begins at %d, acked %d, asked %d", p.id, l.StartOffset(), p.start,
			p.asked)
	}
	if kind != endStop && p.epoch > 0 && int32(l.Term()) <= p.epoch {
		f.t.Fatalf("partition %d: term %d after the crash, a batch of epoch %d was acked", p.id,
			l.Term(), p.epoch)
	}
	if kind == endStop && !r.store.Clean() {
		f.t.Fatal("the start after a clean stop is called unclean")
	}
	f.checkOffloaded(p)
	p.start = l.StartOffset()
	p.keep = slices.Clone(o.history[:min(len(o.history), max(len(p.keep), least))])
}

// check reads a partition and compares it with the model. For a compacted partition, it compares
// the latest value of each key.
func (f *fleet) check(p *modelled, bytesMax int) {
	f.t.Helper()
	o := p.owner
	if !p.options.Compact {
		o.checkFrom(o.log.LocalStart(), bytesMax)
		return
	}
	want := map[string]string{}
	var it proto.RecordIterator
	for _, b := range o.history {
		if b.base < o.log.StartOffset() {
			continue
		}
		if err := it.Reset(proto.Batch(b.bytes), 1<<20); err != nil {
			f.t.Fatal(err)
		}
		for it.Next() {
			want[string(it.Record().Key)] = string(it.Record().Value)
		}
	}
	got, records := o.keys()
	if len(got) != len(want) {
		f.t.Fatalf("partition %d has %d keys in %d records, want %d", p.id, len(got), records,
			len(want))
	}
	for k, v := range want {
		if got[k] != v {
			f.t.Fatalf("partition %d: key %q has another value", p.id, k)
		}
	}
}

// keyedBatch is one record with one of a few keys.
func keyedBatch(codec proto.Codec, key, size int, seed uint64) proto.Batch {
	var b proto.BatchBuilder
	b.Reset(codec)
	value := fmt.Appendf(nil, "%d:%0*d", seed, size, key)
	if err := b.Append(&proto.Record{Timestamp: int64(seed), Key: fmt.Appendf(nil, "key-%d", key),
		Value: value}); err != nil {
		panic(err)
	}
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	return append(proto.Batch(nil), batch...)
}
