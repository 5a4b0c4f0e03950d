package restore

import (
	"cmp"
	"context"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

// offloadedCheck looks for the objects that a restored partition will read from the bucket. A bad one
// doesn't fail the restore, because it can be put back later.
type offloadedCheck struct {
	*partition
	source *source
	sizes  map[string]map[string]int64 // of the listed keys, by cluster
	bad    int
	first  string
}

// checkOffloaded reports the offloaded objects that are missing or have the wrong size. With
// Options.Verify, it also downloads them.
func (p *partition) checkOffloaded(ctx context.Context, s *source) error {
	c := &offloadedCheck{partition: p, source: s, sizes: map[string]map[string]int64{}}
	err := c.checkAll(ctx, s.stored)
	if c.bad > 0 {
		p.warnOfLoss("Offloaded objects are missing or corrupt: %d, starting with %s. Their messages can't be read until you put them back.",
			c.bad, c.first)
	}
	return err
}

func (c *offloadedCheck) checkAll(ctx context.Context, entries object.Entries) error {
	for _, e := range entries.From(c.source.State().LogStart) {
		if err := c.check(ctx, &e); point.Unusable(err) {
			c.bad, c.first = c.bad+1, cmp.Or(c.first, e.Key(c.id))
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (c *offloadedCheck) check(ctx context.Context, e *object.Entry) error {
	if e.IsPage() {
		entries, err := c.readPage(ctx, c.source, e)
		if err != nil {
			return err
		}
		return c.checkAll(ctx, entries)
	}
	if c.sizes[e.Cluster] == nil {
		keys, err := list(ctx, c.options.Store, object.DataPrefix(e.Cluster, c.id), false)
		if err != nil {
			return err
		}
		c.sizes[e.Cluster] = map[string]int64{}
		for _, k := range keys {
			c.sizes[e.Cluster][k.Key] = k.Size
		}
	}
	switch {
	case c.sizes[e.Cluster][e.Key(c.id)] != e.Size:
		return core.ErrObjectMissing
	case !c.options.Verify:
		return nil
	}
	return c.download(ctx, e.Key(c.id), e.Size, func(b []byte) error {
		_, err := object.Verify(b, c.id, e)
		return err
	})
}
