package restore_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	bucketmem "github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// harms are the things that can happen to a key.
var harms = []struct {
	name  string
	apply func(store *bucketmem.Store, key string, b []byte, random *rand.Rand)
}{
	{"corrupt", func(_ *bucketmem.Store, _ string, b []byte, random *rand.Rand) {
		b[random.IntN(len(b))] ^= 1 << random.IntN(8)
	}},
	{"truncated", func(store *bucketmem.Store, key string, b []byte, random *rand.Rand) {
		store.Put(key, b[:random.IntN(2)*random.IntN(len(b))])
	}},
	{"deleted", func(store *bucketmem.Store, key string, _ []byte, _ *rand.Rand) { store.Delete(key) }},
}

// dryRun returns the warnings and the error of a dry run.
func (n *node) dryRun(o restore.Options) ([]restore.Warning, error) {
	plan, err := restore.NewPlan(n.T.Context(), o)
	if err != nil {
		return nil, err
	}
	err = plan.DryRun(n.T.Context(), restore.Target{Now: time.Unix(0, n.Clock.Wall)})
	return plan.Warnings, err
}

// readRange returns the records at the offsets [from, to).
func (n *node) readRange(id core.PartitionID, from, to core.Offset) (records []proto.Record) {
	n.T.Helper()
	for from < to {
		fetch, before := n.FetchRequest(id, from), from
		fetch.BytesMax = 1
		for got := n.Ask(fetch); len(got) > 0; got = n.Responses() {
			if got[0].Err != nil {
				n.T.Fatalf("reading offset %d: %v", from, got[0].Err)
			}
			if batches := got[0].Batches; batches != nil {
				for _, r := range shardtest.RecordsIn(n.T, batches) {
					records, from = append(records, r), core.Offset(r.Offset+1)
				}
				n.ReturnBatches(id, batches)
			}
			n.RunUntilIdle()
		}
		if from == before {
			n.T.Fatalf("there is no record at offset %d, want some up to %d", from, to)
		}
	}
	return records
}

// ownOffsets returns the offsets of the records that only one key has.
func ownOffsets(t *testing.T, bucket map[string]string, cluster string, topic core.TopicID,
	id core.PartitionID, key string, end core.Offset) (base, next core.Offset) {
	var objectsEnd core.Offset
	newestPoint := ""
	for other, b := range bucket {
		if strings.HasPrefix(other, object.PointPrefix(cluster, id)) {
			newestPoint = max(newestPoint, other)
		}
		name, ok := object.ParseDataKey(cluster, id, other)
		if !ok {
			continue
		}
		e, err := object.Describe([]byte(b), topic, id, object.Entry{Cluster: cluster, Name: name, Size: int64(len(b))})
		if err != nil {
			t.Fatal(err)
		}
		if objectsEnd = max(objectsEnd, e.Next); other == key && !e.IsPage() {
			base, next = e.Base, e.Next
		}
	}
	if key == newestPoint {
		return objectsEnd, end
	}
	return base, next
}

