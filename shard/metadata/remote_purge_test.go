package metadata_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
)

func TestDeletedPartitionLeavesTheBucketAfterAnHour(t *testing.T) {
	n := tieredNode(t)
	id, own := n.Create("doomed", 1).Partitions[0].ID, n.View.ClusterID()
	n.Create("second", 1)
	doomed, second := putData(n, "doomed"), putData(n, "second")
	kept := []string{putData(n, "tiered"), object.PartitionPrefix("other", id) + "data/inherited",
		object.PartitionPrefix(own, id+100) + "data/unassigned", object.PartitionsPrefix(own) + "notes/a"}
	for _, key := range kept {
		n.Bucket.Store.Put(key, nil)
	}
	deleteTopic(t, n, "doomed")
	pass(30*time.Minute, n)
	deleteTopic(t, n, "second")
	if pass(29*time.Minute, n); !exists(n, doomed) {
		t.Fatal("the key was deleted within an hour")
	}
	if pass(3*time.Minute, n); exists(n, doomed) || !exists(n, second) {
		t.Fatalf("after an hour, the bucket has %v", n.Bucket.Store.Keys(""))
	}
	pass(time.Hour, n)
	n.Bucket.Store.Put(doomed, nil) // a late upload
	if pass(core.Day, n); exists(n, doomed) || exists(n, second) {
		t.Errorf("after a day, the bucket has %v", n.Bucket.Store.Keys(""))
	}
	for _, key := range kept {
		if !exists(n, key) {
			t.Errorf("%s was deleted", key)
		}
	}
}

func TestPurgeWaitsForTheSnapshotWithTheDeletion(t *testing.T) {
	n := tieredNode(t)
	key := putData(n, "tiered")
	n.Bucket.Fail = func(op *core.BucketOp) error {
		if op.Kind == core.BucketPut {
			return mem.ErrTimeout
		}
		return nil
	}
	deleteTopic(t, n, "tiered")
	pass(2*time.Hour, n)
	n.Bucket.Fail = nil
	if pass(59*time.Minute, n); !exists(n, key) {
		t.Fatal("the key was deleted within an hour of the upload")
	}
	if pass(3*time.Minute, n); exists(n, key) {
		t.Error("the key was not deleted")
	}
}

// A node that has just started may be a clone, so it waits for its own hour.
func TestNewControllerRemovesWhatItsPredecessorsHaveDeleted(t *testing.T) {
	n := tieredNode(t)
	key := putData(n, "tiered")
	deleteTopic(t, n, "tiered")
	for range 3 {
		pass(50*time.Minute, n)
		restart(n)
	}
	if pass(59*time.Minute, n); !exists(n, key) {
		t.Fatal("the key was deleted within an hour of the takeover")
	}
	if pass(3*time.Minute, n); exists(n, key) {
		t.Error("the key was not deleted")
	}
}

func TestPurgeStopsWhenAnotherTokenIsTheNewest(t *testing.T) {
	n := tieredNode(t)
	key := putData(n, "tiered")
	deleteTopic(t, n, "tiered")
	n.Bucket.Hold = func(op *core.BucketOp) bool { return op.Shallow }
	if pass(62*time.Minute, n); len(n.Bucket.Pending) != 1 {
		t.Fatalf("%d requests are pending, want the scan", len(n.Bucket.Pending))
	}
	// The node doesn't get to check the bucket, so only the token shows that it has a successor.
	n.Bucket.Hold = func(op *core.BucketOp) bool { return isSnapshot(op, core.BucketList) }
	state := n.Service().State()
	if _, err := state.Apply(&cluster.RemoteSet{Action: cluster.RemoteClaim, After: state.Remote().Newest().Token,
		Token: 77}); err != nil {
		t.Fatal(err)
	}
	if n.RunUntilIdle(); !exists(n, key) {
		t.Error("the deposed controller deleted a key")
	}
}

func TestCloneDeletesNothingRightAfterAnOutage(t *testing.T) {
	original := tieredNode(t)
	key := putData(original, "tiered")
	clone := startClone(t, original)
	deleteTopic(t, clone, "tiered")
	pass(15*time.Second, clone)
	clone.Bucket.Fail = func(*core.BucketOp) error { return mem.ErrTimeout }
	pass(2*time.Hour, clone)
	clone.Bucket.Fail = nil
	pass(30*time.Second, clone)
	if pass(time.Hour, original, clone); !exists(original, key) {
		t.Error("the clone deleted the key before the original could see the bucket")
	}
}

func TestFailedCheckStopsAPurgeInProgress(t *testing.T) {
	for _, cause := range []string{"clone", "missing snapshot"} {
		n := tieredNode(t)
		key := putData(n, "tiered")
		deleteTopic(t, n, "tiered")
		n.Bucket.Hold = func(op *core.BucketOp) bool { return op.Shallow }
		if pass(62*time.Minute, n); len(n.Bucket.Pending) != 1 {
			t.Fatalf("%d requests are pending, want the scan", len(n.Bucket.Pending))
		}
		if cause == "clone" {
			n.Bucket.Store.Put(object.MetadataKey(n.View.ClusterID(), object.MetadataName{Epoch: 1, Token: 7}), nil)
		} else {
			n.Bucket.Store.Delete(snapshots(n)[len(snapshots(n))-1])
		}
		pass(61*time.Second, n)
		n.Bucket.Hold = nil
		if pass(2*time.Hour, n); !exists(n, key) {
			t.Errorf("the scan deleted a key after the check had found a %s", cause)
		}
	}
}

func TestPurgeNeedsOneRequestPerThousandLivePartitions(t *testing.T) {
	n := tieredNode(t)
	own, id := n.View.ClusterID(), n.View.TopicByName("tiered").Partitions[0].ID
	const deleted, others = 2500, 20_000
	for i := range deleted {
		n.Bucket.Store.Put(fmt.Sprintf("%sother/%05d", object.PartitionPrefix(own, id), i), nil)
	}
	for i := range core.PartitionID(others) {
		n.Bucket.Store.Put(object.PartitionPrefix(own, id+1+i)+"other/key", nil)
	}
	deleteTopic(t, n, "tiered")
	lists, inFlight, failed := 0, 0, false
	n.Bucket.Fail = func(op *core.BucketOp) error {
		if inFlight = max(inFlight, len(n.Bucket.Pending)); op.Shallow {
			lists++
		}
		if op.Kind == core.BucketDelete && op.Key == object.PartitionPrefix(own, id)+"other/01500" && !failed {
			failed = true
			return mem.ErrTimeout
		}
		return nil
	}
	pass(2*time.Hour, n)
	left := n.Bucket.Store.Keys(object.PartitionsPrefix(own))
	if !failed || len(left) != others || lists > others/1000+2 || inFlight > 10 {
		t.Errorf("%d keys are left after %d lists with %d requests in flight, want %d, %d and at most 10",
			len(left), lists, inFlight, others, others/1000+2)
	}
}
