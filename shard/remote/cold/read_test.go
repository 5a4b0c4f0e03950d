package cold_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	disk "github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestAReplayContinuesFromTheBucketIntoTheLocalLog(t *testing.T) {
	b := offloaded(t, 330)
	b.produce(5)
	b.want(b.replay(0), 0, 335)
	b.want(b.replay(131), 131, 335)
	if b.wait(10 * time.Minute); b.slabs().InUse != 0 || b.cache().ColdPending != 0 || b.cache().ColdHits == 0 {
		t.Errorf("the idle cache has %d bytes and the counters %+v", b.slabs().InUse, b.cache().Stats)
	}
}

func TestABlockThatIsLargerThanTheCacheIsRead(t *testing.T) {
	b := offloaded(t, 20)
	b.wait(10 * time.Minute)
	b.slabs().Max = 1
	const poolBytes = 1 << 20
	pool := memory.NewPool(memory.Plan{Pool: poolBytes})
	b.Machines[0].Ledger.Limit(ledger.NewStateMemory(&core.MemoryPlan{State: 1 << 30, IngestLendable: 1 << 30}, 1, pool))
	if b.want(b.replay(0), 0, 20); b.cache().ColdBytes > 4<<10 {
		t.Errorf("the cache has %d bytes, want at most one block", b.cache().ColdBytes)
	}
	others := pool.Budget(memory.Slabs)
	if charged := int64(poolBytes - others.Limit()); charged == 0 || charged != b.cache().ColdBytes {
		t.Errorf("the pool is charged %d bytes, want the block's %d", charged, b.cache().ColdBytes)
	}
}

func TestASeekReadsOneBlockAndAReplayOverlapsFourRequests(t *testing.T) {
	const objects = 16
	b := newBroker(t, func(o *port.RemoteOptions) { scaled(o); o.PageEntries = 0 })
	b.slabs().Max = 24 * 4 << 10
	b.produce(objects * 64)
	b.offload()
	if b.take(b.fetch(900).Batches); b.gets != 2 {
		t.Errorf("a seek made %d requests, want one for the header and one for the block", b.gets)
	}
	b.gets = 0
	b.hold()
	overlapped := 0
	for at := core.Offset(0); at < objects*64; {
		responses := b.Ask(b.FetchRequest(b.id, at))
		for ; len(responses) == 0; responses = b.Responses() {
			blocks := slices.DeleteFunc(slices.Clone(b.Bucket.Pending), func(r *mem.Request) bool { return r.Position == 0 })
			overlapped = max(overlapped, len(blocks))
			b.Bucket.Pending[0].Succeed()
			b.RunUntilIdle()
		}
		at = responses[0].Offset
		b.take(responses[0].Batches)
	}
	// 400 requests per GiB are 6.25 for each full object.
	if overlapped != 4 || b.gets > objects*25/4 {
		t.Errorf("%d objects took %d requests, with up to %d at a time", objects, b.gets, overlapped)
	}
}

func TestAFetchWaitsForTheBucketWithoutMemory(t *testing.T) {
	b := offloaded(t, 10)
	b.hold()
	if responses := b.Ask(b.FetchRequest(b.id, 0)); len(responses) > 0 || b.responseBytes() != 0 {
		t.Fatalf("got %+v, with %d bytes reserved", responses, b.responseBytes())
	}
	b.produce(2)
	b.want(b.replay(10), 10, 12)
	b.wait(time.Second)
	b.wantError(b.Responses()[0], proto.CodeOverloaded) // an empty response could pass for the end

	kafka := b.FetchRequest(b.id, 0)
	kafka.Gaps = mail.GapsSkipped
	b.Ask(kafka)
	b.wait(time.Second)
	if a := b.Responses()[0]; a.Err != nil || a.Batches != nil || a.HighWatermark != 12 {
		t.Fatalf("a Kafka client got %+v", a)
	}
	b.heal()
	b.want(b.replay(0), 0, 12)
}

func TestTimeoutsAreRetriedOnlyWhileAReaderWaits(t *testing.T) {
	b := offloaded(t, 10)
	b.failWith(mem.ErrTimeout)
	b.wantError(b.fetch(0), proto.CodeOverloaded)
	if b.wait(time.Minute); b.gets < 10 || b.gets > 50 || b.cache().ColdPending != 0 {
		t.Errorf("%d requests, and %d downloads are left", b.gets, b.cache().ColdPending)
	}
	b.heal()
	b.want(b.replay(0), 0, 10)
}

