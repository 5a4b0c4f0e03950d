package restore_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func clusterOf(t *testing.T, files core.FS) string {
	t.Helper()
	_, id, err := format.ReadIdentity(files)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func wantError(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Fatalf("got the error %q, want one with %q", err, text)
		}
	}
}

// uploadedNode returns a node whose only topic is completely in the bucket.
func uploadedNode(t *testing.T, policy string) (*node, core.PartitionID) {
	n := newNode(t)
	id := n.tiered("t", "cleanup.policy", policy)
	n.produce(id, 45)
	n.upload()
	return n, id
}

// wantUnfinished checks that a broker rejects a directory, unless the restore has left it empty.
func wantUnfinished(t *testing.T, files *mem.FS) {
	t.Helper()
	if entries, _ := files.List("."); len(entries) == 0 {
		return
	}
	if _, err := datadir.Open(files, datadir.Options{Shards: 1}); !errors.Is(err, datadir.ErrRestoreUnfinished) {
		t.Fatalf("opening the directory of an interrupted restore returns %v", err)
	}
}

func TestRestoreCanBeRepeatedAfterAnyFailedRequest(t *testing.T) {
	n, id := uploadedNode(t, "compact")
	want, o := n.ReadAll(id), n.options()
	original := n.objects("")
	for at := 1; ; at++ {
		files, failing, left := mem.New(), o, at
		failing.Hold = true
		failing.Store = storeFunc(func(op *core.BucketOp) {
			if left--; left > 0 {
				n.Bucket.Store.Do(t.Context(), op)
			} else {
				op.Err = errors.New("the network is down")
			}
		})
		err := n.tryRestore(files, failing)
		if left > 0 {
			n.Bucket.Store.Delete(object.HoldMarkerKey(o.Cluster, clusterOf(t, files)))
			n.wantObjects(object.ClusterPrefix(o.Cluster), original)
			return
		}
		wantError(t, err, "the network is down")
		files = powerLoss(files)
		wantUnfinished(t, files)
		if err := n.tryRestore(files, o); err != nil {
			t.Fatalf("after request %d failed: %v", at, err)
		}
		if ids, _ := restore.Clusters(t.Context(), o.Store); len(ids) != 1+at {
			t.Fatalf("%d restores have left the prefixes %v", at, ids)
		}
		n.start(files)
		n.wantRecords(id, want)
	}
}

func TestRestoreCanBeRepeatedAfterAPowerLoss(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "the restore is the same for a cluster")
	n, id := uploadedNode(t, "compact")
	want, o := n.ReadAll(id), n.options()
	for at := 0; ; at += 7 {
		files := mem.New()
		fault := files.Inject(&mem.Fault{Skip: at, Count: -1})
		err := n.tryRestore(files, o)
		if fault.Hits() == 0 {
			return
		}
		files = files.Crash(uint64(at), mem.CrashOptions{})
		if _, rejected := datadir.CheckRestorable(files); rejected == nil {
			wantUnfinished(t, files)
			err = n.tryRestore(files, o)
		} else if errors.Is(rejected, datadir.ErrNotEmpty) {
			err = nil // only the last fsync has failed, so the directory must be complete
		}
		if err != nil {
			t.Fatalf("after %d operations: %v", at, err)
		}
		n.start(files)
		n.wantRecords(id, want)
	}
}

// A copy of an unfinished directory knows the ID of a cluster that may be running by now.
func TestRepeatedRestoreLeavesAFinishedClusterAlone(t *testing.T) {
	n, _ := uploadedNode(t, "delete")
	files, o := mem.New(), n.options()
	var copied *mem.FS
	watched := o
	watched.Store = storeFunc(func(op *core.BucketOp) {
		n.Bucket.Store.Do(t.Context(), op)
		copied = powerLoss(files)
	})
	if err := n.tryRestore(files, watched); err != nil {
		t.Fatal(err)
	}
	finished := object.ClusterPrefix(clusterOf(t, files))
	want := n.objects(finished)
	if err := n.tryRestore(copied, o); err != nil {
		t.Fatal(err)
	}
	n.wantObjects(finished, want)
}

func TestRestoreRejectsBadInputAndChangesNothing(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	bucket, want := n.objects(""), n.ReadAll(id)
	if err := n.tryRestore(n.Disks[0].Dir.FS, n.options()); !errors.Is(err, datadir.ErrNotEmpty) {
		t.Errorf("restoring into a broker's directory returns %v", err)
	}
	for _, unknown := range []string{"0123456789abcdef0123456789abcdef", "", "../test", "a b"} {
		files, o := mem.New(), n.options()
		o.Cluster = unknown
		if err := n.tryRestore(files, o); !errors.Is(err, restore.ErrUnknownCluster) {
			t.Errorf("restoring the cluster %q returns %v", unknown, err)
		}
		if entries, _ := files.List("."); len(entries) > 0 {
			t.Errorf("restoring the cluster %q has created %v", unknown, entries)
		}
	}
	n.wantObjects("", bucket)
	n.Restart(powerLoss(n.Disks[0].Dir.FS), small)
	n.wantRecords(id, want)
}

