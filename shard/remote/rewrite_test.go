package remote_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

var compacted = []string{"cleanup.policy", "compact", "segment.ms", "1m"}

// churn writes the same key again and again, with state files that let compaction reach the records.
func (b *broker) churn() {
	for range 4 {
		b.produce(20)
		b.fillSegment()
		b.idle()
	}
}

func (b *broker) compactions() uint64 { return b.parts().Log.CompactionID() }

func TestARewriteRemovesCompactedRecordsFromTheBucket(t *testing.T) {
	b := newBroker(t, small, append(compacted, "local.retention.ms", "0")...)
	b.churn()
	if n := len(b.readAll()); n == 80 || b.localStart() != 0 || b.manifest().Offloads {
		t.Fatalf("the log has %d records from offset %d, and the manifest is %+v", n, b.localStart(), b.manifest())
	}
	b.wait(8 * core.Day)
	b.wait(2 * sweepInterval)
	b.wantProtected()
	b.wantNoGarbage()
	puts := b.count(core.BucketPut, "")
	if b.wait(15 * core.Day); b.count(core.BucketPut, "") > puts {
		t.Error("a log that has not changed was uploaded again")
	}
}

func TestARewriteStartsWhenTheBucketHasTwiceTheLocalBytes(t *testing.T) {
	b := newBroker(t, func(o *port.RemoteOptions) {}, compacted...)
	for range 6 {
		shardtest.ProduceN(b.Node, b.id, 20, 1, 100<<10)
		b.idle()
	}
	b.wait(pointInterval)
	b.idle()
	b.idle()
	if remote, local := b.manifest().Bytes(0), b.parts().Log.SizeBytes(); local > 6<<20 || remote >= 2*local {
		t.Errorf("the manifest has %d bytes, and the log %d", remote, local)
	}
}

func TestCompactionWaitsForTheUpload(t *testing.T) {
	b := uploaded(t, compacted...)
	b.idle()
	end := b.manifest().Next
	b.fail = failing(matching(core.BucketPut, "/data/"))
	b.churn()
	if n := len(b.readAll()); n < int(b.end()-end) {
		t.Fatalf("only %d records are left, but %d are not in the bucket", n, b.end()-end)
	}
	b.fail = nil
	b.churn()
	if b.wait(time.Hour); len(b.readAll()) >= 80 {
		t.Errorf("compaction has not caught up: %v %+v", offsets(b.readAll()), b.manifest())
	}
}

func TestTheFirstUploadOfACompactedLogIsCommittedAsAWhole(t *testing.T) {
	b := newBroker(t, small, "cleanup.policy", "compact", "remote.storage.enable", "false")
	b.produce(70)
	b.fail = failing(matching(core.BucketPut, "/data/00000000000000000042"))
	b.set("remote.storage.enable", "true")
	if b.idle(); !b.status().Rewriting || len(b.dataKeys()) < 4 || b.manifest().Next != 0 || len(b.pointKeys()) > 0 {
		t.Fatalf("the manifest is %+v, and the bucket has %v and %v", b.manifest(), b.dataKeys(), b.pointKeys())
	}
	b.fail = nil
	b.crash()
	b.verify()
	b.wantProtected()
	b.wantNoGarbage()
}

// needsRewrite returns a compacted log that has lost an object, which the next full sweep will find.
func needsRewrite(t *testing.T, settings ...string) *broker {
	b := uploaded(t, append(settings, "cleanup.policy", "compact")...)
	b.verify() // the next sweep need not upload a spare restore point
	b.corrupted = true
	b.Bucket.Store.Delete(b.dataKeys()[0])
	return b
}

func TestNoCompactionRunsDuringARewrite(t *testing.T) {
	b := needsRewrite(t, "segment.ms", "1m")
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	b.verify()
	before := b.compactions()
	b.idle() // the segment rolls at the remote end, so only the hold keeps compaction from it
	if b.churn(); !b.status().Rewriting || b.compactions() != before {
		t.Fatalf("compaction has run, or the rewrite has not: %+v", b.status())
	}
	b.Bucket.Hold = nil
	if b.churn(); b.compactions() == before {
		t.Error("compaction has not continued")
	}
}

