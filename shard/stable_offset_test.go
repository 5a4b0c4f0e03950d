package shard_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// blockedPartition has plain records at offsets 0 and 1, an open transaction at 2 to 4, and a plain
// record at 5.
func blockedPartition(t *testing.T, settings ...string) (*shardtest.Node, core.PartitionID, *shardtest.TransactionalProducer) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, settings...).Partitions[0].ID
	tx := n.NewTransactionalProducer("a")
	shardtest.ProduceN(n, id, 1, 2, 100)
	n.Clock.Advance(time.Second)
	tx.Produce(id, 3)
	shardtest.ProduceN(n, id, 1, 1, 100)
	return n, id, tx
}

func wantOffsets(t *testing.T, what string, a mail.Response, want ...int64) {
	t.Helper()
	var got []int64
	for _, r := range shardtest.RecordsIn(t, a.Batches) {
		got = append(got, r.Offset)
	}
	if a.Err != nil || !slices.Equal(got, want) {
		t.Errorf("%s: got offsets %v and error %v, want %v", what, got, a.Err, want)
	}
}

func onlyResponse(n *shardtest.Node) mail.Response {
	n.T.Helper()
	got := n.Responses()
	if len(got) != 1 {
		n.T.Fatalf("got %d responses, want 1: %+v", len(got), got)
	}
	return got[0]
}

func TestFetchStopsAtTheStableOffset(t *testing.T) {
	n, id, tx := blockedPartition(t)
	committed, uncommitted := n.FetchRequest(id, 0), n.FetchRequest(id, 0)
	uncommitted.Uncommitted = true
	a := n.One(committed)
	if wantOffsets(t, "open", a, 0, 1); a.HighWatermark != 2 || a.Blocked != 4 {
		t.Errorf("got stable offset %d and %d blocked offsets, want 2 and 4", a.HighWatermark, a.Blocked)
	}
	wantOffsets(t, "open, above the stable offset", n.One(n.FetchRequest(id, 5)))
	wantOffsets(t, "open, uncommitted", n.One(uncommitted), 0, 1, 2, 3, 4, 5)
	tx.Abort()
	wantOffsets(t, "aborted, uncommitted", n.One(uncommitted), 0, 1, 2, 3, 4, 5)
	wantOffsets(t, "aborted", n.One(committed), 0, 1, 5)
}

// The marker of an SDK's transaction appends no bytes and does not move the high watermark.
func TestMarkerWakesAWaitingFetch(t *testing.T) {
	for _, durability := range []string{"sync", "batch", "none"} {
		for _, bytesMin := range []uint32{1, 500} {
			n, id, tx := blockedPartition(t, "durability", durability)
			f := n.FetchRequest(id, 0)
			want := []int64{0, 1, 2, 3, 4, 5, 6, 7}
			if f.BytesMin, f.Wait = bytesMin, int64(10*time.Second); bytesMin == 1 {
				f.Offset, want = 2, want[2:]
			}
			if got := n.Ask(f); len(got) != 0 {
				t.Fatalf("blocked records count toward a minimum of %d bytes: %+v", bytesMin, got)
			}
			reads := n.Machines[0].Store.Stats().ReadsCached
			shardtest.ProduceN(n, id, 2, 1, 100)
			if more := n.Machines[0].Store.Stats().ReadsCached - reads; more != 0 {
				t.Errorf("blocked records caused %d reads", more)
			}
			tx.Commit()
			wantOffsets(t, durability, onlyResponse(n), want...)
		}
	}
}

func TestFirstTransactionWakesAnEarlierFetch(t *testing.T) {
	for _, uncommitted := range []bool{false, true} {
		n := shardtest.New(t, 1)
		id := n.Create("t", 1).Partitions[0].ID
		tx := n.NewTransactionalProducer("a")
		f := n.FetchRequest(id, 0)
		f.BytesMin, f.Wait, f.Uncommitted = 100, int64(10*time.Second), uncommitted
		n.Ask(f)
		if tx.Produce(id, 2); !uncommitted {
			if got := n.Responses(); len(got) != 0 {
				t.Fatalf("got %+v before the commit", got)
			}
			tx.Commit()
		}
		wantOffsets(t, "the waiting fetch", onlyResponse(n), 0, 1)
	}
}

