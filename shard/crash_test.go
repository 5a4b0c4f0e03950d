package shard_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestRestartKeepsEverything(t *testing.T) {
	for _, clean := range []bool{true, false} {
		n := shardtest.New(t, 2)
		topic := n.Create("t", 4, "durability", "sync")
		n.Create("gone", 1)
		n.Admin(&proto.DeleteTopicRequest{Name: "gone"})
		for i, p := range topic.Partitions {
			for s := range int32(3) {
				a := n.One(n.ProduceRequest(p.ID,
					shardtest.BatchSpec{Records: 2, Value: 50, Producer: int64(i),
						Sequence: 2 * s}))
				if a.Err != nil {
					t.Fatal(a.Err)
				}
			}
		}
		if clean {
			n.Stop()
		}
		n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
			InFlight: mem.FateDrop})
		if n.View.Topics() != 1 || n.View.TopicByName("gone") != nil {
			t.Fatalf("%d topics", n.View.Topics())
		}
		for i, p := range topic.Partitions {
			if got := n.ReadAll(p.ID); len(got) != 6 {
				t.Errorf("clean %v: partition %d has %d records", clean, i, len(got))
			}
			// The producer's state was recovered: a retry is a duplicate, and the next batch is in
			// sequence.
			a := n.One(n.ProduceRequest(p.ID,
				shardtest.BatchSpec{Records: 2, Value: 50, Producer: int64(i), Sequence: 4}))
			if a.Err != nil || !a.Duplicate || a.Offset != 4 {
				t.Errorf("clean %v: retry %+v", clean, a)
			}
			a = n.One(n.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 1, Producer: int64(i),
				Sequence: 6}))
			if a.Err != nil || a.Duplicate || a.Offset != 6 {
				t.Errorf("clean %v: next %+v", clean, a)
			}
		}
		// Producer IDs and partition IDs are never reused.
		fresh := n.Create("fresh", 1).Partitions[0].ID
		if fresh <= topic.Partitions[3].ID+1 {
			t.Errorf("partition id %d was used before", fresh)
		}
	}
}

func TestUncleanRestartRaisesTheEpoch(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "durability", "none").Partitions[0].ID
	a := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 5, Producer: -1}))
	n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	b := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1}))
	if b.Err != nil || b.LeaderEpoch <= a.LeaderEpoch {
		t.Fatalf("epoch %d, then %d", a.LeaderEpoch, b.LeaderEpoch)
	}
	if b.Offset >= 5 {
		return // everything survived this time
	}
	f := n.FetchRequest(id, 5)
	f.LastEpoch = a.LeaderEpoch
	if got := n.One(f); got.Err == nil || got.Err.Code != proto.CodeLogTruncated ||
		got.Err.Truncation.EndOffset != int64(b.Offset) {
		t.Errorf("a reader of what vanished: %+v", got.Err)
	}
}

func TestTruncationIsReportedAfterRetentionHasRemovedTheEpoch(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	old := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 2, Producer: -1}))
	n.Crash(1, mem.CrashOptions{})
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 3, Producer: -1}))
	p := n.Owner(id).Partitions()[id]
	p.Log.Epochs().Trim(2)
	if err := p.CheckReadOffset(2, old.LeaderEpoch); err != nil {
		t.Errorf("a reader at the end of its epoch gets %v", err)
	}
	for _, offset := range []core.Offset{3, 9} {
		if err := p.CheckReadOffset(offset, old.LeaderEpoch); err == nil || err.Truncation == nil || err.Truncation.EndOffset != 2 {
			t.Errorf("a reader at offset %d gets %v, want a truncation at 2", offset, err)
		}
	}
}

