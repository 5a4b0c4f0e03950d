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

// slab is the memory of the records of one item.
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
	returned []*item
	slabs    []*slab

	mu       sync.Mutex
	payloads [][]byte // oldest first
	bytes    int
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

// finished notes that the last record of an item is being returned.
func (r *reuse) finished(i *item) {
	if r != nil {
		r.returned = append(r.returned, i)
	}
}

// keep transfers an item's memory to its remainder, which has been put back.
func (r *reuse) keep(of, rest *item) {
	if r == nil {
		return
	}
	if at := slices.Index(r.returned, of); at >= 0 {
		r.returned = slices.Delete(r.returned, at, at+1)
		rest.slab, rest.payload = of.slab, of.payload
	}
}

// recycle reclaims the memory of returned records when the application asks for more.
func (r *reuse) recycle() {
	if r == nil {
		return
	}
	for i, item := range r.returned {
		r.returned[i] = nil
		if len(r.slabs) < reuseSlabsMax && item.slab != nil &&
			cap(item.slab.records) <= reuseSlabRecordsMax {
			r.slabs = append(r.slabs, item.slab)
		}
		r.give(item.payload)
		item.slab, item.payload = nil, nil
	}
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
