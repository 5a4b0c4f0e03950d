package segment

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
	"pgregory.net/rapid"
)

// appendKeyed appends one record with a key.
func (o *storeFixtureOwner) appendKeyed(key string, value []byte) {
	o.fixture.t.Helper()
	o.appendTimed(key, value, 1, 1)
}

// appendTimed is appendKeyed with a timestamp for the record and one for the batch header.
func (o *storeFixtureOwner) appendTimed(key string, value []byte, timestamp, maxTimestamp int64) {
	o.fixture.t.Helper()
	l := o.log
	var builder proto.BatchBuilder
	if err := builder.Append(&proto.Record{Timestamp: timestamp, Key: []byte(key),
		Value: value}); err != nil {
		o.fixture.t.Fatal(err)
	}
	batch, err := builder.Build()
	if err != nil {
		o.fixture.t.Fatal(err)
	}
	batch.SetMaxTimestamp(maxTimestamp)
	batch.SetBaseOffset(int64(l.EndOffset()))
	batch.SetLeaderEpoch(int32(l.Term()))
	slab := o.fixture.options.slabs.Get(core.BatchRoomBytes + len(batch) + core.DiskAlignment)
	copy(slab.Bytes[core.BatchRoomBytes:], batch)
	e := Entry{Slab: slab, Start: core.BatchRoomBytes, Bytes: uint32(len(batch)),
		BaseOffset: l.EndOffset(), Span: 1,
		MaxTimestamp: maxTimestamp, RecordsCRC: batch.RecordsCRC(), Level: core.DurabilitySync,
		AppendTime: o.fixture.clock.wall}
	if err := o.fixture.store.Append(l, &e); err != nil {
		slab.Release()
		o.fixture.t.Fatal(err)
	}
	o.apply(batch)
}

// keys reads the whole log and returns the last value of each key, and how many
// records there are.
func (o *storeFixtureOwner) keys() (last map[string]string, records int) {
	o.fixture.t.Helper()
	all, err := o.read(o.log.StartOffset(), o.log.EndOffset(), 1<<20)
	if err != nil {
		o.fixture.t.Fatal(err)
	}
	last = map[string]string{}
	var it proto.RecordIterator
	next := int64(-1)
	if err := format.EachBatch(all, func(_ int, b proto.Batch) error {
		if b.BaseOffset() < next {
			return fmt.Errorf("batch at %d after %d", b.BaseOffset(), next)
		}
		next = b.NextOffset()
		if err := it.Reset(b, 1<<20); err != nil {
			return err
		}
		for it.Next() {
			records++
			last[string(it.Record().Key)] = string(it.Record().Value)
		}
		return it.Err()
	}); err != nil {
		o.fixture.t.Fatal(err)
	}
	return last, records
}

// A compacted topic keeps the latest value of each key, both while the store runs and after every
// kind of shutdown or crash.
func TestStoreCompacts(t *testing.T) {
	for name, end := range map[string]func(r *fixture){
		"power cut":  func(r *fixture) { r.crash(7, mem.CrashOptions{}) },
		"kill":       func(r *fixture) { r.kill(7) },
		"clean stop": func(r *fixture) { r.stop(); r.kill(0) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, func(o *storeFixtureOptions) {
				o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10,
					Compact: true}
				o.store.StateBytes = 16 << 10
				o.store.CacheBytes = 64 << 10
			})
			r.serve(16)
			o := r.owners[16]
			want := map[string]string{}
			round := 0
			work := func() {
				for range 8 {
					for i := range 100 {
						key := fmt.Sprint("key-", i%10)
						value := bytes.Repeat([]byte{byte('a' + round%26)}, 400)
						o.appendKeyed(key, value)
						want[key] = string(value)
						r.turn()
					}
					round++
					r.settle()
					r.tick(20e9)
				}
			}
			check := func(when string) {
				t.Helper()
				got, records := o.keys()
				if len(got) != len(want) || records >= int(o.log.EndOffset()) {
					t.Fatalf("%s: %d keys, %d records of %d", when, len(got), records,
						o.log.EndOffset())
				}
				for k, v := range want {
					if got[k] != v {
						t.Fatalf("%s: %s is %.10q, want %.10q", when, k, got[k], v)
					}
				}
				var out bytes.Buffer
				if sum, err := inspect.Verify(r.fs, inspect.NewReport(&out, false)); err != nil ||
					!sum.Healthy() {
					t.Fatalf("%s: %v\n%s", when, err, out.String())
				}
			}
			for life := range 3 {
				before := r.store.stats.Compactions
				work()
				if r.store.stats.Compactions == before || r.store.stats.CompactWritten == 0 {
					t.Fatalf("life %d: no compaction: %+v", life, r.store.stats)
				}
				check("while it serves")
				end(r)
				o = r.open(16)
				r.store.Start()
				r.settle()
				check("after the start")
			}
		})
	}
}

// A compaction pass interrupted by shutdown does not count as a failure.
func TestStoppedCompactionIsNoFailure(t *testing.T) {
	var out bytes.Buffer
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10, Compact: true}
		o.store.StateBytes = 16 << 10
		o.said = slog.New(slog.NewTextHandler(&out, nil))
	})
	o := r.serve(16)[0]
	for i := 0; r.store.compactor.job == nil; i++ {
		if i > 10_000 {
			t.Fatal("no compaction begins")
		}
		o.appendKeyed(fmt.Sprint("key-", i%10), make([]byte, 400))
		r.turn()
		r.clock.advance(1e9)
		r.store.Tick(r.clock.mono)
	}
	r.stop()
	if stats := r.store.Stats(); stats.Compactions != 1 || stats.CompactFailures != 0 ||
		stats.CompactWritten != 0 {
		t.Errorf("%d passes, %d failed, %d bytes written", stats.Compactions, stats.CompactFailures,
			stats.CompactWritten)
	}
	if strings.Contains(out.String(), "level=WARN") {
		t.Error(out.String())
	}
}

