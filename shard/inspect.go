package shard

import (
	"errors"
	"fmt"
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// inspection keeps a partition's produces in strict arrival order while a worker decompresses and
// checks their records.
//
// Invariant: only the first request can be at the worker.
type inspection struct {
	partition *inspector
	parked    core.Queue[mail.Request]
	job       inspectJob
	submitted bool
	grown     bool // parked has had more than pooledParkedMax requests
}

var inspections = port.NewPool[inspection]()

// pooledParkedMax limits the capacity of a pooled inspection's queue, because no memory budget covers it.
const pooledParkedMax = 16

// inspectJob decompresses and checks one batch. The worker only reads the slab, and nothing else
// touches it until the job is done.
type inspectJob struct {
	inspection *inspection
	decompress *memory.Shared
	batch      proto.Batch
	validate   bool // compression.validate: every record is checked
	compacted  bool // every record needs a key
	repair     bool // the header gets the max timestamp of the records
	mirrored   bool // the records may have gaps between their offsets

	maxTimestamp int64       // of the records, with repair
	rebased      proto.Batch // replaces a batch whose base timestamp is proto.NoTimestamp
	err          error
}

// inspector is the first step of a partition's write path. It receives produce requests, and checks
// the records in their batches if necessary.
type inspector struct {
	*port.Partition
	delayer *delayer
	acker   *acker
	inspect *inspection // nil unless compressed records are being checked
	checks  *batchChecks
}

// batchChecks tracks the inspections of a shard.
type batchChecks struct {
	awaitingWorker core.Queue[*inspector] // partitions whose next check did not fit in the worker queue
	atWorkers      int
}

// produce accepts one batch. A connection's requests for a partition take effect in the order they
// were sent, so later ones are parked while an earlier one is being checked. After an error, the
// caller still owns the slab.
func (p *inspector) produce(r *mail.Request) *proto.Error {
	if p.inspect != nil {
		return p.hold(r)
	}
	switch needed, err := p.inspectionNeeded(r); {
	case err != nil:
		p.reject(r, err)
		return nil
	case needed:
		return p.startInspection(r)
	}
	return p.delayer.appendOrDelay(r)
}

// inspectionNeeded reports whether a worker has to decompress the batch. An uncompressed batch
// needs no worker: if the topic is compacted, its keys are checked here. That is cheap, because the
// reactor has just verified the records and they are still in the CPU cache.
func (p *inspector) inspectionNeeded(r *mail.Request) (bool, error) {
	compacted, batch := p.needsKeys(r), requestBatch(r)
	if batch.BaseTimestamp() == proto.NoTimestamp {
		return true, nil
	}
	if batch.Codec() != proto.CodecNone {
		return compacted || p.validates(r) || p.repairsTime(r), nil
	}
	if !compacted {
		return false, nil
	}
	p.Shard.Records.ResetDecompressed(batch, batch.Records())
	return false, checkKeys(&p.Shard.Records)
}

// validates reports whether the records of a compressed batch are validated. The default doesn't apply to a
// mirror, because it could never get past a batch that its source has stored without validation.
func (p *inspector) validates(r *mail.Request) bool {
	return p.Topic.Config.CompressionValidate &&
		(!r.Mirrored || p.Topic.Overrides[proto.TopicConfigCompressionValidate] != "")
}

// needsKeys reports whether every record of a batch must have a key. A mirror is exempt, because its
// source may have stored records before it became compacted.
func (p *inspector) needsKeys(r *mail.Request) bool {
	return p.Topic.Config.Cleanup.Compacts() && !r.Mirrored
}

// repairsTime reports whether a compressed batch's max timestamp is recomputed from its records.
// That requires decompressing the batch, so a topic that doesn't validate batches skips it if the
// client is trusted and the header is plausible.
func (p *inspector) repairsTime(r *mail.Request) bool {
	return r.RepairTime && (!r.TrustTime || !plausibleTime(requestBatch(r)) || p.validates(r))
}

func plausibleTime(b proto.Batch) bool {
	return b.BaseTimestamp() >= 0 && b.MaxTimestamp() >= b.BaseTimestamp()
}

// keylessMax limits the records listed in a keylessError.
const keylessMax = 1000

// keylessError lists the records of a batch that have no key.
type keylessError mail.Keyless

func (e keylessError) Error() string {
	return fmt.Sprintf("record %d of the batch has no key, but a compacted topic requires one",
		e[0])
}

// checkKeys rejects records without a key, because compaction keeps the newest record per key.
func checkKeys(it *proto.RecordIterator) error {
	var keyless keylessError
	for n := int32(0); len(keyless) < keylessMax && it.Next(); n++ {
		if it.Record().Key == nil {
			keyless = append(keyless, n)
		}
	}
	if keyless != nil {
		return keyless
	}
	return it.Err()
}

// reject responds with the inspection's error and frees the batch.
func (p *inspector) reject(r *mail.Request, err error) {
	r.Slab.Release()
	if keyless, ok := err.(keylessError); ok {
		p.Shard.RejectWith(r, proto.CodeInvalidRequest.Errorf("topic %s: %v", p.TopicLabel(), err),
			mail.Keyless(keyless))
		return
	}
	code, _ := proto.CodeOf(err)
	text := err.Error()
	if e, ok := errors.AsType[*proto.Error](err); ok && e.Text != "" {
		text = e.Text // avoid repeating the code's name in the text
	}
	p.Shard.Reject(r, code.Errorf("topic %s: %s", p.TopicLabel(), text))
}

// Run checks the batch on a worker.
func (j *inspectJob) Run() {
	finished := j.decompress.Grow(func(bytesMax int) bool {
		j.err = j.check(min(bytesMax, core.DecompressedBytesMax)) // consumers can't read a larger batch
		return errors.Is(j.err, proto.CodeBatchTooLarge) && bytesMax < core.DecompressedBytesMax
	})
	switch {
	case errors.Is(j.err, proto.CodeBatchTooLarge) && !j.validate && !j.compacted && plausibleTime(j.batch):
		j.repair, j.err = false, nil // too large to check, which is no reason to reject it
	case !finished:
		j.err = proto.CodeOverloaded.Errorf("there is no memory to decompress the batch now: try again")
	}
}

// recordBuffers holds the buffers into which workers decompress batches. Without it, growing a new buffer for
// each batch would take about as long as decompressing it.
var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// recordBufferBytesMax limits a buffer that is reused, because no memory budget covers it between two batches.
const recordBufferBytesMax = 2 << 20

func (j *inspectJob) check(bytesMax int) (err error) {
	if j.batch.BaseTimestamp() == proto.NoTimestamp {
		if j.rebased, err = j.batch.AppendRebased(nil, bytesMax); err != nil {
			return err
		}
	}
	buffer := recordBuffers.Get().(*[]byte)
	defer recordBuffers.Put(buffer)
	decompress := proto.DecompressProduced
	if j.mirrored { // the source has already stored the batch
		decompress = proto.Decompress
	}
	records, err := decompress((*buffer)[:0], j.batch.Codec(), j.batch.Records(), bytesMax)
	if err != nil {
		return err
	}
	if cap(records) <= recordBufferBytesMax {
		*buffer = records
	}
	switch {
	case j.repair:
		j.maxTimestamp, err = j.batch.ScanDecompressed(records)
	case j.validate && j.mirrored:
		err = checkReadable(j.batch, records)
	case j.validate:
		err = j.batch.ValidateDecompressed(records)
	}
	if err != nil || !j.compacted {
		return err
	}
	var it proto.RecordIterator // workers share nothing with the shard
	it.ResetDecompressed(j.batch, records)
	return checkKeys(&it)
}

// checkReadable checks that consumers can read a batch's decompressed records. It allows the gaps that
// compaction has left in a mirror's source.
func checkReadable(batch proto.Batch, records []byte) error {
	var it proto.RecordIterator
	it.ResetDecompressed(batch, records)
	for it.Next() {
	}
	return it.Err()
}

// Done processes the checked batch, and any following batches that need no worker.
func (j *inspectJob) Done() {
	in := j.inspection
	p := in.partition
	r := in.parked.Pop()
	in.submitted = false
	p.checks.atWorkers--
	p.acker.addPendingBytes(-int64(r.Bytes))
	if j.rebased != nil && j.err == nil {
		j.err = replaceBatch(&r, j.rebased)
	}
	if j.repair && j.err == nil {
		requestBatch(&r).SetMaxTimestamp(j.maxTimestamp)
	}
	err := j.err
	j.err, j.batch, j.rebased = nil, nil, nil
	p.finish(&r, err) // it may end the inspection, so j must not be used afterward
	p.runParked()
}

// replaceBatch gives a request another batch. Only a batch that was compressed again can be larger
// than the original, and then it needs a slab of its own.
func replaceBatch(r *mail.Request, batch proto.Batch) error {
	if len(batch) > core.BatchBytesMax {
		return proto.CodeBatchTooLarge.Errorf("the batch has %d bytes after it was compressed again, but the limit is %d",
			len(batch), core.BatchBytesMax)
	}
	if len(batch) > int(r.Bytes) {
		r.Slab.Release()
		r.Slab, r.Start = core.HeapSlabs{}.Get(core.BatchRoomBytes+len(batch)+core.DiskAlignment), core.BatchRoomBytes
	}
	r.Bytes, r.RecordsCRC = uint32(copy(r.Slab.Bytes[r.Start:], batch)), batch.RecordsCRC()
	return nil
}

// finish appends a batch that was waiting for a record check. It rejects the batch instead if its
// check failed or the partition can no longer serve.
func (p *inspector) finish(r *mail.Request, found error) {
	if found != nil {
		p.reject(r, found)
		return
	}
	err := p.CheckServable(r.LeaderEpoch)
	if err == nil {
		outer := p.Shard.Ledger.ActFor(r.Principal)
		err = p.delayer.appendOrDelay(r)
		p.Shard.Ledger.ActFor(outer)
	}
	if err != nil {
		p.Shard.RejectAndFree(r, err)
	}
}

// startInspection creates the queue and submits its first batch.
func (p *inspector) startInspection(r *mail.Request) *proto.Error {
	p.inspect = inspections.Get(p.Shard)
	p.inspect.partition = p
	p.inspect.job.inspection, p.inspect.job.decompress = p.inspect, p.Shard.Options.DecompressBudget
	if err := p.hold(r); err != nil {
		p.endInspection()
		return err
	}
	p.runParked()
	return nil
}

// endInspection returns the inspection to the pool if no request is parked.
func (p *inspector) endInspection() {
	in := p.inspect
	if in == nil || in.parked.Len() > 0 {
		return
	}
	if p.inspect = nil; !in.grown {
		*in = inspection{parked: in.parked}
		inspections.Put(p.Shard, in)
	}
}

// hold queues a produce until the earlier ones have been checked.
func (p *inspector) hold(r *mail.Request) *proto.Error {
	if p.inspect.parked.Len() >= parkedPerPartitionMax {
		return errOverloadedCheck
	}
	if err := p.Shard.Admit(p.PendingBytes, int64(r.Bytes)); err != nil &&
		p.Topic.Config.Overload != core.OverloadDelay {
		return err
	}
	if p.inspect.parked.Push(*r); p.inspect.parked.Len() > pooledParkedMax {
		p.inspect.grown = true
	}
	p.acker.addPendingBytes(int64(r.Bytes))
	return nil
}

// runParked processes parked produces until one needs a worker. If the pool is full, the partition
// retries in the next turn.
func (p *inspector) runParked() {
	for in := p.inspect; in != nil && !in.submitted && in.parked.Len() > 0; in = p.inspect {
		front := in.parked.Front()
		needed, err := p.inspectionNeeded(front)
		if needed && err == nil {
			in.job.batch, in.job.validate = requestBatch(front), p.validates(front)
			in.job.compacted, in.job.repair = p.needsKeys(front), p.repairsTime(front)
			in.job.mirrored = front.Mirrored
			if in.submitted = p.Shard.Ports.Workers.Submit(&in.job); in.submitted {
				p.checks.atWorkers++
			} else {
				p.checks.awaitingWorker.Push(p)
			}
			return
		}
		r := in.parked.Pop()
		p.acker.addPendingBytes(-int64(r.Bytes))
		p.finish(&r, err)
	}
	p.endInspection()
}

// failParked rejects the parked produces. The one at the worker is rejected when it comes back.
func (p *inspector) failParked(err *proto.Error) {
	p.delayer.failDelayed(err)
	if p.inspect == nil {
		return
	}
	parked := &p.inspect.parked
	for i := range parked.Len() {
		r := parked.Pop()
		if i == 0 && p.inspect.submitted {
			parked.Push(r)
			continue
		}
		p.acker.addPendingBytes(-int64(r.Bytes))
		p.Shard.RejectAndFree(&r, err)
	}
	p.endInspection()
}
