package restore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// These tests cover a running cluster's partition that has lost its only replica. They share their
// setup with the tests of the offline restore.

func clusterOnly(t *testing.T) {
	if !shardtest.Clustered() {
		t.Skip("a single broker has no elections")
	}
}

// lose replaces the replica of a topic's only partition with an empty one.
func (n *node) lose(name string) {
	topic := n.View.TopicByName(name)
	n.Drop(topic.Partitions[0].ID)
	n.RunUntilIdle()
	n.Configure(topic.Partitions[0].ID, topic)
}

// wantWaiting checks that a partition stays unavailable, and says why.
func (n *node) wantWaiting(id core.PartitionID, why string) {
	n.T.Helper()
	n.pass(20 * time.Second)
	a := n.One(n.FetchRequest(id, 0))
	shardtest.WantCode(n.T, a.Err, proto.CodeNotLeader)
	if !strings.Contains(a.Err.Text, why) {
		n.T.Fatalf("the error %q doesn't say %q", a.Err.Text, why)
	}
}

func TestLostPartitionContinuesFromItsRestorePoint(t *testing.T) {
	for _, policy := range policies {
		t.Run(policy, func(t *testing.T) {
			n, id := uploadedNode(t, policy)
			clusterOnly(t)
			for range 2 {
				want, before := n.ReadAll(id), n.Owner(id).Parts(id).LeaderEpoch()
				n.produceUnprotected(id)
				n.lose("t")
				n.pass(10 * time.Second)
				n.wantRecords(id, want)
				if after := n.Owner(id).Parts(id).LeaderEpoch(); after-before < core.LeaderEpochGap/2 {
					t.Fatalf("epoch %d follows epoch %d, so the log has no restored frame", after, before)
				}
				n.produce(id, 20)
				n.upload()
			}
			want := n.ReadAll(id)
			n.restore() // the partition was not fenced
			n.wantRecords(id, want)
		})
	}
}

func TestLostPartitionSurvivesBadRestorePoints(t *testing.T) {
	newNode(t) // only a test that has made a node is repeated on a cluster
	clusterOnly(t)
	for _, policy := range policies {
		for _, harm := range harms {
			for _, lost := range []int{1, 2} {
				t.Run(fmt.Sprint(policy, "/", lost, " ", harm.name), func(t *testing.T) {
					n, id := uploadedNode(t, policy)
					n.produce(id, 45) // the previous restore point lacks these objects
					n.upload()
					want := n.ReadAll(id)[:n.Owner(id).Parts(id).Manifest.Next]
					for _, key := range n.points(id)[2-lost:] {
						b, _ := n.Bucket.Store.Object(key)
						harm.apply(n.Bucket.Store, key, b, rand.New(rand.NewPCG(1, 1)))
					}
					n.lose("t")
					n.pass(10 * time.Second)
					n.wantRecords(id, want)

					n.produce(id, 20)
					n.upload()
					want = n.ReadAll(id)
					n.restore() // the partition was not fenced
					n.wantRecords(id, want)
				})
			}
		}
	}
}

func TestLostPartitionDeletesNothingIfAllDownloadsAreCorrupt(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	clusterOnly(t)
	want := n.ReadAll(id)
	prefix := object.PartitionPrefix(n.View.ClusterID(), id)
	intact := n.objects(prefix)
	for key := range intact {
		n.Bucket.Store.Put(key, []byte("an error page"))
	}
	corrupt := n.objects(prefix)
	n.lose("t")
	n.wantWaiting(id, "no restore point is intact")
	n.wantObjects(prefix, corrupt)
	for key, b := range intact {
		n.Bucket.Store.Put(key, []byte(b))
	}
	n.pass(time.Minute)
	n.wantRecords(id, want)
}

func TestLostPartitionWaitsForTheBucket(t *testing.T) {
	n, id := uploadedNode(t, "compact")
	clusterOnly(t)
	want := n.ReadAll(id)
	n.Bucket.Fail = func(*core.BucketOp) error { return errors.New("the network is down") }
	n.lose("t")
	n.wantWaiting(id, "the network is down")

	key := n.Bucket.Store.Keys(object.DataPrefix(n.View.ClusterID(), id))[0]
	repair := n.corrupt(key)
	n.Bucket.Fail = nil
	n.pass(2 * time.Minute)
	n.wantWaiting(id, "cannot use "+key)

	repair()
	n.pass(time.Minute)
	n.wantRecords(id, want)
}

