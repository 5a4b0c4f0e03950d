package restore_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// withClonesTopic returns a node with an empty topic "t". The bucket has only the records of a clone's
// topic under that partition's ID.
func withClonesTopic(t *testing.T) (*node, core.PartitionID) {
	n, clone := newNode(t), newNode(t)
	id := n.tiered("t")
	n.upload()
	n.deletePoints(id)

	clone.Admin(&proto.CreateTopicRequest{Name: "not valid"}) // uses up the topic ID that "t" has
	if clone.tiered("theirs") != id || clone.View.TopicByName("theirs").ID == n.View.TopicByName("t").ID {
		t.Fatal("the topics must have the same partition ID, and different topic IDs")
	}
	clone.produce(id, 45)
	clone.upload()
	for key, b := range clone.objects(object.PartitionPrefix(n.View.ClusterID(), id)) {
		n.Bucket.Store.Put(key, []byte(b))
	}
	return n, id
}

func TestRestoreRejectsTheRestorePointOfAClonesTopic(t *testing.T) {
	n, id := withClonesTopic(t)
	key := n.point(id)
	wantError(t, n.tryRestore(mem.New(), n.options()), "for another topic", "--skip "+key)
	n.restore(func(o *restore.Options) { o.Skip = n.points(id) })
	n.wantRecords(id, nil)
}

func TestLostPartitionRejectsTheRestorePointOfAClonesTopic(t *testing.T) {
	n, id := withClonesTopic(t)
	clusterOnly(t)
	n.lose("t")
	n.wantWaiting(id, "for another topic")
	n.deletePoints(id)
	n.pass(time.Minute)
	n.wantRecords(id, nil)
}

func TestAPartitionIsNotRebuiltFromTheObjectsOfAClonesTopic(t *testing.T) {
	n, id := withClonesTopic(t)
	n.deletePoints(id)
	if shardtest.Clustered() {
		n.lose("t")
		n.pass(time.Minute)
	} else {
		n.restore()
	}
	n.wantRecords(id, nil)
}
