package pulsemq

import (
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	// reusePayloadBytesMin is the smallest response buffer worth keeping.
	reusePayloadBytesMin = 16 << 10

	// reusePayloadBytesStep is the multiple that response buffers are rounded up to, so that they
	// fit later responses of similar size.
	reusePayloadBytesStep = 64 << 10

	// reuseSlabsMax and reuseSlabRecordsMax limit the slabs kept for reuse. Each turn takes one
	// slab, and a partition keeps one while its item is only partly returned.
	reuseSlabsMax       = 4
	reuseSlabRecordsMax = 1 << 16
)

// slab is the memory of the records of one poll.
type slab struct {
	records []Record
	headers []Header
	shared  proto.RecordIterator    // for batches whose records point into the payload
	own     []*proto.RecordIterator // for compressed batches; each owns its records' bytes
	used    int                     // iterators of own in use
}

// begin makes room for count records, overwriting the previous ones.
func (s *slab) begin(count int) []Record {
	if cap(s.records) < count {
		s.records = make([]Record, 0, count)
	}
	s.headers, s.used = s.headers[:0], 0
	return s.records[:0]
}

// iterator returns an iterator for a batch. Each compressed batch gets its own, because the records
// point into its buffer.
func (s *slab) iterator(b proto.Batch) *proto.RecordIterator {
	if b.Codec() == proto.CodecNone {
		return &s.shared
	}
	if s.used == len(s.own) {
		s.own = append(s.own, new(proto.RecordIterator))
	}
	s.used++
	return s.own[s.used-1]
}

// takeHeaders copies the headers of a record; nil when it has none.
func (s *slab) takeHeaders(from []proto.Header) []Header {
	if len(from) == 0 {
		return nil
	}
	first := len(s.headers)
	for _, h := range from {
		s.headers = append(s.headers, Header{Key: string(h.Key), Value: h.Value})
	}
	return s.headers[first:len(s.headers):len(s.headers)]
}

// reuse recycles the memory of returned records after the next Poll. A nil reuse keeps nothing, and
// the application then owns its records permanently. Records discarded before being returned are
// left to the garbage collector. The consumer's lock guards everything except buffer and its pool.
type reuse struct {
	bytesMax int // limit on the total size of payloads
	returned []returnedMemory
	slabs    []*slab

	mu       sync.Mutex
	payloads [][]byte // oldest first
	bytes    int
}

// returnedMemory backs records of the last poll. Either field may be nil.
type returnedMemory struct {
	slab    *slab
	payload []byte
}

// buffer returns a buffer for a connection's reader to read a response into.
func (r *reuse) buffer(n int) []byte {
	if n < reusePayloadBytesMin {
		return make([]byte, n)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, b := range slices.Backward(r.payloads) {
		if cap(b) >= n && cap(b) <= 2*max(n, reusePayloadBytesStep) {
			r.payloads = slices.Delete(r.payloads, i, i+1)
			r.bytes -= cap(b)
			return b[:n]
		}
	}
	return make([]byte, n, (n+reusePayloadBytesStep-1)/reusePayloadBytesStep*reusePayloadBytesStep)
}

// slab returns memory for an item's records.
func (r *reuse) slab() *slab {
	if r == nil || len(r.slabs) == 0 {
		return new(slab)
	}
	s := r.slabs[len(r.slabs)-1]
	r.slabs = r.slabs[:len(r.slabs)-1]
	return s
}

// finished takes the slab of an item whose decoded records have all been returned, and also its payload if
// no batches are left.
func (r *reuse) finished(i *item) {
	memory := returnedMemory{slab: i.slab}
	i.slab = nil
	if len(i.raw) == 0 {
		memory.payload, i.payload = i.payload, nil
	}
	if r != nil {
		r.returned = append(r.returned, memory)
	}
}

// keep leaves the last poll's memory to the garbage collector, because some of its records were put back.
func (r *reuse) keep() {
	if r != nil {
		r.returned = nil
	}
}

// recycle reclaims the memory of returned records when the application asks for more.
func (r *reuse) recycle() {
	if r == nil {
		return
	}
	for _, m := range r.returned {
		if len(r.slabs) < reuseSlabsMax && m.slab != nil && cap(m.slab.records) <= reuseSlabRecordsMax {
			r.slabs = append(r.slabs, m.slab)
		}
		r.give(m.payload)
	}
	clear(r.returned)
	r.returned = r.returned[:0]
}

// give adds a response buffer to the pool. If the pool is full, it evicts the oldest buffer, which
// has gone unused the longest.
func (r *reuse) give(payload []byte) {
	if cap(payload) < reusePayloadBytesMin || cap(payload) > r.bytesMax {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.payloads = append(r.payloads, payload)
	r.bytes += cap(payload)
	for r.bytes > r.bytesMax {
		r.bytes -= cap(r.payloads[0])
		r.payloads = slices.Delete(r.payloads, 0, 1)
	}
}
