package shardtest

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Bucket is a node's object storage. Its objects outlive restarts.
type Bucket struct {
	mem.Driver
	// Hold, if set, selects the requests that stay in Pending, for the test to finish.
	Hold func(*core.BucketOp) bool
	// Fail, if set, returns the error that a request gets, or nil.
	Fail func(*core.BucketOp) error
	// Full makes Submit return false.
	Full bool
	// Requests counts the requests of each kind.
	Requests [core.BucketDelete + 1]int
	// Nonces counts the random numbers drawn. Nodes that share a store need different ranges.
	Nonces uint64

	status *port.SharedRemoteStatus
}

// turn finishes the requests that are not held, and reports whether there were any.
func (b *Bucket) turn() (moved bool) {
	for _, r := range slices.Clone(b.Pending) {
		if b.Hold != nil && b.Hold(r.BucketOp) {
			continue
		}
		var err error
		if moved = true; b.Fail != nil {
			err = b.Fail(r.BucketOp)
		}
		if err != nil {
			r.Fail(err)
		} else {
			r.Succeed()
		}
	}
	return moved
}

func (n *Node) addBucket(ports *port.Ports, o *port.Options, workers *Workers) {
	if n.Bucket.Store == nil {
		n.Bucket.Store = &mem.Store{}
	}
	n.Bucket.Pending = nil
	if o.Shard == 0 {
		n.Bucket.status = new(port.SharedRemoteStatus)
	}
	ports.RemoteStatus = n.Bucket.status
	half := int(cmp.Or(o.Remote.MemoryBytes, int64(core.RemoteMemoryPerShardMin)) / 2)
	ports.Bucket = bucketPort{&n.Bucket, workers}
	ports.UploadSlabs, ports.ColdSlabs = &LimitedSlabs{Max: half}, &LimitedSlabs{Max: half}
	ports.Nonce = func() uint64 {
		n.Bucket.Nonces++
		return n.Bucket.Nonces * 0x9e3779b97f4a7c15 // never repeats, and has no order
	}
}

// bucketPort hands finished requests back to a shard with its finished jobs.
type bucketPort struct {
	bucket  *Bucket
	workers *Workers
}

func (p bucketPort) Submit(op *core.BucketOp) bool {
	if p.bucket.Full {
		return false
	}
	p.bucket.Requests[op.Kind]++
	p.bucket.Start(op, func(op *core.BucketOp) {
		p.workers.jobs = append(p.workers.jobs, finishedRequest{op})
	})
	return true
}

type finishedRequest struct{ op *core.BucketOp }

func (finishedRequest) Run()    {}
func (r finishedRequest) Done() { r.op.Handler(r.op) }

// LimitedSlabs is heap memory that runs out like an arena.
type LimitedSlabs struct{ Max, InUse int }

// Get returns nil if the slab would exceed Max.
func (l *LimitedSlabs) Get(n int) *core.Slab {
	if n > core.SlabBytesMax || l.InUse+core.SlabClassBytes(n) > l.Max {
		return nil
	}
	slab := core.HeapSlabs{}.Get(n)
	slab.ReturnTo(l)
	l.InUse += len(slab.Bytes)
	return slab
}

// Put takes a slab back.
func (l *LimitedSlabs) Put(slab *core.Slab) {
	l.InUse -= len(slab.Bytes)
	core.HeapSlabs{}.Put(slab)
}
