package port

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
)

// pinOwner is a connection's fetch, which releases its memory when the response is sent.
type pinOwner struct {
	shard  *Shard
	client *Connection
}

func (o pinOwner) Returned(bytes int64) { o.shard.ReleaseMemory(o.client, bytes) }

func TestASlabThatSeveralResponsesPinIsChargedToTheShardOnce(t *testing.T) {
	const slabBytes = 64 << 10
	s := newConnectionShard()
	slab := core.NewSlab(make([]byte, slabBytes), new(heapSlabs)).Issue()
	var responses []*mail.Batches
	for slot := range uint32(3) {
		c := s.Connection(&mail.Request{Conn: mail.ConnRef{Slot: slot}})
		slab.Retain()
		read := segment.Read{Slices: [][]byte{slab.Bytes[:100]}, Slabs: []*core.Slab{slab}, Bytes: 100}
		s.ReserveMemory(c, Pinned(read.Slabs, read.Bytes))
		responses = append(responses, s.Pack(&read, pinOwner{s, c}))
		if s.Memory.Responses != slabBytes || c.reservedBytes != slabBytes {
			t.Fatalf("with %d responses, the shard is charged %d bytes and the connection %d, want %d each",
				len(responses), s.Memory.Responses, c.reservedBytes, slabBytes)
		}
	}
	for i, want := range []int64{slabBytes, slabBytes, 0} {
		if s.Returned(responses[i]); s.Memory.Responses != want {
			t.Errorf("after %d responses are sent, the shard is charged %d bytes, want %d", i+1, s.Memory.Responses, want)
		}
	}
}
