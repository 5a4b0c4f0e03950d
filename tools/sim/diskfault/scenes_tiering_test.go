package diskfault

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

const tiered = "remote.storage.enable=true"

var tieringScenes = []*scene{
	{name: "upload-and-offload", sizes: anySize, bucket: true, prepare: fillOrders, play: func(r *run) {
		t := r.startWatchingLeader("orders")
		t.tiered = true
		r.alter(t, tiered, "local.retention.bytes=0")
		r.awaitOffload(t)
	}},
	{name: "read-from-bucket", sizes: anySize, bucket: true, prepare: offloadOrders, play: playReads},
	{name: "verify-bucket", sizes: single, bucket: true, prepare: offloadOrders, play: func(r *run) {
		r.verifyBucket(r.startWatchingLeader("orders"))
	}},
	{name: "trim-bucket", sizes: anySize, bucket: true, configureShard: frequentSweeps, prepare: offloadOrders, play: func(r *run) {
		t := r.startWatchingLeader("orders")
		r.trim(t, t.end()-5)
		r.sleep(8e9)
	}},
	{name: "delete-from-bucket", sizes: single, bucket: true, configureShard: frequentSweeps,
		prepare: func(r *run) {
			offloadOrders(r)
			kept := r.create("kept", tiered, "local.retention.bytes=0")
			r.fill(kept)
			r.awaitOffload(kept)
		},
		play: func(r *run) {
			r.delete(r.startWatchingLeader("orders"))
			r.sleep(8e9)
		}},
	{name: "rewrite-bucket", sizes: single, bucket: true, configureShard: frequentSweeps,
		prepare: func(r *run) {
			prepareTombstones(r)
			r.topic("table").tiered = true
			r.alter(r.topic("table"), tiered)
			r.sleep(10e9)
		},
		play: func(r *run) {
			playCompaction(r)
			r.sleep(5e9)
		}},
	{name: "copy-quarantines", sizes: cluster, bucket: true, corrupts: true, configureShard: frequentSweeps,
		prepare: loseObjectOfLaggingNode, play: func(r *run) {
			r.start(r.Nodes[1:]...)
			t, n := r.topic("orders"), r.Nodes[0]
			r.leader(t)
			r.watch(n)
			r.start()
			r.await(func() string {
				entries, _ := n.Files.List(datadir.QuarantineDir)
				return unless(len(entries) == 1, "the lagging replica is not quarantined")
			})
			r.trim(t, t.end()-5) // the bucket still lacks the first messages
			r.sleep(2e9)
		}},
	{name: "restore", sizes: single, bucket: true, configureShard: frequentSweeps, play: playRestore, prepare: func(r *run) {
		offloadOrders(r)
		r.sleep(5e9) // a restore point covers everything
		r.clusterID = r.NewestView().ClusterID()
	}},
}

func frequentSweeps(o *port.Options) {
	remote := &o.Remote
	remote.RestorePointInterval, remote.SnapshotInterval, remote.PurgeDelay = time.Second, time.Second, time.Second
	remote.SweepInterval, remote.CompactionCheckInterval, remote.RewriteInterval = 3*time.Second, 2*time.Second, 2*time.Second
}

func offloadOrders(r *run) {
	t := r.create("orders", tiered, "local.retention.bytes=0")
	r.fill(t)
	r.awaitOffload(t)
}

