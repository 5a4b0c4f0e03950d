package remote_test

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// harm corrupts, truncates or deletes a key.
func (b *broker) harm(key string, kind int, random *rand.Rand) (undo func()) {
	intact, _ := b.Bucket.Store.Object(key)
	data := bytes.Clone(intact)
	switch b.corrupted = true; kind {
	case 0:
		data[random.IntN(len(data))] ^= 1 << random.IntN(8)
		b.Bucket.Store.Put(key, data)
	case 1:
		b.Bucket.Store.Put(key, data[:random.IntN(2)*random.IntN(len(data))])
	default:
		b.Bucket.Store.Delete(key)
	}
	return func() { b.Bucket.Store.Put(key, intact) }
}

// wantTwoCurrentPoints checks that the bucket has two intact restore points, both of the whole log.
func (b *broker) wantTwoCurrentPoints() {
	b.t.Helper()
	keys := b.pointKeys()
	for _, key := range keys {
		name, _ := object.ParsePointKey(b.cluster, b.id, key)
		data, _ := b.Bucket.Store.Object(key)
		if r, err := point.NewReader(b.parts().Topic, b.id, name, data); err != nil || r.State().NextOffset != b.end() {
			b.t.Fatalf("%s is not intact and current; the error is %v", key, err)
		}
	}
	if len(keys) != 2 {
		b.t.Fatalf("the restore points are %v, want two", keys)
	}
}

// Only an offloaded object cannot be replaced.
func TestVerifyReplacesOrReportsAnyBadObject(t *testing.T) {
	random := rand.New(rand.NewPCG(53, 2))
	for _, kind := range []string{"local", "offloaded", "compacted"} {
		t.Run(kind, func(t *testing.T) {
			start := func() *broker {
				b := newBroker(t, small, "cleanup.policy", map[bool]string{false: "delete", true: "compact"}[kind == "compacted"])
				b.produce(20)
				if b.flush(); kind == "offloaded" {
					b.offload()
				}
				b.verify()
				return b
			}
			b := start()
			for i := range len(b.dataKeys()) + len(b.pointKeys()) {
				for harm := range 3 {
					if shardtest.Clustered() && (i+harm)%3 != 0 {
						continue
					}
					b = start()
					key := slices.Concat(b.dataKeys(), b.pointKeys())[i]
					data, _ := b.Bucket.Store.Object(key)
					isObject := strings.Contains(key, "/data/") && len(data) > object.HeaderBytes
					undo := b.harm(key, harm, random)
					if b.verify(); kind == "offloaded" && isObject {
						if b.restart(); b.status().MissingKey != key || b.status().MissingObjects != 1 {
							t.Fatalf("after harm %d to %s and a restart, the status is %+v", harm, key, b.status())
						}
						undo()
					}
					b.verify()
					if s := b.status(); s.MissingObjects != 0 || s.Verifying || s.VerifyErr != nil {
						t.Fatalf("after harm %d to %s, the status is %+v", harm, key, s)
					}
					b.corrupted = false
					b.wantProtected()
					b.wantTwoCurrentPoints()
					b.wantNoGarbage()
				}
			}
		})
	}
}

func TestAFlushReplacesACorruptRestorePointBeforeItFinishes(t *testing.T) {
	b := uploaded(t)
	b.harm(b.pointKeys()[1], 0, rand.New(rand.NewPCG(1, 1)))
	b.Bucket.Hold = matching(core.BucketPut, "/point/")
	if b.must(b.parts().Remote.FlushAndCheck()); b.status().PointIndex != 0 {
		t.Fatalf("the flush has finished: %+v", b.status())
	}
	b.Bucket.Hold = nil
	b.wait(time.Second)
	b.wantProtected()
	b.wantTwoCurrentPoints()
}

