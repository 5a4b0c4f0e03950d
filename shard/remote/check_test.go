package remote_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// plantPoint stores a copy of the newest restore point under a key that is ahead of it.
func (b *broker) plantPoint(epochs core.Term, entries core.Index) string {
	key := slices.Max(b.pointKeys())
	data, _ := b.Bucket.Store.Object(key)
	name, _ := object.ParsePointKey(b.cluster, b.id, key)
	key = object.PointKey(b.cluster, b.id, object.PointName{Epoch: name.Epoch + epochs, Index: name.Index + entries})
	b.Bucket.Store.Put(key, data)
	return key
}

// wantFenced checks that the partition leaves the bucket and its own disk alone.
func (b *broker) wantFenced(key string) {
	b.t.Helper()
	before := slices.Concat(b.dataKeys(), b.pointKeys())
	b.produce(30)
	b.offload()
	b.wait(2 * sweepInterval)
	if s := b.status(); s.FencedBy != key || b.localStart() != b.parts().Log.StartOffset() {
		b.t.Fatalf("expected a fence by %s, but the local start is %d and the status is %+v", key, b.localStart(), s)
	}
	if after := slices.Concat(b.dataKeys(), b.pointKeys()); !slices.Equal(before, after) {
		b.t.Fatalf("a fenced partition has changed the bucket from %v to %v", before, after)
	}
}

// resumeCluster removes the metadata from the bucket, because a healthy cluster ignores a resume.
func (b *broker) resumeCluster() {
	b.t.Helper()
	for _, key := range b.Bucket.Store.Keys(object.MetadataPrefix(b.cluster)) {
		b.Bucket.Store.Delete(key)
	}
	b.must(b.Admin(&proto.AlterRemoteRequest{Action: proto.RemoteActionResume}).Err)
}

func TestAForeignRestorePointFencesThePartitionUntilItIsResumed(t *testing.T) {
	for name, find := range map[string]func(*broker){
		"at a takeover":              (*broker).restart,
		"before a sweep":             (*broker).verify,
		"when tiering is turned off": func(b *broker) { b.set("remote.storage.enable", "false") },
	} {
		t.Run(name, func(t *testing.T) {
			b := uploaded(t)
			foreign, orphan := b.plantPoint(0, 10), b.plant(5, 0)
			b.trim(20)
			find(b)
			b.wantFenced(foreign)
			b.set("remote.storage.enable", "true")
			b.wantFenced(foreign)
			shardtest.WantCode(t, b.parts().Remote.Flush(), proto.CodeInvalidRequest)
			shardtest.WantCode(t, b.parts().Remote.Verify(), proto.CodeInvalidRequest)

			b.must(b.parts().Remote.Resume())
			b.idle()
			b.wantStored(false, foreign)
			b.wantStored(true, orphan) // the first sweep waits again
			b.wantProtected()
			if b.localStart() <= 20 {
				t.Error("the resumed partition offloads nothing")
			}
			b.restart()
			b.wait(sweepInterval)
			b.wantNoGarbage()
		})
	}
}

func TestAFencedPartitionKeepsItsUploadedSegments(t *testing.T) {
	b := newBroker(t, small)
	b.produce(20)
	b.flush()
	b.plantPoint(0, 100)
	b.verify()
	if b.offload(); b.manifest().Next != 20 || b.localStart() != 0 {
		t.Errorf("the local start is %d, and the manifest is %+v", b.localStart(), b.manifest())
	}
}

// A deposed leader sees its successor's restore points.
func TestOnlyAConfirmedLeaderFencesThePartition(t *testing.T) {
	b := uploaded(t)
	foreign, orphan := b.plantPoint(1, 10), b.plant(5, 0)
	p := b.parts().Partition
	round := p.Confirmations.Round + 1
	p.Confirmations.Start = func() uint32 { return round }
	if b.verify(); b.status().Fenced || b.manifest().Fenced || p.Confirmations.Len() != 1 {
		t.Fatalf("without a quorum, the status is %+v", b.status())
	}
	b.wantStored(true, foreign, orphan)
	p.Confirmations.Round = round
	p.AdvanceConfirmations()
	b.wantFenced(foreign)
}

func TestARestorePointOfAnotherEpochFencesThePartition(t *testing.T) {
	b := uploaded(t)
	foreign := b.plantPoint(5, 0)
	b.restart()
	b.wantFenced(foreign)
}

func TestAFenceLastsAlthoughTheLogGrowsPastTheForeignRestorePoint(t *testing.T) {
	b := uploaded(t)
	foreign := b.plantPoint(0, 10)
	b.verify()
	b.wantFenced(foreign)
	b.resumeCluster()
	b.wantFenced(foreign)
	b.restart()
	b.wantFenced(foreign)
}

func TestACheckThatIsDelayedUsesTheLogAsItWasAtTheTakeover(t *testing.T) {
	b := uploaded(t)
	foreign := b.plantPoint(0, 10)
	b.fail = failing(matching(core.BucketList, "/point/"))
	b.restart()
	b.produce(30)
	b.resumeCluster()
	b.fail = nil
	b.wait(time.Minute)
	b.wantFenced(foreign)
}

func TestALeaderAcceptsItsPredecessorsRestorePoints(t *testing.T) {
	b := uploaded(t)
	for _, takeOver := range []func(){b.restart, b.crash, b.resumeCluster, b.restart} {
		before := b.pointKeys()
		takeOver()
		b.wantProtected()
		b.produce(5)
		b.flush()
		b.wantStored(false, before...)
	}
	b.verify()
	b.wantNoGarbage()
}
