package shard_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestProduceIsAckedWhenDurable(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	// Write one batch beforehand, because the first log entry of a leader epoch is always fsynced,
	// whatever the durability setting.
	shardtest.ProduceN(n, id, 1, 1, 1)
	n.Held = true
	r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 3, Value: 10, Producer: -1})
	n.Send(&r)
	n.Turn()
	n.Turn()
	if got := n.Responses(); len(got) != 0 {
		t.Fatalf("acked before the disk was done: %+v", got)
	}
	n.Held = false
	n.RunUntilIdle()
	got := n.Responses()
	if len(got) == 1 && (got[0].Kind != mail.ResponseProduce ||
		got[0].Durability != core.DurabilitySync || got[0].Offset != 1 || got[0].Timestamp != -1) {
		t.Fatalf("answer %+v", got)
	}
	a := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1}))
	if a.Offset != 4 || a.LogEndOffset != 5 || a.Duplicate {
		t.Errorf("second answer %+v", a)
	}
}

// A batch that is appended while an earlier journal write is being fsynced is not acked when that
// fsync completes. It waits for its own fsync.
func TestAckWaitsForItsOwnSync(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 1) // the epoch is open
	m := n.Machines[0]
	first, second := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1}),
		n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1})
	n.Send(&first)
	m.Flush()
	n.Send(&second)
	for range 100 {
		n.Disks[0].Reap(m)
		m.Settle()
		if got := n.Responses(); len(got) > 0 {
			if len(got) != 1 || got[0].ID != first.ID {
				t.Fatalf("acked together: %+v", got)
			}
			return
		}
	}
	t.Fatal("the first batch is never acked")
}

func TestAckNamesTheDurability(t *testing.T) {
	n := shardtest.New(t, 1)
	for _, level := range []core.Durability{core.DurabilityNone, core.DurabilityBatch,
		core.DurabilitySync} {
		id := n.Create("t-"+level.String(), 1, "durability", level.String()).Partitions[0].ID
		if a := n.One(n.ProduceRequest(id,
			shardtest.BatchSpec{Records: 1, Producer: -1})); a.Err != nil ||
			a.Durability != level {
			t.Errorf("%v: %+v", level, a)
		}
	}
}

func TestAcksNoneRespondsOnlyToErrors(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1})
	r.Acks = shard.AcksNone
	if got := n.Ask(r); len(got) != 0 {
		t.Fatalf("answers %+v", got)
	}
	if p := n.Machines[0].Partitions()[id]; p.Replica.LogEndOffset() != 1 || p.PendingBytes != 0 {
		t.Errorf("end %d, %d bytes pending", p.Replica.LogEndOffset(), p.PendingBytes)
	}
	r = n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 3 << 19, Producer: -1})
	r.Acks = shard.AcksNone
	if a := n.One(r); a.Err == nil || a.Err.Code != proto.CodeBatchTooLarge {
		t.Errorf("answer %+v", a)
	}
}

