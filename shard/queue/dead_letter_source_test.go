package queue_test

import (
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// fakeSource is a window of records to dead-letter. It collects the writer's state changes (ops),
// and applies them only when the test calls apply.
type fakeSource struct {
	w       *window.Window
	b       *queue.DeadLetterWriter
	id      core.ProducerID
	ops     []window.Op // not applied yet
	laidOps int
}

func (d *fakeSource) ProducerID() core.ProducerID { return d.id }

func (d *fakeSource) Resolve(ops []window.Op) {
	d.ops = append(d.ops, ops...)
	d.laidOps += len(ops)
}

func (d *fakeSource) apply() {
	for i := range d.ops {
		d.w.Apply(&d.ops[i], 1<<20)
	}
	d.ops = nil
	d.b.Schedule()
}

// deadLetteringWindow attaches a window to a partition of the node.
func deadLetteringWindow(n *shardtest.Node, id core.PartitionID, w *window.Window) *fakeSource {
	d := &fakeSource{w: w, id: queue.DeadLetterProducer(id, "g", w.Identity())}
	if n.Owner(id).Parts(id).Queue == nil { // asking for a queue group is enough
		n.One(mail.Request{Kind: mail.RequestQueue, Partition: id, LeaderEpoch: -1, Body: "g"})
	}
	d.b = queue.NewDeadLetterWriter(n.Owner(id).Parts(id).Queue, "g", d)
	return d
}

// die fails records permanently in the given order, with their offset in the reason.
func (d *fakeSource) die(offsets ...int64) {
	for _, o := range offsets {
		for a := uint16(1); a <= 3; a++ {
			d.w.Apply(&window.Op{Kind: window.Lease, Base: o, Next: o + 1, Attempts: a}, 0)
		}
		d.w.Apply(&window.Op{Kind: window.MarkDeadLettering, Base: o, Next: o + 1, Reason: window.Rejected,
			Text: fmt.Sprint("why ", o)}, 1<<20)
	}
	d.b.Schedule()
}

// fill produces batches of records whose values are their offsets.
func fill(n *shardtest.Node, id core.PartitionID, batches, records int, codec proto.Codec) {
	n.T.Helper()
	var b proto.BatchBuilder
	for at := 0; at < batches*records; at += records {
		b.Reset(codec)
		for i := range records {
			r := proto.Record{Timestamp: 1_000 + int64(at+i), Key: fmt.Append(nil, "key ", at+i),
				Value: fmt.Append(nil, at+i), Headers: []proto.Header{{Key: []byte("h"),
					Value: []byte("v")}}}
			if err := b.Append(&r); err != nil {
				n.T.Fatal(err)
			}
		}
		batch, err := b.Build()
		if err != nil {
			n.T.Fatal(err)
		}
		if a := n.One(n.ProduceBatch(id, batch)); a.Err != nil {
			n.T.Fatal(a.Err)
		}
	}
}

// deadLetters returns the original offsets of a partition's dead-lettered records, and checks them
// against the output of fill.
func deadLetters(n *shardtest.Node, id, source core.PartitionID) (offsets []int64) {
	n.T.Helper()
	for _, r := range n.ReadAll(id) {
		p, err := deadletter.ParseProvenance(r.Headers)
		if err != nil {
			n.T.Fatal(err)
		}
		at := n.Owner(source).Parts(source)
		want := deadletter.Provenance{Topic: at.Topic.Name, Partition: uint32(at.Number),
			Offset: p.Offset, Timestamp: 1_000 + p.Offset, Group: "g", Attempts: 3,
			Reason: "rejected", Text: fmt.Sprint("why ", p.Offset)}
		if p.Partition != uint32(at.Number) {
			continue
		}
		if p != want || string(r.Key) != fmt.Sprint("key ", p.Offset) ||
			string(r.Value) != fmt.Sprint(p.Offset) || len(r.Headers) != 8 ||
			string(r.Headers[0].Value) != "v" {
			n.T.Fatalf("a letter with key %q, value %q: %+v, not %+v", r.Key, r.Value, p, want)
		}
		offsets = append(offsets, p.Offset)
	}
	return offsets
}

func ascending(from, to int64) (list []int64) {
	for ; from < to; from++ {
		list = append(list, from)
	}
	return list
}

// wait lets time pass until no record of a window is being dead-lettered.
func wait(n *shardtest.Node, d *fakeSource, records int) {
	n.T.Helper()
	for range 100 {
		if d.laidOps >= records {
			return
		}
		n.Clock.Advance(time.Second)
		d.apply()
		n.RunUntilIdle()
	}
	n.T.Fatalf("%d of %d records ended", d.laidOps, records)
}

type askedSource struct {
	*fakeSource
	asked *int
}
