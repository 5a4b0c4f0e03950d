package intent_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

func TestAMarkerTakesEffectAndWakesReadersOnceItIsCommitted(t *testing.T) {
	f := setUp(t, "durability", "batch")
	p := f.producer(1)
	f.produce(p, 0)
	f.plain()
	fetch := f.FetchRequest(f.id, 0)
	fetch.Wait, fetch.BytesMin = int64(time.Minute), 1
	f.expect(f.send(fetch))

	f.Held = true
	m := f.sendDecision(f.decision(p, true))
	f.Owner(f.id).Message(m) // resent
	f.expect(f.send())
	if f.expectStable(0); len(f.markers[m.RequestID]) > 0 {
		t.Fatal("the marker was acknowledged before it was durable")
	}
	f.Held = false
	if got := shardtest.RecordsIn(t, f.expect(f.send(), ok)[0].Batches); len(got) != 3 {
		t.Errorf("the waiting fetch gets %d records, want 3", len(got))
	}
	f.expectMarker(m, ok)
	f.restart(false)
	f.expectStable(3)
}

func TestAMarkerIsWrittenEvenIfItEndsNothing(t *testing.T) {
	f := setUp(t)
	f.plain()
	before := f.partition().Replica.LastIndex()
	f.decide(mail.Decision{Gap: true, Intents: []core.IntentID{{Producer: f.producer(1), Term: 1, Index: 9}}})
	if r := f.partition().Replica; r.LastIndex() != before+1 || r.LogEndOffset() != 1 {
		t.Errorf("the log has %d more entries and ends at %d, want 1 and 1", r.LastIndex()-before,
			r.LogEndOffset())
	}
}

func TestAMarkerIsWrittenOnAFullDisk(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	fs := f.Disks[0].Dir.FS
	total, free, _ := fs.Space()
	fs.SetCapacity(total - free)
	f.Until("a full disk", f.Owner(f.id).Store.Full)
	f.expect(f.send(f.request(p, 2)), proto.CodeStorageFull)
	d := f.decision(p, true)
	d.Gap = true
	f.decide(d)
	f.expectStable(2)
}

func TestAMarkerWaitsForRoomInTheLog(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	f.Held = true
	for replica := &f.partition().Replica; ; {
		if _, err := replica.AppendControl(format.FrameNoop, nil, core.DurabilitySync); err != nil {
			break
		}
	}
	d := f.decision(p, false)
	d.Gap = true
	m := f.sendDecision(d)
	f.run()
	f.Held = false
	f.run()
	f.expectMarker(m, ok)
	f.expectStable(3)
}

func TestTheTableOfAbortedRangesHasTheConfiguredSize(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.AbortedRangesMax = 2 })
	id := n.Create("orders", 1).Partitions[0].ID
	p := n.NewTransactionalProducer("billing")
	for range 3 {
		p.Produce(id, 2)
		p.Abort()
	}
	p.Produce(id, 1)
	p.Commit()
	if parts := n.Owner(id).Parts(id); parts.Transactions.Aborted().CompleteFrom() != 2 ||
		parts.StableOffset() != 7 {
		t.Errorf("the table is complete from %d and the stable offset is %d, want 2 and 7",
			parts.Transactions.Aborted().CompleteFrom(), parts.StableOffset())
	}
}

// corrupt changes some bytes wherever they are stored below a directory, and returns how often. It
// removes the state files, so that the logs are replayed.
func (f *fixture) corrupt(fs *mem.FS, dir string, stored []byte) (count int) {
	f.t.Helper()
	entries, _ := fs.List(dir)
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.IsDir {
			count += f.corrupt(fs, name, stored)
			continue
		}
		file, err := fs.Open(name)
		if err != nil {
			f.t.Fatal(err)
		}
		data := make([]byte, min(e.Size, 1<<20))
		_, _ = file.ReadAt(data, 0)
		if at := bytes.Index(data, stored); at >= 0 {
			_, err = file.WriteAt([]byte{^data[at]}, int64(at))
			count++
		}
		if err := errors.Join(err, file.Close()); err != nil {
			f.t.Fatal(err)
		}
		if path.Ext(name) == format.StateExtension {
			_ = fs.Remove(name)
		}
	}
	return count
}

