package metadata_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	disk "github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// copyDisk returns a copy of a node's data directory. The node continues on another copy.
func copyDisk(n *shardtest.Node) *disk.FS {
	n.Stop()
	copied := n.Disks[0].Dir.FS.Kill(1)
	n.Restart(copied.Kill(1))
	return copied.Kill(1)
}

// startCopy starts another node on a copied data directory, with the original's bucket.
func startCopy(t *testing.T, original *shardtest.Node, files *disk.FS, change ...func(*port.Options)) *shardtest.Node {
	n := shardtest.New(t, len(original.Machines))
	n.Bucket.Store, n.Bucket.Nonces, *n.Clock = original.Bucket.Store, 1<<32, *original.Clock
	n.Restart(files, change...)
	return n
}

// startClone makes an exact image of a node's disk, and starts it while the original is stopped.
func startClone(t *testing.T, original *shardtest.Node) (clone *shardtest.Node) {
	original.Bucket.Hold = func(*core.BucketOp) bool { return true }
	clone = startCopy(t, original, copyDisk(original))
	pass(time.Second, clone)
	wantState(t, clone, port.RemoteActive, true)
	original.Bucket.Hold = nil
	return clone
}

// putData stores a key as if a topic's first partition had uploaded it.
func putData(n *shardtest.Node, topic string) (key string) {
	key = object.PartitionPrefix(n.View.ClusterID(), n.View.TopicByName(topic).Partitions[0].ID) + "other/key"
	n.Bucket.Store.Put(key, nil)
	return key
}

func exists(n *shardtest.Node, key string) bool {
	_, ok := n.Bucket.Store.Object(key)
	return ok
}

func deleteTopic(t *testing.T, n *shardtest.Node, name string) {
	t.Helper()
	if a := n.Admin(&proto.DeleteTopicRequest{Name: name}); a.Err != nil {
		t.Fatal(a.Err)
	}
}

func TestCloneDeletesNothingOfTheOriginal(t *testing.T) {
	original := tieredNode(t)
	keys := append(snapshots(original), putData(original, "tiered"))
	clone := startClone(t, original)
	deleteTopic(t, clone, "tiered")
	pass(30*time.Second, clone)
	pass(3*time.Hour, original, clone)
	wantState(t, original, port.RemoteFenced, false)
	wantState(t, clone, port.RemoteFenced, false)
	for _, key := range keys {
		if !exists(original, key) {
			t.Errorf("%s was deleted", key)
		}
	}

	// Neither changes nor restarts make a fenced cluster write.
	before := original.Bucket.Store.Keys("")
	original.Create("later", 1)
	restart(original)
	pass(2*time.Hour, original, clone)
	foreign := status(original).Foreign
	if after := original.Bucket.Store.Keys(""); !slices.Equal(before, after) || len(foreign) == 0 {
		t.Fatalf("the keys went from %v to %v, of which %v are foreign", before, after, foreign)
	}

	// The clone stays fenced, so it does no harm even if it keeps running.
	if err := resume(original); err != nil {
		t.Fatal(err)
	}
	restart(clone)
	pass(2*time.Hour, original, clone)
	wantState(t, original, port.RemoteActive, true)
	wantState(t, clone, port.RemoteFenced, false)
	if keys := snapshots(original); len(status(original).Foreign) > 0 || newestSnapshot(t, original).View().TopicByName("tiered") == nil {
		t.Errorf("the bucket has %v, want only the original's snapshots", keys)
	}
}

func TestCloneIsNoticedAlthoughItChangesNothing(t *testing.T) {
	original := tieredNode(t)
	clone := startClone(t, original)
	pass(20*time.Minute, original, clone)
	wantState(t, original, port.RemoteFenced, false)
	wantState(t, clone, port.RemoteFenced, false)
}

func TestOldCopyFencesItselfBeforeItWrites(t *testing.T) {
	original := tieredNode(t)
	files := copyDisk(original)
	original.Create("later", 1)
	pass(time.Minute, original)
	before := snapshots(original)

	old := startCopy(t, original, files)
	pass(time.Second, old)
	wantState(t, old, port.RemoteFenced, false)
	if after := snapshots(old); len(after) != len(before)+1 {
		t.Errorf("the snapshots went from %v to %v, want one more", before, after)
	}
	pass(16*time.Minute, original)
	wantState(t, original, port.RemoteFenced, false)
}

