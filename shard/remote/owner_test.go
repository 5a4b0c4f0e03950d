package remote_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// In these tests, the node's own check of the bucket is not due.

func TestASweepLooksForARestoreOrACloneFirst(t *testing.T) {
	for _, found := range []string{"nothing", "restore", "clone"} {
		b := uploaded(t)
		b.trim(70)
		b.flush()
		before := b.dataKeys()
		switch found {
		case "restore":
			b.Bucket.Store.Put(object.RestoredKey(b.cluster, 1), nil)
		case "clone":
			b.Bucket.Store.Put(object.MetadataKey(b.cluster, object.MetadataName{Epoch: 1 << 20, Token: 7}), nil)
		}
		b.verify()
		b.wantStored(found != "nothing", before...)
	}
}

func TestABucketThatIsUnmountedDuringASweepLacksNoObjects(t *testing.T) {
	b := uploaded(t)
	b.offload()
	mounted := b.Bucket.Store
	b.corrupted, b.Bucket.Hold = true, matching(core.BucketList, "/data/")
	b.verify()
	b.Bucket.Store, b.Bucket.Hold = &mem.Store{}, nil
	if b.wait(time.Minute); b.status().MissingObjects > 0 || !b.status().Verifying {
		t.Fatalf("without the bucket, the status is %+v", b.status())
	}
	b.Bucket.Store = mounted
	if b.wait(time.Minute); b.status().MissingObjects > 0 || b.status().Verifying {
		t.Errorf("with the bucket back, the status is %+v", b.status())
	}
}

func TestLeaderChangesDoNotPostponeTheSweep(t *testing.T) {
	b := uploaded(t)
	b.wait(sweepInterval)
	before := b.dataKeys()
	b.trim(70)
	for range 7 {
		part := b.parts().Remote
		part.Stop(nil)
		part.Start()
		b.wait(10 * time.Minute)
	}
	b.wantStored(false, before...)
}

func TestAFencedClusterStillFencesItsPartitions(t *testing.T) {
	b := uploaded(t)
	foreign := b.plantPoint(0, 10)
	b.Bucket.Store.Put(object.RestoredKey(b.cluster, 1), nil)
	b.restart()
	if b.Owner(b.id).RemoteMode() != port.RemoteFenced {
		t.Fatal("the cluster is not fenced")
	}
	b.produce(30)
	b.restart()
	b.resumeCluster()
	b.wantFenced(foreign)
}

func TestVerifyDeletesNothingUntilAnOriginalCouldHaveObjected(t *testing.T) {
	b := uploaded(t)
	b.options = func(o *port.Options) {
		small(&o.Remote)
		o.Remote.MayBeImage = true
	}
	b.restart()
	before := b.dataKeys()
	b.trim(70)
	b.flush()
	b.verify()
	b.wantStored(true, before...)
	b.wait(20 * time.Minute)
	b.verify()
	b.wantStored(false, before...)
}

func TestAShortSweepIntervalWaitsOnlyOnANodeThatMayBeAnImage(t *testing.T) {
	for _, mayBeImage := range []bool{false, true} {
		b := uploaded(t)
		b.options = func(o *port.Options) {
			small(&o.Remote)
			o.Remote.SweepInterval, o.Remote.MayBeImage = time.Second, mayBeImage
		}
		b.restart()
		before := b.dataKeys()
		b.trim(70)
		b.flush()
		b.wait(10 * time.Second)
		b.wantStored(mayBeImage, before...)
		b.wait(20 * time.Minute)
		b.wantStored(false, before...)
	}
}
