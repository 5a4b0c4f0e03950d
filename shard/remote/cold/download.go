package cold

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// download is one GET, followed by a job that verifies its result. It is for a page, a header, or
// consecutive blocks of one object.
type download struct {
	cache   *Cache
	op      core.BucketOp
	items   []*item
	results []result
}

type result struct {
	contents
	err error
}

// download starts a request for items. Blocks must have their slabs. If the bucket's port is full, it
// frees them and returns false.
func (c *Cache) download(items []*item) bool {
	d, first := &download{cache: c, items: items}, items[0]
	d.op = core.BucketOp{Kind: core.BucketGet, Key: first.entry.Key(first.partition), Handler: d.finished}
	switch {
	case first.isBlock():
		d.op.Position = first.block.Position
		for _, it := range items {
			d.op.Data = append(d.op.Data, it.data())
		}
	case first.entry.IsPage():
		d.op.Data = [][]byte{make([]byte, first.entry.Size)}
	default:
		d.op.Data = [][]byte{make([]byte, object.HeaderBytes)}
	}
	if !c.shard.Ports.Bucket.Submit(&d.op) {
		for _, it := range items {
			c.free(it)
		}
		return false
	}
	c.downloads++
	c.shard.Ports.RemoteStatus.Used.Store(true)
	for _, it := range items {
		it.state = downloading
	}
	return true
}

// finished handles the bucket's response.
func (d *download) finished(op *core.BucketOp) {
	c, size := d.cache, d.items[0].entry.Size
	switch {
	case errors.Is(op.Err, core.ErrObjectMissing), errors.Is(op.Err, core.ErrBucketDenied):
		d.abort(c.fail, op.Err)
	case op.Err != nil:
		d.abort(c.retry, op.Err)
	case op.Size != size:
		d.abort(c.fail, fmt.Errorf("the object has %d bytes instead of %d", op.Size, size))
	case op.Bytes != op.DataBytes():
		d.abort(c.retry, fmt.Errorf("received %d of %d bytes", op.Bytes, op.DataBytes()))
	default:
		c.jobs.Push(d)
	}
	c.run()
}

func (d *download) abort(end func(*item, error), cause error) {
	d.cache.downloads--
	for _, it := range d.items {
		end(it, cause)
	}
}

// Run verifies the download on a worker. It uses only the items' fields that never change.
func (d *download) Run() {
	d.results = make([]result, len(d.items))
	for i, it := range d.items {
		switch r, data := &d.results[i], d.op.Data[i]; {
		case it.isBlock():
			r.contents, r.err = verifyBlock(it.block, data, it.partition)
		case it.entry.IsPage():
			r.page, r.err = object.ParsePage(data, it.partition, it.entry)
		default:
			r.header, r.err = object.ParseHeader(data, it.partition, it.entry)
		}
	}
}

// Done hands the verified items to their readers.
func (d *download) Done() {
	c := d.cache
	c.running--
	c.downloads--
	for i, it := range d.items {
		c.verified(it, &d.results[i])
	}
	c.run()
}

// verified accepts corruption only once two downloads agree on it, because the network or a proxy may
// have caused it. A corrupt page or header is a failure, so that no reader skips all of its records.
func (c *Cache) verified(it *item, r *result) {
	corrupt := slices.IndexFunc(r.holes, func(h hole) bool { return h.cause != errNotUploaded })
	switch {
	case errors.Is(r.err, object.ErrCorrupt) && it.attempts == 0:
		c.retry(it, r.err)
	case r.err != nil:
		c.fail(it, r.err)
	case corrupt < 0:
		c.succeed(it, r.contents)
	case !slices.EqualFunc(r.holes, it.suspect, hole.sameOffsets):
		it.suspect = r.holes
		c.retry(it, r.holes[corrupt].cause)
	default:
		c.ColdCorrupt++
		c.shard.ReportLoss(port.LossOfOffloaded, "", 1)
		c.shard.Ports.Log.Error("offloaded records are corrupt in the bucket", "key",
			it.entry.Key(it.partition), "offset", r.holes[corrupt].base, "error", r.holes[corrupt].cause)
		c.succeed(it, r.contents)
	}
}