func TestFenceReachesTheOtherClusterAfterARestart(t *testing.T) {
	original := tieredNode(t)
	clone := startClone(t, original)
	original.Bucket.Fail = func(op *core.BucketOp) error {
		if op.Kind == core.BucketPut {
			return mem.ErrTimeout
		}
		return nil
	}
	pass(2*time.Minute, original, clone)
	wantState(t, original, port.RemoteFenced, false)
	wantState(t, clone, port.RemoteActive, true)
	original.Bucket.Fail = nil
	restart(original)
	pass(16*time.Minute, original, clone)
	wantState(t, clone, port.RemoteFenced, false)
}

func TestResumeDeletesOnlyKeysThatHaveFencedTheCluster(t *testing.T) {
	n := tieredNode(t)
	key := object.MetadataKey(n.View.ClusterID(), object.MetadataName{Epoch: 1 << 40, Token: 7})
	n.Bucket.Store.Put(key, nil)
	shardtest.WantCode(t, resume(n), proto.CodeInvalidRequest)
	wantState(t, n, port.RemoteFenced, false)

	n.Bucket.Fail = func(op *core.BucketOp) error {
		if op.Kind == core.BucketDelete {
			return core.ErrBucketDenied
		}
		return nil
	}
	shardtest.WantCode(t, resume(n), proto.CodeStorageError)
	n.Bucket.Fail = nil
	pass(2*time.Minute, n)
	if wantState(t, n, port.RemoteFenced, false); !slices.Equal(status(n).Foreign, []string{key}) {
		t.Fatalf("the foreign keys are %v, want %s", status(n).Foreign, key)
	}
	if err := resume(n); err != nil || exists(n, key) {
		t.Fatalf("resume returned %v and left %v", err, snapshots(n))
	}
	wantState(t, n, port.RemoteActive, true)
}

// An old copy's epoch can pass the original's before it gets to see the bucket.
func TestOldCopyThatHasGrownOwnsNoLaterSnapshot(t *testing.T) {
	original := tieredNode(t)
	old := original.Service().State().Clone()
	original.Create("later", 1)
	pass(11*time.Second, original)
	later := newestSnapshot(t, original)
	for old.Epoch() <= later.Epoch() {
		if _, err := old.Apply(&cluster.ProducerReserve{Count: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if old.OwnsSnapshot(later.Epoch(), later.Remote().Newest().Token) {
		t.Error("the old copy takes a snapshot with a topic that it lacks for its own")
	}
}

func TestControllerChecksBeforeEachUpload(t *testing.T) {
	n := tieredNode(t)
	n.Bucket.Store.Put(object.MetadataKey(n.View.ClusterID(), object.MetadataName{Epoch: 1, Token: 7}), nil)
	n.Create("later", 1)
	pass(11*time.Second, n) // the next periodic check is not due yet
	wantState(t, n, port.RemoteFenced, false)
}

func TestFencedClusterKeepsItsSnapshots(t *testing.T) {
	n := tieredNode(t)
	n.Bucket.Store.Put(object.MetadataKey(n.View.ClusterID(), object.MetadataName{Epoch: 1, Token: 7}), nil)
	before := snapshots(n)
	pass(2*time.Hour, n)
	if wantState(t, n, port.RemoteFenced, false); len(snapshots(n)) != len(before)+1 {
		t.Errorf("the snapshots went from %v to %v, want one more", before, snapshots(n))
	}
}

func TestResumedClusterRemovesTheTopicsOfItsClone(t *testing.T) {
	original := tieredNode(t)
	clone := startClone(t, original)
	next := clone.View.TopicByName("tiered").Partitions[0].ID + 1 // the ID of the clone's next partition
	key := object.PartitionPrefix(clone.View.ClusterID(), next) + "other/key"
	clone.Bucket.Store.Put(key, nil)
	pass(3*time.Minute, original, clone)
	if err := resume(original); err != nil {
		t.Fatal(err)
	}
	if pass(62*time.Minute, original); exists(original, key) {
		t.Errorf("%s is still in the bucket", key)
	}
}

func TestFenceOutlastsTheForeignKey(t *testing.T) {
	n := tieredNode(t)
	key := object.MetadataKey(n.View.ClusterID(), object.MetadataName{Epoch: 1, Token: 7})
	n.Bucket.Store.Put(key, nil)
	pass(16*time.Minute, n)
	n.Bucket.Store.Delete(key)
	pass(2*time.Minute, n)
	wantState(t, n, port.RemoteFenced, false)
}