func TestCorruptSnapshotIsReplacedByAnOlderOne(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	want, prefix := n.ReadAll(id), object.MetadataPrefix(n.View.ClusterID())
	n.Create("later", 1)
	n.upload()
	keys := n.Bucket.Store.Keys(prefix)
	older, newest := keys[len(keys)-2], keys[len(keys)-1]
	n.corrupt(newest)
	chosen := n.options()
	chosen.Snapshot = newest
	wantError(t, n.tryRestore(mem.New(), chosen), newest, "checksum", "bucket's versions", "--snapshot "+older)
	if warnings, err := n.dryRun(n.options()); err != nil || len(warnings) != 1 || !strings.Contains(warnings[0].Text, newest) {
		t.Fatalf("got the warnings %v and the error %v", warnings, err)
	}
	n.restore()
	n.wantRecords(id, want)
}

func TestSnapshotOfACloneNeedsTheOperatorsChoice(t *testing.T) {
	n, _ := uploadedNode(t, "delete")
	own := n.newest(object.MetadataPrefix(n.View.ClusterID()))
	clone := n.Service().State().Clone()
	clone.SkipAhead(shardtest.Start)
	clone.ResetRemote(77, 0)
	foreign := object.MetadataKey(n.View.ClusterID(), object.MetadataName{Epoch: clone.Epoch(), Token: 77})
	n.Bucket.Store.Put(foreign, clone.AppendRemoteSnapshot(nil))
	wantError(t, n.tryRestore(mem.New(), n.options()), "--snapshot "+own, "--snapshot "+foreign)
	n.restore(func(o *restore.Options) { o.Snapshot = own })
}

func TestURLThatIncludesTheClustersIDHasNoClusters(t *testing.T) {
	n, _ := uploadedNode(t, "delete")
	prefix, inside := object.ClusterPrefix(n.View.ClusterID()), newNode(t).Bucket.Store
	for key, b := range n.objects(prefix) {
		inside.Put(strings.TrimPrefix(key, prefix), []byte(b))
	}
	if ids, err := restore.Clusters(t.Context(), inside); len(ids) > 0 || err != nil {
		t.Errorf("found the clusters %v, with the error %v", ids, err)
	}
}

func TestSkippedRestorePointTakesItsObjectsAlong(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	n.produce(id, 1) // this gets a restore point at once, and the rest after the interval
	want := n.ReadAll(id)
	n.produce(id, 20)
	n.upload()
	n.restore(func(o *restore.Options) { o.Skip = []string{n.point(id)} })
	n.wantRecords(id, want)
}

func TestRestorePointUnderAnotherPartitionsKeyIsRejected(t *testing.T) {
	n := newNode(t)
	a, b := n.tiered("a"), n.tiered("b")
	n.upload()
	misplaced, _ := n.Bucket.Store.Object(n.point(a))
	n.Bucket.Store.Put(n.point(b), misplaced)
	if err := n.tryRestore(mem.New(), n.options()); !errors.Is(err, object.ErrForeign) {
		t.Fatalf("the restore returns %v", err)
	}
}

func TestMissingObjectOfACompactedTopicIsNeverSkippedSilently(t *testing.T) {
	for _, harm := range []string{"missing", "corrupt"} {
		n, id := uploadedNode(t, "compact")
		end := n.Owner(id).Parts(id).Log.EndOffset()
		key := n.Bucket.Store.Keys(object.DataPrefix(n.View.ClusterID(), id))[0]
		if n.corrupt(key); harm == "missing" {
			n.Bucket.Store.Delete(key)
		}
		wantError(t, n.tryRestore(mem.New(), n.options()), "--skip "+key)

		n.restore(func(o *restore.Options) { o.Skip = []string{key} })
		if a := n.One(n.FetchRequest(id, 0)); a.Err == nil {
			t.Errorf("reading the offsets of a %s object returns no error", harm)
		}
		if a := n.One(n.FetchRequest(id, end-1)); len(shardtest.RecordsIn(t, a.Batches)) == 0 {
			t.Errorf("reading after a %s object returns %v", harm, a.Err)
		}
	}
}

// The live cluster replaces its snapshot and its restore point right after each has been listed.
func TestRestoreFollowsALiveCluster(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	files, o, replaced := mem.New(), n.options(), map[bool]bool{}
	o.Store = storeFunc(func(op *core.BucketOp) {
		if isPoint := strings.Contains(op.Key, "/point/"); op.Kind == core.BucketGet && !replaced[isPoint] {
			replaced[isPoint] = true
			n.produce(id, 1)
			n.upload()
			n.produce(id, 1)
			n.Create(map[bool]string{false: "first", true: "second"}[isPoint], 1)
			n.upload()
			if !isPoint {
				n.Bucket.Store.Delete(op.Key) // as the controller does an hour later
			}
			if _, exists := n.Bucket.Store.Object(op.Key); exists {
				t.Fatalf("the cluster has not replaced %s", op.Key)
			}
		}
		n.Bucket.Store.Do(t.Context(), op)
	})
	if err := n.tryRestore(files, o); err != nil {
		t.Fatal(err)
	}
	want := n.ReadAll(id)
	n.start(files)
	n.wantRecords(id, want)
	if n.View.TopicByName("first") == nil {
		t.Error("the restore has not used the newer snapshot")
	}
}
