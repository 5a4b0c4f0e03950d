package intent_test

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// loseEntries restarts the node without state files, and with the partition's log entries in
// [first, next) corrupt. Entries without a payload stay intact.
func (f *fixture) loseEntries(first, next core.Index) {
	f.t.Helper()
	f.stopWithStateFile()
	f.corruptFiles(".", nil)
	f.corruptEntries(".", first, next)
	f.restart(false)
	if len(f.partition().Log.CorruptRanges()) == 0 {
		f.t.Fatal("no entry is lost")
	}
}

func (f *fixture) corruptEntries(dir string, first, next core.Index) {
	fs := f.Disks[0].Dir.FS
	entries, _ := fs.List(dir)
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.IsDir {
			f.corruptEntries(name, first, next)
			continue
		}
		file, err := fs.Open(name)
		if err != nil {
			f.t.Fatal(err)
		}
		data := make([]byte, min(e.Size, 256<<10))
		_, _ = file.ReadAt(data, 0)
		for at := 0; err == nil; at++ {
			skip := bytes.Index(data[at:], format.FrameMagicBytes)
			if skip < 0 {
				break
			}
			at += skip
			if h, payload, _ := format.ParseFrame(data[at:]); len(payload) > 0 && h.Partition == f.id &&
				format.FrameIndexed(h.Kind) && first <= h.Index && h.Index < next {
				_, err = file.WriteAt([]byte{^payload[0]}, int64(at+format.FrameHeaderBytes))
			}
		}
		if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
			f.t.Fatal(err)
		}
	}
}

// writtenRun is a transaction's work in the fixture's partition.
type writtenRun struct {
	name    string
	id      core.IntentID
	commit  bool
	batches map[core.Index]core.Offset
	marker  core.Index // 0 while the run is open
}

// writeRuns writes transactions that reuse their epoch, as older Kafka clients do. Another one stays
// open throughout, so that no marker's stable offset passes them. It returns the runs, and the range
// of their log entries.
func (f *fixture) writeRuns() (runs []*writtenRun, first, next core.Index) {
	log, sequences := f.partition().Log, map[core.Producer]int32{}
	write := func(name string, p core.Producer, batches int, commit bool) *writtenRun {
		r := &writtenRun{name: name, commit: commit, batches: map[core.Index]core.Offset{}}
		for range batches {
			offset := f.produce(p, sequences[p]).Offset
			r.batches[log.LastIndex()] = offset
			sequences[p] += 2
			f.plain()
		}
		r.id, runs = f.lastIntent(p), append(runs, r)
		return r
	}
	f.plain()
	first = log.LastIndex() + 1
	write("the long transaction", f.producer(1), 2, false)
	for i, commit := range []bool{true, false, true} {
		r := write(fmt.Sprint("transaction ", i), f.producer(2), 2, commit)
		f.end(r.id.Producer, commit)
		r.marker = log.LastIndex()
		f.end(r.id.Producer, commit) // a coordinator may resend its marker
	}
	write("the last transaction", f.producer(2), 2, true)
	return runs, first, log.LastIndex() + 1
}

// respondToJoinsFor answers like a coordinator that has finished all runs but the open ones.
func (f *fixture) respondToJoinsFor(runs []*writtenRun) {
	pending := f.pending
	f.pending = nil
	for _, m := range pending {
		joins, _ := mail.ParseJoins(m.Body)
		body := bytes.Repeat([]byte{byte(mail.JoinRejected)}, len(joins))
		for i, j := range joins {
			if slices.ContainsFunc(runs, func(r *writtenRun) bool { return r.id == j.Intent && r.marker == 0 }) {
				body[i] = byte(mail.JoinGranted)
			}
		}
		f.Owner(f.id).Message(&mail.Message{Kind: mail.MessageResponse, RequestID: m.RequestID, Body: body})
	}
	f.RunUntilIdle()
}

// Whichever entries are lost, no open or aborted batch becomes visible. A committed batch is hidden
// only if its marker is lost, or if its run is open and has lost the batch that identifies it.
func TestNoLostEntryExposesUncommittedBatches(t *testing.T) {
	_, from, to := setUp(t).writeRuns()
	for first := from; first < to; first++ {
		next := first + 1
		if shardtest.Clustered() {
			next += 2 // a corrupt block usually has several entries
		}
		t.Run(fmt.Sprintf("entries %d to %d", first, next-1), func(t *testing.T) {
			f := setUp(t)
			runs, _, _ := f.writeRuns()
			f.automatic = false
			f.loseEntries(first, next)
			lost := func(index core.Index) bool { return first <= index && index < next }
			check := func(when string, decided bool) {
				t.Helper()
				p := f.partition()
				for _, r := range runs {
					for index, offset := range r.batches {
						visible := offset < p.StableOffset() &&
							(p.Transactions == nil || !p.Transactions.Aborted().Hides(r.id.Producer.ID, offset))
						mayHide := !decided || lost(r.marker) || r.marker == 0 && lost(r.id.Index)
						if committed := r.commit && (decided || r.marker != 0); !lost(index) &&
							(visible && !committed || !visible && committed && !mayHide) {
							t.Fatalf("%s, offset %d of %s is visible: %t", when, offset, r.name, visible)
						}
					}
				}
			}
			check("after the restart", false)
			f.respondToJoinsFor(runs)
			check("after the joins", false)
			for _, r := range runs {
				if r.marker == 0 {
					f.decide(mail.Decision{Commit: r.commit, Intents: []core.IntentID{r.id}})
				}
			}
			check("after the markers", true)
			f.restart(false)
			f.expectStable(f.partition().HighWatermark())
			check("after another restart", true)
		})
	}
}