// Crashes the store at any turn of a compaction pass and its swaps. The latest durable value of
// each key must survive.
func TestStoreCompactsAcrossCrashes(t *testing.T) {
	long(t)
	swapped := 0
	rapid.Check(t, func(t *rapid.T) {
		r := newFixture(t, func(o *storeFixtureOptions) {
			o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10,
				Compact: true}
			o.store.StateBytes = 16 << 10
			o.store.CacheBytes = 64 << 10
			o.driver = mem.DriverOptions{Reorder: true, Seed: rapid.Uint64().Draw(t, "seed")}
		})
		r.serve(16)
		o := r.owners[16]
		want := map[string]string{}
		for life := range rapid.IntRange(1, 4).Draw(t, "lives") {
			for round := range rapid.IntRange(1, 4).Draw(t, "rounds") {
				for i := range 100 {
					key := fmt.Sprint("key-", i%rapid.IntRange(1, 20).Draw(t, "keys"))
					value := bytes.Repeat([]byte{byte('a' + life), byte('a' + round), byte(i)}, 150)
					o.appendKeyed(key, value)
					want[key] = string(value)
					if i%10 == 9 {
						r.settle()
					}
				}
				r.settle()
				r.clock.advance(20e9)
				r.store.Tick(r.clock.mono)
				for range rapid.IntRange(0, 12).Draw(t, "turns") {
					r.turn()
				}
			}
			if o.log.DurableOffset() != o.log.EndOffset() {
				r.settle()
			}
			for _, g := range o.log.segments {
				if g.header.ReplacesNext > 0 {
					swapped++
				}
			}
			seed := rapid.Uint64().Draw(t, "crash")
			if rapid.Bool().Draw(t, "power") {
				r.crash(seed, mem.CrashOptions{})
			} else {
				r.kill(seed)
			}
			o = r.open(16)
			r.store.Start()
			r.settle()
			got, _ := o.keys()
			for k, v := range want {
				if got[k] != v {
					t.Fatalf("%s is %.10q, want %.10q", k, got[k], v)
				}
			}
			if len(got) != len(want) || len(o.log.CorruptRanges()) > 0 {
				t.Fatalf("%d keys, want %d; damaged %v", len(got), len(want), o.log.CorruptRanges())
			}
			var out bytes.Buffer
			if sum, err := inspect.Verify(r.fs, inspect.NewReport(&out, false)); err != nil ||
				!sum.Healthy() {
				t.Fatalf("%v\n%s", err, out.String())
			}
		}
	})
	if swapped == 0 {
		t.Fatal("no compacted segment was ever in place at a crash")
	}
}

// The write marks of a compacted segment name its last index, but not the offset after it. They must
// not lower the end of a log that has lost everything from the middle of such a segment on.
func TestOffsetsAreNotReusedAfterACompactedSegmentIsCut(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 512 << 10, Compact: true}
	})
	o := r.serve(16)[0]
	for i := 0; r.store.stats.CompactWritten == 0; i++ {
		o.appendKeyed(fmt.Sprint("key-", i), make([]byte, 70<<10)) // bypasses the journal
		r.settle()
		r.tick(1e9)
	}
	r.stop()
	first, end := o.log.segments[0], o.log.EndOffset()
	if first.header.ReplacesNext == 0 {
		t.Fatal("the first segment is not compacted")
	}
	after := r.branchAfter(func(r *fixture) {
		for _, g := range o.log.segments[1:] {
			for _, name := range []string{g.path, g.statePath()} {
				if err := format.RemoveIfExists(r.fs, name); err != nil {
					t.Fatal(err)
				}
			}
		}
		r.patch(first.path, first.position/2, make([]byte, first.position/2))
		r.acceptLostState(16)
	})
	if got := after.open(16).log.EndOffset(); got != end {
		t.Errorf("the log ends at offset %d, want %d", got, end)
	}
}

func TestCompactionThatRetentionOvertakesIsNoFailure(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10, Compact: true, AlsoDelete: true}
		o.store.StateBytes = 16 << 10
	})
	o := r.serve(16)[0]
	for i := 0; r.store.compactor.job == nil; i++ {
		if i > 10_000 {
			t.Fatal("no compaction begins")
		}
		o.appendKeyed(fmt.Sprint("key-", i%10), make([]byte, 400))
		r.turn()
		r.clock.advance(1e9)
		r.store.Tick(r.clock.mono)
	}
	pass := r.store.compactor.job
	r.workers.jobs = slices.DeleteFunc(r.workers.jobs, func(j core.Job) bool { return j == pass })
	if err := r.store.Trim(o.log, pass.Segments[0].End.NextOffset); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		r.tick(1e9)
	}
	r.workers.Submit(pass)
	if r.settle(); pass.Err == nil {
		t.Fatal("the pass has found all of its segments")
	}
	if failures := r.store.Stats().CompactFailures; failures != 0 {
		t.Errorf("%d passes have failed, want none: %v", failures, pass.Err)
	}
}