// loseObjectOfLaggingNode leaves the first messages only on the first node, whose log ends before the others' begin.
func loseObjectOfLaggingNode(r *run) {
	t := r.create("orders", tiered)
	r.fill(t)
	r.sleep(2e9)
	r.stop(r.Nodes[0])
	behind := t.end()
	for i := range 30 {
		r.produce(t, fmt.Sprint("later", i, "-"), 1, 100<<10)
	}
	r.alter(t, "local.retention.bytes=0")
	r.awaitOffload(t)
	r.await(func() string {
		return unless(r.describeRemote(t).LocalStartOffset > behind, "the leader still has the first node's end")
	})
	r.sleep(5e9) // the follower offloads too
	// The first node's manifest is older than the loss, so this setting would make it offload the messages when it returns.
	r.alter(t, "local.retention.bytes=1073741824")
	r.Bucket.Store.Delete(r.Bucket.Store.Keys(object.DataPrefix(r.NewestView().ClusterID(), r.partitionID(t)))[0])
	r.ask(r.leaderOf(t.name), &proto.AlterRemoteRequest{Action: proto.RemoteActionVerify, Topic: t.name})
	r.await(func() string { return unless(r.describeRemote(t).MissingObjects > 0, "no object is missing") })
	r.sleep(2e9)
}

func (r *run) describeRemote(t *topic) (p proto.RemotePartition) {
	r.await(func() string {
		topics := ask[*proto.DescribeRemoteResponse](r, r.leaderOf(t.name), &proto.DescribeRemoteRequest{Topic: t.name}).Topics
		if len(topics) == 0 || len(topics[0].Partitions) == 0 {
			return t.name + " has no leader"
		}
		p = topics[0].Partitions[0]
		return unless(!p.Error.Failed(), p.Error.Text)
	})
	return p
}

// awaitOffload waits until the first large batch is only in the bucket.
func (r *run) awaitOffload(t *topic) {
	large := t.messages[slices.IndexFunc(t.messages, func(m message) bool { return m.bytes > 1<<10 })]
	r.await(func() string {
		p := r.describeRemote(t)
		return unless(p.LocalStartOffset > large.offset && p.RemoteEndOffset >= t.end(), fmt.Sprintf("%s is not offloaded: %+v", t.name, p))
	})
	r.sleep(100e6)
}

// verifyBucket has the leader download and check all of a topic's objects.
func (r *run) verifyBucket(t *topic) {
	since := r.leader(t).Now() / 1e6
	r.await(func() string {
		p := r.describeRemote(t)
		if p.MissingObjects > 0 {
			r.fail("the bucket lacks objects of %s: %+v", t.name, p)
		}
		if !p.Verifying && p.VerifiedMs < since {
			r.ask(r.leaderOf(t.name), &proto.AlterRemoteRequest{Action: proto.RemoteActionVerify, Topic: t.name})
		}
		return unless(!p.Verifying && p.VerifiedMs >= since, fmt.Sprintf("the verification has not finished: %+v", p))
	})
}

// playRestore runs "pulsemq remote restore" on an empty disk until the data directory is complete.
func playRestore(r *run) {
	n := r.Nodes[0]
	n.Files = mem.New()
	config := r.Plan.Config(n.ID)
	config.Storage.JournalSize = journalFiles * config.Storage.JournalFileSize
	r.watch(n)
	r.await(func() string {
		r.injector.attach(n)
		plan, err := restore.NewPlan(context.Background(), restore.Options{Store: offlineBucket{r}, Cluster: r.clusterID, Config: &config})
		if err == nil {
			_, err = plan.Execute(context.Background(), restore.Target{Files: n.Files, Rand: r.Source(), Now: time.Unix(0, n.Now())})
		}
		// A restore whose last step reports an error may have finished. Only then is the directory not restorable.
		_, finished := datadir.CheckRestorable(n.Files.Kill(0))
		return unless(err == nil || finished != nil, fmt.Sprint("the restore fails: ", err))
	})
	r.injector.victims = nil // other scenes have the startup
	r.start()
}

// offlineBucket is the bucket as a program outside of the broker sees it.
type offlineBucket struct{ *run }

func (b offlineBucket) Do(ctx context.Context, op *core.BucketOp) {
	takesEffect, err := b.injector.onBucket(b.Nodes[0], op)
	if err == nil || takesEffect {
		b.Bucket.Store.Do(ctx, op)
	}
	if err != nil {
		op.BucketResult = core.BucketResult{Err: err}
	}
}
