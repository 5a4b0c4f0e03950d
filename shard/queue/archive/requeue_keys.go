package archive

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// checkedKeysMax is about how many keys one pass over the log looks for.
const checkedKeysMax = 16 << 10

// keyCheck keeps a requeue from replacing a key's newer value in a compacted topic (ADR 21). It collects the
// keys of the next jobs, and reads the log to find their values. A page's jobs are appended only at the offset
// that it has read up to.
type keyCheck struct {
	keyScan
	task    *EndTask
	page    *jobPage
	pending map[uint64]keyValue // of the batch that is being appended
}

// checkKeys is a step that calls endPage with those of a page's jobs that may be requeued.
func (t *EndTask) checkKeys(page *jobPage) {
	if t.keys != nil && !slices.ContainsFunc(page.jobs, t.keys.lacks) {
		t.keys.page = page
		t.keys.begin()
		return
	}
	t.keys = &keyCheck{task: t, page: page}
	t.keys.init(t.Archiver, t.keys)
	t.keys.collect(page)
}

func (c *keyCheck) lacks(job Job) bool {
	_, known := c.values[job.key]
	return job.key != 0 && !known
}

// collect adds the keys of a page and of the following ones, and then begins the check.
func (c *keyCheck) collect(page *jobPage) {
	for _, job := range page.jobs {
		if job.key != 0 {
			c.values[job.key] = keyValue{}
		}
	}
	t := c.task
	span, more := t.group.Spans().From(page.to).Find(t.jobs.Base, t.jobs.Next)
	if !more || len(c.values) >= checkedKeysMax {
		c.begin()
		return
	}
	ahead := &jobPage{group: page.group, from: max(page.to, span.From), to: span.To, requeue: t.jobs, hashes: true}
	t.onCorrupt = c.begin // the task reports that when it gets there
	t.read(ahead, func() {
		t.onCorrupt = nil
		c.collect(ahead)
	})
}

func (c *keyCheck) caughtUp() { c.task.endPage(c.page, c.allowedJobs(), int64(c.next)) }

// overdue returns an error if producers have kept the scan from reaching the end of the log.
func (c *keyCheck) overdue() *proto.Error {
	p := c.partition
	if p.Shard.Now <= c.progressed+int64(callTimeout) {
		return nil
	}
	return proto.CodePartitionUnavailable.Errorf("the requeue has stopped, because partition %d of the compacted topic %s is too busy to check for newer values of the jobs' keys: try again, or pause its producers",
		p.Number, p.Topic.Name)
}

// allowedJobs marks the page's superseded jobs, and returns a batch of the others, or nil.
func (c *keyCheck) allowedJobs() proto.Batch {
	var builder proto.BatchBuilder
	var records proto.RecordIterator
	builder.Reset(proto.CodecNone)
	builder.UseAttributes()
	err := records.Reset(c.page.batch, core.DecompressedBytesMax)
	c.pending = map[uint64]keyValue{}
	for i := range c.page.jobs {
		job := &c.page.jobs[i]
		if err != nil || !c.task.selects(job) || !records.Next() {
			continue
		}
		if job.superseded = !c.allows(job); !job.superseded {
			if err = builder.Append(records.Record()); job.key != 0 {
				c.pending[job.key] = keyValue{source: valueRequeued, offset: job.Offset, timestamp: job.Timestamp, hash: job.value}
			}
		}
	}
	var batch proto.Batch
	if err == nil && builder.Count() > 0 {
		batch, err = builder.Build()
	}
	core.Assert(err == nil && records.Err() == nil, "a part of a batch that was just built can be built again")
	return batch
}

// allows reports whether a job may become its key's value.
func (c *keyCheck) allows(job *Job) bool {
	v, inBatch := c.pending[job.key]
	if !inBatch {
		v = c.values[job.key]
	}
	switch {
	case v.source == valueNone:
		return true
	case v.source != valueRequeued && c.task.mayBeUnfinished(v.offset):
		return false
	}
	return v.offset < job.Offset || v.hash == job.value || v.source == valueReplayed && v.timestamp < job.Timestamp
}

// stored is called when the batch from allowedJobs is in the log.
func (c *keyCheck) stored(batch proto.Batch) {
	maps.Copy(c.values, c.pending)
	c.next += core.Offset(batch.Count())
}

// mayBeUnfinished reports whether any group has a job at an offset, or has yet to reach it.
func (a *Archiver) mayBeUnfinished(offset int64) bool {
	return a.findGroup(func(q Group) bool { return q.MayNeed(offset) }) != nil
}
