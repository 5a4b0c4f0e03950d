package remote_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestRestorePointsFollowChangesAtTheirInterval(t *testing.T) {
	b := uploaded(t)
	before := b.pointKeys()
	b.produce(1)
	if b.wait(pointInterval / 2); !slices.Equal(before, b.pointKeys()) {
		t.Fatal("a restore point was uploaded early")
	}
	b.wait(pointInterval / 2)
	b.wantProtected()
	b.wantStored(false, before[0])
	b.wantStored(true, before[1])
	puts := b.count(core.BucketPut, "")
	if b.wait(3 * pointInterval); b.count(core.BucketPut, "") > puts {
		t.Error("a log that has not changed got another restore point")
	}
}

func TestAFlushWaitsForItsEntriesToBeApplied(t *testing.T) {
	b := uploaded(t)
	b.Held = true
	r := b.ProduceRequest(b.id, shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1})
	b.Ask(r)
	b.flush()
	b.Held = false
	b.RunUntilIdle()
	b.Responses()
	b.wantProtected()
}

func TestThePreviousRestorePointStaysUntilTheNextIsStored(t *testing.T) {
	b := uploaded(t)
	before := b.pointKeys()
	b.fail = failing(matching(core.BucketPut, "/point/"))
	b.produce(1)
	b.flush()
	b.wantStored(true, before...)
	b.restart()
	b.wantStored(true, before...)
}

func TestARestorePointStartsOverIfTheLogStartPassesItsState(t *testing.T) {
	b := uploaded(t)
	b.fail = failing(matching(core.BucketPut, "/data/"))
	b.produce(10)
	b.flush()
	b.produce(2)
	b.trim(81)
	b.fail = nil
	puts := b.count(core.BucketPut, "/point/")
	b.wait(time.Minute)
	if b.wantProtected(); b.count(core.BucketPut, "/point/") != puts+1 {
		t.Errorf("expected one restore point, but the requests were %v", b.requests)
	}
}

func TestARestorePointWaitsForTheManifestOfItsObjects(t *testing.T) {
	b := newBroker(t, small)
	b.Bucket.Hold = func(op *core.BucketOp) bool {
		return matching(core.BucketPut, "/data/")(op) && op.DataBytes() < object.HeaderBytes
	}
	before := b.pointKeys()
	b.produce(15)
	if b.flush(); len(b.Bucket.Pending) != 1 || !slices.Equal(before, b.pointKeys()) {
		t.Fatalf("with %d pages in flight, the restore points are %v", len(b.Bucket.Pending), b.pointKeys())
	}
	b.Bucket.Hold = nil
	b.wait(time.Second)
	b.wantProtected()
}

func TestARestorePointWaitsForItsObjects(t *testing.T) {
	b := newBroker(t, small)
	b.Bucket.Hold = matching(core.BucketPut, "/data/")
	before := b.pointKeys()
	b.produce(5)
	if b.flush(); len(b.Bucket.Pending) != 1 || !slices.Equal(before, b.pointKeys()) {
		t.Fatalf("with %d objects in flight, the restore points are %v", len(b.Bucket.Pending), b.pointKeys())
	}
}

func TestSavedStatesUseAtMostHalfOfTheUploadMemory(t *testing.T) {
	const partitions, uploadBytes = 100, 512
	b := newBroker(t, func(o *port.RemoteOptions) { small(o); o.MemoryBytes = 2 * uploadBytes })
	b.Bucket.Hold = matching(core.BucketPut, "/point/")
	b.Create("many", partitions, "remote.storage.enable", "true")
	b.wait(time.Second)
	if n := b.parts().Remote.SavedStateBytes(); n < uploadBytes/2 || n > uploadBytes { // the last may exceed it
		t.Errorf("the saved states have %d bytes", n)
	}
}

func TestTheUnprotectedTimeOutlastsLeadersThatUploadNoRestorePoint(t *testing.T) {
	b := uploaded(t)
	b.wait(core.Day)
	b.fail = failing(matching(core.BucketPut, "/point/"))
	want := func(d time.Duration) {
		t.Helper()
		if got := time.Duration(b.status().UnprotectedNanos); got < d || got > d+time.Minute {
			t.Fatalf("the unprotected time is %v, want about %v", got, d)
		}
	}
	for i, takeOver := range []func(){b.restart, b.crash, b.restart, b.crash} {
		takeOver()
		b.produce(1)
		b.wait(pointInterval)
		want(time.Duration(i+1) * pointInterval)
	}
	b.set("remote.storage.enable", "false")
	b.wait(time.Hour)
	b.set("remote.storage.enable", "true")
	want(0)
	b.fail = nil
	b.wait(time.Minute)
	b.wantProtected()
}
