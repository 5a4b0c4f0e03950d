package cold_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/remote/cold"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestMain(m *testing.M) { shardtest.Main(m) }

// valueBytes makes a frame of just under 1 KiB. A block holds 4 of them, and an object 64.
const valueBytes = 880

// scaled divides the default sizes by 256.
func scaled(o *port.RemoteOptions) {
	o.ObjectBytes, o.BlockBytes, o.DownloadBytes, o.PageEntries = 64<<10, 4<<10, 16<<10, 2
}

// broker has one partition that offloads everything that it has uploaded.
type broker struct {
	*shardtest.Node
	t       *testing.T
	id      core.PartitionID
	gets    int
	options func(*port.Options)
}

func newBroker(t *testing.T, change func(*port.RemoteOptions), settings ...string) *broker {
	b := &broker{t: t, options: func(o *port.Options) {
		o.Remote.CheckInterval, o.Remote.PointTailBytes, o.Remote.ObjectAge = 1000*time.Hour, 1, time.Hour
		change(&o.Remote)
	}}
	b.Node = shardtest.New(t, 1, b.options)
	b.Create("dead", 1)
	if !slices.Contains(settings, "local.retention.ms") {
		settings = append(settings, "local.retention.ms", "1s")
	}
	b.id = b.Create("t", 1, append(settings, "remote.storage.enable", "true")...).Partitions[0].ID
	b.Bucket.Started = func(r *mem.Request) {
		if b.isRead(r.BucketOp) {
			b.gets++
		}
	}
	b.wait(time.Second)
	return b
}

// offloaded returns a broker whose records are only in the bucket.
func offloaded(t *testing.T, records int, settings ...string) *broker {
	b := newBroker(t, scaled, settings...)
	b.produce(records)
	b.offload()
	return b
}

func (b *broker) isRead(op *core.BucketOp) bool {
	return op.Kind == core.BucketGet && strings.Contains(op.Key, "/data/")
}

func (b *broker) parts() shard.Parts   { return b.Owner(b.id).Parts(b.id) }
func (b *broker) cache() *cold.Cache   { return b.Owner(b.id).Cold.(*cold.Cache) }
func (b *broker) produce(records int)  { shardtest.ProduceN(b.Node, b.id, records, 1, valueBytes) }
func (b *broker) hold()                { b.Bucket.Hold = b.isRead }
func (b *broker) heal()                { b.Bucket.Hold, b.Bucket.Fail = nil, nil; b.RunUntilIdle() }
func (b *broker) responseBytes() int64 { return b.Owner(b.id).Memory.Responses }

func (b *broker) slabs() *shardtest.LimitedSlabs {
	return b.Owner(b.id).Ports.ColdSlabs.(*shardtest.LimitedSlabs)
}

func (b *broker) failWith(err error) {
	b.Bucket.Fail = func(op *core.BucketOp) error {
		if b.isRead(op) {
			return err
		}
		return nil
	}
}

// wait advances the clock in steps, so that one timer can set the next.
func (b *broker) wait(d time.Duration) {
	for range 8 {
		b.Clock.Advance(d/8 + 5*time.Millisecond)
		b.RunUntilIdle()
	}
}

// offload moves all records to the bucket, and lets the cache forget what retention has read.
func (b *broker) offload() {
	b.t.Helper()
	if err := b.parts().Remote.Flush(); err != nil {
		b.t.Fatal(err)
	}
	for i := 0; b.parts().Log.LocalStart() < b.parts().Log.EndOffset(); i++ {
		if b.wait(10 * time.Second); i == 20 {
			b.t.Fatalf("the local log still starts at %d; manifest: %+v", b.parts().Log.LocalStart(), b.parts().Manifest)
		}
	}
	b.gets = 0
}

// firstObject returns the key and the stored bytes of the oldest object.
func (b *broker) firstObject() (string, []byte) {
	key := b.Bucket.Store.Keys(object.DataPrefix(b.View.ClusterID(), b.id))[0]
	data, _ := b.Bucket.Store.Object(key)
	return key, data
}

// corrupt flips a bit in the payload of the frame at a low offset.
func (b *broker) corrupt(offset int) { b.corruptAt(offset, 500) }

// corruptAt flips a bit at a position in the frame at a low offset. The frame's header has 64 bytes.
func (b *broker) corruptAt(offset, position int) {
	_, data := b.firstObject()
	frameBytes := 64 + len(b.Batch(shardtest.BatchSpec{Records: 1, Value: valueBytes}))
	data[object.HeaderBytes+offset*frameBytes+position] ^= 1
}

// take returns the offsets of a response's records, and hands its memory back.
func (b *broker) take(batches *mail.Batches) (offsets []int64) {
	for _, r := range shardtest.RecordsIn(b.t, batches) {
		offsets = append(offsets, r.Offset)
	}
	if batches != nil {
		b.ReturnBatches(b.id, batches)
	}
	return offsets
}

// fetch sends a FETCH, and lets up to a minute pass until it has its response.
func (b *broker) fetch(offset core.Offset) mail.Response {
	b.t.Helper()
	r := b.FetchRequest(b.id, offset)
	r.Wait, r.BytesMax = int64(time.Minute), 1<<20
	responses := b.Ask(r)
	for i := 0; len(responses) == 0 && i < 100; i++ {
		b.wait(700 * time.Millisecond)
		responses = b.Responses()
	}
	if len(responses) != 1 || responses[0].More {
		b.t.Fatalf("expected one complete response, but got %+v", responses)
	}
	return responses[0]
}

// replay fetches from an offset to the end.
func (b *broker) replay(from core.Offset) (offsets []int64) {
	b.t.Helper()
	for from < b.parts().Log.EndOffset() {
		a := b.fetch(from)
		if a.Err != nil || a.Batches == nil || a.Offset <= from {
			b.t.Fatalf("fetching offset %d: %+v, error %v", from, a, a.Err)
		}
		offsets, from = append(offsets, b.take(a.Batches)...), a.Offset
	}
	return offsets
}

func (b *broker) want(got []int64, base, next int64) {
	b.t.Helper()
	if !slices.Equal(got, span(base, next)) {
		b.t.Fatalf("got the offsets %v, want [%d, %d)", got, base, next)
	}
}

func span(base, next int64) (offsets []int64) {
	for ; base < next; base++ {
		offsets = append(offsets, base)
	}
	return offsets
}

func (b *broker) wantError(a mail.Response, code proto.Code) {
	b.t.Helper()
	shardtest.WantCode(b.t, a.Err, code)
	if ranges := b.parts().Log.CorruptRanges(); len(ranges) > 0 || b.parts().Unreadable {
		b.t.Fatalf("the local log counts as corrupt: %v", ranges)
	}
}
