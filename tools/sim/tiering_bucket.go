package main

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
)

const (
	// bucketTimeout replaces core.BucketDeadline.
	bucketTimeout = 400e6
	// lateMax is how long after its timeout a put or delete may still take effect.
	lateMax = 2e9
)

// bucket is the object store that all nodes share, with its faults. A request takes effect at one
// time and gets its response at a later one, so a response may be out of date.
type bucket struct {
	*world
	run      *tieringRun
	store    mem.Store
	contents *bucketIndex

	latencyMax int64
	failOneIn  int // 0 if requests fail only in outages
	faulty     bool
	outages    []bucketOutage
	misled     map[*node]bool  // its next start has a wrong remote.url
	corrupted  map[string]bool // keys that have had a corrupt download
	pending    []*change       // puts and deletes that have yet to take effect
}

type bucketOutage struct {
	of    *node // nil for all nodes
	until int64
	err   error
}

// change is a put or a delete.
type change struct {
	key       string
	body      []byte // nil for a delete
	byClone   bool
	startedAt int64
}

func newBucket(r *tieringRun, w *world) *bucket {
	return &bucket{world: w, run: r, contents: newBucketIndex(r), latencyMax: pick[int64](w, 1e6, 10e6, 40e6),
		failOneIn: pick(w, 0, 4, 10, 40), misled: map[*node]bool{}, corrupted: map[string]bool{}}
}

// bucketDriver is one process's connection to the bucket.
type bucketDriver struct {
	*bucket
	node  *node
	life  int
	wrong bool // it reaches another, empty bucket
}

func (b *bucket) driver(n *node) core.BucketDriver {
	if b.misled[n] {
		b.run.count(eventWrongBucket)
	}
	return &bucketDriver{bucket: b, node: n, life: n.life, wrong: b.misled[n]}
}

// Start decides what happens to a request.
func (d *bucketDriver) Start(op *core.BucketOp, finished func(*core.BucketOp)) {
	d.note("bucket: "+op.Kind.String()+" "+op.Key, int64(d.node.id), op.Position)
	respond := func(wait int64, result core.BucketResult) {
		d.node.at(d.clock.monotonic+wait, func() {
			if d.node.life == d.life {
				op.BucketResult = result
				finished(op)
			}
		})
	}
	latency, err := d.between(100e3, d.latencyMax), d.failure()
	if d.faulty && d.chance(30) {
		latency = d.between(0, bucketTimeout)
	}
	back := d.between(50e3, d.latencyMax)
	switch {
	case op.Kind == core.BucketPut || op.Kind == core.BucketDelete:
		d.write(op, latency, err)
	case err == nil:
		d.after(latency, func() {
			if d.node.life == d.life { // otherwise the request's memory is gone
				respond(back, d.read(op))
			}
		})
		return
	}
	if err != nil {
		d.run.count(eventRequestFailed)
	}
	if err == mem.ErrTimeout {
		latency = bucketTimeout
	}
	respond(latency+back, core.BucketResult{Err: err})
}

var errBucketBusy = errors.New("the bucket is busy")

// failure returns the error of the next request, or nil.
func (d *bucketDriver) failure() error {
	for _, o := range d.outages {
		if (o.of == nil || o.of == d.node) && d.clock.monotonic < o.until {
			return o.err
		}
	}
	if d.faulty && d.failOneIn > 0 && d.chance(d.failOneIn) {
		return pick(d.world, mem.ErrTimeout, errBucketBusy)
	}
	return nil
}

// write schedules the effect of a put or a delete. The effect outlives the process.
func (d *bucketDriver) write(op *core.BucketOp, wait int64, err error) {
	c := &change{key: op.Key, byClone: d.node.world != d.world, startedAt: d.clock.monotonic}
	late := eventLateDelete
	if op.Kind == core.BucketPut {
		c.body, late = bytes.Join(op.Data, nil), eventLatePut
	}
	switch _, p, _ := d.contents.locate(op.Key); {
	case d.wrong:
		d.fail("%v sends a %v of %s to a bucket without its cluster", d.node, op.Kind, op.Key)
	case !strings.HasPrefix(op.Key, d.run.clusterPrefix()):
		d.fail("%v sends a %v of %s, which is outside its prefix", d.node, op.Kind, op.Key)
	case p != nil && p.tiered.untiered:
		p.fail("%v sends a %v of %s, and the topic is not tiered", d.node, op.Kind, op.Key)
	case err == core.ErrBucketDenied, err != nil && d.chance(2):
		return
	case err == mem.ErrTimeout && !d.chance(3):
		d.run.count(late)
		wait = bucketTimeout + d.between(0, lateMax)
	}
	// The node's turn must end first. It may be dead when the request takes effect.
	d.after(0, func() { d.contents.observe(c.key) })
	d.pending = append(d.pending, c)
	d.applyAfter(wait, c)
}