func TestSubscriptionStopsAtTheStableOffset(t *testing.T) {
	n, id, tx := blockedPartition(t)
	a := n.One(mail.Request{Kind: mail.RequestSubscribe, Partition: id, ID: 7, LeaderEpoch: -1, LastEpoch: -1})
	if a.HighWatermark != 2 {
		t.Errorf("got high watermark %d, want 2", a.HighWatermark)
	}
	n.Send(&mail.Request{Kind: mail.RequestCredit, ID: 7, Bytes: 1 << 20})
	n.RunUntilIdle()
	wantOffsets(t, "open", onlyResponse(n), 0, 1)
	tx.Commit()
	wantOffsets(t, "committed", onlyResponse(n), 2, 3, 4, 5)
	tx.Produce(id, 2)
	tx.Abort()
	a = onlyResponse(n)
	if wantOffsets(t, "aborted", a); a.Offset != 8 || a.HighWatermark != 8 {
		t.Errorf("the push ends at %d of %d, want 8", a.Offset, a.HighWatermark)
	}
}

func TestLookupsStopAtTheStableOffset(t *testing.T) {
	n, id, _ := blockedPartition(t)
	for _, c := range []struct {
		lookup                 mail.Lookup
		committed, uncommitted core.Offset
	}{{mail.LookupLatest, 2, 6}, {mail.LookupTime, -1, 2}, {mail.LookupMaxTimestamp, 0, 2}} {
		for uncommitted, want := range map[bool]core.Offset{false: c.committed, true: c.uncommitted} {
			a := n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1, Lookup: c.lookup,
				Timestamp: n.Clock.Wall/1e6 - 500, Uncommitted: uncommitted})
			if a.Err != nil || a.Offset != want || a.Blocked != 4 {
				t.Errorf("lookup %d, uncommitted %v: got %+v, want offset %d", c.lookup, uncommitted, a, want)
			}
		}
	}
	a := n.One(mail.Request{Kind: mail.RequestDescribe, Partition: id, LeaderEpoch: -1})
	if a.HighWatermark != 2 || a.Blocked != 4 {
		t.Errorf("the description has stable offset %d and %d blocked offsets, want 2 and 4", a.HighWatermark, a.Blocked)
	}
	// A consumer that resets to the latest offset must not skip the transaction.
	if a := n.One(n.FetchRequest(id, 7)); a.Err == nil || a.Err.Offsets.Latest != 2 {
		t.Errorf("got %+v, want an error with the latest offset 2", a.Err)
	}
}

func TestTrimStopsAtAnOpenTransaction(t *testing.T) {
	n, id, tx := blockedPartition(t)
	trim := func(before core.Offset) mail.Response {
		return n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: before})
	}
	if a := trim(-1); a.Err != nil || a.LogStartOffset != 2 {
		t.Errorf("got %+v, want the log to start at the stable offset", a)
	}
	blocked := mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 3}
	after := func(d time.Duration) mail.Response {
		n.Clock.Advance(d)
		n.RunUntilIdle()
		return onlyResponse(n)
	}
	n.Ask(blocked)
	shardtest.WantCode(t, after(3*time.Second).Err, proto.CodePartitionUnavailable)
	n.Ask(blocked)
	tx.Commit()
	wantOffsets(t, "after the commit", n.One(n.FetchRequest(id, 2)), 2, 3, 4, 5)
	if a := after(time.Second); a.Err != nil || a.LogStartOffset != 3 {
		t.Errorf("the waiting trim got %+v, want the log to start at 3", a)
	}
	if a := trim(6); a.Err != nil || a.LogStartOffset != 6 {
		t.Errorf("after the commit, got %+v, want the log to start at 6", a)
	}
}

func TestRetentionWaitsForAnOpenTransactionAndItsReaders(t *testing.T) {
	for _, limit := range [][]string{{"retention.ms", "1s"}, {"retention.bytes", "1MiB", "segment.bytes", "1MiB"}} {
		n, id, tx := blockedPartition(t, limit...)
		shardtest.ProduceN(n, id, 50, 1, 100<<10)
		startAfter := func(seconds int) core.Offset {
			for range seconds {
				n.Clock.Advance(time.Second)
				n.RunUntilIdle()
			}
			return n.Owner(id).Parts(id).Replica.LogStartOffset()
		}
		if start := startAfter(50); start > 2 {
			t.Fatalf("%s: the log starts at %d, inside the open transaction", limit[0], start)
		}
		if tx.Commit(); startAfter(45) > 2 {
			t.Errorf("%s: consumers had no time to read the transaction", limit[0])
		}
		if start := startAfter(100); start < 6 {
			t.Errorf("%s: the log still starts at %d", limit[0], start)
		}
	}
}

