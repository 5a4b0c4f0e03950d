package remote_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

func TestTheGroupsTopicHasRestorePointsButNoObjects(t *testing.T) {
	b := newBroker(t, small)
	b.Groups()
	b.Join("billing", "m1", "", "t")
	b.id, b.corrupted = b.GroupRequest("billing", nil).Partition, true // the checks need a manifest
	for _, change := range []func(){func() {}, b.restart, b.crash, b.loseBucketAndResume} {
		change()
		b.wait(pointInterval)
		b.wait(sweepInterval)
		keys := b.pointKeys()
		if s := b.status(); len(keys) != 2 || len(b.dataKeys()) > 0 || s.Fenced || s.UnprotectedNanos != 0 {
			t.Fatalf("the bucket has %v and %v, and the status is %+v", keys, b.dataKeys(), s)
		}
		name, _ := object.ParsePointKey(b.cluster, b.id, keys[0])
		stored, _ := b.Bucket.Store.Object(keys[0])
		r, err := point.NewReader(b.View.TopicByName(core.GroupsTopic), b.id, name, stored)
		if err != nil || !bytes.Contains(r.State().Owner, []byte("billing")) {
			t.Fatalf("the restore point lacks the group; the error is %v", err)
		}
	}
}

func TestTheGroupsTopicHasAStatusAsSoonAsItAdoptsARestorePoint(t *testing.T) {
	b := newBroker(t, small)
	b.Groups()
	b.Join("billing", "m1", "", "t")
	b.id, b.corrupted = b.GroupRequest("billing", nil).Partition, true
	b.wait(pointInterval)
	adopted := false
	b.Bucket.Started = func(r *mem.Request) {
		if handler := r.Handler; r.Kind == core.BucketList && b.owns(r.Key) {
			r.Handler = func(op *core.BucketOp) { // a busy shard may not step the partition in this turn
				handler(op)
				adopted = adopted || b.status().PointIndex != 0
			}
		}
	}
	if b.resumeCluster(); !adopted {
		t.Fatalf("no restore point was adopted: %+v", b.status())
	}
}

func (b *broker) loseBucketAndResume() {
	b.loseBucket()
	b.resumeCluster()
}

func TestTheTransactionsTopicIsNeverUploaded(t *testing.T) {
	b := newBroker(t, small)
	p := b.NewTransactionalProducer("billing")
	p.Produce(b.id, 1)
	p.Commit()
	b.wait(pointInterval)
	if keys := b.Bucket.Store.Keys(object.PartitionPrefix(b.cluster, p.Coordinator())); len(keys) > 0 {
		t.Errorf("the bucket has %v", keys)
	}
}

func TestAScheduleTopicIsUploadedWithItsTargetAndNeverOffloaded(t *testing.T) {
	b := newBroker(t, small, "local.retention.ms", "0")
	name := proto.ScheduleTopic("t")
	b.One(mail.Request{Kind: mail.RequestAdmin, Body: &proto.MetadataRequest{Names: []string{name}}})
	b.id = b.View.TopicByName(name).Partitions[0].ID
	b.wait(time.Second)
	for _, delay := range []time.Duration{time.Minute, 30 * core.Day} {
		for range 20 {
			b.must(b.ProduceAttributes(b.id, slices.Repeat([]proto.Attributes{{Delay: delay.Milliseconds()}}, 20)...).Err)
		}
		b.idle()
		b.wait(2 * sweepInterval)
	}
	b.restart()
	b.verify()
	b.wantNoGarbage()
	if m, n := b.manifest(), len(b.restored()); m.Offloads || len(m.Entries) == 0 || n < 400 ||
		b.localStart() != b.parts().Log.StartOffset() {
		t.Fatalf("the bucket has %d records, and the manifest is %+v", n, m)
	}
	b.set("remote.storage.enable", "false")
	b.wait(2 * sweepInterval)
	if len(b.dataKeys())+len(b.pointKeys()) > 0 {
		t.Errorf("the bucket still has %v and %v", b.dataKeys(), b.pointKeys())
	}
}

func TestAFenceOfTheGroupsTopicSurvivesARestart(t *testing.T) {
	b := newBroker(t, small)
	b.Groups()
	b.Join("billing", "m1", "", "t")
	b.id, b.corrupted = b.GroupRequest("billing", nil).Partition, true
	b.wait(pointInterval)
	foreign := b.plantPoint(0, 10)
	b.restart()
	for i := range 20 { // the log grows past the foreign restore point
		b.Join("billing", fmt.Sprint("member", i), "", "t")
	}
	before := b.pointKeys()
	for _, change := range []func(){func() {}, b.restart, b.crash} {
		change()
		b.wait(pointInterval)
		b.wait(sweepInterval)
		if s := b.status(); s.FencedBy != foreign || !slices.Equal(b.pointKeys(), before) {
			t.Fatalf("want a fence by %s, but the bucket has %v instead of %v, and the status is %+v", foreign, b.pointKeys(), before, s)
		}
	}

	b.must(b.parts().Remote.Resume())
	for _, change := range []func(){func() {}, b.restart} {
		change()
		b.wait(pointInterval)
		b.wantStored(false, foreign)
		key := slices.Max(b.pointKeys())
		name, _ := object.ParsePointKey(b.cluster, b.id, key)
		stored, _ := b.Bucket.Store.Object(key)
		r, err := point.NewReader(b.View.TopicByName(core.GroupsTopic), b.id, name, stored)
		if s := b.status(); err != nil || s.Fenced || s.UnprotectedNanos != 0 || !bytes.Contains(r.State().Owner, []byte("billing")) {
			t.Fatalf("after a resume, reading the restore point gives %v, and the status is %+v", err, s)
		}
		manifest := b.parts().Remote.Manifest
		if manifest == nil {
			t.Fatal("the manifest, which stores the fence, is lost")
		}
		if bytes.HasSuffix(r.State().Owner, object.AppendPointManifest(nil, manifest)) {
			t.Fatal("the restore point has a manifest after the coordinator's state, which makes that state unreadable")
		}
	}
}
