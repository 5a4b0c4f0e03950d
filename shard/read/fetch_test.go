package read_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestFetchReturnsProducedRecords(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 3, 2, 10)
	a := n.One(n.FetchRequest(id, 0))
	records := shardtest.RecordsIn(t, a.Batches)
	if len(records) != 6 || a.More || a.HighWatermark != 6 || a.LogStartOffset != 0 ||
		a.LogEndOffset != 6 {
		t.Fatalf("%d records, answer %+v", len(records), a)
	}
	for i, r := range records {
		if r.Offset != int64(i) || len(r.Value) != 10 ||
			string(r.Key) != []string{"key-0", "key-1"}[i%2] {
			t.Errorf("record %d: %+v", i, r)
		}
	}
	n.ReturnBatches(id, a.Batches)
	n.RunUntilIdle()
	m := n.Machines[0]
	if m.Memory.Responses != 0 || m.ConnectionCount() != 0 || n.Timers() != 0 {
		t.Errorf("left behind: %d bytes, %d peers, %d timers", m.Memory.Responses, m.ConnectionCount(),
			n.Timers())
	}
	// A fetch from the middle of a batch returns the whole batch.
	a = n.One(n.FetchRequest(id, 3))
	if records = shardtest.RecordsIn(t, a.Batches); len(records) != 4 || records[0].Offset != 2 {
		t.Errorf("from 3: %d records", len(records))
	}
}

func TestFetchContinuesPastExpiredRecordsAndDuplicates(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "dedup.window.ms", "1h").Partitions[0].ID
	same := proto.Attributes{ID: []byte("a")}
	for _, a := range []proto.Attributes{same, {ExpiresAt: 1}, same, {}, same} {
		n.ProduceAttributes(id, a)
	}
	for _, gaps := range []mail.Gaps{mail.GapsSkipped, mail.GapsHidden} {
		f := n.FetchRequest(id, 1)
		f.Gaps, f.BytesMax, f.Received = gaps, 1, n.Owner(id).Now // a batch in each read
		if got := shardtest.RecordsIn(t, n.One(f).Batches); len(got) != 1 || got[0].Offset != 3 {
			t.Errorf("gaps %d, behind one: %+v", gaps, got)
		}
		f.Offset = 4
		if a := n.One(f); a.Err != nil || a.Batches == nil || a.Offset != 5 {
			t.Errorf("gaps %d, at the log's end: %+v", gaps, a)
		}
	}
}

// An old client may deliver a control record, unless it lies before the client's position.
func TestHiddenGapIsCoveredByABatchThatStartsBeforeIt(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	for range 3 {
		n.ProduceAttributes(id, proto.Attributes{ExpiresAt: 1})
	}
	for offset := range int64(3) {
		f := n.FetchRequest(id, core.Offset(offset))
		f.Gaps, f.BytesMax, f.Received = mail.GapsHidden, 1, n.Owner(id).Now
		a := n.One(f)
		if a.Batches == nil || len(a.Batches.Slices) != 1 {
			t.Fatalf("from offset %d: got %+v, want one batch", offset, a)
		}
		b := proto.Batch(a.Batches.Slices[0])
		var it proto.RecordIterator
		if _ = it.Reset(b, 100); !it.Next() || it.Record().Offset != offset-1 || it.Next() || b.NextOffset() != 3 ||
			!b.IsControl() || b.ValidateCRC() != nil {
			t.Errorf("from offset %d: want a control batch up to the end with a record at %d, got %x", offset, offset-1, []byte(b))
		}
	}
}

func TestFetchHidesRecordsThatAreNotDurable(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 1)
	n.Held = true
	r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: -1})
	n.Send(&r)
	f := n.FetchRequest(id, 1)
	n.Send(&f)
	n.Turn()
	n.Turn()
	responded := false
	for _, a := range n.Responses() {
		if responded = responded || a.Kind == mail.ResponseFetch; a.Kind == mail.ResponseFetch &&
			(a.Batches != nil || a.HighWatermark != 1) {
			t.Errorf("shown before it is durable: %+v", a)
		}
	}
	if !responded {
		t.Error("the fetch was not answered")
	}
}