func TestAFlushLooksForObjectsWithoutDownloadingThem(t *testing.T) {
	b := uploaded(t)
	b.offload()
	key := b.dataKeys()[0]
	b.harm(key, 2, nil)
	b.must(b.parts().Remote.FlushAndCheck())
	if s := b.status(); s.MissingKey != key || s.PointIndex < s.Index {
		t.Fatalf("the status is %+v", s)
	}
	if next := b.dataKeys()[0]; b.count(core.BucketGet, next) > 0 {
		t.Errorf("the flush has downloaded %s", next)
	}
}

func TestARestorePointCountsOnlyOnceItIsReadBack(t *testing.T) {
	b := uploaded(t)
	before := b.pointKeys()
	b.corrupted = true
	b.fail = func(op *core.BucketOp) error {
		if matching(core.BucketGet, "/point/")(op) {
			b.Bucket.Store.Put(op.Key, []byte("garbled"))
		}
		return nil
	}
	b.produce(1)
	b.flush()
	b.idle()
	if s := b.status(); s.LastErr == nil || s.PointIndex >= s.Index || !slices.Equal(b.pointKeys(), before) {
		t.Fatalf("the status is %+v, and the restore points are %v instead of %v", s, b.pointKeys(), before)
	}
	b.fail = nil
	b.idle()
	if b.wantProtected(); b.status().LastErr != nil || b.parts().Remote.SavedStateBytes() != 0 {
		t.Errorf("the status is %+v, with %d bytes of saved states", b.status(), b.parts().Remote.SavedStateBytes())
	}
}

func TestASweepKeepsWhatTheSpareRestorePointNeeds(t *testing.T) {
	b := uploaded(t)
	before := b.dataKeys()
	b.trim(70)
	b.flush()
	b.fail = failing(matching(core.BucketPut, "/point/"))
	b.wait(2 * sweepInterval)
	b.wantStored(true, before...)
	b.fail = nil
	b.wait(time.Minute)
	b.wantStored(false, before...)
	b.wantTwoCurrentPoints()
}

func TestTheSpareRestorePointDoesNotKeepDeletedRecords(t *testing.T) {
	b := newBroker(t, small)
	b.wait(sweepInterval)
	b.produce(2) // too few for an object
	b.flush()
	b.trim(2)
	b.wait(2 * sweepInterval)
	for _, key := range b.pointKeys() {
		if data, _ := b.Bucket.Store.Object(key); len(data) > 900 {
			t.Errorf("%s still has %d bytes", key, len(data))
		}
	}
}

func TestOneCorruptDownloadIsNotReported(t *testing.T) {
	b := uploaded(t)
	before, seen := slices.Concat(b.dataKeys(), b.pointKeys()[1:]), map[string]bool{}
	b.Bucket.Started = func(r *mem.Request) {
		if handler := r.Handler; r.Kind == core.BucketGet && b.owns(r.Key) && !seen[r.Key] {
			seen[r.Key] = true
			r.Handler = func(op *core.BucketOp) {
				op.Data[0][0] ^= 1
				handler(op)
			}
		}
	}
	if b.verify(); b.status().MissingObjects != 0 || len(seen) < len(before) {
		t.Fatalf("after downloads of %d of %d keys, the status is %+v", len(seen), len(before), b.status())
	}
	b.wantStored(true, before...)
}

func TestAFlushDoesNotWaitForTheVerificationOfOtherPartitions(t *testing.T) {
	b := uploaded(t)
	other := b.Create("other", 8, "remote.storage.enable", "true")
	b.wait(time.Second)
	b.Bucket.Hold = func(op *core.BucketOp) bool { return matching(core.BucketList, "/data/")(op) && !b.owns(op.Key) }
	for _, p := range other.Partitions {
		b.must(b.Owner(p.ID).Parts(p.ID).Remote.Verify())
	}
	if b.must(b.parts().Remote.FlushAndCheck()); b.status().PointIndex == 0 || len(b.Bucket.Pending) != 4 {
		t.Fatalf("with %d verifications running, the status is %+v", len(b.Bucket.Pending), b.status())
	}
}