func TestAnUnusableObjectIsNeverSkipped(t *testing.T) {
	for name, spoil := range map[string]func(b *broker, key string, data []byte){
		"missing": func(b *broker, key string, _ []byte) { b.Bucket.Store.Delete(key) },
		"denied": func(b *broker, key string, _ []byte) {
			b.failWith(fmt.Errorf("get %q: %w", key, core.ErrBucketDenied))
		},
		"no remote.url":  func(b *broker, _ string, _ []byte) { b.Owner(b.id).Ports.Bucket = nil },
		"truncated":      func(b *broker, key string, data []byte) { b.Bucket.Store.Put(key, data[:5000]) },
		"corrupt header": func(_ *broker, _ string, data []byte) { data[100] ^= 1 },
		"other frames": func(_ *broker, _ string, data []byte) {
			frames := data[object.HeaderBytes:]
			copy(frames, frames[len(frames)/2:])
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := offloaded(t, 10)
			key, data := b.firstObject()
			intact, bucket := bytes.Clone(data), b.Owner(b.id).Ports.Bucket
			spoil(b, key, data)
			a := b.fetch(0)
			if b.wantError(a, proto.CodeStorageError); strings.Count(a.Err.Text, key) != 1 {
				t.Errorf("got %q, want the key once", a.Err.Text)
			}
			b.Clock.Advance(200 * time.Millisecond)
			b.RunUntilIdle()
			gets := b.gets
			if b.wantError(b.fetch(0), proto.CodeStorageError); b.gets != gets {
				t.Error("the failure was not cached")
			}
			b.Bucket.Store.Put(key, intact)
			b.Owner(b.id).Ports.Bucket = bucket
			b.heal()
			b.wait(time.Second)
			b.want(b.replay(0), 0, 10)
		})
	}
}

func TestAFrameIsCorruptOnlyAfterTwoDownloads(t *testing.T) {
	b := offloaded(t, 10)
	b.corrupt(1)
	if responses := b.Ask(b.FetchRequest(b.id, 1)); len(responses) > 0 || b.gets != 2 {
		t.Fatalf("after %d requests: %+v", b.gets, responses)
	}
	b.corrupt(1) // undoes it
	b.wait(200 * time.Millisecond)
	b.want(b.take(b.Responses()[0].Batches), 1, 4)

	b.wait(10 * time.Minute)
	b.corrupt(1)
	b.want(b.take(b.fetch(0).Batches), 0, 1)
	a := b.fetch(1)
	if b.wantError(a, proto.CodeCorruptRecord); *a.Err.Damage != (proto.DamagedRange{BaseOffset: 1, NextOffset: 2}) {
		t.Errorf("got %+v, want only offset 1", a.Err.Damage)
	}
	if b.Alerts["RemoteCorruption"] != 1 {
		t.Errorf("the alerts are %v, want one for the corruption", b.Alerts)
	}
	b.want(b.replay(2), 2, 10)
}

func TestACorruptFrameHeaderLosesOnlyItsFrame(t *testing.T) {
	b := offloaded(t, 10)
	b.corruptAt(5, 20)
	b.want(b.take(b.fetch(4).Batches), 4, 5)
	a := b.fetch(5)
	if b.wantError(a, proto.CodeCorruptRecord); *a.Err.Damage != (proto.DamagedRange{BaseOffset: 5, NextOffset: 6}) {
		t.Errorf("got %+v, want only offset 5", a.Err.Damage)
	}
	b.want(b.replay(6), 6, 10)
}

func TestACorruptFrameHeaderAndBatchLoseTheRestOfTheirBlock(t *testing.T) {
	b := offloaded(t, 10)
	b.corruptAt(5, 20)
	b.corrupt(5)
	b.want(b.take(b.fetch(4).Batches), 4, 5)
	for offset := core.Offset(5); offset < 8; offset++ {
		a := b.fetch(offset)
		if b.wantError(a, proto.CodeCorruptRecord); *a.Err.Damage != (proto.DamagedRange{BaseOffset: 5, NextOffset: 8}) {
			t.Errorf("offset %d: got %+v, want the offsets [5, 8)", offset, a.Err.Damage)
		}
	}
	b.want(b.replay(8), 8, 10)
}