func TestOneBadObjectLosesOnlyItsOwnRecords(t *testing.T) {
	n, random := newNode(t), rand.New(rand.NewPCG(53, 1))
	ids := []core.PartitionID{n.tiered("events"), n.tiered("table", "cleanup.policy", "compact")}
	topics := []core.TopicID{n.View.TopicByName("events").ID, n.View.TopicByName("table").ID}
	n.upload()
	o := n.options()
	o.Verify = true
	olderSnapshots := n.objects(object.MetadataPrefix(o.Cluster))
	n.Create("later", 1)
	n.Own(ids[0], "billing", 1)
	n.MustCommittedOffset(ids[0], mail.CommittedOffset{Op: mail.OffsetCommit, Group: "billing", Owner: 1, LastEpoch: -1})
	// The newest restore point has a record of its own, and objects that the previous one lacks.
	for _, batches := range []int{14, 14} {
		for _, id := range ids {
			n.produce(id, batches)
		}
		n.pass(time.Second)
		for _, id := range ids {
			n.produce(id, 1)
		}
		n.pass(2 * time.Second)
	}
	want := map[core.PartitionID][]proto.Record{ids[0]: n.ReadAll(ids[0]), ids[1]: n.ReadAll(ids[1])}
	for key, b := range olderSnapshots {
		n.Bucket.Store.Put(key, []byte(b))
	}
	bucket, keys, seen := n.objects(""), n.Bucket.Store.Keys(""), map[string]bool{}
	if warnings, err := n.dryRun(o); len(warnings) > 0 || err != nil {
		t.Fatalf("the intact bucket has the warnings %v and the error %v", warnings, err)
	}

	for i, key := range keys {
		for j, harm := range harms {
			// A cluster of one differs only after the restore, so it gets a third of the cases.
			if shardtest.Clustered() && (i+j)%len(harms) != 0 {
				continue
			}
			store := new(bucketmem.Store)
			for _, key := range keys {
				store.Put(key, []byte(bucket[key]))
			}
			b, _ := store.Object(key)
			harm.apply(store, key, b, random)
			what, o := fmt.Sprintf("with %s %s", key, harm.name), o
			n.Bucket.Store, o.Store = store, store

			files := mem.New()
			warnings, dryErr := n.dryRun(o)
			if len(store.Keys("")) > len(keys) {
				t.Fatalf("%s, the dry run has written to the bucket", what)
			}
			err := n.tryRestore(files, o)
			if fmt.Sprint(err) != fmt.Sprint(dryErr) {
				t.Fatalf("%s, the restore returns %v, but the dry run %v", what, err, dryErr)
			}
			if unusable, is := errors.AsType[*restore.UnusableError](err); is && unusable.Key == key {
				o.Skip, seen["--skip"] = []string{key}, true
				err = n.tryRestore(files, o)
			}
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			for _, w := range warnings {
				seen[strings.Join(strings.Fields(w.Text)[:3], " ")] = true
			}

			n.start(files)
			for k, id := range ids {
				end := core.Offset(len(want[id]))
				base, next := ownOffsets(t, bucket, o.Cluster, topics[k], id, key, end)
				if base < next && dryErr == nil && len(warnings) == 0 {
					t.Fatalf("%s, the offsets [%d, %d) are lost without a warning", what, base, next)
				}
				got := slices.Concat(n.readRange(id, 0, base), n.readRange(id, next, end))
				if !reflect.DeepEqual(got, slices.Concat(want[id][:base], want[id][next:])) {
					t.Fatalf("%s, partition %d has lost more than the offsets [%d, %d)", what, id, base, next)
				}
			}
			if got := n.MustCommittedOffset(ids[0], mail.CommittedOffset{Op: mail.OffsetOwn, Group: "billing", Owner: 2}).Offset; got != 0 {
				t.Fatalf("%s, the group is at offset %d instead of 0", what, got)
			}
		}
	}
	for _, path := range []string{"--skip", "The metadata snapshot", "The restore point", "Its newest restore", "The list of",
		"Offloaded objects are", "The spare restore"} {
		if !seen[path] && !shardtest.Clustered() {
			t.Errorf("no case has led to %q, only to %v", path, seen)
		}
	}
}

func TestPartitionIsRebuiltFromItsObjects(t *testing.T) {
	for _, policy := range policies {
		for _, harm := range harms {
			t.Run(policy+"/"+harm.name, func(t *testing.T) {
				n, id := uploadedNode(t, policy)
				n.Restart(powerLoss(n.Disks[0].Dir.FS), small) // the objects have records of two epochs
				n.produce(id, 45)
				n.upload()
				want := n.ReadAll(id)[:n.Owner(id).Parts(id).Manifest.Next]
				for _, key := range n.points(id) {
					b, _ := n.Bucket.Store.Object(key)
					harm.apply(n.Bucket.Store, key, b, rand.New(rand.NewPCG(1, 1)))
				}
				original := object.ClusterPrefix(n.View.ClusterID())
				before := n.objects(original)
				n.restore()
				n.wantObjects(original, before)
				n.wantRecords(id, want)

				// A reader of the oldest records is not told that the log was truncated.
				first := n.One(n.FetchRequest(id, 0)).Batches
				fetch := n.FetchRequest(id, 2)
				fetch.LastEpoch = core.LeaderEpoch(proto.Batch(first.Slices[0]).LeaderEpoch())
				if a := n.Ask(fetch)[0]; a.Err != nil {
					t.Fatal(a.Err)
				}
				n.RunUntilIdle()
				n.Responses()

				n.produce(id, 20)
				n.upload()
				want = n.ReadAll(id)
				n.restore()
				n.wantRecords(id, want)
			})
		}
	}
}

func TestMessagesInLaterObjectsStillExpire(t *testing.T) {
	n, id := uploadedNode(t, "delete")
	plain := len(n.ReadAll(id))
	for range 200 {
		n.ProduceAttributes(id, proto.Attributes{ExpiresAt: n.Clock.Wall/1e6 + time.Minute.Milliseconds()})
	}
	n.upload()
	n.corrupt(n.point(id))
	n.restore()
	if end := n.Owner(id).Parts(id).Log.EndOffset(); int(end) <= plain {
		t.Fatalf("the log ends at %d, without the later objects", end)
	}
	if n.pass(2 * time.Minute); len(n.ReadAll(id)) != plain {
		t.Errorf("%d messages are readable, want %d", len(n.ReadAll(id)), plain)
	}
}

