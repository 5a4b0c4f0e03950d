package queue

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// checkedKeysMax is about how many keys one pass over the log looks for.
	checkedKeysMax = 16 << 10

	// inlineScanBytesMax is how much of the log's end is decoded on the shard, so that a check can catch up
	// with producers.
	inlineScanBytesMax = 64 << 10
)

// keyCheck keeps a requeue from replacing a key's newer value in a compacted topic (ADR 21). It collects the
// keys of the next jobs, and reads the log to find their values. A page's jobs are appended only at the offset
// that it has read up to.
type keyCheck struct {
	task     *archiveEnd
	page     *archivePage
	values   map[uint64]keyValue // by the key's hash, as of next
	pending  map[uint64]keyValue // of the batch that is being appended
	next     core.Offset
	target   core.Offset // the end of the log when the page's check began
	deadline int64       // monotonic; only progress toward target extends it
	read     segment.Read
	timer    port.Timer
}

// keyValue describes a key's newest message.
type keyValue struct {
	source    valueSource
	offset    int64 // for valueRequeued, that of the original job
	timestamp int64
	hash      uint64
}

type valueSource uint8

const (
	valueNone     valueSource = iota
	valueProduced             // an ordinary message
	valueReplayed             // a copy of an older message, whose offset is unknown
	valueRequeued             // a copy that this task has made
)

// fieldHash returns the hash of a key or a value, or 0 if it is null.
func fieldHash(field []byte) uint64 {
	if field == nil {
		return 0
	}
	return keyHash(field)
}

// checkKeys is a step that calls endPage with those of a page's jobs that may be requeued.
func (t *archiveEnd) checkKeys(page *archivePage) {
	if t.keys != nil && !slices.ContainsFunc(page.jobs, t.keys.lacks) {
		t.keys.page = page
		t.keys.begin()
		return
	}
	t.keys = &keyCheck{task: t, page: page, values: map[uint64]keyValue{}}
	t.keys.collect(page)
}

func (c *keyCheck) lacks(job archivedJob) bool {
	_, known := c.values[job.key]
	return job.key != 0 && !known
}

// collect adds the keys of a page and of the following ones, and then begins the check.
func (c *keyCheck) collect(page *archivePage) {
	for _, job := range page.jobs {
		if job.key != 0 {
			c.values[job.key] = keyValue{}
		}
	}
	t := c.task
	span, more := t.queue.spans().From(page.to).Find(t.jobs.Base, t.jobs.Next)
	if !more || len(c.values) >= checkedKeysMax {
		c.begin()
		return
	}
	ahead := &archivePage{group: page.group, from: max(page.to, span.From), to: span.To, requeue: t.jobs, hashes: true}
	t.onCorrupt = c.begin // the task reports that when it gets there
	t.read(ahead, func() {
		t.onCorrupt = nil
		c.collect(ahead)
	})
}

func (c *keyCheck) begin() {
	p := c.task.partition
	c.target, c.deadline = p.Replica.LogEndOffset(), p.shard.Now+int64(archiveCallTimeout)
	c.schedule()
}

// schedule has the shard continue the check.
func (c *keyCheck) schedule() {
	m := c.task.partition.shard
	m.keyChecks = append(m.keyChecks, c)
	m.Wheel.Arm(&c.timer, c, m.Now+int64(archivePause))
}

// Expire does nothing. The timer only makes sure that the shard takes another turn.
func (c *keyCheck) Expire() {}

// runKeyChecks continues the scheduled checks. It runs after the turn's requests and before the shard's messages
// to itself, so no producer comes between a check's last read and its append.
func (m *Shard) runKeyChecks() {
	checks := m.keyChecks
	m.keyChecks = nil
	for _, c := range checks {
		if m.Wheel.Disarm(&c.timer); c.task.continues(nil) {
			c.step()
		}
	}
}

