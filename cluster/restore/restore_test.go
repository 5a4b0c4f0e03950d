package restore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

var policies = []string{"delete", "compact"}

// Each generation inherits objects and pages from all earlier ones.
func TestRestoredClusterCanBeRestored(t *testing.T) {
	for _, policy := range policies {
		t.Run(policy, func(t *testing.T) {
			n := newNode(t)
			id := n.tiered("t", "cleanup.policy", policy)
			seen := map[string]bool{}
			for range 3 {
				seen[n.View.ClusterID()] = true
				n.produce(id, 45)
				n.upload()
				want := n.ReadAll(id)
				n.produceUnprotected(id)
				n.restore()
				if seen[n.View.ClusterID()] {
					t.Fatal("the restored cluster has no new ID")
				}
				n.wantRecords(id, want)
				n.start(powerLoss(n.Disks[0].Dir.FS))
				n.wantRecords(id, want)
			}
		})
	}
}

func TestClusterThatNeverStartedCanBeRestored(t *testing.T) {
	n := newNode(t)
	id := n.tiered("t")
	n.produce(id, 45)
	n.upload()
	want, files := n.ReadAll(id), mem.New()
	if err := n.tryRestore(files, n.options()); err != nil {
		t.Fatal(err)
	}
	n.restore(func(o *restore.Options) { o.Cluster = clusterOf(t, files) })
	n.wantRecords(id, want)
}

func TestRestoreKeepsSettingsAndState(t *testing.T) {
	n := newNode(t)
	id := n.tiered("t", "dedup.window.ms", "1h", "max.message.bytes", "70000")
	plain := n.Create("plain", 2)
	n.produce(plain.Partitions[0].ID, 1)
	idempotent := shardtest.BatchSpec{Records: 10, Value: 10, Producer: 7}
	n.One(n.ProduceRequest(id, idempotent))
	n.ProduceAttributes(id, proto.Attributes{ID: []byte("order-1")})
	n.Own(id, "billing", 1)
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "billing", Owner: 1, Offset: 4, LastEpoch: -1})
	worker := n.Worker(id, 1)
	worker.Lease(0)
	worker.Credit(3)
	worker.Ack(1, 0, 3)
	n.upload()
	before := n.View.TopicByName("t")

	n.restore()
	if after := n.View.TopicByName("t"); after.ID != before.ID || after.Config.MessageBytesMax != 70000 ||
		after.Config.RetentionTime != before.Config.RetentionTime || after.Config.Remote != before.Config.Remote {
		t.Errorf("the topic is %+v, but was %+v", after, before)
	}
	n.wantRecords(plain.Partitions[0].ID, nil)
	n.One(n.ProduceRequest(id, idempotent))
	n.ProduceAttributes(id, proto.Attributes{ID: []byte("order-1")})
	if got := len(n.ReadAll(id)); got != 11 {
		t.Errorf("the topic has %d records instead of 11, so it has forgotten a producer or a message ID", got)
	}
	if got := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "billing", Owner: 2}).Offset; got != 4 {
		t.Errorf("the group is at offset %d instead of 4", got)
	}
	worker = n.Worker(id, 2)
	worker.Lease(0)
	shardtest.WantRecords(t, "the jobs after the restore", worker.Credit(2), shardtest.Records(1, 3, 5))
}

// freezeAllBut keeps everything but one partition from being uploaded, including the metadata.
func (n *node) freezeAllBut(id core.PartitionID) {
	own := object.PartitionPrefix(n.View.ClusterID(), id)
	n.Bucket.Hold = func(op *core.BucketOp) bool {
		return op.Kind == core.BucketPut && !strings.HasPrefix(op.Key, own)
	}
}

// The topic's restore point remembers counters of partitions that come back older, empty, or not at
// all. Nothing new may collide with them, however often the cluster is restored.
func TestCountersNeverRepeatAfterRestores(t *testing.T) {
	n := newNode(t)
	id := n.tiered("t")
	schedule := n.schedule("t")
	n.upload()
	producers, groupEpoch := map[core.ProducerID]bool{}, int64(0)
	for round := range 3 {
		n.freezeAllBut(id)
		n.Groups()
		n.pass(time.Second)
		if epoch := n.Join("billing", "m", "", "t").MemberEpoch; epoch <= groupEpoch {
			t.Fatalf("round %d: the group has epoch %d, but already had %d", round, epoch, groupEpoch)
		} else {
			groupEpoch = epoch
		}
		p := n.NewTransactionalProducer("app")
		if producers[p.Producer.ID] {
			t.Fatalf("round %d: producer ID %d is issued again", round, p.Producer.ID)
		}
		producers[p.Producer.ID] = true
		p.Produce(id, 1)
		p.Commit()
		n.ProduceAttributes(schedule, proto.Attributes{Delay: 500})
		n.upload()
		if got, want := len(n.ReadAll(id)), 2*(round+1); got != want {
			t.Fatalf("round %d: the topic has %d records instead of %d", round, got, want)
		}
		n.Bucket.Hold = nil
		n.restore()
	}
}

// The partition may come back from a later moment than the group, with a higher owner epoch.
func TestMembersJoinAgainAfterARestore(t *testing.T) {
	n := newNode(t)
	id := n.tiered("t")
	n.Groups()
	n.pass(time.Second)
	old := n.Join("billing", "m", "", "t").MemberEpoch
	later := old + 100
	n.Own(id, "billing", later)
	n.upload()
	n.restore()
	_, err := n.Heartbeat("billing", "m", old, 0)
	shardtest.WantCode(t, err, proto.CodeUnknownMember)
	if epoch := n.Join("billing", "m", "", "t").Assignment.Topics[0].Partitions[0].OwnerEpoch; epoch <= later {
		t.Fatalf("the member owns the partition under epoch %d, but the partition already has %d", epoch, later)
	}
}

