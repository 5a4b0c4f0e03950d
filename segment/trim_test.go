package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// A trim whose frame was rolled back has no effect. The log start stays put, even after other
// frames reuse its index.
func TestRolledBackTrimMovesNothing(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(1)[0]
	for range 4 {
		o.append(1, 200<<10)
		r.settle()
	}
	// The next batch goes directly to the segment, and is lost. The trim after it is rolled back too,
	// although its own frame goes to the journal.
	r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*.log"})
	o.append(1, 200<<10)
	r.store.Flush(r.clock.mono)
	if err := r.store.Trim(o.log, 3); err != nil {
		t.Fatal(err)
	}
	trimIndex := o.log.LastIndex()
	r.until("the rollback", func() bool { return len(o.rolled) > 0 })
	if o.rolled[0] != 4 || o.log.StartOffset() != 0 {
		t.Fatalf("after the rollback, the log has offsets %d to %d, want 0 to 4",
			o.log.StartOffset(), o.rolled[0])
	}
	r.tick(2e9)
	for o.log.DurableIndex() < trimIndex {
		o.append(1, 100)
		r.settle()
	}
	if start := o.log.StartOffset(); start != 0 {
		t.Fatalf("after the trim's index was reused, the log starts at %d, want 0", start)
	}
	r.crash(3, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	if start := r.open(1).log.StartOffset(); start != 0 {
		t.Fatalf("after a crash, the log starts at %d, want 0", start)
	}
}

// A trim waits for the frames before it to be durable, and requests an fsync if the topic would not
// otherwise do one.
func TestTrimOfUnsyncedLog(t *testing.T) {
	for _, level := range []core.Durability{core.DurabilityNone, core.DurabilityBatch} {
		r := newFixture(t, func(o *storeFixtureOptions) { o.log.Durability = level })
		o := r.serve(1)[0]
		o.append(1, 100)
		r.settle()
		o.append(1, 300<<10)
		r.settle()
		if o.log.DurableOffset() == o.log.EndOffset() {
			t.Fatal("everything is durable already")
		}
		if err := r.store.Trim(o.log, 1); err != nil {
			t.Fatal(err)
		}
		r.settle()
		if o.log.StartOffset() != 1 {
			t.Errorf("%v: the log starts at %d, durable %d of %d", level, o.log.StartOffset(),
				o.log.DurableOffset(), o.log.EndOffset())
		}
	}
}

// The fsync that a trim requests covers unsynced large batches, both those in flight to the segment
// and those still waiting for the writer.
func TestRaisedDurabilityCoversQueuedWrites(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.Durability = core.DurabilityNone
		o.log.FlushNanos = 3600e9
	})
	o := r.serve(1)[0]
	o.append(1, 100)
	r.settle()
	o.append(1, 300<<10)
	r.store.Flush(r.clock.mono) // its chain is in flight
	o.append(1, 300<<10)
	r.store.Flush(r.clock.mono) // this one waits for the writer
	r.store.SetOptions(o.log, LogOptions{Durability: core.DurabilitySync, FlushNanos: 3600e9})
	r.settle()
	if o.log.DurableOffset() != o.log.EndOffset() {
		t.Errorf("durable %d of %d after the durability was raised", o.log.DurableOffset(),
			o.log.EndOffset())
	}
}

// A state file that covers a trim's log entry must include the new log start, because a restart
// does not replay the entries that the state file covers.
func TestStateFileIncludesATrimInItsChunk(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(1)[0]
	o.append(1, 100)
	r.settle()
	if err := r.store.Trim(o.log, 1); err != nil {
		t.Fatal(err)
	}
	o.append(1, 100<<10) // goes straight to the segment, along with the trim
	o.log.states.bytes = r.store.options.StateBytes
	r.store.Flush(r.clock.mono)
	r.store.Tick(r.clock.mono)
	if !o.log.states.busy {
		t.Fatal("no state was taken")
	}
	r.settle()
	if o.log.StartOffset() != 1 || r.store.Stats().StatesWritten == 0 {
		t.Fatalf("start %d, %d states", o.log.StartOffset(), r.store.Stats().StatesWritten)
	}
	r.crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	if start := r.open(1).log.StartOffset(); start != 1 {
		t.Fatalf("after a crash the log starts at %d", start)
	}
}

// Freeing a trimmed segment takes a roll and then a state file. A crash can interrupt either, and the log
// may never get another append.
func TestTrimmedSegmentIsRemovedAfterACrashInAnyTurn(t *testing.T) {
	for turns, finished := 0, false; !finished; turns++ {
		if turns == 100 {
			t.Fatal("the segment is not removed even without a crash")
		}
		r := newFixture(t, nil)
		o := r.serve(1)[0]
		o.append(1, 200<<10)
		r.settle()
		if err := r.store.Trim(o.log, 1); err != nil {
			t.Fatal(err)
		}
		r.settle()
		for range turns {
			r.clock.advance(1e6)
			r.store.Tick(r.clock.mono)
			r.turn()
		}
		finished = o.log.segments[0].header.BaseOffset == 1
		r.kill(1)
		l := r.open(1).log
		r.store.Start()
		for range 20 {
			r.tick(1e9)
		}
		if base := l.segments[0].header.BaseOffset; base != 1 {
			t.Errorf("crash in turn %d: the first of %d segments starts at %d, want 1", turns, len(l.segments), base)
		}
		index := l.LastIndex()
		if r.tick(1e9); l.LastIndex() != index {
			t.Errorf("crash in turn %d: the idle log keeps growing", turns)
		}
	}
}
