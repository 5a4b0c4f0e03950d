package archive

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// inlineScanBytesMax is how much of the log's end is decoded on the shard, so that a scan can catch up
// with producers.
const inlineScanBytesMax = 64 << 10

// keyScan is a part of an archiver's task. It reads the log to find the newest values of some keys.
type keyScan struct {
	archiver   *Archiver
	partition  *port.Partition
	owner      keyScanOwner
	values     map[uint64]keyValue // by the key's hash, as of next
	next       core.Offset
	target     core.Offset // the end of the log when the scan began
	progressed int64       // when it last came closer to target; monotonic
	stepping   bool        // a read that ends now is a part of RunKeyScans
	read       segment.Read
	timer      port.Timer
}

// keyScanOwner is the check that needs the values.
type keyScanOwner interface {
	// caughtUp is called in RunKeyScans, when the scan has reached the end of the log.
	caughtUp()
	// overdue returns an error if the scan has taken too long, which ends the task.
	overdue() *proto.Error
}

// keyValue describes a key's newest message.
type keyValue struct {
	source    valueSource
	offset    int64 // for valueRequeued, that of the original job
	timestamp int64
	hash      uint64
	group     uint64 // for valueReplayed, the hash of the only group that runs it
	producer  core.ProducerID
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
	return window.KeyHash(field)
}

// valueOf describes a record of a batch.
func valueOf(b proto.Batch, r *proto.Record) keyValue {
	v := keyValue{source: valueProduced, offset: r.Offset, timestamp: r.Timestamp, hash: fieldHash(r.Value),
		producer: core.ProducerID(b.ProducerID())}
	if only := deadletter.ReplayGroup(b, r); len(only) > 0 {
		v.source, v.group = valueReplayed, window.KeyHash(only)
	}
	return v
}

func (c *keyScan) init(a *Archiver, owner keyScanOwner) {
	c.archiver, c.partition, c.owner, c.values = a, a.partition, owner, map[uint64]keyValue{}
}

// begin reads from next to the end of the log.
func (c *keyScan) begin() {
	c.target, c.progressed = c.partition.Replica.LogEndOffset(), c.partition.Shard.Now
	c.schedule()
}

// schedule has the shard continue the scan.
func (c *keyScan) schedule() {
	m := c.partition.Shard
	c.archiver.shared.keyScans = append(c.archiver.shared.keyScans, c)
	m.Wheel.Arm(&c.timer, c, m.Now+int64(busyPause))
}

// Expire does nothing. The timer only makes sure that the shard takes another turn.
func (c *keyScan) Expire() {}

// RunKeyScans continues the scheduled scans. It runs after the turn's requests and before the shard's messages
// to itself, so no producer comes between a scan's last read and its append.
func (s *Shard) RunKeyScans() {
	scans := s.keyScans
	s.keyScans = nil
	for _, c := range scans {
		if c.partition.Shard.Wheel.Disarm(&c.timer); c.archiver.continues(nil) {
			c.step()
		}
	}
}

func (c *keyScan) step() {
	a, p := c.archiver, c.partition
	c.next = max(c.next, p.Replica.LogStartOffset())
	undecided := c.next >= p.StableOffset()
	switch {
	case c.next >= p.Replica.LogEndOffset():
		c.owner.caughtUp()
	case !a.continues(c.owner.overdue()):
	case a.download.Waiting(), !p.Shard.HasReadMemory(readBytesMax), undecided && !p.Replica.TryCloseFrame(p.Shard.Now):
		c.schedule()
	default:
		p.Shard.Memory.Responses += readBytesMax
		c.read = segment.Read{Offset: c.next, Limit: p.StableOffset(), BytesMax: readBytesMax, Owner: c, Internal: true}
		if undecided { // these messages count, because they may still be committed
			c.read.Limit, c.read.Uncommitted = p.Replica.LogEndOffset(), true
		}
		c.stepping = true
		p.Read(&c.read)
		c.stepping = false
	}
}

// ReadDone looks for the keys in the batches.
func (c *keyScan) ReadDone(r *segment.Read) {
	a, p := c.archiver, c.partition
	var err *proto.Error
	switch d := port.PendingDownload(r.Err); {
	case a.stopped != nil, r.Offset < p.Replica.LogStartOffset(), r.Err == nil && r.Next <= r.Offset:
	case d != nil:
		a.download.Await(d, a)
	case r.Err != nil:
		if err = p.ReadError(r); err.Code == proto.CodeOverloaded {
			err = nil
		}
	case r.Next == r.Limit && r.Bytes <= inlineScanBytesMax:
		then := c.schedule
		if c.stepping {
			then = c.step
		}
		c.endRead(r.Next, c.scan(), then)
		return
	case p.Shard.Ports.Workers.Submit(&port.WorkerStep{Work: func() { err = c.scan() },
		Then: func() { c.endRead(r.Next, err, c.schedule) }}):
		return
	}
	c.endRead(c.next, err, c.schedule)
}

// endRead frees the read, which has covered the log up to next.
func (c *keyScan) endRead(next core.Offset, err *proto.Error, then func()) {
	m := c.partition.Shard
	if c.next < min(next, c.target) {
		c.progressed = m.Now
	}
	c.read.Release()
	m.Memory.Responses -= readBytesMax
	if c.next = next; c.archiver.continues(err) {
		then()
	}
}

// scan updates the values from the read. It may run on a worker goroutine.
func (c *keyScan) scan() (failure *proto.Error) {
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
				c.values[key] = valueOf(b, r)
			}
		}
		if err != nil || records.Err() != nil {
			failure = proto.CodeCorruptRecord.Errorf("the batch at offset %d cannot be checked for newer values of the jobs' keys, because it cannot be decoded",
				b.BaseOffset())
		}
	}
	return failure
}