func TestInvalidProducesAreRejected(t *testing.T) {
	unknown := proto.CodeUnknownTopic
	if shardtest.Clustered() { // newer metadata may have the partition
		unknown = proto.CodeNotLeader
	}
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	compacted := n.Create("c", 1, "cleanup.policy", "compact").Partitions[0].ID
	now := n.Clock.Wall / int64(time.Millisecond)
	for _, c := range []struct {
		name      string
		partition core.PartitionID
		batch     shardtest.BatchSpec
		epoch     core.LeaderEpoch
		code      proto.Code
		says      string
	}{
		{"unknown partition", id + 1000, shardtest.BatchSpec{Records: 1}, -1, unknown,
			fmt.Sprint(uint64(id) + 1000)},
		{"too large", id, shardtest.BatchSpec{Records: 1, Value: 1 << 20}, -1,
			proto.CodeBatchTooLarge,
			"max.message.bytes"},
		{"too many records", id, shardtest.BatchSpec{Records: 10_001}, -1, proto.CodeInvalidRequest,
			"10000"},
		{"an hour and a bit ahead", id, shardtest.BatchSpec{Records: 1, Timestamp: now + 3_600_001},
			-1,
			proto.CodeInvalidTimestamp, "allows at most 1h"},
		{"passed epoch", id, shardtest.BatchSpec{Records: 1}, 0, proto.CodeFencedLeaderEpoch,
			"epoch 0"},
		{"coming epoch", id, shardtest.BatchSpec{Records: 1}, 99, proto.CodeUnknownLeaderEpoch,
			"99"},
		{"no key", compacted, shardtest.BatchSpec{Records: 2, NoKeys: true}, -1,
			proto.CodeInvalidRequest,
			"record 0"},
		{"no key, compressed", compacted,
			shardtest.BatchSpec{Records: 200, NoKeys: true, Codec: proto.CodecGzip}, -1,
			proto.CodeInvalidRequest, "record 0"},
	} {
		c.batch.Producer = -1
		r := n.ProduceRequest(c.partition, c.batch)
		r.LeaderEpoch = c.epoch
		a := n.One(r)
		if a.Kind != mail.ResponseError || a.Err.Code != c.code ||
			!strings.Contains(a.Err.Text, c.says) {
			t.Errorf("%s: %v", c.name, a.Err)
		}
	}
	for _, p := range n.Machines[0].Partitions() {
		if p.Replica.LogEndOffset() != 0 || p.PendingBytes != 0 {
			t.Errorf("something of a refused batch is left: end %d, %d bytes",
				p.Replica.LogEndOffset(), p.PendingBytes)
		}
	}
	if n.Machines[0].Memory.Pending != 0 {
		t.Errorf("%d bytes pending", n.Machines[0].Memory.Pending)
	}
}

// A timestamp in seconds instead of milliseconds looks old and is accepted. One that is too far
// ahead, such as in microseconds, would pin its segment and is rejected.
func TestTimestampBounds(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	now, ahead := n.Clock.Wall/int64(time.Millisecond),
		shardtest.Config.TimestampAheadMax.Milliseconds()
	stored := core.Offset(0)
	for _, c := range []struct {
		name     string
		ms       int64
		rejected bool
	}{
		{"now", now, false},
		{"in seconds", now / 1000, false},
		{"as far ahead as is allowed", now + ahead, false},
		{"one further ahead", now + ahead + 1, true},
		{"a year ahead", now + (365 * 24 * time.Hour).Milliseconds(), true},
		{"in microseconds", now * 1000, true},
		{"at the end of all time", math.MaxInt64, true},
	} {
		a := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Timestamp: c.ms,
			Producer: -1}))
		if !c.rejected {
			stored++
		}
		if rejected := a.Err != nil && a.Err.Code == proto.CodeInvalidTimestamp; rejected != c.rejected ||
			!rejected && a.Err != nil {
			t.Errorf("%s, %d ms: %v", c.name, c.ms, a.Err)
		}
		if end := n.Machines[0].Partitions()[id].Log.EndOffset(); end != stored {
			t.Fatalf("%s: the log ends at %d, want %d", c.name, end, stored)
		}
	}
}

func TestAppendTimeIsSetByTheBroker(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "message.timestamp.type", "append").Partitions[0].ID
	now := n.Clock.Wall / int64(time.Millisecond)
	// The producer's timestamp is far in the future. That is accepted, because the topic uses the
	// append time instead.
	a := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Value: 5, Timestamp: now * 1000,
		Producer: -1}))
	if a.Err != nil || a.Timestamp != now {
		t.Fatalf("answer %+v, want append time %d", a, now)
	}
	f := n.One(n.FetchRequest(id, 0))
	for _, r := range shardtest.RecordsIn(t, f.Batches) { // checks the checksum
		if r.Timestamp != now {
			t.Errorf("record of time %d", r.Timestamp)
		}
	}
}