func TestScheduledMessagesInLaterObjectsAreDelivered(t *testing.T) {
	for _, lost := range []int{1, 2} {
		n := newNode(t)
		id := n.tiered("t")
		schedule := n.schedule("t")
		n.upload()
		for range 200 {
			n.ProduceAttributes(schedule, proto.Attributes{Delay: time.Minute.Milliseconds()})
		}
		n.upload()
		want := int(n.Owner(schedule).Parts(schedule).Manifest.Next)
		for _, key := range n.points(schedule)[2-lost:] {
			n.corrupt(key)
		}
		n.restore()
		if n.pass(2 * time.Minute); len(n.ReadAll(id)) != want || want == 0 {
			t.Fatalf("without %d restore points, %d of %d messages were delivered", lost, len(n.ReadAll(id)), want)
		}
	}
}

func TestOneCorruptDownloadLosesNothing(t *testing.T) {
	n, id := uploadedNode(t, "compact")
	want, seen := n.ReadAll(id), map[string]bool{}
	o := n.options()
	o.Store = storeFunc(func(op *core.BucketOp) {
		if n.Bucket.Store.Do(t.Context(), op); op.Kind == core.BucketGet && !seen[op.Key] {
			seen[op.Key] = true
			copy(op.Data[0], bytes.Repeat([]byte{7}, 10))
		}
	})
	if warnings, err := n.dryRun(o); len(warnings) > 0 || err != nil {
		t.Fatalf("got the warnings %v and the error %v", warnings, err)
	}
	clear(seen)
	n.restore(func(options *restore.Options) { *options = o })
	n.wantRecords(id, want)
}

func TestTopicWhoseTieringIsOffKeepsItsUploadedMessagesAndOffsets(t *testing.T) {
	for _, trimmed := range []core.Offset{0, 30, 120} {
		n, id := uploadedNode(t, "delete")
		n.Own(id, "billing", 1)
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "billing", Owner: 1, Offset: 80, LastEpoch: -1})
		n.upload()
		n.restore() // the first objects are inherited
		n.produce(id, 45)
		n.upload()
		// The last objects are in no restore point.
		n.Bucket.Hold = func(op *core.BucketOp) bool { return strings.Contains(op.Key, "/point/") }
		n.produce(id, 45)
		want := n.ReadAll(id)[trimmed:n.Owner(id).Parts(id).Manifest.Next]
		n.Admin(&proto.AlterTopicRequest{Name: "t", Set: []proto.TopicConfig{{Key: "remote.storage.enable", Value: "false"}}})
		n.Bucket.Hold = nil
		n.pass(2 * time.Hour)
		n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: trimmed})
		n.pass(2 * time.Hour)
		if warnings, err := n.dryRun(n.options()); err != nil || slices.ContainsFunc(warnings, func(w restore.Warning) bool { return w.Loss }) {
			t.Fatalf("got the warnings %v and the error %v", warnings, err)
		}
		for range 2 {
			n.restore()
			n.wantRecords(id, want)
			n.pass(2 * time.Hour)
		}
		if got := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetRead, Group: "billing"}).Offset; got != 80 {
			t.Fatalf("the group is at offset %d, want 80", got)
		}
	}
}

func TestDeadLetterTopicOfATieredQueueIsRestored(t *testing.T) {
	n := newNode(t)
	dead := n.Create("t.dead", 1).Partitions[0].ID
	n.produce(dead, 3)
	n.tiered("t", "dead.letter.topic", "t.dead")
	n.upload()
	want := n.ReadAll(dead)
	n.restore()
	n.wantRecords(dead, want)
}

func TestMessagesThatExpiredDuringTheOutageAreKept(t *testing.T) {
	n := newNode(t)
	short, long := n.tiered("short", "retention.ms", "2h"), n.tiered("long", "retention.ms", "7d")
	n.produce(short, 45)
	n.produce(long, 45)
	n.upload()
	want := n.ReadAll(short)
	n.Clock.Advance(5 * time.Hour)
	o := n.options()
	o.KeepExpired = true
	if warnings, err := n.dryRun(o); err != nil || len(warnings) != 1 || !strings.HasSuffix(warnings[0].Text, "short --config retention.ms=2h") {
		t.Fatalf("got the warnings %v and the error %v", warnings, err)
	}
	n.restore(func(options *restore.Options) { *options = o })
	n.pass(2 * time.Hour)
	n.wantRecords(short, want)
	for name, retention := range map[string]time.Duration{"short": 8 * time.Hour, "long": 7 * core.Day} {
		if got := n.View.TopicByName(name).Config.RetentionTime; got != retention {
			t.Errorf("topic %s has the retention %v, want %v", name, got, retention)
		}
	}
}

func TestPartitionsThatTheSnapshotLacksAreReported(t *testing.T) {
	n, _ := uploadedNode(t, "delete")
	prefix := object.MetadataPrefix(n.View.ClusterID())
	older := n.newest(prefix)
	n.tiered("later")
	n.upload()
	for n.newest(prefix) != older {
		n.Bucket.Store.Delete(n.newest(prefix))
	}
	if warnings, err := n.dryRun(n.options()); err != nil || len(warnings) != 1 || !warnings[0].Loss {
		t.Fatalf("got the warnings %v and the error %v", warnings, err)
	}
}
