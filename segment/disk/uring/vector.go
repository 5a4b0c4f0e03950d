//go:build linux

package uring

import (
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// vectorMax limits how many writes of a chain are combined in one entry.
	vectorMax = 8

	// vectorBytesMax limits the bytes of combined writes, so that a sync of another file does not
	// wait long for them. A single write may be larger.
	vectorBytesMax = 2 << 20
)

// iovec is struct iovec. It holds no pointer: the operation, which the slot holds, keeps its buffer
// alive.
type iovec struct{ base, bytes uint64 }

// coalesce combines the write in a slot with the following writes that are contiguous in the same
// file, so that one entry performs them all. A large write takes little longer than a small one,
// and linked writes would each wait for the previous one. It returns nil if there is nothing to
// combine. The kernel copies the vector when the entry is submitted.
func (d *Driver) coalesce(at int32) []iovec {
	s := &d.slots[at]
	from, to := int(s.chain)*vectorMax+int(d.chains[s.chain].vector), (int(s.chain)+1)*vectorMax
	vector := d.vectors[from:from:to]
	total, end := 0, s.op.Offset+int64(s.done)
	for each := at; each != slotNone && len(vector) < cap(vector); each = d.slots[each].next {
		next := &d.slots[each]
		rest := next.op.Buf[next.done:]
		if next.op.Kind != core.DiskWrite || next.op.Sync || next.file != s.file ||
			next.op.Offset+int64(next.done) != end ||
			len(vector) > 0 && total+len(rest) > vectorBytesMax {
			break
		}
		total += len(rest)
		end += int64(len(rest))
		vector = append(vector, iovec{address(rest), uint64(len(rest))})
	}
	if len(vector) < 2 {
		return nil
	}
	s.coalesced = int32(len(vector)) - 1
	d.chains[s.chain].vector += int32(len(vector))
	return vector
}

// vectorAddress returns the address from which the kernel reads v. The slice must be part of
// Driver.vectors.
func vectorAddress(v []iovec) uint64 { return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(v)))) }

// distributeWritten distributes the bytes written among a combined write's operations, in order.
// The first incomplete operation resumes where the write ended, and the later ones restart with it.
func (d *Driver) distributeWritten(at int32, bytes int) {
	for n := d.slots[at].coalesced; n >= 0; n-- {
		s := &d.slots[at]
		took := min(bytes, len(s.op.Buf)-s.done)
		bytes -= took
		s.op.N, s.state = s.done+took, slotSucceeded
		at = s.next
		if s.op.N != len(s.op.Buf) {
			d.resumeShortWrite(s)
			return
		}
	}
}