// The objects of a rewrite end below the remote end, so an older restore point takes them for orphans.
func TestASweepWaitsForTheRestorePointAfterARewrite(t *testing.T) {
	b := needsRewrite(t)
	b.fail = failing(matching(core.BucketPut, "/point/"))
	b.verify()
	b.verify()
	b.wait(2 * sweepInterval)
	b.objects("the committed manifest", b.manifest().Entries, 0)
	if !b.status().Verifying {
		t.Fatal("the sweep has not waited")
	}
	b.fail = nil
	b.wait(time.Minute)
	b.corrupted = false
	b.wantProtected()
	b.wantNoGarbage()
}

func TestARewriteWaitsForARunningSweep(t *testing.T) {
	b := newBroker(t, small, compacted...)
	b.churn()
	b.Bucket.Hold = matching(core.BucketList, "/data/")
	b.verify()
	b.wait(time.Hour)
	puts := b.count(core.BucketPut, "/data/")
	if b.wait(8 * core.Day); b.count(core.BucketPut, "/data/") > puts {
		t.Fatal("a rewrite has started during a sweep")
	}
	b.Bucket.Hold = nil
	if b.wait(time.Second); b.count(core.BucketPut, "/data/") == puts {
		t.Fatal("no rewrite was due")
	}
	b.wantProtected()
}

// A rewrite would cost the sweep its place in the queue, and frequent ones would never let it run.
func TestARewriteAfterCompactionWaitsForAQueuedSweep(t *testing.T) {
	b := newBroker(t, small, compacted...)
	b.churn()
	release := b.parts().Remote.OccupySweeps()
	b.wait(2 * sweepInterval)
	puts, lists := b.count(core.BucketPut, "/data/"), b.count(core.BucketList, "/data/")
	if b.wait(8 * core.Day); b.count(core.BucketPut, "/data/") > puts {
		t.Fatal("a rewrite has started before the queued sweep")
	}
	release()
	if b.wait(time.Second); b.count(core.BucketList, "/data/") == lists || b.count(core.BucketPut, "/data/") == puts {
		t.Fatal("the sweep and then the rewrite should have run")
	}
	b.wantProtected()
}

func TestARewriteWaitsForTheUploadsInFlight(t *testing.T) {
	b := needsRewrite(t)
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	b.produce(10)
	if b.verify(); len(b.Bucket.Pending) != 1 || b.status().Rewriting {
		t.Fatalf("with %d uploads in flight, the status is %+v", len(b.Bucket.Pending), b.status())
	}
	b.Bucket.Hold = nil
	b.wait(time.Second)
	b.flush()
	b.corrupted = false
	b.wantProtected()
}

func TestARewriteNeverReplacesAnIntactObjectWithAGap(t *testing.T) {
	b := needsRewrite(t)
	b.corrupt(recordAt(40))
	before := b.manifest().Entries[0]
	b.verify()
	b.idle()
	b.produce(20)
	b.flush()
	if m, s := b.manifest(), b.status(); m.Entries[0] != before || s.Rewriting || s.UnprotectedNanos != 0 {
		t.Fatalf("the manifest is %+v, and the status is %+v", m, s)
	}
}

func TestASweepRunsBetweenTwoAbandonedRewrites(t *testing.T) {
	b := newBroker(t, func(o *port.RemoteOptions) {
		small(o)
		o.RewriteInterval = sweepInterval
	}, "cleanup.policy", "compact")
	b.produce(70)
	b.flush()
	b.corrupt(recordAt(40))
	b.corrupted = true
	b.Bucket.Store.Delete(b.dataKeys()[0])
	before := b.dataKeys()
	b.verify()
	b.idle()
	orphans := slices.DeleteFunc(b.dataKeys(), func(key string) bool { return slices.Contains(before, key) })
	if len(orphans) == 0 || b.status().Rewriting {
		t.Fatalf("no rewrite was abandoned: the bucket has %v, and the status is %+v", b.dataKeys(), b.status())
	}
	for range 3 {
		b.wait(sweepInterval)
	}
	b.wantStored(false, orphans...)
	b.wantStored(true, before...)
}

