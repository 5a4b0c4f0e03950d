package remote_test

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	diskmem "github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/transfer"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/remote"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestMain(m *testing.M) { shardtest.Main(m) }

const (
	pointInterval = 5 * time.Minute
	sweepInterval = time.Hour
)

// small makes an object of about eight of the records that broker.produce writes.
func small(o *port.RemoteOptions) {
	o.ObjectBytes, o.BlockBytes, o.PointTailBytes, o.PageEntries, o.ListKeys = 8<<10, 2<<10, 3<<10, 2, 3
}

// broker is a node with one tiered partition. Before every request to the bucket, it checks that the
// bucket has what the committed manifest and the highest restore point need.
type broker struct {
	*shardtest.Node
	t       *testing.T
	id      core.PartitionID
	cluster string
	options func(*port.Options)

	// fail, if set, decides the outcome of the requests for the partition's keys.
	fail func(*core.BucketOp) error
	// corrupted turns the checks off, because the test itself has removed something.
	corrupted bool
	written   map[string][]byte
	requests  []string // for the partition's keys, as "kind key"
}

func newBroker(t *testing.T, remoteOptions func(*port.RemoteOptions), settings ...string) *broker {
	return newBrokerWithShards(t, 1, remoteOptions, settings...)
}

func newBrokerWithShards(t *testing.T, shards int, remoteOptions func(*port.RemoteOptions), settings ...string) *broker {
	b := &broker{t: t, written: map[string][]byte{}, options: func(o *port.Options) {
		o.Remote.CheckInterval = 1000 * time.Hour // the bucket stays usable when the clock jumps
		remoteOptions(&o.Remote)
	}}
	b.Node = shardtest.New(t, shards, b.options)
	b.cluster, b.Bucket.Started = b.View.ClusterID(), b.started
	b.Bucket.Fail = func(op *core.BucketOp) error {
		if b.check(); b.fail == nil || !b.owns(op.Key) {
			return nil
		}
		return b.fail(op)
	}
	defaults := []string{"remote.storage.enable", "true", "retention.ms", "unlimited", "local.retention.ms", "unlimited"}
	for i := 0; i < len(defaults); i += 2 {
		if !slices.Contains(settings, defaults[i]) {
			settings = append(settings, defaults[i:i+2]...)
		}
	}
	b.id = b.Create("t", 1, settings...).Partitions[0].ID
	b.wait(time.Second)
	return b
}

func (b *broker) owns(key string) bool {
	return strings.HasPrefix(key, object.PartitionPrefix(b.cluster, b.id))
}

func (b *broker) started(r *mem.Request) {
	if b.owns(r.Key) {
		b.requests = append(b.requests, fmt.Sprint(r.Kind, " ", r.Key))
	}
	if r.Kind != core.BucketPut {
		return
	}
	data := bytes.Join(r.Data, nil)
	if before, ok := b.written[r.Key]; ok && !bytes.Equal(before, data) {
		b.t.Fatalf("%s was written with two contents", r.Key)
	}
	b.written[r.Key] = data
}

// count returns how many requests of a kind were made for keys that contain a text.
func (b *broker) count(kind core.BucketOpKind, text string) (n int) {
	for _, r := range b.requests {
		if strings.HasPrefix(r, kind.String()) && strings.Contains(r, text) {
			n++
		}
	}
	return n
}

// matching selects the requests of a kind for keys that contain a text.
func matching(kind core.BucketOpKind, text string) func(*core.BucketOp) bool {
	return func(op *core.BucketOp) bool { return op.Kind == kind && strings.Contains(op.Key, text) }
}

// failing makes the selected requests time out.
func failing(selects func(*core.BucketOp) bool) func(*core.BucketOp) error {
	return func(op *core.BucketOp) error {
		if selects(op) {
			return mem.ErrTimeout
		}
		return nil
	}
}

