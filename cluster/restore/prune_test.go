package restore_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/object"
)

// prune prunes a cluster, and returns how many of its keys are left.
func (n *node) prune(o restore.Options) int {
	n.T.Helper()
	p, err := restore.NewPruning(n.T.Context(), o)
	if err == nil {
		err = p.Execute(n.T.Context())
	}
	if err != nil {
		n.T.Fatal(err)
	}
	return len(n.objects(object.ClusterPrefix(o.Cluster)))
}

// fence leaves the marker with which release 0.4 began a restore.
func (n *node) fence(cluster string) {
	n.Bucket.Store.Put(object.RestoredKey(cluster, 1), nil)
}

// replace restores the node's cluster as the command does.
func (n *node) replace() { n.restore(func(o *restore.Options) { o.Hold = true }) }

func TestPruningKeepsWhatAnyRestoredClusterNeeds(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	first, want := n.options(), n.ReadAll(id)
	n.replace()
	second := n.options()
	trim := func(offset core.Offset) {
		n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: offset})
		n.pass(2 * time.Hour)
	}
	whole := n.prune(first)
	n.wantRecords(id, want)
	if trim(40); n.prune(first) >= whole {
		t.Fatal("no trimmed object was deleted")
	}

	n.replace()
	n.prune(second)
	n.prune(first)
	n.wantRecords(id, want[40:])
	if trim(core.Offset(len(want))); n.prune(first) != 0 {
		t.Fatalf("%d keys are left", len(n.objects(object.ClusterPrefix(first.Cluster))))
	}
}

func TestPruningDeletesNothingInDoubt(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	old := n.options()
	wantRefusal := func(text string) {
		t.Helper()
		_, err := restore.NewPruning(t.Context(), old)
		wantError(t, err, text)
	}
	wantRefusal("may still be in use")
	n.fence(old.Cluster)
	wantRefusal("may still be in use")

	n.replace()
	prefix := object.PartitionPrefix(old.Cluster, id)
	before := n.objects(prefix)
	for _, key := range n.points(id) {
		n.corrupt(key)
	}
	n.prune(old)
	n.wantObjects(prefix, before)

	for key := range n.objects(object.MetadataPrefix(n.View.ClusterID())) {
		n.Bucket.Store.Delete(key)
	}
	wantRefusal("may be unfinished")
}

func TestAPredecessorDoesNotAllowPruningItsSuccessor(t *testing.T) {
	n, _ := uploadedNode(t, "delete")
	n.replace()
	second := n.options()
	n.fence(second.Cluster) // its restore fails
	_, err := restore.NewPruning(t.Context(), second)
	wantError(t, err, "may still be in use")

	if err := restore.Fence(t.Context(), n.Bucket.Store, second.Cluster); err != nil {
		t.Fatal(err)
	}
	_, err = restore.NewPruning(t.Context(), second)
	wantError(t, err, "only copy")
}

func TestPruningAcceptsAFenceWithoutAHold(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	old, want := n.options(), n.ReadAll(id)
	n.restore()
	if err := restore.Fence(t.Context(), old.Store, old.Cluster); err != nil {
		t.Fatal(err)
	}
	n.prune(old)
	n.wantRecords(id, want)
}

func TestPruningRejectsAnIdleClusterThatIsStillRunning(t *testing.T) {
	n, _ := uploadedNode(t, "delete")
	n.drill()
	o, before := n.options(), n.objects("")
	o.Store = storeFunc(func(op *core.BucketOp) {
		n.Bucket.Store.Do(t.Context(), op)
		for i, k := range op.Keys {
			if _, old := before[k.Key]; !old {
				op.Keys[i].Modified = 1
			}
		}
	})
	n.pass(20 * time.Minute)
	_, err := restore.NewPruning(t.Context(), o)
	wantError(t, err, "since it was restored", "--force")
	o.Force = true
	n.prune(o)
	if _, ok := n.Bucket.Store.Object(object.RestoredKey(o.Cluster, 0)); !ok {
		t.Error("the pruned cluster is not fenced")
	}
}