// A single broker's epochs are in neither its snapshot nor, for an untiered topic, a restore point.
func TestEveryRestoreBeginsALaterEra(t *testing.T) {
	n := newNode(t)
	ids := []core.PartitionID{n.tiered("t"), n.Create("plain", 1).Partitions[0].ID}
	for range 3 {
		n.upload()
		before := map[core.PartitionID]core.LeaderEpoch{}
		for _, id := range ids {
			before[id] = n.Owner(id).Parts(id).LeaderEpoch()
		}
		n.restore()
		for _, id := range ids {
			if after := n.Owner(id).Parts(id).LeaderEpoch(); after.Era() <= before[id].Era() {
				t.Fatalf("partition %d continues in epoch %d after epoch %d", id, after, before[id])
			}
		}
	}
}

// Either the snapshot or the restore point may have the partition's newest epoch.
func TestRestoredEpochFollowsTheSnapshotAndTheRestorePoint(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	state := n.Service().State()
	assigned, _ := state.LeaderAssignment(id)
	for _, point := range []core.Term{0, 5000} {
		want := max(core.Term(max(0, assigned.Epoch)), point) + core.LeaderEpochGap
		if got, ok := state.EpochAfterRestore(id, point); !ok || got != want {
			t.Errorf("after the epochs %d and %d, the partition continues in %d, want %d", assigned.Epoch, point, got, want)
		}
	}
}

func TestScheduledMessagesSurviveARestore(t *testing.T) {
	n := newNode(t)
	id := n.tiered("t")
	schedule := n.schedule("t")
	for range 200 { // several objects
		n.ProduceAttributes(schedule, proto.Attributes{Delay: time.Minute.Milliseconds()})
	}
	n.upload()
	n.restore()
	n.wantRecords(id, nil)
	n.pass(2 * time.Minute)
	if got := len(n.ReadAll(id)); got != 200 {
		t.Fatalf("%d of 200 scheduled messages were delivered", got)
	}
}

func TestRestoreEndsNoTransactionHalfway(t *testing.T) {
	n := newNode(t)
	id := n.tiered("t")
	p := n.NewTransactionalProducer("app")
	p.Produce(id, 3)
	p.Abort()
	p.Produce(id, 2)
	p.Commit()
	n.upload()
	want := n.ReadAll(id)
	p.Produce(id, 4) // stays open
	n.upload()
	n.restore()
	n.produce(id, 1)
	if got := n.ReadAll(id); len(got) != 4 || got[0].Offset != 3 {
		t.Fatalf("got %d records, want the 2 committed ones of %d and 2 new ones: %+v", len(got), len(want), got)
	}
}

func TestRestoredClusterNeverWritesToTheOriginalsPrefix(t *testing.T) {
	n := newNode(t)
	ids := []core.PartitionID{n.tiered("deleted"), n.tiered("expires", "retention.ms", "1h"),
		n.tiered("compacted", "cleanup.policy", "compact"), n.tiered("untiered")}
	for _, id := range ids {
		n.produce(id, 45)
	}
	n.upload()
	original := object.ClusterPrefix(n.View.ClusterID())
	want := n.objects(original)

	n.restore()
	own := object.ClusterPrefix(n.View.ClusterID())
	n.Bucket.Fail = func(op *core.BucketOp) error {
		if op.Kind != core.BucketGet && op.Kind != core.BucketList && !strings.HasPrefix(op.Key, own) {
			t.Errorf("the restored cluster sends a %v for %s", op.Kind, op.Key)
		}
		return nil
	}
	for _, id := range ids {
		n.produce(id, 45)
	}
	n.upload()
	n.Admin(&proto.DeleteTopicRequest{Name: "deleted"})
	n.Admin(&proto.AlterTopicRequest{Name: "untiered",
		Set: []proto.TopicConfig{{Key: "remote.storage.enable", Value: "false"}}})
	for range 4 {
		n.pass(time.Hour)
	}
	for _, id := range ids[:2] {
		if left := n.Bucket.Store.Keys(object.DataPrefix(n.View.ClusterID(), id)); len(left) > 0 {
			t.Errorf("the restored cluster has not deleted its own objects %v", left)
		}
	}
	n.wantObjects(original, want)
}

func TestRequestsDoNotGrowWithOffloadedHistory(t *testing.T) {
	requests := func(batches int) (count int) {
		n := newNode(t)
		n.produce(n.tiered("t"), batches)
		n.upload()
		n.restore(func(o *restore.Options) {
			o.Store = storeFunc(func(op *core.BucketOp) {
				n.Bucket.Store.Do(t.Context(), op)
				count += 1 + len(op.Keys)
			})
		})
		return count
	}
	if short, long := requests(10), requests(1000); long > short {
		t.Fatalf("a restore takes %d requests and listed keys, but %d with 100 times the history", short, long)
	}
}

func TestRetentionOptionKeepsRecordsThatExpiredDuringTheOutage(t *testing.T) {
	for retention, kept := range map[string]bool{"": false, "1m": false, "unlimited": true} {
		n := newNode(t)
		id := n.tiered("t", "retention.ms", "1h")
		n.produce(id, 45)
		n.upload()
		n.Clock.Advance(3 * time.Hour)
		n.restore(func(o *restore.Options) { o.Retention = retention })
		n.pass(10 * time.Minute)
		if start := n.Owner(id).Parts(id).Log.StartOffset(); (start == 0) != kept {
			t.Errorf("with the retention %q, the log starts at offset %d", retention, start)
		}
		if got := n.View.TopicByName("t").Config.RetentionTime; got < time.Hour {
			t.Errorf("the retention %q has lowered retention.ms to %v", retention, got)
		}
	}
}