func TestABadDownloadIsRepeated(t *testing.T) {
	for name, spoil := range map[string]func(b *broker, data []byte){
		"object header": func(_ *broker, data []byte) { data[100] ^= 1 },
		"frame header":  func(b *broker, _ []byte) { b.corruptAt(0, 20) },
	} {
		t.Run(name, func(t *testing.T) {
			b := offloaded(t, 10)
			_, data := b.firstObject()
			spoil(b, data)
			if responses := b.Ask(b.FetchRequest(b.id, 0)); len(responses) > 0 || b.gets == 0 {
				t.Fatalf("after %d requests: %+v", b.gets, responses)
			}
			spoil(b, data) // undoes it
			b.wait(200 * time.Millisecond)
			b.want(b.take(b.Responses()[0].Batches), 0, 4)
		})
	}
}

func TestTwoDownloadsMustAgreeOnTheCorruptFrame(t *testing.T) {
	b := offloaded(t, 10)
	b.corrupt(2)
	b.Ask(b.FetchRequest(b.id, 1))
	b.corrupt(2) // undoes it
	b.corrupt(1)
	for i := 0; b.gets < 3 && i < 100; i++ {
		b.Clock.Advance(10 * time.Millisecond)
		b.RunUntilIdle()
	}
	b.corrupt(1)
	b.wait(400 * time.Millisecond)
	b.want(b.take(b.Responses()[0].Batches), 1, 4)
}

// A consumer that reads to a fixed end stops at an empty chunk, so a response must not promise another
// chunk that needs a download.
func TestAColdFetchHasOneChunk(t *testing.T) {
	b := offloaded(t, 20)
	if a := b.One(b.FetchRequest(b.id, 0)); a.More || a.Offset != 4 {
		t.Errorf("got %+v, want only the first block", a)
	}
}

func TestUploadedRecordsAreReadFromTheBucketIfTheDiskFails(t *testing.T) {
	b := newBroker(t, scaled, "local.retention.ms", "unlimited")
	b.produce(20)
	b.parts().Remote.Flush()
	b.wait(2 * time.Hour) // the records move from the journal to a segment
	b.Stop()
	b.Restart(b.Disks[0].Dir.FS.Crash(1, disk.CrashOptions{}), b.options)
	b.Disks[0].Dir.FS.Inject(&disk.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1})
	if b.want(b.replay(0), 0, 20); b.gets == 0 {
		t.Error("the records came from the disk")
	}
}

func TestASubscriptionWaitsForTheBucket(t *testing.T) {
	b := offloaded(t, 100)
	b.failWith(mem.ErrTimeout)
	b.One(mail.Request{Kind: mail.RequestSubscribe, ID: 9, Partition: b.id, LeaderEpoch: -1, LastEpoch: -1})
	b.Owner(b.id).Receive(&mail.Request{Kind: mail.RequestCredit, ID: 9, Bytes: 1 << 20})
	if b.wait(time.Minute); len(b.Responses()) > 0 || b.responseBytes() != 0 {
		t.Fatal("the subscription has ended, or holds memory")
	}
	b.heal()
	b.wait(10 * time.Second)
	var got []int64
	for responses := b.Responses(); len(responses) > 0; responses = b.Responses() {
		for _, a := range responses {
			got = append(got, b.take(a.Batches)...)
		}
		b.RunUntilIdle()
	}
	b.want(got, 0, 100)
}

func TestAColdPartitionDoesNotHoldBackAKafkaFetch(t *testing.T) {
	b := offloaded(t, 10)
	local := b.View.TopicByName("dead").Partitions[0].ID
	shardtest.ProduceN(b.Node, local, 1, 3, 10)
	fetch := func() []mail.FetchPart {
		set := &mail.FetchSet{}
		for i, id := range []core.PartitionID{b.id, local} {
			set.Parts = append(set.Parts, mail.FetchPart{ID: uint64(i), WatchID: uint64(i + 1), Partition: id,
				LeaderEpoch: -1, ReadyBytes: 1, BytesMax: 1 << 16})
		}
		b.One(mail.Request{Kind: mail.RequestFetchSet, Body: set, BytesMax: 1 << 20, Gaps: mail.GapsSkipped})
		return set.Parts
	}
	b.hold()
	parts := fetch()
	if parts[0].Batches != nil || parts[0].Available != 0 || len(shardtest.RecordsIn(t, parts[1].Batches)) != 3 {
		t.Fatalf("got %+v", parts)
	}
	b.produce(1)  // fails if the new record signals the watch
	for range 2 { // the header, and then the block
		b.Bucket.Pending[0].Succeed()
		b.RunUntilIdle()
		if a := b.Responses(); len(a) != 1 || a[0].Kind != mail.ResponseWatch || a[0].ID != 1 {
			t.Fatalf("expected the watch's signal, but got %+v", a)
		}
		parts = fetch()
	}
	if n := len(shardtest.RecordsIn(t, parts[0].Batches)); n != 4 {
		t.Errorf("got %d records, want the first block", n)
	}
}

