package remote_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// uploaded returns a broker whose 70 records are in nested pages and a restore point.
func uploaded(t *testing.T, settings ...string) *broker {
	b := newBroker(t, small, settings...)
	b.produce(70)
	b.flush()
	b.wantProtected()
	return b
}

func TestSweepsDeleteExpiredObjectsAtMostHourly(t *testing.T) {
	b := uploaded(t)
	for _, start := range []core.Offset{20, 45, 70} {
		before := b.dataKeys()
		b.trim(start)
		b.wait(50 * time.Minute)
		b.wantStored(true, before...)
		b.wait(11 * time.Minute)
		b.wantProtected()
		b.wantNoGarbage()
		if len(b.dataKeys()) >= len(before) {
			t.Fatalf("nothing was deleted below offset %d", start)
		}
	}
	requests := len(b.requests)
	if b.wait(6 * core.Day); len(b.requests) > requests {
		t.Errorf("an idle partition made the requests %v", b.requests[requests:])
	}
}

func TestASweepKeepsWhatTheRestorePointNeeds(t *testing.T) {
	b := uploaded(t)
	b.verify() // the spare is now a copy, so later sweeps need no upload
	before, verified := b.dataKeys(), b.status().VerifiedTime
	b.fail = failing(matching(core.BucketPut, "/point/"))
	b.trim(70)
	b.wait(8 * core.Day)
	if piece, _ := b.point(); piece.State.LogStart != 0 || b.status().VerifiedTime == verified {
		t.Fatalf("expected a sweep with the old restore point, but the status is %+v", b.status())
	}
	b.wantStored(true, before...)
	b.fail = nil
	b.wait(2 * sweepInterval)
	b.wantNoGarbage()
}

func TestAFullSweepDeletesOnlyOrphansThatNoManifestCanList(t *testing.T) {
	b := uploaded(t)
	end, epoch := b.manifest().Next, b.epoch()
	orphans := []string{b.plant(5, epoch), b.plant(end, epoch-1)}
	inFlight, successors := b.plant(end+1, epoch), b.plant(5, epoch+1)
	notOurs := object.DataPrefix(b.cluster, b.id) + "notes.txt"
	b.Bucket.Store.Put(notOurs, nil)
	b.wait(sweepInterval)
	b.wantStored(false, orphans...)
	b.wantStored(true, inFlight, successors, notOurs)

	late := b.plant(6, epoch)
	b.wait(6 * core.Day)
	b.wantStored(true, late)
	b.wait(core.Day)
	b.wantStored(false, late)
}

// hideBelow deletes the first object and the pages before a page, which then cannot be rebuilt.
func (b *broker) hideBelow(page string) (undo func()) {
	hidden := map[string][]byte{}
	for i, key := range b.dataKeys() {
		if data, _ := b.Bucket.Store.Object(key); i == 0 || len(data) < object.HeaderBytes && key < page {
			hidden[key] = data
			b.Bucket.Store.Delete(key)
		}
	}
	return func() {
		for key, data := range hidden {
			b.Bucket.Store.Put(key, data)
		}
	}
}

func TestASweepDeletesNoOrphansUnlessItCanReadEveryPage(t *testing.T) {
	for _, fault := range []string{"missing", "corrupt"} {
		t.Run(fault, func(t *testing.T) {
			b := uploaded(t)
			b.offload()
			key := b.manifest().Entries[0].Key(b.id)
			page, _ := b.Bucket.Store.Object(key)
			if b.corrupted = true; fault == "missing" {
				b.Bucket.Store.Delete(key)
			} else {
				b.Bucket.Store.Put(key, make([]byte, len(page)))
			}
			undo := b.hideBelow(key)
			before := b.dataKeys()
			b.verify()
			b.wantStored(true, before...)
			undo()
			if s := b.status(); s.VerifyErr == nil || s.Verifying || s.VerifiedTime != 0 || s.MissingKey != key {
				t.Fatalf("the status is %+v", s)
			}
			b.Bucket.Store.Put(key, page)
			b.corrupted = false
			b.verify()
			if s := b.status(); s.VerifyErr != nil || s.VerifiedTime == 0 || s.MissingObjects != 0 {
				t.Fatalf("after the repair, the status is %+v", s)
			}
		})
	}
}

