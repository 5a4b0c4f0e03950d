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

func (n *node) fence(cluster string) {
	if err := restore.Fence(n.T.Context(), n.Bucket.Store, cluster, time.Unix(0, n.Clock.Wall)); err != nil {
		n.T.Fatal(err)
	}
}

// replace restores a cluster as the command does.
func (n *node) replace(cluster string) {
	n.fence(cluster)
	n.restore()
	if err := restore.MarkFinished(n.T.Context(), n.Bucket.Store, cluster, n.View.ClusterID()); err != nil {
		n.T.Fatal(err)
	}
}

func TestPruningKeepsWhatAnyRestoredClusterNeeds(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	first, want := n.options(), n.ReadAll(id)
	n.replace(first.Cluster)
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

	n.replace(second.Cluster)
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

	n.replace(old.Cluster)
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
	n.replace(n.options().Cluster)
	second := n.options()
	n.fence(second.Cluster) // its restore fails
	_, err := restore.NewPruning(t.Context(), second)
	wantError(t, err, "may still be in use")

	if err := restore.MarkFinished(t.Context(), n.Bucket.Store, second.Cluster, "deleted"); err != nil {
		t.Fatal(err)
	}
	_, err = restore.NewPruning(t.Context(), second)
	wantError(t, err, "only copy")
}