func TestARunWhoseMarkerIsLostIsNeverRegisteredAgain(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	f.end(p, false)
	f.plain()
	f.stopWithStateFile()
	fs := f.Disks[0].Dir.FS.Kill(1)
	if f.corrupt(fs, ".", f.lastIntent(p).Append(nil)) == 0 {
		t.Fatal("the marker is in no file")
	}
	f.automatic = false
	f.Clock.Advance(time.Millisecond)
	f.Restart(fs)
	for i := range 2 {
		if j := f.joins[len(f.joins)-1]; len(f.joins) != 2+i || !j.CheckOnly {
			t.Fatalf("want a join that only checks, but got %+v", f.joins)
		}
		f.expect(f.send(f.request(p, 2)), proto.CodeTransactionAborted)
		f.expectStable(0)
		if i == 0 {
			f.restart(true)
		}
	}
	f.respondToJoins(mail.JoinRejected)
	f.expectStable(3)
	f.expectAborted(p, 0, true)
	if s := f.Owner(f.id).Snapshot(); s.Intents.AbortsInDoubt != 1 {
		t.Errorf("the counters are %+v, want one abort in doubt", s.Intents)
	} else if !s.TransactionLoss || f.Alerts["TransactionLoss"] == 0 {
		t.Error("the loss raises no alert")
	}
	f.automatic = true
	f.produce(p, 2)
}

func TestRunsAreInDoubtAfterALogHasLostHistory(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	f.restart(false)
	f.partition().Transactions.(*intent.State).Restored(1)
	f.expect(f.send(f.request(p, 2)), proto.CodeTransactionAborted)
	f.produce(f.producer(2), 0)
}

// TestRandomHistories compares what readers see with a list of every offset's fate.
func TestRandomHistories(t *testing.T) {
	type fate uint8
	const (
		open fate = iota
		committed
		aborted
		empty
	)
	type offset struct {
		producer core.Producer
		fate     fate
	}
	for seed := range uint64(3) {
		f, random := setUp(t), rand.New(rand.NewPCG(seed, 0))
		var log []offset
		sequences, running := map[core.Producer]int32{}, map[core.Producer]bool{}
		for step := range 200 {
			p := f.producer(random.Int64N(3))
			switch choice := random.IntN(40); {
			case choice == 0:
				f.restart(random.IntN(2) == 0)
			case choice < 4:
				f.plain()
				log = append(log, offset{fate: committed})
			case choice < 20 || !running[p]:
				f.produce(p, sequences[p])
				sequences[p], running[p] = sequences[p]+2, true
				log = append(log, offset{p, open}, offset{p, open})
			default:
				outcome := committed + fate(random.IntN(2))
				d := f.decision(p, outcome == committed)
				if d.Gap = random.IntN(2) == 0; d.Gap {
					log = append(log, offset{fate: empty})
				}
				f.decide(d)
				for i := range log {
					if log[i] == (offset{p, open}) {
						log[i].fate = outcome
					}
				}
				running[p] = false
			}
			stable, gapStart, exact := 0, 0, true
			for ; stable < len(log) && log[stable].fate != open; stable++ {
				if o := log[stable]; o.fate == committed {
					gapStart = stable + 1
				}
				if f.partition().Transactions != nil {
					f.expectAborted(log[stable].producer, core.Offset(stable), log[stable].fate == aborted)
				}
			}
			f.expectStable(core.Offset(stable))
			// A committed run that spans the stable offset may hide the gap before it.
			for _, o := range log[stable:] {
				exact = exact && (o.fate != committed || o.producer.ID == 0)
			}
			if got := int(f.partition().RecordsEnd()); got < gapStart || exact && got != gapStart {
				t.Fatalf("seed %d, step %d: the gap starts at %d, want %d", seed, step, got, gapStart)
			}
		}
	}
}