// withGap returns a compacted log whose only copy was uploaded without offset 12.
func withGap(t *testing.T) *broker {
	b := newBroker(t, small, "cleanup.policy", "compact", "remote.storage.enable", "false")
	b.produce(70)
	b.corrupt(recordAt(12))
	b.corrupted = true
	b.set("remote.storage.enable", "true")
	if b.idle(); len(b.restored()) != 69 {
		t.Fatalf("the bucket has the offsets %v", offsets(b.restored()))
	}
	return b
}

func TestARewriteKeepsAGapThatTheBucketHasToo(t *testing.T) {
	b := withGap(t)
	for range 2 { // the rewrite must record the gap again
		b.Bucket.Store.Delete(b.dataKeys()[0])
		b.restart()
		b.verify()
		b.idle()
		b.verify()
		if s := b.status(); s.MissingObjects != 0 || len(b.restored()) != 69 {
			t.Fatalf("the status is %+v", s)
		}
		b.wantNoGarbage()
	}
}

func TestRewriteSkipsOnlyRecordsThatTheBucketLacks(t *testing.T) {
	b := withGap(t)
	b.corrupt(recordAt(14)) // the export that skips offset 12 gets here too
	last := b.manifest().Entries.Find(60)
	data, _ := b.Bucket.Store.Object(last.Key(b.id))
	b.Bucket.Store.Delete(last.Key(b.id))
	before := b.manifest().Entries[0]
	b.verify()
	if b.idle(); b.manifest().Entries[0] != before || b.status().Rewriting || last.Base <= 14 {
		t.Fatalf("the manifest is %+v, and the status is %+v", b.manifest(), b.status())
	}
	if b.Bucket.Store.Put(last.Key(b.id), data); len(b.restored()) != 69 {
		t.Fatalf("the bucket has the offsets %v", offsets(b.restored()))
	}
}

func TestARewriteSkipsRecordsThatAreBothCorruptAndMissing(t *testing.T) {
	b := needsRewrite(t)
	b.corrupt(recordAt(2))
	b.verify()
	if b.idle(); b.status().MissingObjects != 0 || len(b.restored()) != 69 {
		t.Fatalf("the status is %+v", b.status())
	}
}

func TestARewriteKeepsIntactObjectsWhosePageIsMissing(t *testing.T) {
	b := uploaded(t, "cleanup.policy", "compact")
	page := b.manifest().Entries[0]
	data, _ := b.Bucket.Store.Object(page.Key(b.id))
	b.corrupt(recordAt(2))
	b.corrupted = true
	b.Bucket.Store.Delete(page.Key(b.id))
	b.verify()
	b.idle()
	b.verify()
	if b.Bucket.Store.Put(page.Key(b.id), data); !page.IsPage() || len(b.restored()) != 70 {
		t.Fatalf("the bucket has the offsets %v", offsets(b.restored()))
	}
}

func TestARestoredCompactedLogIsUploadedAgain(t *testing.T) {
	b := uploaded(t, "cleanup.policy", "compact")
	for _, key := range b.inherit() {
		b.Bucket.Store.Delete(key)
	}
	b.wantProtected()
}

func TestTurningTieringOffEmptiesTheManifestOfACompactedLog(t *testing.T) {
	b := uploaded(t, "cleanup.policy", "compact")
	b.Bucket.Hold = matching(core.BucketDelete, "/point/")
	b.set("remote.storage.enable", "false")
	before := b.dataKeys()
	if b.wait(2 * sweepInterval); len(b.manifest().Entries) > 0 {
		t.Fatalf("the manifest is %+v", b.manifest())
	}
	b.wantStored(true, before...) // the restore point still needs them
	b.Bucket.Hold = nil
	if b.wait(time.Second); len(b.dataKeys())+len(b.pointKeys()) > 0 || len(b.readAll()) != 70 {
		t.Fatalf("the bucket still has %v and %v", b.dataKeys(), b.pointKeys())
	}
	b.set("remote.storage.enable", "true")
	b.wait(time.Second)
	b.wantProtected()
}
