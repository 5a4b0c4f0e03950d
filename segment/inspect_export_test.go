package segment

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// exportOffline returns the batches' offsets and sizes as pulsectl debug export finds them after a kill.
func (r *fixtureReplica) exportOffline(from core.Offset) (offsets []int64, sizes []int, s inspect.ExportSummary) {
	r.t.Helper()
	files := r.fs.Kill(1)
	s, err := inspect.Export(files, files, inspect.ExportOptions{Partition: replicaID, From: from}, func(b proto.Batch) error {
		offsets, sizes = append(offsets, b.BaseOffset()), append(sizes, len(b))
		return b.ValidateCRC()
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return offsets, sizes, s
}

func TestOfflineExportJoinsSegmentsAndJournalWithoutTruncatedEntries(t *testing.T) {
	r := newReplica(t, smallSegments)
	r.lead(1)
	r.write(6, 70<<10)
	r.write(3, 1000)
	r.promise(2)
	next := r.log.LastIndex() - 1
	r.until("the truncation", func() bool { return r.store.Truncate(r.log, next) })
	r.lead(2)
	r.write(1, 10)
	offsets, sizes, s := r.exportOffline(2)
	if !slices.Equal(offsets, []int64{2, 3, 4, 5, 6, 7}) || sizes[5] > 1000 || len(s.Problems) > 0 {
		t.Fatalf("exported offsets %v with sizes %v and problems %q, want 2 to 7 and a small last batch",
			offsets, sizes, s.Problems)
	}
}

func TestOfflineExportReportsCorruptionAndContinues(t *testing.T) {
	r := newReplica(t, smallSegments)
	r.lead(1)
	r.write(6, 70<<10)
	r.commitAll()
	r.recycle(5)
	r.patch(r.log.segments[0].path, 40<<10, []byte("damage"))
	offsets, _, s := r.exportOffline(0)
	if !slices.Equal(offsets, []int64{1, 2, 3, 4, 5}) || !slices.Equal(s.Problems, []string{"offsets [0, 1) are missing"}) {
		t.Fatalf("exported offsets %v with problems %q, want 1 to 5 and a report of offset 0", offsets, s.Problems)
	}
}

func TestOfflineExportLeavesOutUncommittedTransactions(t *testing.T) {
	x := newTransactionLog(t, 16, tinySegments)
	x.send(producerID(1), 1, 10, "open")
	for _, commit := range []bool{true, false, true} {
		x.send(producerID(2), 1, 10, "ended")
		m := format.Marker{Commit: commit}
		m.AddRun(x.runs[producerID(2)])
		delete(x.runs, producerID(2))
		x.mark(m)
	}
	x.put(0, 1, 10, "plain")
	x.sync()
	offsets, _, s := x.exportOffline(0)
	if !slices.Equal(offsets, []int64{1, 3, 4}) || s.Aborted != 1 || s.Undecided != 1 || len(s.Problems) > 0 {
		t.Fatalf("exported offsets %v with %+v, want 1, 3 and 4, one aborted and one undecided record", offsets, s)
	}
	files, batches := x.fs.Kill(1), 0
	s, err := inspect.Export(files, files, inspect.ExportOptions{Partition: replicaID, Undecided: true},
		func(proto.Batch) error { batches++; return nil })
	if err != nil || batches != 4 || s.Aborted != 1 || s.Undecided != 0 {
		t.Fatalf("with open transactions, exported %d batches with %+v and error %v, want 4", batches, s, err)
	}
}