func TestVerifyReportsMissingAndTruncatedObjectsUntilTheyAreTrimmed(t *testing.T) {
	b := uploaded(t)
	b.offload()
	keys := slices.DeleteFunc(b.dataKeys(), func(key string) bool {
		data, _ := b.Bucket.Store.Object(key)
		return len(data) < object.HeaderBytes
	})
	b.corrupted = true
	b.Bucket.Store.Delete(keys[0])
	b.Bucket.Store.Put(keys[1], []byte("short"))
	b.verify()
	if s := b.status(); s.MissingObjects != 2 || s.MissingKey != keys[0] || s.Verifying {
		t.Fatalf("expected two missing objects, but the status is %+v", s)
	}
	b.trim(30)
	if s := b.status(); s.MissingObjects != 0 {
		t.Fatalf("after the trim, the status is %+v", s)
	}
}

func TestRequestsThatTakeEffectLateHarmNothing(t *testing.T) {
	b := newBroker(t, small)
	var effects []func()
	seen := map[string]bool{}
	b.Bucket.Started = func(r *mem.Request) {
		if b.started(r); b.owns(r.Key) {
			effects = append(effects, r.Effect())
		}
	}
	b.fail = failing(func(op *core.BucketOp) bool {
		request := op.Kind.String() + op.Key
		first := !seen[request]
		seen[request] = true
		return first
	})
	for round := range 4 {
		b.produce(30)
		b.restart() // some uploads are waiting for their retry
		b.trim(core.Offset(round * 20))
		b.idle()
		b.wait(sweepInterval)
		b.idle()
	}
	b.fail = nil
	b.wait(pointInterval)
	for _, effect := range slices.Backward(effects) {
		effect()
		b.check()
	}
	if len(b.pointKeys()) < 2 {
		t.Fatal("no restore point has come back")
	}
	b.wait(8 * core.Day)
	b.verify()
	b.wantProtected()
	b.wantNoGarbage()
}

func TestADeposedLeaderStopsItsSweep(t *testing.T) {
	b := uploaded(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other leaders")
	}
	orphan := b.plant(5, b.epoch())
	b.Bucket.Hold = matching(core.BucketList, "/data/")
	if b.verify(); len(b.Bucket.Pending) != 1 {
		t.Fatal("the sweep has not started")
	}
	b.corrupted = true // there is no serving copy to check
	b.Depose(b.View.TopicByName("t"), 0)
	b.RunUntilIdle()
	requests := len(b.requests)
	b.Bucket.Hold = nil
	if b.wait(time.Second); len(b.requests) > requests {
		t.Errorf("a deposed leader made the requests %v", b.requests[requests:])
	}
	b.wantStored(true, orphan)
}

func TestALeaderReplacesARestorePointThatHasDisappeared(t *testing.T) {
	b := uploaded(t)
	b.Bucket.Store.Delete(slices.Max(b.pointKeys()))
	b.verify()
	b.wantProtected()
	if s := b.status(); s.Verifying || s.VerifiedTime == 0 {
		t.Errorf("the status is %+v", s)
	}
}