func TestEveryClientCrossesAbortedBatches(t *testing.T) {
	b := newBroker(t, scaled)
	b.produce(2)
	p := b.NewTransactionalProducer("p")
	for range 200 {
		p.Produce(b.id, 1)
	}
	p.Abort()
	b.produce(2)
	b.offload()
	end := int64(b.parts().Log.EndOffset())
	want := append(span(0, 2), end-2, end-1)
	if got := b.replay(0); !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
	for _, gaps := range []mail.Gaps{mail.GapsSkipped, mail.GapsHidden} {
		b.wait(10 * time.Minute)
		var got []int64
		for at, fetches := core.Offset(2), 0; int64(at) < end; fetches++ {
			r := b.FetchRequest(b.id, at)
			r.Gaps, r.BytesMax = gaps, 1<<20
			a := b.One(r)
			if a.Batches == nil || fetches == 10 {
				t.Fatalf("gaps %d: no progress at offset %d", gaps, at)
			}
			if first := proto.Batch(a.Batches.Slices[0]); !first.IsControl() {
				got = append(got, b.take(a.Batches)...)
			} else if gaps == mail.GapsHidden && first.BaseOffset() >= int64(at) {
				t.Fatal("an old client got a control record that it would deliver")
			}
			at = a.Offset
		}
		if !slices.Contains(got, end-2) || !slices.Contains(got, end-1) {
			t.Errorf("gaps %d: got %v", gaps, got)
		}
	}
}

func TestLookupsByTimeFindOffloadedRecords(t *testing.T) {
	b := newBroker(t, scaled)
	var times []int64
	produce := func(n int) {
		for range n {
			times = append(times, 1000+int64(len(times))*37%211)
			b.One(b.ProduceRequest(b.id, shardtest.BatchSpec{Records: 1, Value: valueBytes, Producer: -1,
				Timestamp: times[len(times)-1]}))
		}
	}
	produce(300)
	b.offload()
	produce(20)
	find := func(kind mail.Lookup, at int64) mail.Response {
		return b.One(mail.Request{Kind: mail.RequestListOffset, Partition: b.id, LeaderEpoch: -1, Lookup: kind, Timestamp: at})
	}
	if local, tiered := find(mail.LookupEarliestLocal, 0), find(mail.LookupLatestTiered, 0); local.Offset != 300 ||
		tiered.Offset != 299 {
		t.Errorf("the earliest local offset is %d, and the latest tiered one %d", local.Offset, tiered.Offset)
	}
	b.failWith(core.ErrBucketDenied)
	b.wantError(find(mail.LookupTime, 0), proto.CodeStorageError)
	b.heal()
	b.wait(time.Second)
	for _, start := range []int{0, 70, 270} {
		b.One(mail.Request{Kind: mail.RequestTrim, Partition: b.id, LeaderEpoch: -1, Offset: core.Offset(start)})
		left := times[start:]
		for at := int64(999); at < 1215; at += 7 {
			want := slices.IndexFunc(left, func(t int64) bool { return t >= at })
			if want >= 0 {
				want += start
			}
			if a := find(mail.LookupTime, at); a.Err != nil || a.Offset != core.Offset(want) {
				t.Fatalf("from %d, time %d: got %d, %v; want %d", start, at, a.Offset, a.Err, want)
			}
		}
		if a, want := find(mail.LookupMaxTimestamp, 0), start+slices.Index(left, slices.Max(left)); a.Offset != core.Offset(want) {
			t.Fatalf("from %d, the greatest timestamp is at %d, want %d", start, a.Offset, want)
		}
	}
}

func TestAPageAndAnObjectWithTheSameNameDoNotShareACacheEntry(t *testing.T) {
	b := newBroker(t, scaled)
	b.Owner(b.id).Ports.Nonce = func() uint64 { return 7 } // each page replaces its last object
	b.produce(130)
	b.offload()
	for offset := core.Offset(0); offset < 64; offset += 4 {
		b.want(b.take(b.fetch(offset).Batches), int64(offset), int64(offset+4))
	}
	b.wantError(b.fetch(100), proto.CodeStorageError)
}