// When a direct write fails, waiting requests get an error, and offsets and producer state are
// rolled back.
func TestFailedWriteRollsBack(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	big := 200 << 10 // goes straight to its segment
	first := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: big, Producer: 3,
		Sequence: 0})
	if a := n.One(first); a.Err != nil {
		t.Fatal(a.Err)
	}
	fault := n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics/*",
		Count: 1})
	wait := n.FetchRequest(id, 1)
	wait.BytesMin, wait.Wait = 1, int64(20e9)
	n.Send(&wait)
	second := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: big, Producer: 3,
		Sequence: 1})
	a := n.One(second)
	if fault.Hits() == 0 {
		t.Fatal("the large batch caused no fsync of its segment, so no write failed")
	}
	if a.Err == nil || !errors.Is(a.Err, proto.ErrStorageError) || !a.Err.Retriable() {
		t.Fatalf("answer %+v", a)
	}
	p := n.Machines[0].Partitions()[id]
	if p.Replica.LogEndOffset() != 1 || p.PendingBytes != 0 || p.Acks().Count() != 0 {
		t.Fatalf("end %d, %d bytes, %d acks", p.Replica.LogEndOffset(), p.PendingBytes,
			p.Acks().Count())
	}
	var got []mail.Response
	for range 5 { // the retry is stored once
		n.Clock.Advance(1e9)
		got = append(got, n.Ask(n.ProduceRequest(id,
			shardtest.BatchSpec{Records: 1, Value: big, Producer: 3, Sequence: 1}))...)
		if len(got) > 0 && got[len(got)-1].Err == nil {
			break
		}
	}
	stored := 0
	for _, a := range got {
		if a.Kind == mail.ResponseProduce && a.Err == nil && !a.Duplicate && a.Offset == 1 {
			stored++
		}
	}
	if stored != 1 || len(n.ReadAll(id)) != 2 {
		t.Errorf("answers %+v", got)
	}
}

// The log is rolled back between two chunks of a response, and then grows past the reader's offset
// again. The reader must get LOG_TRUNCATED. It must neither skip records nor get an out-of-range
// error.
func TestRollbackBetweenChunksIsReported(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	for _, again := range []int{0, 1, 6} {
		n := shardtest.New(t, 1)
		id := n.Create("t", 1, "durability", "batch", "flush.bytes", "64MiB").Partitions[0].ID
		p := n.Machines[0].Partitions()[id]
		shardtest.ProduceN(n, id, 1, 1, 400<<10)
		for range 20 {
			n.Clock.Advance(1e9)
			n.RunUntilIdle()
		}
		if p.Replica.CommittedOffset(core.DurabilitySync) != 1 {
			t.Fatalf("durable up to %d", p.Replica.CommittedOffset(core.DurabilitySync))
		}
		fault := n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics/*",
			Count: 1})
		shardtest.ProduceN(n, id, 4, 1, 400<<10)
		f := n.FetchRequest(id, 0)
		f.BytesMax, f.LastEpoch = 4<<20, -1
		chunk := n.One(f)
		if chunk.Batches == nil || !chunk.More || chunk.Offset < 2 {
			t.Fatalf("the first chunk: %+v", chunk)
		}
		for range 20 {
			n.Clock.Advance(1e9)
			n.RunUntilIdle()
		}
		if fault.Hits() == 0 || n.Machines[0].Counts().RolledBack == 0 ||
			p.Replica.LogEndOffset() != 1 {
			t.Fatalf("the fault was hit %d times, the log ends at %d", fault.Hits(),
				p.Replica.LogEndOffset())
		}
		shardtest.ProduceN(n, id, again, 1, 400<<10)
		n.ReturnBatches(id, chunk.Batches)
		n.RunUntilIdle()
		got := n.Responses()
		if len(got) != 1 || got[0].Err == nil || got[0].Err.Code != proto.CodeLogTruncated ||
			got[0].Err.Truncation.EndOffset != 1 {
			t.Errorf("with %d batches since, the reader at %d is answered %+v", again, chunk.Offset,
				got)
		}
	}
}

func TestFullDisk(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 10)
	fault := n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskAllocate, Path: "topics/*",
		Count: -1, Err: core.ErrDiskFull})
	full := false
	for range 20 {
		n.Clock.Advance(1e9)
		a := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 900 << 10,
			Producer: -1}))
		if a.Err != nil && a.Err.Code == proto.CodeStorageFull {
			full = true
			break
		}
	}
	if fault.Hits() == 0 {
		t.Fatal("no segment was allocated, so the disk was never full")
	}
	if !full {
		t.Error("a full disk was never told")
	}
	if got := n.ReadAll(id); len(got) == 0 {
		t.Error("nothing can be read while the disk is full")
	}
	// Operations that free space succeed, and those that need space fail.
	if !shardtest.Clustered() { // one node's full disk does not block a cluster's metadata
		if a := n.Admin(&proto.CreateTopicRequest{Name: "more", Partitions: 1}); a.Err == nil ||
			a.Err.Code != proto.CodeStorageFull {
			t.Errorf("a topic created on a full disk: %+v", a.Err)
		}
	}
	// The broker's first group must be able to start, because its work is what frees a queue's space.
	n.Groups()
	n.Join("first", "member", "", "t")
	if a := n.Admin(&proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "retention.bytes", Value: "1MiB"}}}); a.Err != nil {
		t.Errorf("retention lowered on a full disk: %v", a.Err)
	}
	if a := n.Admin(&proto.DeleteTopicRequest{Name: "t"}); a.Err != nil {
		t.Errorf("a topic deleted on a full disk: %v", a.Err)
	}
}

func TestCorruptionErrorNamesTheRange(t *testing.T) {
	p := &port.Partition{Number: 7, Shard: &port.Shard{},
		Topic: &core.Topic{Name: "orders", Partitions: make([]core.TopicPartition, 8)}}
	err := p.ReadError(&segment.Read{Err: &segment.CorruptError{Start: 5, Next: 9,
		Cause: errors.New("payload checksum")}})
	if err.Code != proto.CodeCorruptRecord || err.Damage == nil ||
		*err.Damage != (proto.DamagedRange{BaseOffset: 5, NextOffset: 9}) {
		t.Fatalf("%+v", err)
	}
	for _, word := range []string{"orders", "partition 7", "[5, 9)"} {
		if !bytes.Contains([]byte(err.Text), []byte(word)) {
			t.Errorf("%q does not say %q", err.Text, word)
		}
	}
}

// Idempotent producers are checked against a model, across crashes. Every acked record is stored
// once, at its acked offset. An unacked batch is stored at most once. Retries get the original
// offset.
func TestIdempotentProducersThroughCrashes(t *testing.T) {
	// Each run starts several brokers, so a quarter of the usual number is enough.
	checks := flag.Lookup("rapid.checks")
	before := checks.Value.String()
	defer func() { _ = checks.Value.Set(before) }()
	if n, err := strconv.Atoi(before); err == nil {
		_ = checks.Value.Set(strconv.Itoa(max(1, n/4)))
	}
	rapid.Check(t, func(rt *rapid.T) {
		n := shardtest.New(t, 1)
		topic := n.Create("t", 2)
		type sent struct {
			spec shardtest.BatchSpec
			at   core.Offset // -1 while not acked
		}
		history := map[core.PartitionID][]*sent{}
		next := map[string]int32{}
		for step := range rapid.IntRange(1, 10).Draw(rt, "steps") {
			id := topic.Partitions[rapid.IntRange(0, 1).Draw(rt, "partition")].ID
			switch action := rapid.IntRange(0, 9).Draw(rt, "action"); {
			case action == 0:
				n.Crash(rapid.Uint64().Draw(rt, "seed"), mem.CrashOptions{})
				// Unacked batches are resent in order, as a client would.
				for _, p := range topic.Partitions {
					for _, s := range history[p.ID] {
						if s.at < 0 {
							a := n.One(n.ProduceRequest(p.ID, s.spec))
							if a.Err != nil {
								rt.Fatalf("retry of %+v: %v", s.spec, a.Err)
							}
							s.at = a.Offset
						}
					}
				}
			case action == 1 && len(history[id]) > 0: // an old batch again
				s := history[id][max(0, len(history[id])-3)]
				a := n.One(n.ProduceRequest(id, s.spec))
				if a.Err == nil && (!a.Duplicate || a.Offset != s.at) ||
					a.Err != nil && a.Err.Code != proto.CodeDuplicateSequence {
					rt.Fatalf("step %d: %+v again: %+v", step, s, a)
				}
			case action == 2: // sent, but the response is lost
				producer := rapid.Int64Range(0, 1).Draw(rt, "producer")
				key := fmt.Sprint(id, producer)
				s := &sent{shardtest.BatchSpec{Records: 1, Value: 20, Producer: producer,
					Sequence: next[key]}, -1}
				next[key]++
				history[id] = append(history[id], s)
				n.Held = true
				r := n.ProduceRequest(id, s.spec)
				n.Send(&r)
				for range rapid.IntRange(0, 3).Draw(rt, "turns") {
					n.Turn()
				}
				n.Crash(rapid.Uint64().Draw(rt, "seed"), mem.CrashOptions{})
				a := n.One(n.ProduceRequest(id, s.spec))
				if a.Err != nil {
					rt.Fatalf("retry of %+v: %v", s.spec, a.Err)
				}
				s.at = a.Offset
			default:
				producer := rapid.Int64Range(0, 1).Draw(rt, "producer")
				key := fmt.Sprint(id, producer)
				records := rapid.IntRange(1, 3).Draw(rt, "records")
				s := &sent{shardtest.BatchSpec{Records: records,
					Value:    rapid.SampledFrom([]int{10, 1000, 70 << 10}).Draw(rt, "value"),
					Producer: producer, Sequence: next[key]}, -1}
				next[key] += int32(records)
				a := n.One(n.ProduceRequest(id, s.spec))
				if a.Err != nil || a.Duplicate || a.Durability != core.DurabilitySync {
					rt.Fatalf("step %d: %+v", step, a)
				}
				s.at = a.Offset
				history[id] = append(history[id], s)
			}
		}
		n.Crash(rapid.Uint64().Draw(rt, "seed"), mem.CrashOptions{})
		for _, p := range topic.Partitions {
			got := n.ReadAll(p.ID)
			byOffset := map[int64]proto.Record{}
			for i, r := range got {
				if r.Offset != int64(i) {
					rt.Fatalf("partition %d: offset %d at place %d", p.ID, r.Offset, i)
				}
				byOffset[r.Offset] = r
			}
			total := 0
			for _, s := range history[p.ID] {
				for i := range s.spec.Records {
					if r, ok := byOffset[int64(s.at)+int64(i)]; !ok ||
						len(r.Value) != s.spec.Value {
						rt.Fatalf("partition %d: acked %+v, found %d bytes, %v", p.ID, s,
							len(r.Value), ok)
					}
				}
				total += s.spec.Records
			}
			if total != len(got) {
				rt.Fatalf("partition %d holds %d records, %d were sent", p.ID, len(got), total)
			}
		}
	})
}