// A wrong remote.url looks like a bucket without a restore point.
func TestLostPartitionDoesNotTrustAnEmptyBucket(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	clusterOnly(t)
	want, all := n.ReadAll(id), n.objects("")
	for key := range all {
		n.Bucket.Store.Delete(key)
	}
	// The node's own check of the bucket is slow, so the partition has to notice by itself.
	metadata := object.MetadataPrefix(n.View.ClusterID())
	n.Bucket.Hold = func(op *core.BucketOp) bool { return op.Key == metadata && op.Limit != 1 }
	n.lose("t")
	n.wantWaiting(id, "the bucket has no metadata of this cluster")
	n.Bucket.Hold = nil
	n.pass(2 * time.Minute) // by now, the node has noticed too
	n.wantWaiting(id, "waits for its restore point")

	for key, b := range all {
		n.Bucket.Store.Put(key, []byte(b))
	}
	n.pass(2 * time.Minute)
	n.wantRecords(id, want)
}

func TestWaitingPartitionStartsEmptyWhenTieringIsTurnedOff(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	clusterOnly(t)
	n.Bucket.Fail = func(*core.BucketOp) error { return errors.New("the network is down") }
	n.lose("t")
	n.wantWaiting(id, "the network is down")
	if a := n.Admin(&proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "remote.storage.enable", Value: "false"}}}); a.Err != nil {
		t.Fatal(a.Err)
	}
	n.pass(time.Minute)
	n.wantRecords(id, nil)
}

func TestLostPartitionWithNothingInTheBucketStartsEmpty(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	clusterOnly(t)
	plain := n.Create("plain", 1).Partitions[0].ID
	n.pass(time.Second)
	for key := range n.objects(object.PartitionPrefix(n.View.ClusterID(), id)) {
		n.Bucket.Store.Delete(key)
	}
	n.lose("t")
	n.pass(5 * time.Second)
	n.wantRecords(id, nil)

	n.Bucket.Fail = func(*core.BucketOp) error { return errors.New("the network is down") }
	n.lose("plain")
	n.pass(5 * time.Second)
	n.wantRecords(plain, nil)
}

func TestRefillSurvivesACrashAtAnyTurn(t *testing.T) {
	for turns := 0; ; turns += 2 {
		n, id := uploadedNode(t, "compact")
		clusterOnly(t)
		want, before := n.ReadAll(id), n.Owner(id).Parts(id).LeaderEpoch()
		n.lose("t")
		for range turns {
			if !n.Turn() {
				n.Clock.Advance(100 * time.Millisecond)
			}
		}
		done := n.Owner(id).Parts(id).Partition != nil
		n.Restart(powerLoss(n.Disks[0].Dir.FS), small)
		n.wantRecords(id, want)
		if after := n.Owner(id).Parts(id).LeaderEpoch(); after-before < core.LeaderEpochGap/2 {
			t.Fatalf("after a crash in turn %d, epoch %d follows epoch %d", turns, after, before)
		}
		if done {
			return
		}
	}
}

func TestTopicCanBeDeletedDuringARefill(t *testing.T) {
	n, id := uploadedNode(t, "compact")
	clusterOnly(t)
	data := object.DataPrefix(n.View.ClusterID(), id)
	n.Bucket.Hold = func(op *core.BucketOp) bool { return strings.HasPrefix(op.Key, data) }
	n.lose("t")
	n.wantWaiting(id, "is being restored")
	if a := n.Admin(&proto.DeleteTopicRequest{Name: "t"}); a.Err != nil {
		t.Fatal(a.Err)
	}
	n.Bucket.Hold = nil
	n.pass(5 * time.Second)
	if left, _ := n.Disks[0].Dir.FS.List("copies"); len(left) > 0 {
		t.Fatalf("the refill has left %v", left)
	}
}

func TestRecreatedTopicDoesNotWaitForTheBucket(t *testing.T) {
	n, _ := uploadedNode(t, "delete")
	clusterOnly(t)
	n.Bucket.Fail = func(*core.BucketOp) error { return errors.New("the network is down") }
	if a := n.Admin(&proto.DeleteTopicRequest{Name: "t"}); a.Err != nil {
		t.Fatal(a.Err)
	}
	id := n.tiered("t")
	if n.produce(id, 1); n.Owner(id).Parts(id).LeaderEpoch() <= 1 {
		t.Error("the topic has reused the deleted topic's epoch")
	}
}