func (b *broker) parts() shard.Parts         { return b.Owner(b.id).Parts(b.id) }
func (b *broker) status() remote.Status      { return b.parts().Remote.Status() }
func (b *broker) manifest() *object.Manifest { return b.parts().Manifest }
func (b *broker) end() core.Offset           { return b.parts().Log.EndOffset() }
func (b *broker) dataKeys() []string {
	return b.Bucket.Store.Keys(object.DataPrefix(b.cluster, b.id))
}
func (b *broker) pointKeys() []string {
	return b.Bucket.Store.Keys(object.PointPrefix(b.cluster, b.id))
}

func (b *broker) slabBytes() int {
	return b.Owner(b.id).Ports.UploadSlabs.(*shardtest.LimitedSlabs).InUse
}

// wait advances the clock, in a few steps so that one timer can set the next.
func (b *broker) wait(d time.Duration) {
	for range 4 {
		b.Clock.Advance(d/4 + 5*time.Millisecond)
		b.RunUntilIdle()
	}
	b.check()
}

// produce stores records of 900 bytes, each in its own frame.
func (b *broker) produce(records int) { shardtest.ProduceN(b.Node, b.id, records, 1, 900) }

func (b *broker) must(err *proto.Error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
	b.RunUntilIdle()
	b.check()
}

func (b *broker) flush()  { b.t.Helper(); b.must(b.parts().Remote.Flush()) }
func (b *broker) verify() { b.t.Helper(); b.must(b.parts().Remote.Verify()) }

func (b *broker) trim(before core.Offset) {
	b.t.Helper()
	b.must(b.One(mail.Request{Kind: mail.RequestTrim, Partition: b.id, LeaderEpoch: -1, Offset: before}).Err)
}

func (b *broker) set(key, value string) {
	b.t.Helper()
	b.must(b.Admin(&proto.AlterTopicRequest{Name: "t", Set: []proto.TopicConfig{{Key: key, Value: value}}}).Err)
}

// commitManifest replaces the manifest. Only the next session notices that.
func (b *broker) commitManifest(m *object.Manifest) {
	b.t.Helper()
	_, err := b.parts().Replica.AppendControl(format.FrameManifest, m.Append(nil), core.DurabilitySync)
	if b.RunUntilIdle(); err != nil {
		b.t.Fatal(err)
	}
}

// restart stops the broker cleanly and starts it again.
func (b *broker) restart() {
	b.Stop()
	b.crash()
}

func (b *broker) crash() {
	b.View = nil
	b.Disks = shardtest.OpenDisks(b.t, b.Disks[0].Dir.FS.Crash(1, diskmem.CrashOptions{}), 1)
	b.Start(1, b.options)
	b.wait(time.Second)
}

func (b *broker) check() {
	b.t.Helper()
	if b.corrupted || b.id == 0 {
		return
	}
	if p := b.parts(); p.Partition != nil && p.Manifest != nil {
		b.objects("the committed manifest", p.Manifest.Entries, p.Log.StartOffset())
	}
	if point, m := b.point(); point != nil {
		b.objects("the highest restore point", m.Entries, point.State.LogStart)
	}
}

// objects returns the objects that entries reach, and the keys of those and of the pages.
func (b *broker) objects(owner string, entries object.Entries, start core.Offset) (data [][]byte, keys []string) {
	b.t.Helper()
	for _, e := range entries.From(start) {
		stored, ok := b.Bucket.Store.Object(e.Key(b.id))
		if keys = append(keys, e.Key(b.id)); !ok {
			b.t.Fatalf("%s needs %s, which is not in the bucket", owner, e.Key(b.id))
		}
		if !e.IsPage() {
			data = append(data, stored)
			continue
		}
		page, err := object.ParsePage(stored, b.id, &e)
		if err != nil {
			b.t.Fatal(err)
		}
		more, moreKeys := b.objects(owner, page, start)
		data, keys = append(data, more...), append(keys, moreKeys...)
	}
	return data, keys
}