// A duplicate must not be acked before its original is durable, and must not wait for later
// batches.
func TestDuplicateWaitsForTheOriginal(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	p := n.Machines[0].Partitions()[id]
	n.Held = true
	batch := n.Batch(shardtest.BatchSpec{Records: 3, Producer: 5})
	original, duplicate := n.ProduceBatch(id, batch), n.ProduceBatch(id, batch)
	between := n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Producer: -1})
	n.Send(&original)
	n.Send(&between)
	n.Send(&duplicate)
	if p.Acks().Count() != 3 {
		t.Fatalf("%d acks", p.Acks().Count())
	}
	var order []core.Offset
	for a := p.Acks().First(); a != nil; a = a.Next() {
		order = append(order, a.NextOffset())
	}
	if order[0] != 3 || order[1] != 3 || order[2] != 5 || !p.Acks().First().Next().Duplicate {
		t.Errorf("acks in the order %v", order)
	}
	n.Held = false
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 3 || !got[1].Duplicate || got[1].Offset != 0 ||
		got[2].Offset != 3 {
		t.Errorf("answers %+v", got)
	}
}

func TestOnePartitionCannotUseAllMemory(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 32 << 20 })
	topic := n.Create("t", 2)
	n.Held = true
	rejected := 0
	for i := 0; i < 8; i++ {
		r := n.ProduceRequest(topic.Partitions[0].ID,
			shardtest.BatchSpec{Records: 1, Value: 900 << 10, Producer: -1})
		n.Send(&r)
	}
	for _, a := range n.Responses() {
		if a.Err == nil || a.Err.Code != proto.CodeOverloaded || a.Err.WaitMs == 0 {
			t.Fatalf("answer %+v", a)
		}
		rejected++
	}
	// An eighth of 32 MiB holds four batches of 900 KiB.
	if rejected != 4 {
		t.Errorf("%d of 8 refused", rejected)
	}
	r := n.ProduceRequest(topic.Partitions[1].ID,
		shardtest.BatchSpec{Records: 1, Value: 900 << 10, Producer: -1})
	n.Send(&r)
	if got := n.Responses(); len(got) != 0 {
		t.Errorf("the other partition suffers: %v", got[0].Err)
	}
	n.Held = false
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 5 {
		t.Errorf("%d acks", len(got))
	}
	if m := n.Machines[0].Memory; m.Pending != 0 {
		t.Errorf("%d bytes still counted", m.Pending)
	}
}

// While a worker goroutine checks the compressed records of a compacted topic, later produce
// requests must not overtake them.
func TestProducesKeepTheirOrderDuringValidation(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "cleanup.policy", "compact").Partitions[0].ID
	n.Workers[0].Full = true
	compressed := n.ProduceRequest(id,
		shardtest.BatchSpec{Records: 100, Value: 30, Codec: proto.CodecGzip, Producer: -1})
	plain := n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Producer: -1})
	bad := n.ProduceRequest(id, shardtest.BatchSpec{Records: 100, Value: 30, Codec: proto.CodecGzip,
		NoKeys: true, Producer: -1})
	last := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1})
	for _, r := range []*mail.Request{&compressed, &plain, &bad, &last} {
		n.Send(r)
	}
	n.Turn()
	if got := n.Responses(); len(got) != 0 || !n.Machines[0].Busy() {
		t.Fatalf("answers %+v before the check", got)
	}
	n.Workers[0].Full = false
	n.RunUntilIdle()
	got := map[uint64]mail.Response{}
	for _, a := range n.Responses() {
		got[a.ID] = a
	}
	if got[compressed.ID].Offset != 0 || got[plain.ID].Offset != 100 || got[bad.ID].Err == nil ||
		got[last.ID].Offset != 102 || got[last.ID].Err != nil {
		t.Errorf("answers %+v", got)
	}
	if p := n.Machines[0].Partitions()[id]; p.Inspect() != nil || p.PendingBytes != 0 {
		t.Errorf("left behind: %+v, %d bytes", p.Inspect(), p.PendingBytes)
	}
}

