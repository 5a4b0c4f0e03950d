package latencytest

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// driver is a shard's simulated disk driver.
type driver interface {
	core.Disk
	Reap(out []*core.DiskOp) int
	Due() (at int64, pending bool)
}

// timingDisk is a driver for loads that would not fit in memory. It discards written data unless
// node.keepData is set. Like the io_uring driver, it merges adjacent writes.
type timingDisk struct {
	node     *node
	files    *mem.Driver // takes no time
	requests []request
	done     core.Queue[*core.DiskOp]
}

// request is the part of a chain that is at the device: the operations [first, next).
type request struct {
	first, next *core.DiskOp
	due         int64
}

func (d *timingDisk) Submit(op *core.DiskOp) bool {
	r := mem.Request{Kind: op.Kind, Bytes: int64(len(op.Buf)), Sync: op.Sync, Metadata: op.Kind == core.DiskSync && !op.Drain}
	next := op.Next
	for ; op.Kind == core.DiskWrite && next != nil && next.Kind == core.DiskWrite &&
		next.Offset == op.Offset+r.Bytes && r.Bytes+int64(len(next.Buf)) <= 2*mib; next = next.Next {
		r.Bytes += int64(len(next.Buf))
	}
	d.requests = append(d.requests, request{op, next, d.node.disk.Start(r, d.node.now)})
	return true
}

func (d *timingDisk) Reap(out []*core.DiskOp) (n int) {
	for i := 0; i < len(d.requests); {
		r := d.requests[i]
		if r.due > d.node.now {
			i++
			continue
		}
		d.requests = slices.Delete(d.requests, i, i+1)
		for op := r.first; op != r.next; op = op.Next {
			d.execute(op)
			d.done.Push(op)
		}
		if r.next != nil {
			d.Submit(r.next)
		}
	}
	for ; n < len(out) && d.done.Len() > 0; n++ {
		out[n] = d.done.Pop()
	}
	return n
}

func (d *timingDisk) execute(op *core.DiskOp) {
	if !d.node.keepData && (op.Kind == core.DiskWrite || op.Kind == core.DiskAllocate || op.Kind == core.DiskSync) {
		op.N, op.Err = len(op.Buf), nil
		return
	}
	next := op.Next
	op.Next = nil
	d.files.Submit(op)
	d.files.Reap(make([]*core.DiskOp, 1))
	op.Next = next
}

func (d *timingDisk) Due() (at int64, pending bool) {
	if d.done.Len() > 0 {
		return d.node.now, true
	}
	at = math.MaxInt64
	for _, r := range d.requests {
		at = min(at, r.due)
	}
	return at, len(d.requests) > 0
}
