package world

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
)

const (
	// BucketTimeout replaces core.BucketDeadline.
	BucketTimeout = 400e6
	// LateMax is how long after its timeout a put or delete may still take effect.
	LateMax = 2e9
)

// bucket is the object store that all nodes share, with its faults. A request takes effect at one
// time and gets its response at a later one, so a response may be out of date.
type bucket struct {
	*World
	Store   mem.Store
	watcher bucketWatcher

	latencyMax int64
	failOneIn  int // 0 if requests fail only in outages
	faulty     bool
	outages    []bucketOutage
	// Reject, if not nil, returns the error of a request, or nil to let it pass.
	Reject func(core.BucketOpKind) error
	// Intercept, if not nil, replaces all other faults. It returns the error of a request, or nil, and whether
	// a put or delete takes effect despite the error.
	Intercept func(*Node, *core.BucketOp) (takesEffect bool, err error)
	misled    map[*Node]bool  // its next start has a wrong remote.url
	corrupted map[string]bool // keys that have had a corrupt download
	Pending   []*BucketChange // puts and deletes that have yet to take effect
}

// bucketWatcher checks what nodes do with the bucket.
type bucketWatcher interface {
	Sending(*Node, *core.BucketOp) // a put or a delete
	Observe(key string)            // a change of the key is on its way
	Stored(*BucketChange)
	Deleted(key string)
	Fetched(key string)
}

// Unwatched is a bucketWatcher that checks nothing.
type Unwatched struct{}

func (Unwatched) Sending(*Node, *core.BucketOp) {}
func (Unwatched) Observe(string)                {}
func (Unwatched) Stored(*BucketChange)          {}
func (Unwatched) Deleted(string)                {}
func (Unwatched) Fetched(string)                {}

type bucketOutage struct {
	of    *Node // nil for all nodes
	until int64
	err   error
}

// BucketChange is a put or a delete.
type BucketChange struct {
	Key       string
	Body      []byte // nil for a delete
	ByClone   bool
	StartedAt int64
}

// AddBucket turns tiered storage on.
func (w *World) AddBucket(watcher bucketWatcher) {
	w.Bucket = &bucket{World: w, watcher: watcher, latencyMax: Pick[int64](w, 1e6, 10e6, 40e6),
		failOneIn: Pick(w, 0, 4, 10, 40), misled: map[*Node]bool{}, corrupted: map[string]bool{}}
}

// bucketDriver is one process's connection to the bucket.
type bucketDriver struct {
	*bucket
	node  *Node
	life  int
	wrong bool // it reaches another, empty bucket
}

func (b *bucket) driver(n *Node) core.BucketDriver {
	if b.misled[n] {
		b.Count(eventWrongBucket)
	}
	return &bucketDriver{bucket: b, node: n, life: n.Life, wrong: b.misled[n]}
}

// Start decides what happens to a request.
func (d *bucketDriver) Start(op *core.BucketOp, finished func(*core.BucketOp)) {
	d.Note("bucket: "+op.Kind.String()+" "+op.Key, int64(d.node.ID), op.Position)
	respond := func(wait int64, result core.BucketResult) {
		d.node.at(d.Clock.Elapsed+wait, func() {
			if d.node.Life == d.life {
				op.BucketResult = result
				finished(op)
			}
		})
	}
	latency, err := d.Between(100e3, d.latencyMax), d.failure(op.Kind)
	takesEffect := func() bool { return err != core.ErrBucketDenied && !d.Chance(2) }
	if d.Intercept != nil {
		var anyway bool
		anyway, err = d.Intercept(d.node, op)
		takesEffect = func() bool { return anyway }
	}
	if d.faulty && d.Chance(30) {
		latency = d.Between(0, BucketTimeout)
	}
	back := d.Between(50e3, d.latencyMax)
	switch {
	case op.Kind == core.BucketPut || op.Kind == core.BucketDelete:
		d.write(op, latency, err, takesEffect)
	case err == nil:
		d.After(latency, func() {
			if d.node.Life == d.life { // otherwise the request's memory is gone
				respond(back, d.read(op))
			}
		})
		return
	}
	if err != nil {
		d.Count(eventRequestFailed)
	}
	if err == mem.ErrTimeout {
		latency = BucketTimeout
	}
	respond(latency+back, core.BucketResult{Err: err})
}

var errBucketBusy = errors.New("the bucket is busy")

// failure returns the error of the next request, or nil.
func (d *bucketDriver) failure(kind core.BucketOpKind) error {
	if d.Reject != nil {
		return d.Reject(kind)
	}
	for _, o := range d.outages {
		if (o.of == nil || o.of == d.node) && d.Clock.Elapsed < o.until {
			return o.err
		}
	}
	if d.faulty && d.failOneIn > 0 && d.Chance(d.failOneIn) {
		return Pick(d.World, mem.ErrTimeout, errBucketBusy)
	}
	return nil
}