func TestTurningTieringOffKeepsOffloadedRecordsUntilTheyExpire(t *testing.T) {
	b := uploaded(t)
	if b.offload(); b.localStart() == 0 {
		t.Fatal("nothing was offloaded")
	}
	b.set("remote.storage.enable", "false")
	puts := b.count(core.BucketPut, "/data/")
	b.produce(30)
	b.restart()
	b.wait(2 * sweepInterval)
	if n := len(b.readAll()); n != 100 || len(b.pointKeys()) != 2 || b.count(core.BucketPut, "/data/") > puts {
		t.Fatalf("%d records are readable, and the requests were %v", n, b.requests)
	}
	b.trim(40)
	b.wait(2 * sweepInterval)
	if b.wantNoGarbage(); len(b.restored()) != 30 {
		t.Fatalf("the bucket has the offsets %v, want [40, 70)", offsets(b.restored()))
	}
	b.trim(80)
	b.wait(2 * sweepInterval)
	if m := b.manifest(); len(b.dataKeys())+len(b.pointKeys()) > 0 || len(m.Entries) > 0 {
		t.Fatalf("the bucket still has %v, and the manifest is %+v", b.dataKeys(), m)
	}
	b.set("remote.storage.enable", "true")
	b.wait(time.Second)
	b.wantProtected()
}

func TestTurningTieringOffAndOnContinuesTheManifest(t *testing.T) {
	b := uploaded(t)
	b.offload()
	before := b.dataKeys()
	for range 3 {
		b.set("remote.storage.enable", "false")
		b.produce(15)
		b.set("remote.storage.enable", "true")
		b.wait(time.Second)
		b.wantProtected()
	}
	b.verify()
	b.wantStored(true, before...)
	b.wantNoGarbage()
}

// inherit moves all objects and pages to another cluster's prefix, as if this cluster had been restored
// from that one. It returns their keys, each page after its objects.
func (b *broker) inherit() (keys []string) {
	old, m := b.manifest(), b.manifest().Clone()
	m.Entries, m.Origins, b.corrupted = nil, nil, true
	put := func(e object.Entry, data []byte) {
		b.Bucket.Store.Put(e.Key(b.id), data)
		keys = append(keys, e.Key(b.id))
	}
	nonce := uint64(0)
	paging := object.Paging{Partition: b.id, Entries: 2, Nonce: func() uint64 { nonce++; return nonce }}
	var move func(object.Entries)
	move = func(entries object.Entries) {
		for _, e := range entries {
			data, _ := b.Bucket.Store.Object(e.Key(b.id))
			if b.Bucket.Store.Delete(e.Key(b.id)); e.IsPage() {
				page, _ := object.ParsePage(data, b.id, &e)
				move(page)
				continue
			}
			e.Cluster = "older"
			put(e, data)
			for _, page := range m.Add(e, old.Index, paging) {
				put(page.Entry, page.Data)
			}
		}
	}
	move(old.Entries)
	b.commitManifest(m)
	b.restart()
	b.corrupted = false
	return keys
}

func TestASweepLeavesInheritedObjectsAlone(t *testing.T) {
	b := uploaded(t)
	b.offload()
	inherited := b.inherit()
	unlisted := object.DataKey("older", b.id, object.Name{Next: 5, Nonce: 7})
	b.Bucket.Store.Put(unlisted, nil)
	if b.verify(); b.status().MissingObjects != 0 {
		t.Errorf("the status is %+v", b.status())
	}
	b.wantProtected()
	b.trim(b.end())
	b.wait(2 * sweepInterval)
	b.verify()
	b.wantNoGarbage()
	b.wantStored(true, append(inherited, unlisted)...)
}

func TestVerifyReportsMissingInheritedObjects(t *testing.T) {
	b := uploaded(t)
	b.offload()
	for _, key := range b.inherit() {
		data, _ := b.Bucket.Store.Object(key)
		if len(data) < object.HeaderBytes {
			continue // a page is rebuilt
		}
		b.corrupted = true
		b.Bucket.Store.Delete(key)
		b.Bucket.Store.Put(strings.Replace(key, "older", b.cluster, 1), data) // readers don't look there
		if b.verify(); b.status().MissingObjects != 1 || b.status().MissingKey != key {
			t.Fatalf("%s is missing, and the status is %+v", key, b.status())
		}
		b.Bucket.Store.Put(key, data)
	}
	if b.verify(); b.status().MissingObjects != 0 {
		t.Errorf("the status is %+v", b.status())
	}
}
