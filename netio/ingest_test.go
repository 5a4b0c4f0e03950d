package netio

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A batch reaches its shard intact however it is split, and whether it is copied or read in place.
// An invalid batch is rejected, and no slab leaks.
func TestIngest(t *testing.T) {
	batches := [][]byte{testBatch(t, 1, 100), testBatch(t, 20, 100), testBatch(t, 100, 100),
		testBatch(t, 101, 100), testBatch(t, 1, 100<<10)}
	rapid.Check(t, func(t *rapid.T) {
		r, _, links := testReactor(2)
		s := &testSocket{}
		s.conn = r.Open(s, echo("a"), Address{})
		in := NewIngest(s.conn)
		which := rapid.IntRange(0, len(batches)-1).Draw(t, "batch")
		batch := bytes.Clone(batches[which])
		good := which != 3 // it has more records than are allowed
		if rapid.Bool().Draw(t, "damage") {
			batch[rapid.IntRange(16, len(batch)-1).Draw(t, "at")] ^= 0x40
			good = false
		}
		partition := &testTopic.Partitions[rapid.IntRange(0, 1).Draw(t, "partition")]
		left := batch
		first := rapid.IntRange(0, len(left)).Draw(t, "first")
		e := in.Begin(&Destination{Topic: testTopic, Partition: partition, Request: 7, Wait: 5},
			len(batch), left[:first])
		for left = left[first:]; len(left) > 0 && e == nil; {
			n := rapid.IntRange(1, len(left)).Draw(t, "n")
			piece := left[:n]
			if room := s.conn.ReadBuffer(); len(room) > 0 && rapid.Bool().Draw(t, "direct") {
				n = copy(room, piece)
				piece = room[:n]
			}
			e = in.More(piece)
			left = left[n:]
		}
		r.Flush()
		shard := core.ShardOf(partition.ID, 2)
		q, sent := links[shard].Requests.Pop()
		if sent != good || good != (e == nil) {
			t.Fatalf("sent %v, want %v; error %v", sent, good, e)
		}
		if good {
			if got := q.Slab.Bytes[q.Start : q.Start+q.Bytes]; !bytes.Equal(got, batch) ||
				q.Kind != mail.RequestProduce || q.ID != 7 || q.Wait != 5 ||
				q.Conn != s.conn.Ref() || q.Partition != partition.ID {
				t.Fatalf("the shard got %d bytes and %+v", len(got), q)
			}
			q.Slab.Release()
		}
		if n := links[shard].Arena.(*testSlabs).out; n != 0 || s.conn.ReadBuffer() != nil {
			t.Fatalf("%d slabs are lost", n)
		}
	})
}