// point returns the highest restore point and its manifest, or nil.
func (b *broker) point() (*transfer.Piece, *object.Manifest) {
	b.t.Helper()
	keys := b.pointKeys()
	if len(keys) == 0 {
		return nil, nil
	}
	stored, _ := b.Bucket.Store.Object(keys[len(keys)-1])
	piece, err := transfer.ParsePiece(stored)
	if err != nil {
		b.t.Fatal(err)
	}
	m, err := object.PointManifest(piece.State.Owner)
	if err != nil {
		b.t.Fatal(err)
	}
	return piece, m
}

// restored installs the highest restore point and its objects as a copy, and returns their records.
func (b *broker) restored() (records []proto.Record) {
	b.t.Helper()
	piece, m := b.point()
	if piece == nil {
		b.t.Fatal("the bucket has no restore point")
	}
	w := transfer.Writer{Files: diskmem.New(), Dir: "copy", SegmentBytes: 1 << 30,
		Header: format.FileHeader{Kind: format.FileSegment, Partition: b.id}}
	if err := w.Write(piece); err != nil {
		b.t.Fatal(err)
	}
	if err := w.Finish(piece.State); err != nil || len(w.Gaps) > 0 && !b.corrupted {
		b.t.Fatalf("installing the restore point: error %v, gaps %v", err, w.Gaps)
	}
	objects, _ := b.objects("the highest restore point", m.Entries, piece.State.LogStart)
	for _, stored := range objects {
		records = append(records, b.recordsIn(stored[object.HeaderBytes:])...)
	}
	return slices.DeleteFunc(append(records, b.recordsIn(piece.Frames)...),
		func(r proto.Record) bool { return core.Offset(r.Offset) < piece.State.LogStart })
}

func (b *broker) recordsIn(frames []byte) (records []proto.Record) {
	b.t.Helper()
	for len(frames) > 0 {
		h, payload, err := format.ParseFrame(frames)
		if err != nil || h.Kind != format.FrameData || h.Flags != 0 {
			b.t.Fatalf("expected a plain data frame, but found %+v with error %v", h, err)
		}
		if len(payload) > 0 {
			records = append(records, shardtest.RecordsIn(b.t, &mail.Batches{Slices: [][]byte{payload}})...)
		}
		frames = frames[format.FrameHeaderBytes+len(payload):]
	}
	return records
}

// readAll returns the records from the log start on. Offloaded records take several fetches.
func (b *broker) readAll() (records []proto.Record) {
	b.t.Helper()
	for offset := b.parts().Log.StartOffset(); offset < b.end(); {
		responses := b.Ask(b.FetchRequest(b.id, offset))
		for before := offset; len(responses) > 0; responses = b.Responses() {
			for _, a := range responses {
				if a.Err != nil {
					b.t.Fatalf("reading offset %d: %v", offset, a.Err)
				}
				if a.Batches == nil {
					continue
				}
				for _, r := range shardtest.RecordsIn(b.t, a.Batches) {
					if core.Offset(r.Offset) >= offset {
						records, offset = append(records, r), core.Offset(r.Offset)+1
					}
				}
				b.ReturnBatches(b.id, a.Batches)
			}
			if b.RunUntilIdle(); offset == before { // the offset has no record
				offset++
			}
		}
	}
	return records
}

// wantProtected checks that a restore would bring back exactly the records that a consumer can read.
func (b *broker) wantProtected() {
	b.t.Helper()
	got, want := b.restored(), b.readAll()
	if !slices.EqualFunc(got, want, func(a, b proto.Record) bool {
		return a.Offset == b.Offset && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
	}) {
		b.t.Fatalf("the bucket has the offsets %v, but the log has %v", offsets(got), offsets(want))
	}
	if s := b.status(); s.UnprotectedNanos != 0 || s.PointIndex < s.Index {
		b.t.Fatalf("the status reports unprotected changes: %+v", s)
	}
}