func TestProduceTimesOutAndKeepsItsPosition(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	n.Held = true
	r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1})
	r.Wait = int64(50 * time.Millisecond)
	n.Send(&r)
	n.Clock.Advance(40 * time.Millisecond)
	n.Machines[0].Tick()
	if got := n.Responses(); len(got) != 0 {
		t.Fatalf("too early: %+v", got)
	}
	n.Clock.Advance(20 * time.Millisecond)
	n.Machines[0].Tick()
	if got := n.Responses(); len(got) != 1 || got[0].Err.Code != proto.CodeTimedOut {
		t.Fatalf("answers %+v", got)
	}
	n.Held = false
	if a := n.One(n.ProduceRequest(id,
		shardtest.BatchSpec{Records: 1, Producer: -1})); a.Offset != 1 {
		t.Errorf("answer %+v", a)
	}
	if p := n.Machines[0].Partitions()[id]; p.Acks().Count() != 0 || p.PendingBytes != 0 ||
		n.Timers() != 0 {
		t.Errorf("left behind: %d acks, %d bytes, %d timers", p.Acks().Count(), p.PendingBytes,
			n.Timers())
	}
}

// A partition's produces share one timer, but each times out at its own deadline, in any order.
// Those that want no response get none.
func TestProducesTimeOutIndependently(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	n.Held = true
	for i, wait := range []time.Duration{90, 30, 60, 10, 60} {
		r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1})
		r.ID, r.Wait = uint64(i+1), int64(wait*time.Millisecond)
		if wait == 10 {
			r.Acks = shard.AcksNone
		}
		n.Send(&r)
	}
	m := n.Machines[0]
	if n.Timers() != 1 {
		t.Errorf("%d timers for one partition", n.Timers())
	}
	if s := m.Snapshot(); s.Waiters-n.Ticks() != 5 {
		t.Errorf("%d waiters of 5", s.Waiters-n.Ticks())
	}
	for _, want := range [][]uint64{nil, {2}, {3, 5}, {1}, nil} {
		n.Clock.Advance(25 * time.Millisecond)
		m.Tick()
		var reported []uint64
		for _, a := range n.Responses() {
			if a.Err == nil || a.Err.Code != proto.CodeTimedOut {
				t.Fatalf("answer %+v", a)
			}
			reported = append(reported, a.ID)
		}
		if !slices.Equal(reported, want) {
			t.Errorf("told are %v, not %v", reported, want)
		}
	}
	if p := m.Partitions()[id]; p.Acks().Count() != 5 || n.Timers() != 0 {
		t.Errorf("%d acks keep their places of 5; %d timers", p.Acks().Count(), n.Timers())
	}
	n.Held = false
	if a := n.One(n.ProduceRequest(id,
		shardtest.BatchSpec{Records: 1, Producer: -1})); a.Offset != 5 {
		t.Errorf("answer %+v", a)
	}
}

func TestResponsesWaitForRoomInTheRing(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	n.Outs[0].ResponsesFull = true
	for range 3 {
		r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1})
		n.Send(&r)
	}
	for range 50 {
		n.Turn()
	}
	if !n.Machines[0].Busy() {
		t.Error("the loop may park with answers that nobody got")
	}
	n.Outs[0].ResponsesFull = false
	n.RunUntilIdle()
	got := n.Responses()
	if len(got) != 3 || got[0].Offset != 0 || got[2].Offset != 2 || n.Machines[0].Busy() {
		t.Errorf("answers %+v", got)
	}
}

func TestCheckingABatchNeedsMemory(t *testing.T) {
	pool := memory.NewPool(memory.Plan{Pool: 4 << 20, Budgets: [memory.Uses]memory.Size{memory.Decompression: {Max: 4 << 20}}})
	n := shardtest.New(t, 1, func(o *port.Options) {
		o.DecompressBudget = pool.Shared(memory.Decompression)
	})
	id, other := n.Create("t", 1, "compression.validate", "true").Partitions[0].ID, pool.Budget(memory.Slabs)
	produce := func(mib int) *proto.Error {
		var b proto.BatchBuilder
		b.Reset(proto.CodecZstd)
		appendErr := b.Append(&proto.Record{Value: make([]byte, mib<<20)})
		batch, err := b.Build()
		if appendErr != nil || err != nil {
			t.Fatal(appendErr, err)
		}
		return n.One(n.ProduceBatch(id, batch)).Err
	}
	if err := produce(2); err != nil {
		t.Error(err)
	}
	shardtest.WantCode(t, produce(5), proto.CodeBatchTooLarge)
	other.Set(3 << 20)
	shardtest.WantCode(t, produce(2), proto.CodeOverloaded)
}

