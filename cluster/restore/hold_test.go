package restore_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/object"
)

// drill restores the node's cluster with a hold, and leaves the node running.
func (n *node) drill() *mem.FS {
	n.T.Helper()
	files, o := mem.New(), n.options()
	o.Hold = true
	if err := n.tryRestore(files, o); err != nil {
		n.T.Fatal(err)
	}
	return powerLoss(files)
}

// trimAll removes all of a partition's records, and waits for a sweep.
func (n *node) trimAll(id core.PartitionID) {
	records := n.ReadAll(id)
	n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: core.Offset(records[len(records)-1].Offset + 1)})
	n.awaitDeletions()
}

func (n *node) awaitDeletions() {
	for range 4 {
		n.pass(40 * time.Minute)
	}
}

func TestAHoldKeepsOnlyTheNeededObjectsUntilItEnds(t *testing.T) {
	for _, c := range []struct{ policy, removal, end string }{
		{"delete", "trim", "release"}, {"delete", "trim", "delete the prefix"}, {"delete", "trim", "none"},
		{"delete", "delete", "delete the prefix"}, {"compact", "delete", "release"}, {"compact", "turn off", "release"},
	} {
		t.Run(c.policy+"/"+c.removal+"/"+c.end, func(t *testing.T) {
			n, id := uploadedNode(t, c.policy)
			o, records, shard := n.options(), n.ReadAll(id), n.Owner(id)
			prefix := object.DataPrefix(o.Cluster, id)
			needed, files := n.objects(prefix), n.drill()
			n.pass(20 * time.Minute)
			n.produce(id, 45)
			if n.upload(); maps.Equal(n.objects(prefix), needed) || len(shard.RemoteStatus().Holds) != 1 {
				t.Fatalf("want new uploads and a hold, but the status is %+v", shard.RemoteStatus())
			}
			switch c.removal {
			case "trim":
				n.trimAll(id)
			case "delete":
				n.Admin(&proto.DeleteTopicRequest{Name: "t"})
			case "turn off":
				n.Admin(&proto.AlterTopicRequest{Name: "t", Set: []proto.TopicConfig{{Key: "remote.storage.enable", Value: "false"}}})
			}
			n.awaitDeletions()
			n.wantObjects(prefix, needed)

			switch holder := clusterOf(t, files); c.end {
			case "none":
				n.start(files)
				n.wantRecords(id, records)
				return
			case "release":
				if err := restore.Release(t.Context(), o, holder); err != nil {
					t.Fatal(err)
				}
			case "delete the prefix":
				for key := range n.objects(object.ClusterPrefix(holder)) {
					n.Bucket.Store.Delete(key)
				}
			}
			n.awaitDeletions()
			if n.wantObjects(prefix, nil); len(shard.RemoteStatus().Holds) > 0 {
				t.Error("the status still has the hold")
			}
		})
	}
}

func TestReleasingOneHoldLeavesTheOther(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	want, first, second := n.ReadAll(id), n.drill(), n.drill()
	if err := restore.Release(t.Context(), n.options(), clusterOf(t, first)); err != nil {
		t.Fatal(err)
	}
	n.trimAll(id)
	n.start(second)
	n.wantRecords(id, want)
}

func TestASweepDuringARestoreDeletesNothing(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	want, files, o, swept := n.ReadAll(id), mem.New(), n.options(), false
	o.Hold, o.Store = true, storeFunc(func(op *core.BucketOp) {
		n.Bucket.Store.Do(t.Context(), op)
		if op.Kind == core.BucketGet && strings.HasPrefix(op.Key, object.PointPrefix(o.Cluster, id)) && !swept {
			swept = true
			n.trimAll(id)
		}
	})
	if err := n.tryRestore(files, o); err != nil || !swept {
		t.Fatalf("the restore returns %v, and swept is %t", err, swept)
	}
	n.start(powerLoss(files))
	n.wantRecords(id, want)
}

// Each request in turn takes effect but fails, and the operator interrupts the restore at that moment.
func TestAFailedRestoreLeavesTheBucketAsItWas(t *testing.T) {
	n, _ := uploadedNode(t, "compact")
	before := n.objects("")
	for at := 1; ; at++ {
		ctx, cancel := context.WithCancel(t.Context())
		o, left := n.options(), at
		o.Hold, o.Store = true, storeFunc(func(op *core.BucketOp) {
			n.Bucket.Store.Do(ctx, op)
			if left--; left == 0 {
				op.Err = errors.New("timed out")
				cancel()
			}
		})
		plan, err := restore.NewPlan(ctx, o)
		if err == nil {
			_, err = plan.Execute(ctx, restore.Target{Files: mem.New(), Rand: n.random, Now: time.Unix(0, n.Clock.Wall)})
		}
		if cancel(); (err == nil) != (left > 0) {
			t.Fatalf("if request %d fails, the restore returns %v", at, err)
		} else if err == nil {
			return
		}
		n.wantObjects("", before)
	}
}

func TestADrillNeedsOnlyReadAccessToTheOldCluster(t *testing.T) {
	n, _ := uploadedNode(t, "delete")
	o := n.options()
	o.Hold, o.Store = true, storeFunc(func(op *core.BucketOp) {
		if (op.Kind == core.BucketPut || op.Kind == core.BucketDelete) && strings.HasPrefix(op.Key, object.ClusterPrefix(o.Cluster)) {
			op.Err = core.ErrBucketDenied
		} else {
			n.Bucket.Store.Do(t.Context(), op)
		}
	})
	plan, err := restore.NewPlan(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	_, err = plan.Execute(t.Context(), restore.Target{Files: mem.New(), Rand: n.random, Now: time.Unix(0, n.Clock.Wall)})
	if err != nil || plan.Held || len(plan.Warnings) != 1 {
		t.Errorf("got %v and the warnings %v, want one warning and no hold", err, plan.Warnings)
	}
}