func (c *keyCheck) step() {
	t, p := c.task, c.task.partition
	c.next = max(c.next, p.Replica.LogStartOffset())
	undecided := c.next >= p.StableOffset()
	switch {
	case c.next >= p.Replica.LogEndOffset():
		t.endPage(c.page, c.allowedJobs(), int64(c.next))
	case p.shard.Now > c.deadline:
		t.finish(proto.CodePartitionUnavailable.Errorf("the requeue has stopped, because partition %d of the compacted topic %s is too busy to check for newer values of the jobs' keys: try again, or pause its producers",
			p.Number, p.Topic.Name))
	case t.download.Waiting(), !p.shard.HasReadMemory(queueGrantBytes), undecided && !p.Replica.TryCloseFrame(p.shard.Now):
		c.schedule()
	default:
		p.shard.Memory.Responses += queueGrantBytes
		c.read = segment.Read{Offset: c.next, Limit: p.StableOffset(), BytesMax: queueGrantBytes, Owner: c, Internal: true}
		if undecided { // these messages count, because they may still be committed
			c.read.Limit, c.read.Uncommitted = p.Replica.LogEndOffset(), true
		}
		p.Read(&c.read)
	}
}

// ReadDone looks for the keys in the batches.
func (c *keyCheck) ReadDone(r *segment.Read) {
	t, p := c.task, c.task.partition
	var err *proto.Error
	switch d := port.PendingDownload(r.Err); {
	case t.stopped != nil, r.Offset < p.Replica.LogStartOffset(), r.Err == nil && r.Next <= r.Offset:
	case d != nil:
		t.download.Await(d, t.archiver)
	case r.Err != nil:
		if err = p.ReadError(r); err.Code == proto.CodeOverloaded {
			err = nil
		}
	case r.Next == r.Limit && r.Bytes <= inlineScanBytesMax:
		c.endRead(r.Next, c.scan(), c.step)
		return
	case p.shard.Ports.Workers.Submit(&workerStep{run: func() { err = c.scan() },
		done: func() { c.endRead(r.Next, err, c.schedule) }}):
		return
	}
	c.endRead(c.next, err, c.schedule)
}

// endRead frees the read, which has covered the log up to next.
func (c *keyCheck) endRead(next core.Offset, err *proto.Error, then func()) {
	m := c.task.partition.shard
	if c.next < min(next, c.target) {
		c.deadline = m.Now + int64(archiveCallTimeout)
	}
	c.read.Release()
	m.Memory.Responses -= queueGrantBytes
	if c.next = next; c.task.continues(err) {
		then()
	}
}

// scan updates the values from the read. It may run on a worker goroutine.
func (c *keyCheck) scan() (failure *proto.Error) {
	var records proto.RecordIterator
	for b := range expiry.Batches(&c.read) {
		if b.Count() == 0 {
			continue
		}
		err := records.Reset(b, core.DecompressedBytesMax)
		records.IgnoreAppendTime() // a requeued job is sent with its original timestamp
		for err == nil && records.Next() {
			r := records.Record()
			key := fieldHash(r.Key)
			if _, wanted := c.values[key]; wanted && r.Offset >= int64(c.read.Offset) {
				v := keyValue{valueProduced, r.Offset, r.Timestamp, fieldHash(r.Value)}
				if len(replayGroup(b, r)) > 0 {
					v.source = valueReplayed
				}
				c.values[key] = v
			}
		}
		if err != nil || records.Err() != nil {
			failure = proto.CodeCorruptRecord.Errorf("the batch at offset %d cannot be checked for newer values of the jobs' keys, because it cannot be decoded",
				b.BaseOffset())
		}
	}
	return failure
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
				c.pending[job.key] = keyValue{valueRequeued, job.Offset, job.Timestamp, job.value}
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
func (c *keyCheck) allows(job *archivedJob) bool {
	v, inBatch := c.pending[job.key]
	if !inBatch {
		v = c.values[job.key]
	}
	switch {
	case v.source == valueNone:
		return true
	case v.source != valueRequeued && c.task.partition.mayBeUnfinished(v.offset):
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
func (p *Partition) mayBeUnfinished(offset int64) bool {
	return slices.ContainsFunc(p.list, func(q *queueGroup) bool {
		return p.HasJob(q.name, offset) ||
			slices.ContainsFunc(q.levels, func(v *level) bool { return v.window.High() <= offset })
	})
}