// wantNoGarbage checks that the bucket has two restore points, and only the objects that the highest needs.
func (b *broker) wantNoGarbage() {
	b.t.Helper()
	piece, m := b.point()
	_, want := b.objects("the highest restore point", m.Entries, piece.State.LogStart)
	if slices.Sort(want); !slices.Equal(b.dataKeys(), want) || len(b.pointKeys()) != 2 {
		b.t.Fatalf("the bucket has %v and %v, but only two restore points and %v are needed", b.pointKeys(),
			b.dataKeys(), want)
	}
}

func offsets(records []proto.Record) (list []int64) {
	for _, r := range records {
		list = append(list, r.Offset)
	}
	return list
}

// plant stores a data key that no manifest lists.
func (b *broker) plant(next core.Offset, epoch core.Term) string {
	key := object.DataKey(b.cluster, b.id, object.Name{Next: next, Epoch: epoch, Nonce: 7})
	b.Bucket.Store.Put(key, []byte("orphan"))
	return key
}

func (b *broker) epoch() core.Term { return core.Term(b.parts().LeaderEpoch()) }

func (b *broker) wantStored(want bool, keys ...string) {
	b.t.Helper()
	for _, key := range keys {
		if _, got := b.Bucket.Store.Object(key); got != want {
			b.t.Fatalf("the bucket has %s: %t, want %t", key, got, want)
		}
	}
}

// offload sets the local retention to nothing, and gives it time to take effect.
func (b *broker) offload() {
	b.set("local.retention.ms", "0")
	b.idle()
	b.wait(pointInterval) // offloading may have appended an entry
}

// idle lets retention and compaction take several turns, in less than a restore point's interval.
func (b *broker) idle() {
	for range 6 {
		b.wait(20 * time.Second)
	}
}

func (b *broker) localStart() core.Offset { return b.parts().Log.LocalStart() }

// corrupt stops the broker, destroys the payloads of the frames that a function selects, and starts the
// broker again. Large entries first push the frames out of the journal's reach.
func (b *broker) corrupt(selects func(*format.FrameHeader) bool) {
	b.t.Helper()
	b.fillSegment()
	b.Stop()
	fs, count := b.Disks[0].Dir.FS, 0
	var walk func(dir string)
	walk = func(dir string) {
		entries, _ := fs.List(dir)
		for _, e := range entries {
			name := path.Join(dir, e.Name)
			if e.IsDir {
				walk(name)
				continue
			}
			file, err := fs.Open(name)
			if err != nil {
				b.t.Fatal(err)
			}
			data := make([]byte, min(e.Size, 1<<20))
			_, _ = file.ReadAt(data, 0)
			for at := range data {
				if !bytes.HasPrefix(data[at:], format.FrameMagicBytes) {
					continue
				}
				if h, payload, _ := format.ParseFrame(data[at:]); len(payload) > 0 && h.Partition == b.id && selects(&h) {
					_, _ = file.WriteAt([]byte{^payload[0]}, int64(at+format.FrameHeaderBytes))
					count++
				}
			}
			if err := errors.Join(file.Sync(), file.Close()); err != nil {
				b.t.Fatal(err)
			}
		}
	}
	if walk("topics"); count == 0 {
		b.t.Fatal("no segment has the frame")
	}
	b.crash()
}

// fillSegment appends enough entries without records for a state file to be written.
func (b *broker) fillSegment() {
	for range 12 {
		_, err := b.parts().Replica.AppendControl(format.FrameNoop, make([]byte, 100<<10), core.DurabilitySync)
		if b.RunUntilIdle(); err != nil {
			b.t.Fatal(err)
		}
	}
}

func recordAt(offset core.Offset) func(*format.FrameHeader) bool {
	return func(h *format.FrameHeader) bool { return h.Kind == format.FrameData && h.BaseOffset == offset }
}