func (b *bucket) applyAfter(wait int64, c *change) {
	b.after(wait, func() {
		b.pending = slices.DeleteFunc(b.pending, func(other *change) bool { return other == c })
		b.apply(c)
	})
}

// apply changes the bucket. Only a delete can remove something that is needed, and only a put can
// hide that something was missing, so the checks run after the one and before the other.
func (b *bucket) apply(c *change) {
	if c.body == nil {
		b.note("bucket: deleted " + c.key)
		b.store.Delete(c.key)
		b.contents.deleted(c.key)
	} else {
		b.note("bucket: stored "+c.key, int64(len(c.body)))
		b.store.Put(c.key, c.body)
		b.contents.stored(c)
	}
}

// Do serves the offline restore, without faults.
func (b *bucket) Do(ctx context.Context, op *core.BucketOp) {
	switch op.Kind {
	case core.BucketPut:
		op.BucketResult = core.BucketResult{}
		b.apply(&change{key: op.Key, body: bytes.Join(op.Data, nil), startedAt: b.clock.monotonic})
	case core.BucketDelete:
		b.fail("a restore deletes %s", op.Key)
	default:
		b.store.Do(ctx, op)
	}
}

// read runs a get or a list. One download of each object may be corrupt, which readers must survive.
func (d *bucketDriver) read(op *core.BucketOp) core.BucketResult {
	if d.wrong {
		new(mem.Store).Do(context.Background(), op)
		return op.BucketResult
	}
	d.store.Do(context.Background(), op)
	if op.Kind != core.BucketGet || op.Bytes == 0 {
		return op.BucketResult
	}
	if !strings.HasPrefix(op.Key, d.run.clusterPrefix()) {
		d.run.count(eventInheritedRead)
	}
	if d.faulty && !d.corrupted[op.Key] && d.chance(20) {
		d.corrupted[op.Key] = true
		d.run.count(eventCorruptDownload)
		op.Data[0][d.random.IntN(min(op.Bytes, len(op.Data[0])))] ^= 1 << d.random.IntN(8)
	}
	return op.BucketResult
}

func (b *bucket) beginFaults() {
	b.faulty = true
	b.faults.later(300e6, pick[int64](b.world, 1500e6, 6e9), func() {
		n := pick(b.world, b.nodes...)
		if b.chance(4) {
			b.mislead(n)
		} else {
			b.interrupt(pick(b.world, n, nil))
		}
	})
}

// interrupt makes the bucket unavailable for a while, to a node or to all of them if n is nil.
func (b *bucket) interrupt(n *node) {
	b.run.count(eventOutage)
	b.outages = append(b.outages, bucketOutage{of: n, until: b.clock.monotonic + b.between(100e6, 1500e6),
		err: pick(b.world, mem.ErrTimeout, errBucketBusy, core.ErrBucketDenied)})
}

// mislead restarts a node with a wrong remote.url, and later with the right one.
func (b *bucket) mislead(n *node) {
	b.note("wrong URL", int64(n.id))
	b.misled[n] = true
	n.kill()
	b.after(b.between(500e6, 2500e6), func() { b.correct(n) })
}

func (b *bucket) correct(n *node) {
	if b.misled[n] {
		b.checkMisled()
		delete(b.misled, n)
		n.kill()
	}
}

// checkMisled checks that no node with a wrong URL has offloaded a segment since its start.
func (b *bucket) checkMisled() {
	for _, n := range b.nodes {
		if !b.misled[n] || n.state != nodeUp {
			continue
		}
		for _, s := range n.step.Snapshots() {
			if s.Store.OffloadedBytes > 0 {
				b.fail("%v has a wrong URL, and has offloaded %d bytes", n, s.Store.OffloadedBytes)
			}
		}
	}
}

// heal ends the faults. Late puts and deletes still arrive.
func (b *bucket) heal() {
	b.faulty, b.outages, b.latencyMax = false, nil, min(b.latencyMax, 10e6)
	for _, n := range b.nodes {
		b.correct(n)
	}
}