// write schedules the effect of a put or a delete. The effect outlives the process.
func (d *bucketDriver) write(op *core.BucketOp, wait int64, err error, takesEffect func() bool) {
	c := &BucketChange{Key: op.Key, ByClone: d.node.World != d.World, StartedAt: d.Clock.Elapsed}
	late := eventLateDelete
	if op.Kind == core.BucketPut {
		c.Body, late = bytes.Join(op.Data, nil), eventLatePut
	}
	switch d.watcher.Sending(d.node, op); {
	case d.wrong:
		d.Fail("%v sends a %v of %s to a bucket without its cluster", d.node, op.Kind, op.Key)

	case err != nil && !takesEffect():
		return
	case err == mem.ErrTimeout && !d.Chance(3):
		d.Count(late)
		wait = BucketTimeout + d.Between(0, LateMax)
	}
	// The node's turn must end first. It may be dead when the request takes effect.
	d.After(0, func() { d.watcher.Observe(c.Key) })
	d.Pending = append(d.Pending, c)
	d.applyAfter(wait, c)
}

func (b *bucket) applyAfter(wait int64, c *BucketChange) {
	b.After(wait, func() {
		b.Pending = slices.DeleteFunc(b.Pending, func(other *BucketChange) bool { return other == c })
		b.apply(c)
	})
}

// apply changes the bucket. Only a delete can remove something that is needed, and only a put can
// hide that something was missing, so the checks run after the one and before the other.
func (b *bucket) apply(c *BucketChange) {
	if c.Body == nil {
		b.Note("bucket: deleted " + c.Key)
		b.Store.Delete(c.Key)
		b.watcher.Deleted(c.Key)
	} else {
		b.Note("bucket: stored "+c.Key, int64(len(c.Body)))
		b.Store.Put(c.Key, c.Body)
		b.watcher.Stored(c)
	}
}

// Do serves the offline restore, without faults.
func (b *bucket) Do(ctx context.Context, op *core.BucketOp) {
	switch op.Kind {
	case core.BucketPut:
		op.BucketResult = core.BucketResult{}
		b.apply(&BucketChange{Key: op.Key, Body: bytes.Join(op.Data, nil), StartedAt: b.Clock.Elapsed})
	case core.BucketDelete:
		b.Fail("a restore deletes %s", op.Key)
	default:
		b.Store.Do(ctx, op)
	}
}

// read runs a get or a list. One download of each object may be corrupt, which readers must survive.
func (d *bucketDriver) read(op *core.BucketOp) core.BucketResult {
	if d.wrong {
		new(mem.Store).Do(context.Background(), op)
		return op.BucketResult
	}
	d.Store.Do(context.Background(), op)
	if op.Kind != core.BucketGet || op.Bytes == 0 {
		return op.BucketResult
	}
	d.watcher.Fetched(op.Key)
	if d.faulty && !d.corrupted[op.Key] && d.Chance(20) {
		d.corrupted[op.Key] = true
		d.Count(eventCorruptDownload)
		op.Data[0][d.Random.IntN(min(op.Bytes, len(op.Data[0])))] ^= 1 << d.Random.IntN(8)
	}
	return op.BucketResult
}

func (b *bucket) BeginFaults() {
	b.faulty = true
	b.Repeat(300e6, Pick[int64](b.World, 1500e6, 6e9), func() {
		n := Pick(b.World, b.Nodes...)
		if b.Chance(4) {
			b.mislead(n)
		} else {
			b.Interrupt(Pick(b.World, n, nil))
		}
	})
}

// Interrupt makes the bucket unavailable for a while, to a node or to all of them if n is nil.
func (b *bucket) Interrupt(n *Node) {
	b.Count(eventOutage)
	b.outages = append(b.outages, bucketOutage{of: n, until: b.Clock.Elapsed + b.Between(100e6, 1500e6),
		err: Pick(b.World, mem.ErrTimeout, errBucketBusy, core.ErrBucketDenied)})
}

// Deny denies a node's requests until the faults are healed.
func (b *bucket) Deny(n *Node) {
	b.outages = append(b.outages, bucketOutage{of: n, until: math.MaxInt64, err: core.ErrBucketDenied})
}

// mislead restarts a node with a wrong remote.url, and later with the right one.
func (b *bucket) mislead(n *Node) {
	b.Note("wrong URL", int64(n.ID))
	b.misled[n] = true
	n.Kill()
	b.After(b.Between(500e6, 2500e6), func() { b.correct(n) })
}

func (b *bucket) correct(n *Node) {
	if b.misled[n] {
		b.CheckMisled()
		delete(b.misled, n)
		n.Kill()
	}
}

// CheckMisled checks that no node with a wrong URL has offloaded a segment since its start.
func (b *bucket) CheckMisled() {
	for _, n := range b.Nodes {
		if !b.misled[n] || n.State != NodeUp {
			continue
		}
		for _, s := range n.Step.Snapshots() {
			if s.Store.OffloadedBytes > 0 {
				b.Fail("%v has a wrong URL, and has offloaded %d bytes", n, s.Store.OffloadedBytes)
			}
		}
	}
}

// heal ends the faults. Late puts and deletes still arrive.
func (b *bucket) heal() {
	b.faulty, b.outages, b.latencyMax = false, nil, min(b.latencyMax, 10e6)
	for _, n := range b.Nodes {
		b.correct(n)
	}
}

// BucketEvents count the faults of the bucket.
var BucketEvents = NewCounterGroup("bucket")

var (
	eventRequestFailed   = BucketEvents.Add("failed requests")
	eventLatePut         = BucketEvents.Add("late puts")
	eventLateDelete      = BucketEvents.Add("late deletes")
	eventOutage          = BucketEvents.Add("outages")
	eventWrongBucket     = BucketEvents.Add("starts with a wrong URL")
	eventCorruptDownload = BucketEvents.Add("corrupt downloads")
)
