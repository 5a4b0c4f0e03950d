package remote_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func (b *broker) loseBucket() { b.Bucket.Store, b.corrupted = &mem.Store{}, true }

// readFrom returns how many records a consumer gets from an offset to the end of the log.
func (b *broker) readFrom(offset core.Offset) int {
	b.t.Helper()
	b.trim(offset)
	return len(b.readAll())
}

func TestAResumeInAnEmptyBucketUploadsTheLocalRecordsAgain(t *testing.T) {
	for _, policy := range []string{"delete", "compact"} {
		t.Run(policy, func(t *testing.T) {
			b := uploaded(t, "cleanup.policy", policy)
			b.loseBucket()
			b.resumeCluster()
			b.idle()
			b.corrupted = false
			b.wantProtected()
			if s := b.status(); s.MissingObjects != 0 || s.VerifyErr != nil && policy == "delete" {
				t.Errorf("the status is %+v", s)
			}
		})
	}
}

func TestNothingIsOffloadedAfterAResumeUntilItIsInTheBucketAgain(t *testing.T) {
	for name, slow := range map[string]func(*core.BucketOp) bool{
		"check":  matching(core.BucketList, "/point/"),
		"audit":  matching(core.BucketList, "/data/"),
		"repair": matching(core.BucketPut, "/data/00000000000000000007"),
	} {
		t.Run(name, func(t *testing.T) {
			b := uploaded(t)
			b.loseBucket()
			b.fail = failing(slow)
			b.resumeCluster()
			b.offload()
			b.restart()
			if b.idle(); b.localStart() != 0 || b.status().LastErr == nil {
				t.Fatalf("the local start is %d, and the status is %+v", b.localStart(), b.status())
			}
			b.fail = nil
			b.idle()
			b.idle()
			if b.corrupted = false; b.localStart() == 0 {
				t.Fatal("nothing is offloaded after the repair")
			}
			b.wantProtected()
		})
	}
}

func TestAFlushAfterAResumeWaitsUntilTheLocalRecordsAreInTheBucketAgain(t *testing.T) {
	for _, policy := range []string{"delete", "compact"} {
		for _, stage := range []string{"audit", "repair", "point"} {
			t.Run(policy+"/"+stage, func(t *testing.T) {
				b := uploaded(t, "cleanup.policy", policy)
				b.loseBucket()
				repaired := false
				b.fail = failing(func(op *core.BucketOp) bool {
					object := matching(core.BucketPut, "/data/")(op)
					repaired = repaired || object
					return stage == "audit" && matching(core.BucketList, "/data/")(op) || stage == "repair" && object ||
						stage == "point" && repaired && matching(core.BucketPut, "/point/")(op)
				})
				b.resumeCluster()
				b.idle()
				if s := b.status(); len(b.pointKeys()) == 0 || s.LastErr == nil || s.PointIndex != 0 {
					t.Fatalf("the status is %+v with the restore points %q, want one that doesn't count", s, b.pointKeys())
				}
				b.fail = nil
				b.idle()
				if s := b.status(); s.PointIndex < s.Index {
					t.Fatalf("the flush does not finish: %+v", s)
				}
				b.corrupted = false
				b.wantProtected()
			})
		}
	}
}

// partlyOffloaded returns a broker with 90 records, whose first page lists both offloaded and local
// records. It also returns the keys that have only offloaded records.
func partlyOffloaded(t *testing.T) (b *broker, offloaded []string) {
	b = newBroker(t, small)
	b.produce(20)
	b.flush()
	b.offload()
	b.set("local.retention.ms", "unlimited")
	offloaded = b.dataKeys()
	b.produce(70)
	if b.flush(); b.localStart() != 20 {
		t.Fatalf("the local start is %d", b.localStart())
	}
	return b, offloaded
}

func TestASweepUploadsAMissingObjectAgainIfItsRecordsAreLocal(t *testing.T) {
	b, offloaded := partlyOffloaded(t)
	b.corrupted = true
	local := b.dataKeys()[len(offloaded):]
	b.Bucket.Store.Delete(local[slices.IndexFunc(local, func(key string) bool { // an object, not a page
		data, _ := b.Bucket.Store.Object(key)
		return len(data) > object.HeaderBytes
	})])
	b.wait(sweepInterval)
	b.corrupted = false
	if b.offload(); b.localStart() != 90 || b.status().MissingObjects != 0 {
		t.Fatalf("the local start is %d, and the status is %+v", b.localStart(), b.status())
	}
	b.wantProtected()
}

