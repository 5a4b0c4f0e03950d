package segment

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// corruptCopies damages every stored copy of a batch in the given files. With wipe, it zeroes the block
// that has the batch's start, including its headers. Otherwise it flips one bit.
func (r *fixture) corruptCopies(names []string, batch []byte, wipe bool) {
	r.t.Helper()
	found := false
	for _, name := range names {
		at := int64(bytes.Index(r.readAll(name), batch))
		if at < 0 {
			continue
		}
		if found = true; wipe {
			r.patch(name, at&^(core.DiskAlignment-1), make([]byte, core.DiskAlignment))
		} else {
			last := len(batch) - 1
			r.patch(name, at+int64(last), []byte{batch[last] ^ 1})
		}
	}
	if !found {
		r.t.Fatal("the batch is not on disk")
	}
}

// filesOf returns the paths of the journal's files and of a log's segments.
func (r *fixture) filesOf(l *Log) (names []string) {
	for _, f := range r.dataDir.Journal(0).Listed {
		names = append(names, format.JournalPath(r.dataDir.Layout(), 0, f.Number))
	}
	for _, g := range l.segments {
		names = append(names, g.path)
	}
	return names
}

func TestCorruptLastWriteIsReportedAndKeepsItsOffsets(t *testing.T) {
	idle := func(r *fixture) { r.tick(markAloneNanos) }
	for name, after := range map[string]func(r *fixture){
		"an idle broker":   idle,
		"a clean shutdown": (*fixture).stop,
		"a busy neighbor": func(r *fixture) {
			r.tick(markNanos)
			r.owners[18].append(1, 10)
			r.settle()
		},
		"an immediate crash": func(r *fixture) {
			r.kill(1)
			r.reopen(16, 18)
			r.settle()
			idle(r)
		},
		"a recycled journal": func(r *fixture) {
			idle(r)
			r.recycleAll(r.owners[18])
			idle(r)
		},
		"a new shard count": func(r *fixture) {
			idle(r)
			r.options.dataDir.Shards, r.options.shard = 2, core.ShardOf(16, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, size := range []int{100, 100 << 10} { // through the journal, and directly to the segment
				for _, wipe := range []bool{false, true} {
					r := newFixture(t, nil)
					o := r.serve(16, 18)[0]
					o.append(2, 100)
					r.settle()
					r.store.logs.requestFlush(o.log, o.log.index)
					r.settle()
					o.append(3, size)
					r.settle()
					after(r)
					r.corruptCopies(r.filesOf(o.log), o.history[1].bytes, wipe)
					for range 2 {
						r.crash(1, dropAll)
						l := r.reopen(16)[0].log
						if lost := l.CorruptRanges(); l.EndOffset() != 5 || len(lost) != 1 ||
							lost[0].Start != 2 || lost[0].Next != 5 {
							t.Fatalf("size %d, wipe %v: the log ends at %d and has lost %+v, want 5 and the offsets 2 to 4",
								size, wipe, l.EndOffset(), lost)
						}
						r.settle()
					}
				}
			}
		})
	}
}

func TestReplicaKnowsThatItLostItsLastWrite(t *testing.T) {
	for _, size := range []int{100, 300 << 10} {
		r := newReplica(t, nil)
		r.lead(1)
		r.write(1, 100)
		r.settle()
		batch := makeBatch(1, size, 1000, 1)
		if err := r.tryAppendBatch(batch); err != nil {
			t.Fatal(err)
		}
		r.settle()
		r.tick(markAloneNanos)
		r.corruptCopies(r.filesOf(r.log), batch[len(batch)-size:], false)
		if r.powerCut(); !r.log.replica.suspect {
			t.Errorf("size %d: the replica would vote as if it still had the acknowledged entry", size)
		}
	}
}

func TestMarkedOffsetsAreKeptIfACheckpointIsNewer(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(2, 100)
	r.settle()
	r.tick(markAloneNanos)
	o.append(3, 100)
	r.settle()
	r.store.logs.unmarked.Pop() // as if the shutdown's group had no room for it
	r.stop()
	for _, batch := range o.history {
		r.corruptCopies(r.filesOf(o.log), batch.bytes, true)
	}
	r.crash(1, dropAll)
	if end := r.open(16).log.EndOffset(); end < 2 {
		t.Errorf("the log ends at %d, although its mark covers 2 offsets", end)
	}
}

func TestMarksCostOneWriteAfterTheLoadEnds(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	r.settle()
	before := r.store.stats.JournalGroups
	const sends = 30
	for range sends {
		o.append(1, 10)
		r.settle()
		r.tick(100e6)
	}
	for range 10 {
		r.tick(markAloneNanos)
	}
	if n := r.store.stats.JournalGroups - before; n != sends+1 {
		t.Errorf("%d sends took %d journal writes, want one more", sends, n)
	}
}