func TestLagIncludesBlockedRecordsButNotTheFinalGap(t *testing.T) {
	n, id, tx := blockedPartition(t)
	n.Own(id, "g", 1)
	wantLag := func(committed, want int64) {
		t.Helper()
		s := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: committed, LastEpoch: -1})
		metric := n.Owner(id).Snapshot().Lags[0].Records
		if got := int64(s.HighWatermark) - s.Offset; s.Offset != committed || got != want || metric != want {
			t.Errorf("at offset %d, clients compute a lag of %d and the metric is %d, want %d", s.Offset, got, metric, want)
		}
	}
	blockedFor := func() time.Duration {
		n.Clock.Advance(time.Second)
		return time.Duration(n.Owner(id).Snapshot().Lags[0].BlockedNanos)
	}
	if wantLag(1, 5); blockedFor() != 0 {
		t.Error("a group that still has a record to read counts as blocked")
	}
	if wantLag(2, 4); blockedFor() == 0 {
		t.Error("a group at the stable offset does not count as blocked")
	}
	if a := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 1}); a.HighWatermark != 2 {
		t.Errorf("an owner is told that the partition ends at %d, inside the open transaction", a.HighWatermark)
	}
	wantLag(4, 2) // above the stable offset
	tx.Commit()
	wantLag(4, 2)
	kafka := n.NewKafkaTransactionalProducer("k")
	kafka.Produce(id, 2)
	kafka.Commit()
	kafka.Produce(id, 3)
	kafka.Abort()
	for committed := int64(7); committed <= 13; committed++ { // the last record is at offset 7
		wantLag(committed, max(0, 8-committed))
	}
	_, err := n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: 14})
	shardtest.WantCode(t, err, proto.CodeOffsetOutOfRange)
}

func TestLagExcludesAbortedRecordsAndMarkers(t *testing.T) {
	n, id, tx := blockedPartition(t)
	kafka := n.NewKafkaTransactionalProducer("k")
	kafka.Produce(id, 2)
	restart := func() {
		n.Stop()
		n.Restart(n.Disks[0].Dir.FS)
	}
	restart()
	tx.Produce(id, 1)
	tx.Abort()
	kafka.Commit()
	kafka.Produce(id, 5000)
	kafka.Abort()
	shardtest.ProduceN(n, id, 1, 1, 100)
	n.Own(id, "g", 1)
	wantLag := func(committed, want int64) {
		t.Helper()
		s := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: committed, LastEpoch: -1})
		metric := n.Owner(id).Snapshot().Lags[0].Records
		if got := int64(s.HighWatermark-s.GapOffsets) - s.Offset; got != want || metric != want {
			t.Errorf("at offset %d, clients compute a lag of %d and the metric is %d, want %d", s.Offset, got, metric, want)
		}
	}
	wantLag(0, 6) // the records are at offsets 0, 1, 5, 6, 7 and 5011
	n.Crash(1, mem.CrashOptions{})
	wantLag(2, 4)
	restart()
	wantLag(5, 4)
	wantLag(9, 1)
	wantLag(3000, 1)
	wantLag(5012, 0)
}

func TestReadersPassAFinalGapThatCompactionHasEmptied(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("c", 1, "cleanup.policy", "compact", "max.compaction.lag.ms", "10m").Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 10)
	tx := n.NewKafkaTransactionalProducer("k")
	tx.Produce(id, 3)
	tx.Abort()
	uncommitted := n.FetchRequest(id, 0)
	uncommitted.Uncommitted = true
	for step := 0; len(shardtest.RecordsIn(t, n.One(uncommitted).Batches)) > 1; step++ {
		if step == 100 {
			t.Fatal("compaction has kept the aborted records")
		}
		n.Clock.Advance(10 * time.Minute)
		n.RunUntilIdle()
	}
	wantEnd := func(reader string, a mail.Response) {
		t.Helper()
		if a.Batches == nil || proto.Batch(a.Batches.Slices[0]).NextOffset() != 5 {
			t.Errorf("%s: got %+v, want a batch that ends at offset 5", reader, a)
		}
	}
	f := n.FetchRequest(id, 1)
	wantEnd("native fetch", n.One(f))
	f.Gaps = mail.GapsSkipped
	wantEnd("Kafka fetch", n.One(f))
	n.One(mail.Request{Kind: mail.RequestSubscribe, Partition: id, ID: 7, Offset: 1, LeaderEpoch: -1, LastEpoch: -1})
	wantEnd("subscription", n.One(mail.Request{Kind: mail.RequestCredit, ID: 7, Bytes: 1 << 20}))
}