func TestAMissingPageWithOffloadedRecordsIsReportedUntilItIsBackOrTrimmed(t *testing.T) {
	for _, fix := range []string{"put back", "trim"} {
		t.Run(fix, func(t *testing.T) {
			b, _ := partlyOffloaded(t)
			key := b.manifest().Entries[0].Key(b.id)
			page, _ := b.Bucket.Store.Object(key)
			b.corrupted = true
			b.Bucket.Store.Delete(key)
			undo := b.hideBelow(key)
			b.verify()
			b.offload()
			b.restart()
			if b.localStart() != 90 || b.status().MissingKey != key {
				t.Fatalf("the local start is %d, and the status is %+v", b.localStart(), b.status())
			}
			if fix == "trim" {
				b.trim(20)
				b.flush()
			} else {
				b.Bucket.Store.Put(key, page)
				undo()
			}
			b.corrupted = false
			b.verify()
			b.wantProtected()
			b.wantNoGarbage()
		})
	}
}

func TestPartlyOffloadedObjectsCanBePutBackAfterARepair(t *testing.T) {
	for name, entries := range map[string]int{"in a page": 2, "in the manifest": 64} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t, func(o *port.RemoteOptions) { o.PageEntries, o.ObjectBytes = entries, 900<<10 },
				"segment.bytes", "1MiB", "local.retention.bytes", "2MiB")
			shardtest.ProduceN(b.Node, b.id, 50, 1, 100<<10)
			b.idle()
			b.wait(pointInterval)
			old, keys, local := b.Bucket.Store, b.dataKeys(), b.localStart()
			if local == 0 || slices.ContainsFunc(keys, func(key string) bool {
				name, _ := object.ParseDataKey(b.cluster, b.id, key)
				return name.Next == local
			}) {
				t.Fatalf("the local start %d is not within one of %v", local, keys)
			}
			b.loseBucketAndResume()
			b.idle()
			if key := b.status().MissingKey; !slices.Contains(keys, key) {
				t.Fatalf("the status asks for %q, which has never existed", key)
			}
			for _, key := range keys {
				data, _ := old.Object(key)
				b.Bucket.Store.Put(key, data)
			}
			b.corrupted = false
			b.restart()
			b.offload()
			b.verify()
			b.wantNoGarbage()
			if n := len(b.readAll()); n != 50 || b.status().MissingObjects != 0 {
				t.Fatalf("%d records are readable, and the status is %+v", n, b.status())
			}
		})
	}
}

func TestARepairKeepsAnErrorForTheRecordsThatAreLost(t *testing.T) {
	for _, lost := range []string{"everything", "the objects", "the newest objects"} {
		t.Run(lost, func(t *testing.T) {
			b, older := partlyOffloaded(t)
			local := b.localStart()
			b.corrupted = true
			for _, key := range b.dataKeys() {
				data, _ := b.Bucket.Store.Object(key)
				if lost == "everything" || len(data) > object.HeaderBytes && (lost == "the objects" || key > older[len(older)-1]) {
					b.Bucket.Store.Delete(key)
				}
			}
			b.resumeCluster()
			b.offload()
			if b.restart(); b.localStart() < 80 {
				t.Fatalf("the local start is still %d", b.localStart())
			}
			if lost == "the newest objects" {
				b.corrupted = false
				b.wantProtected()
				return
			}
			if b.verify(); b.status().MissingObjects == 0 {
				t.Error("no object is reported as missing")
			}
			shardtest.WantCode(t, b.One(b.FetchRequest(b.id, local-1)).Err, proto.CodeStorageError)
			b.wait(2 * time.Second)
			if n := b.readFrom(local); n != 90-int(local) {
				t.Errorf("%d records are readable from offset %d", n, local)
			}
			b.flush()
			b.corrupted = false
			b.verify()
			b.wantProtected()
			b.wantNoGarbage()
		})
	}
}

func TestAResumeInAnIntactBucketUploadsAndDeletesNoObjects(t *testing.T) {
	b := uploaded(t)
	orphan, puts := b.plant(5, 0), b.count(core.BucketPut, "/data/")
	b.resumeCluster()
	if b.offload(); b.localStart() == 0 || b.count(core.BucketPut, "/data/") > puts {
		t.Errorf("the local start is %d, and the requests were %v", b.localStart(), b.requests)
	}
	b.wantStored(true, orphan)
}