func TestFetchComesInChunks(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 6, 1, 400<<10)
	f := n.FetchRequest(id, 0)
	f.BytesMax = 2 << 20
	n.Send(&f)
	n.RunUntilIdle()
	var total, chunks int
	next := int64(0)
	for more := true; more; {
		got := n.Responses()
		if len(got) != 1 || got[0].ID != f.ID {
			t.Fatalf("chunk %d: answers %+v", chunks, got)
		}
		more = got[0].More
		if got[0].Batches == nil { // the next batch exceeded the remaining limit
			break
		}
		if got[0].Batches.Bytes > core.ResponseChunkBytesMax {
			t.Errorf("a chunk of %d bytes", got[0].Batches.Bytes)
		}
		for _, r := range shardtest.RecordsIn(t, got[0].Batches) {
			if r.Offset != next {
				t.Errorf("offset %d, want %d", r.Offset, next)
			}
			next++
		}
		total += got[0].Batches.Bytes
		chunks++
		n.RunUntilIdle()
		if more && len(n.Responses()) != 0 {
			t.Fatal("the next chunk came before the last one had left")
		}
		n.ReturnBatches(id, got[0].Batches)
		n.RunUntilIdle()
	}
	if chunks < 2 || total > 2<<20 || next < 4 {
		t.Errorf("%d chunks, %d bytes, %d records", chunks, total, next)
	}
	if m := n.Machines[0]; m.Memory.Responses != 0 || m.ConnectionCount() != 0 {
		t.Errorf("left behind: %d bytes, %d peers", m.Memory.Responses, m.ConnectionCount())
	}
}

func TestFetchLimits(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 4, 3, 2000)
	f := n.FetchRequest(id, 0)
	f.BytesMax = 100
	if a := n.One(f); len(shardtest.RecordsIn(t, a.Batches)) != 3 || a.More {
		t.Errorf("a batch above the limit must come alone: %+v", a)
	}
	f = n.FetchRequest(id, 0)
	f.RecordsMax = 7
	total := 0
	for got := n.Ask(f); len(got) == 1; got = n.Responses() {
		total += len(shardtest.RecordsIn(t, got[0].Batches))
		if !got[0].More {
			break
		}
		n.ReturnBatches(id, got[0].Batches)
		n.RunUntilIdle()
	}
	if total != 6 {
		t.Errorf("%d records with a limit of 7", total)
	}
	f = n.FetchRequest(id, 0)
	f.RecordsMax = 1
	if a := n.One(f); len(shardtest.RecordsIn(t, a.Batches)) != 3 || a.More {
		t.Errorf("a batch above the limit must come whole: %+v", a)
	}
}

// A read that started before the durability was raised returns no more than one that starts
// afterward. It waits and releases its memory as usual.
func TestReadsInFlightRespectARaisedDurability(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "in a cluster, raising the durability does not lower the high watermark")
	for _, way := range []string{"fetch", "push"} {
		n := shardtest.New(t, 1)
		topic := n.Create("t", 1, "durability", "batch", "flush.ms", "60000")
		id := topic.Partitions[0].ID
		shardtest.ProduceN(n, id, 2, 1, 10) // the first write of an epoch is fsynced at any durability
		m := n.Machines[0]
		p := m.Parts(id)
		raised := *topic
		raised.Config.Durability = core.DurabilitySync
		n.Held = true
		var read *segment.Read
		if way == "fetch" {
			r := n.FetchRequest(id, 0)
			m.Receive(&r)
			f := p.Readers.PopRunnable()
			*f.Queued() = false
			f.Begin(1000)
			read = f.Read()
		} else {
			n.Subscribe(id, 0)
			m.Receive(&mail.Request{Kind: mail.RequestCredit, ID: shardtest.Subscription, Bytes: 1000})
			share := p.Readers.Shares()[0]
			share.Subscription().Ready().Pop()
			read = &share.Reserve(1000).Read
		}
		if !m.Parts(id).Replica.Read(read) || read.Next != 2 {
			t.Fatalf("%s: read up to %d", way, read.Next)
		}
		n.Configure(id, &raised)
		read.Owner.ReadDone(read)
		n.Turn()
		got := n.Responses()
		if len(got) != 1 || got[0].Batches == nil ||
			len(shardtest.RecordsIn(t, got[0].Batches)) != 1 ||
			got[0].HighWatermark != 1 {
			t.Fatalf("%s before the sync: %+v", way, got)
		}
		n.ReturnBatches(id, got[0].Batches)
		n.Held = false
		n.RunUntilIdle()
		if got = n.Responses(); (len(got) == 1) != (way == "push") {
			t.Fatalf("%s after the sync: %+v", way, got)
		}
		for _, a := range got {
			n.ReturnBatches(id, a.Batches)
		}
		if n.RunUntilIdle(); m.Memory.Responses != 0 {
			t.Errorf("%s: %d bytes are held", way, m.Memory.Responses)
		}
	}
}
