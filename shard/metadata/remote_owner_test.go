package metadata_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// asCopy tells a node that its data directory is a copy.
func asCopy(adopted *bool) func(*port.Options) {
	return func(o *port.Options) { o.Remote.AdoptCopy = func() { *adopted = true } }
}

func wantFencedWithoutWrites(t *testing.T, n *shardtest.Node, reason string) {
	t.Helper()
	wantState(t, n, port.RemoteFenced, false)
	if r := n.Bucket.Requests; r[core.BucketPut]+r[core.BucketDelete] > 0 || status(n).FenceReason != reason {
		t.Fatalf("the requests are %v and the status is %+v, want no writes and the reason %q", r, status(n), reason)
	}
}

func TestCopyWritesNothingWhileTheOriginalIsDown(t *testing.T) {
	original := tieredNode(t)
	original.Stop()
	files, adopted := original.Disks[0].Dir.FS.Kill(1), false
	clone := startCopy(t, original, files.Kill(1), asCopy(&adopted))
	clone.Admin(&proto.AlterTopicRequest{Name: "tiered", Set: []proto.TopicConfig{{Key: "remote.storage.enable", Value: "false"}}})
	pass(time.Minute, clone)
	deleteTopic(t, clone, "tiered")
	pass(2*time.Hour, clone)
	if wantFencedWithoutWrites(t, clone, port.FencedAsCopy); adopted {
		t.Fatal("the copy has adopted its directory")
	}

	original.Restart(files.Kill(1))
	pass(time.Hour, original, clone)
	wantState(t, original, port.RemoteActive, true)
	wantFencedWithoutWrites(t, clone, port.FencedByOther)
}

func TestResumedCopyReplacesTheOriginal(t *testing.T) {
	original := tieredNode(t)
	original.Stop()
	adopted := false
	moved := startCopy(t, original, original.Disks[0].Dir.FS.Kill(1), asCopy(&adopted))
	pass(time.Second, moved)
	if err := resume(moved); err != nil {
		t.Fatal(err)
	}
	pass(time.Hour, moved)
	if wantState(t, moved, port.RemoteActive, true); !adopted {
		t.Error("the directory is still recorded as a copy")
	}
}

func TestCopyOfAnUntieredBrokerIsAdopted(t *testing.T) {
	original, adopted := shardtest.New(t, 2), false
	n := startCopy(t, original, copyDisk(original), asCopy(&adopted))
	n.Create("tiered", 1, "remote.storage.enable", "true")
	pass(time.Second, n)
	if wantState(t, n, port.RemoteActive, true); !adopted {
		t.Error("the directory is still recorded as a copy")
	}
}

func TestOldImageWhoseSnapshotIsGoneFencesOnlyItself(t *testing.T) {
	original := tieredNode(t)
	files := copyDisk(original)
	for _, name := range []string{"a", "b", "c"} {
		original.Create(name, 1)
		pass(30*time.Minute, original)
	}
	old := startCopy(t, original, files)
	pass(time.Hour, original, old)
	wantState(t, original, port.RemoteActive, true)
	wantFencedWithoutWrites(t, old, port.FencedByOther)
}

func TestRestoredClusterFencesTheOldOne(t *testing.T) {
	n := tieredNode(t)
	key, marker := putData(n, "tiered"), object.RestoredKey(n.View.ClusterID(), 7)
	deleteTopic(t, n, "tiered")
	pass(59*time.Minute, n)
	n.Bucket.Store.Put(marker, nil)
	clear(n.Bucket.Requests[:])
	pass(time.Hour, n)
	restart(n)
	pass(2*time.Hour, n)
	if wantFencedWithoutWrites(t, n, port.FencedByRestore); !exists(n, key) || !slices.Contains(status(n).Foreign, marker) {
		t.Fatalf("the bucket has %v, and the status is %+v", n.Bucket.Store.Keys(""), status(n))
	}
	if err := resume(n); err != nil || exists(n, marker) {
		t.Fatalf("resume returned %v and left %v", err, snapshots(n))
	}
	wantState(t, n, port.RemoteActive, true)
}