// The controller's upload is enough to make the empty bucket usable.
func TestAResumeThatFailsAfterItsUploadStillCausesAnAudit(t *testing.T) {
	b := uploaded(t)
	b.loseBucket()
	b.Bucket.Started = func(r *mem.Request) { r.Effect()() }
	b.Bucket.Fail = failing(matching(core.BucketPut, "/metadata/"))
	shardtest.WantCode(t, b.Admin(&proto.AlterRemoteRequest{Action: proto.RemoteActionResume}).Err,
		proto.CodeStorageError)
	b.Bucket.Fail = nil
	b.restart()
	if b.offload(); !strings.Contains(strings.Join(b.Bucket.Store.Keys(""), " "), "/point/") {
		t.Fatal("the broker has not accepted the bucket")
	}
	b.corrupted = false
	b.wantProtected()
}

// A follower may have offloaded less than the leader, and learns from the manifest what to keep.
func TestTheManifestSaysWhichRecordsStayMissing(t *testing.T) {
	t.Run("after a resume", func(t *testing.T) {
		b, _ := partlyOffloaded(t)
		b.fail = failing(matching(core.BucketList, "/point/"))
		b.loseBucketAndResume()
		b.fail = func(*core.BucketOp) error {
			if m := b.manifest(); m.Verified != 0 && m.MissingNext != 20 {
				t.Fatalf("replicas may offload with the manifest %+v", m)
			}
			return nil
		}
		if b.idle(); b.manifest().Verified == 0 || b.manifest().MissingNext != 20 {
			t.Fatalf("the manifest is %+v", b.manifest())
		}
	})
	t.Run("after a sweep", func(t *testing.T) {
		b, offloaded := partlyOffloaded(t)
		data, _ := b.Bucket.Store.Object(offloaded[0])
		name, _ := object.ParseDataKey(b.cluster, b.id, offloaded[0])
		b.corrupted = true
		b.Bucket.Store.Delete(offloaded[0])
		if b.verify(); b.manifest().MissingNext != name.Next {
			t.Fatalf("%s is missing, and the manifest is %+v", offloaded[0], b.manifest())
		}
		b.Bucket.Store.Put(offloaded[0], data)
		if b.verify(); b.manifest().MissingNext != 0 {
			t.Fatalf("nothing is missing, but the manifest is %+v", b.manifest())
		}
	})
}

func TestANewLeaderUploadsTheMissingRecordsThatItHasKept(t *testing.T) {
	b := uploaded(t)
	key := b.dataKeys()[0]
	name, _ := object.ParseDataKey(b.cluster, b.id, key)
	b.corrupted = true
	b.Bucket.Store.Delete(key)
	m := b.manifest().Clone()
	m.MissingNext = name.Next // as a leader that had offloaded the object would report it
	b.commitManifest(m)
	b.fail = failing(matching(core.BucketList, "/data/"))
	b.restart()
	if s := b.status(); s.PointIndex != 0 {
		t.Fatalf("a flush would succeed before the leader has looked for the records: %+v", s)
	}
	b.fail = nil
	b.idle()
	b.corrupted = false
	if b.offload(); b.localStart() == 0 {
		t.Fatalf("nothing is offloaded, and the manifest is %+v", b.manifest())
	}
	b.wantProtected()
}

func TestObjectsThatGoMissingWhileTieringIsOffAreUploadedBeforeOffloadingContinues(t *testing.T) {
	b := uploaded(t)
	b.set("remote.storage.enable", "false")
	b.corrupted = true
	b.Bucket.Store.Delete(b.dataKeys()[0])
	b.verify()
	b.set("remote.storage.enable", "true")
	if b.offload(); b.localStart() == 0 {
		t.Fatalf("nothing is offloaded, and the manifest is %+v", b.manifest())
	}
	b.corrupted = false
	b.wantProtected()
}

func TestNodeThatCannotReachTheBucketOffloadsNothing(t *testing.T) {
	b := uploaded(t)
	b.loseBucket()
	b.restart()
	if b.offload(); b.localStart() != 0 {
		t.Fatalf("the local start is %d", b.localStart())
	}
}
