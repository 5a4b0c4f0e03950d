package segment

import "testing"

func TestShortAndLongRunsShareOneCopy(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(1)[0]
	for i := range 60 {
		o.append(1, 100+i%3/2*readCopyBytesMax)
		r.settle()
	}
	o.checkFrom(0, 1<<20)
	read := &fixtureRead{Read: Read{Log: o.log, Limit: 60, BytesMax: 1 << 20}}
	read.Owner = read
	r.store.Read(&read.Read)
	defer read.Release()
	held := 0
	for _, slab := range read.Slabs {
		held += len(slab.Bytes)
	}
	if read.Next != 60 || held > 2*readCopySlabMax {
		t.Errorf("%d bytes, up to offset %d, hold %d bytes of memory", read.Bytes, read.Next, held)
	}
}
