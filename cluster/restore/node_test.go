package restore_test

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestMain(m *testing.M) { shardtest.Main(m) }

// node is a broker that can be lost and restored.
type node struct {
	*shardtest.Node
	random *rand.ChaCha8
}

// small makes a few kilobytes fill several objects and pages.
func small(o *port.Options) {
	o.Remote.ObjectBytes, o.Remote.BlockBytes, o.Remote.PointTailBytes = 8<<10, 4<<10, 2<<10
	o.Remote.PageEntries, o.Remote.RestorePointInterval = 2, 2*time.Second
	o.Remote.SnapshotInterval = time.Second
}

func newNode(t *testing.T) *node {
	return &node{shardtest.New(t, 1, small), rand.NewChaCha8([32]byte{1})}
}

// tiered creates a tiered topic and returns its only partition.
func (n *node) tiered(name string, settings ...string) core.PartitionID {
	return n.Create(name, 1, append(settings, "remote.storage.enable", "true")...).Partitions[0].ID
}

// pass lets time go by in 40 steps.
func (n *node) pass(d time.Duration) {
	for range 40 {
		n.Clock.Advance(d / 40)
		n.RunUntilIdle()
	}
}

// upload waits until the bucket has everything.
func (n *node) upload() { n.pass(10 * time.Second) }

func (n *node) options() restore.Options {
	c := core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	c.Broker.Shards, c.Broker.NodeID = 1, 1
	c.Storage.JournalFileSize, c.Storage.JournalSize = datadir.JournalFileBytesMin, 3*datadir.JournalFileBytesMin
	return restore.Options{Store: n.Bucket.Store, Cluster: n.View.ClusterID(), Config: &c}
}

// tryRestore restores the node's cluster into a directory.
func (n *node) tryRestore(files core.FS, o restore.Options) error {
	plan, err := restore.NewPlan(context.Background(), o)
	if err == nil {
		_, err = plan.Execute(context.Background(),
			restore.Target{Files: files, Rand: n.random, Now: time.Unix(0, n.Clock.Wall)})
	}
	return err
}

// restore replaces the node with one that is restored from the bucket.
func (n *node) restore(change ...func(*restore.Options)) {
	n.T.Helper()
	files, o := mem.New(), n.options()
	for _, f := range change {
		f(&o)
	}
	if err := n.tryRestore(files, o); err != nil {
		n.T.Fatal(err)
	}
	n.start(powerLoss(files))
}

func powerLoss(files *mem.FS) *mem.FS {
	return files.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
}

// start starts the node on a restored directory.
func (n *node) start(files *mem.FS) {
	n.T.Helper()
	directory, cluster, err := format.ReadIdentity(files)
	if err != nil {
		n.T.Fatal(err)
	}
	n.Restart(files, small, func(o *port.Options) { o.DirectoryID, o.Metadata.ClusterID = directory, cluster })
	n.pass(2 * time.Second)
}

func (n *node) produce(id core.PartitionID, batches int) {
	n.T.Helper()
	shardtest.ProduceN(n.Node, id, batches, 2, 500)
}

// ReadAll reads a whole partition. That takes several fetches if some records are offloaded.
func (n *node) ReadAll(id core.PartitionID) (records []proto.Record) {
	n.T.Helper()
	log := n.Owner(id).Parts(id).Log
	if log == nil {
		n.T.Fatalf("partition %d is not serving", id)
	}
	for next := log.StartOffset(); ; {
		before := len(records)
		for got := n.Ask(n.FetchRequest(id, next)); len(got) > 0; got = n.Responses() {
			if len(got) != 1 || got[0].Err != nil {
				n.T.Fatalf("reading offset %d: %+v", next, got)
			}
			if batches := got[0].Batches; batches != nil {
				records = append(records, shardtest.RecordsIn(n.T, batches)...)
				n.ReturnBatches(id, batches)
			}
			n.RunUntilIdle()
		}
		if len(records) == before {
			return records
		}
		next = core.Offset(records[len(records)-1].Offset + 1)
	}
}

// produceUnprotected stores a batch that no restore point covers yet.
func (n *node) produceUnprotected(id core.PartitionID) {
	n.Bucket.Fail = func(*core.BucketOp) error { return errors.New("the network is down") }
	n.produce(id, 1)
	n.Bucket.Fail = nil
}

func (n *node) wantRecords(id core.PartitionID, want []proto.Record) {
	n.T.Helper()
	if got := n.ReadAll(id); !reflect.DeepEqual(got, want) {
		n.T.Fatalf("the partition has %d records, which are not the %d expected ones", len(got), len(want))
	}
}

// objects returns the contents of all keys with a prefix.
func (n *node) objects(prefix string) map[string]string {
	all := map[string]string{}
	for _, key := range n.Bucket.Store.Keys(prefix) {
		b, _ := n.Bucket.Store.Object(key)
		all[key] = string(b)
	}
	return all
}

func (n *node) wantObjects(prefix string, want map[string]string) {
	n.T.Helper()
	if got := n.objects(prefix); !maps.Equal(got, want) {
		n.T.Fatalf("the keys under %q have changed: there were %d, and now there are %d", prefix, len(want), len(got))
	}
}

// newest returns the last key with a prefix.
func (n *node) newest(prefix string) string {
	n.T.Helper()
	keys := n.Bucket.Store.Keys(prefix)
	if len(keys) == 0 {
		n.T.Fatalf("there is no key under %s", prefix)
	}
	return keys[len(keys)-1]
}

func (n *node) point(id core.PartitionID) string {
	return n.newest(object.PointPrefix(n.View.ClusterID(), id))
}

func (n *node) points(id core.PartitionID) []string {
	return n.Bucket.Store.Keys(object.PointPrefix(n.View.ClusterID(), id))
}

func (n *node) deletePoints(id core.PartitionID) {
	for _, key := range n.points(id) {
		n.Bucket.Store.Delete(key)
	}
}

// corrupt flips a bit near the end of an object, and returns a function that undoes that.
func (n *node) corrupt(key string) (repair func()) {
	b, _ := n.Bucket.Store.Object(key)
	repair = func() { b[len(b)-9] ^= 1 }
	repair()
	return repair
}

// schedule returns the partition that holds a topic's scheduled messages.
func (n *node) schedule(topic string) core.PartitionID {
	name := proto.ScheduleTopic(topic)
	n.One(mail.Request{Kind: mail.RequestAdmin, Body: &proto.MetadataRequest{Names: []string{name}}})
	n.pass(time.Second)
	return n.View.TopicByName(name).Partitions[0].ID
}

// storeFunc is a bucket whose requests a test can watch or change.
type storeFunc func(*core.BucketOp)

func (f storeFunc) Do(_ context.Context, op *core.BucketOp) { f(op) }