func TestAnOpenRunKeepsItsIDAfterCompactedRunsOfTheSameEpoch(t *testing.T) {
	f := setUp(t, "cleanup.policy", "compact", "segment.bytes", "1MiB", "max.message.bytes", "512KiB")
	p, other := f.producer(1), f.producer(2)
	large := func() {
		shardtest.ProduceN(f.Node, f.id, 1, 3, 100<<10)
		f.pass(10 * time.Minute)
	}
	f.produce(p, 0)
	f.produce(other, 0)
	f.end(p, true)
	f.decide(mail.Decision{}) // so that compaction drops the commit marker
	for range 4 {
		large()
	}
	open := f.produce(p, 2).Offset
	id := f.lastIntent(p)
	f.end(other, true)
	for range 10 {
		large()
	}
	if f.Owner(f.id).Snapshot().Store.CompactWritten == 0 {
		t.Fatal("the log is not compacted")
	}
	f.Stop()
	f.loseCompactedState()
	f.restart(false)
	if f.expectStable(open); f.lastIntent(p) != id || f.joins[len(f.joins)-1].CheckOnly {
		t.Errorf("the run %+v has joined as %+v", id, f.joins[len(f.joins)-1])
	}
	if got := f.partition().Log.CorruptRanges(); len(got) > 0 {
		t.Errorf("compaction's gaps count as corruption: %+v", got)
	}
}

// writeToTwoPartitions leaves a transaction open with a real coordinator, whose partition becomes
// the fixture's. It returns the index of the entry that registers the second partition.
func (f *fixture) writeToTwoPartitions(between func()) (*shardtest.TransactionalProducer, core.Index) {
	f.Intercept = nil
	p := f.NewKafkaTransactionalProducer("billing")
	f.id = p.Coordinator()
	p.Produce(f.topic.Partitions[0].ID, 2)
	between()
	p.Produce(f.topic.Partitions[1].ID, 2)
	return p, f.partition().Log.LastIndex()
}

func commit(p *shardtest.TransactionalProducer) error {
	if err := p.Command(mail.TransactionCommand{Op: mail.TransactionEnd, Commit: true, NewEpoch: true}); err != nil {
		return err
	}
	return nil
}

func (f *fixture) expectOutcome(p core.Producer, committed bool) {
	f.t.Helper()
	for _, partition := range f.topic.Partitions[:2] {
		parts := f.Owner(partition.ID).Parts(partition.ID)
		if parts.StableOffset() < 2 || parts.Transactions.Aborted().Hides(p.ID, 0) == committed {
			f.t.Fatalf("partition %d has the stable offset %d, and does not have the outcome committed=%t",
				partition.ID, parts.StableOffset(), committed)
		}
	}
}

func TestATransactionCannotCommitAfterItsCoordinatorLostAnIntent(t *testing.T) {
	f := setUp(t)
	p, entry := f.writeToTwoPartitions(func() {})
	old := p.Producer
	// The producer commits before the partitions have repeated their joins.
	f.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageJoinTransaction }
	f.loseEntries(entry, entry+1)
	if commit(p) == nil {
		t.Fatal("the transaction committed without one of its partitions")
	}
	f.Intercept = nil
	f.pass(11 * time.Second)
	f.expectOutcome(old, false)
	for _, want := range []bool{true, false} {
		if got := f.Owner(f.id).Snapshot().TransactionLoss; got != want {
			t.Errorf("the alert's metric is %v, want it set for an hour", got)
		}
		f.pass(time.Hour)
	}

	// The entry is still corrupt after a restart, but it must not abort later transactions.
	p = f.NewKafkaTransactionalProducer("billing")
	for _, clean := range []bool{false, true} {
		p.Produce(f.topic.Partitions[0].ID, 2)
		f.restart(clean)
		p.Commit()
	}
}

func TestACoordinatorThatLostNoStateKeepsItsTransactions(t *testing.T) {
	f := setUp(t)
	var noop core.Index
	p, _ := f.writeToTwoPartitions(func() {
		noop, _ = f.partition().Replica.AppendControl(format.FrameNoop, []byte{1}, core.DurabilitySync)
	})
	old := p.Producer
	f.loseEntries(noop, noop+1)
	p.Commit()
	f.expectOutcome(old, true)
}