// With compression.validate, a batch whose compressed records don't match its header is rejected.
// Without it, the broker does not check.
func TestCompressedRecordsAreChecked(t *testing.T) {
	n := shardtest.New(t, 1)
	batch := n.Batch(shardtest.BatchSpec{Records: 50, Value: 50, Codec: proto.CodecGzip,
		Producer: -1})
	broken := append(proto.Batch(nil), batch...)
	records := append([]byte(nil), broken.Records()...)
	for i := range records[20:] {
		records[20+i] ^= 0x55
	}
	copy(broken.Records(), records)
	binary.BigEndian.PutUint32(broken[17:], proto.CRC(broken[21:]))
	for value, code := range map[string]proto.Code{"true": proto.CodeCorruptBatch, "false": 0} {
		id := n.Create("t-"+value, 1, "compression.validate", value).Partitions[0].ID
		if a := n.One(n.ProduceBatch(id, batch)); a.Err != nil {
			t.Errorf("validate %s: %v", value, a.Err)
		}
		a := n.One(n.ProduceBatch(id, broken))
		if (a.Err == nil) != (code == 0) || a.Err != nil && a.Err.Code != code {
			t.Errorf("validate %s: %v, want %v", value, a.Err, code)
		}
	}
}

// A partition that could not be opened returns an error for every request, and can be deleted.
func TestUnavailablePartition(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	p := n.Machines[0].Partitions()[id]
	p.Unavailable, p.Log = errors.New("no valid state"), nil
	for _, r := range []mail.Request{
		n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1}), n.FetchRequest(id, 0),
		{Kind: mail.RequestDescribe, Partition: id, LeaderEpoch: -1},
		{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: -1},
		{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1},
		{Kind: mail.RequestSubscribe, Partition: id, LeaderEpoch: -1, LastEpoch: -1},
	} {
		if a := n.One(r); a.Err == nil || a.Err.Code != proto.CodePartitionUnavailable ||
			!strings.Contains(a.Err.Text, "no valid state") {
			t.Errorf("kind %d: %+v", r.Kind, a.Err)
		}
	}
	if s := n.Machines[0].Snapshot(); !s.Partitions[0].Unavailable {
		t.Error("the snapshot does not say so")
	}
	if a := n.Admin(&proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "durability", Value: "none"}}}); a.Err != nil {
		t.Error(a.Err)
	}
	if a := n.Admin(&proto.DeleteTopicRequest{Name: "t"}); a.Err != nil ||
		len(n.Machines[0].Partitions()) != 0 {
		t.Errorf("delete: %+v", a)
	}
}

// If the second of five batches in flight is rejected, the later ones fail too. When they are
// resent in order, each is stored once.
func TestBatchesAfterARejectedBatchAlsoFail(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 16 << 20 }) // the quota is 2 MiB
	id := n.Create("t", 1).Partitions[0].ID
	var batches []proto.Batch
	for i, size := range []int{1000 << 10, 1000 << 10, 10, 10, 10} {
		batches = append(batches, n.Batch(shardtest.BatchSpec{Records: 1, Value: size, Producer: 4,
			Sequence: int32(i)}))
	}
	filler := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 100 << 10, Producer: -1})
	n.Held = true
	n.Send(&filler)
	for _, b := range batches {
		r := n.ProduceBatch(id, b)
		n.Send(&r)
	}
	n.Held = false
	n.RunUntilIdle()
	codes := map[proto.Code]int{}
	for _, a := range n.Responses() {
		if a.Err != nil {
			codes[a.Err.Code]++
		}
	}
	if codes[proto.CodeOverloaded] != 1 || codes[proto.CodeOutOfOrderSequence] != 3 {
		t.Fatalf("refusals %v", codes)
	}
	for i, b := range batches {
		a := n.One(n.ProduceBatch(id, b))
		if a.Err != nil || a.Offset != core.Offset(1+i) || a.Duplicate != (i == 0) {
			t.Errorf("batch %d again: %+v", i, a)
		}
	}
	if got := n.ReadAll(id); len(got) != 6 {
		t.Errorf("%d records", len(got))
	}
}
