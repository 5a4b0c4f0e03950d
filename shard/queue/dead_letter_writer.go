package queue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// To dead-letter a record, the shard reads it, builds the dead letter on a worker goroutine, sends
// it to a partition of the dead-letter topic, and settles the record once the copy is durable.
// Records are batched in the order in which they failed. Errors are retried indefinitely, without
// blocking the window's other records.

const (
	// deadLetterWritersMax bounds a shard's active writers. Each holds a read buffer and a batch.
	deadLetterWritersMax = 8

	// deadLetterRecordsMax bounds the records in one round.
	deadLetterRecordsMax = 256

	// deadLetterSpanMax bounds the distance between the offsets in one round.
	deadLetterSpanMax = 4096

	// deadLetterRetryMin and deadLetterRetryMax are the initial and maximum retry backoff.
	deadLetterRetryMin = 100 * time.Millisecond
	deadLetterRetryMax = 10 * time.Second
	// deadLetterPause is the retry delay when the shard is short of memory or workers.
	deadLetterPause = 5 * time.Millisecond
)

// deadLetterSource is a window with records to dead-letter.
type deadLetterSource interface {
	// Pending appends the records that await dead-lettering, like window.Window.AppendDeadLettering.
	Pending(list []window.DeadLetteringRecord, number uint64, most int) []window.DeadLetteringRecord
	// ProducerID is the ID under which the window's dead letters are produced.
	ProducerID() core.ProducerID
	// Resolve submits the final outcomes of records that awaited dead-lettering. The ops are
	// applied asynchronously, and deadLetterWriter.schedule is called afterward.
	Resolve([]window.Op)
}

// deadLetterState is a deadLetterWriter's current stage.
type deadLetterState uint8

const (
	deadLetterIdle      deadLetterState = iota
	deadLetterQueued                    // in deadLetterWriters.Queue
	deadLetterReading                   // waiting for the store
	deadLetterComposing                 // waiting for a worker goroutine
	deadLetterSent                      // waiting for the dead-letter topic's response
	deadLetterWaiting                   // waiting for its timer or a download
)

// deadLetterWriter moves the records being dead-lettered of one window to the dead-letter topic.
//
// Invariant: it is counted in deadLetterWriters.active from the read until the response.
type deadLetterWriter struct {
	partition *Partition
	group     string
	source    deadLetterSource

	state deadLetterState
	ended bool   // the window is gone, so results in flight are dropped
	next  uint64 // records with lower numbers are resolved, or about to be
	// Records with a sequence number below skippedBelow may have been skipped instead of
	// dead-lettered. The writer reads no more records while any of them is still in the
	// Dead-lettering state, because that means the decision to skip it is not durable yet.
	skippedBelow uint64
	exact        bool // read from the first record's offset instead of the lowest
	failures     int
	timer        port.Timer
	download     port.DownloadWait

	records       []window.DeadLetteringRecord // the current round
	read          segment.Read
	reservedBytes int64 // bytes reserved for the read
	composer      deadletter.Composer
	rpc           port.RPC // the append request to the dead-letter topic
}

// deadLetterWriters tracks a shard's queued and active writers.
type deadLetterWriters struct {
	Queue  core.Queue[*deadLetterWriter]
	active int
}

func (b *deadLetterWriters) ready() bool {
	return b.Queue.Len() > 0 && b.active < deadLetterWritersMax
}

func newDeadLetterWriter(p *Partition, group string, window deadLetterSource) *deadLetterWriter {
	return &deadLetterWriter{partition: p, group: group, source: window}
}

// deadLetterProducer returns the producer ID for a window's dead letters. It is stable across
// restarts, and differs for the window's successor.
func deadLetterProducer(partition core.PartitionID, group string, identity uint64) core.ProducerID {
	h := fnv.New64a()
	_, _ = h.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil,
		uint64(partition)), identity))
	_, _ = h.Write([]byte(group))
	return core.DeadLetterProducerMin | core.ProducerID(h.Sum64()>>2)
}

// schedule queues the writer, because there are records being dead-lettered or their state has
// changed.
func (b *deadLetterWriter) schedule() {
	if b.state == deadLetterIdle && !b.ended {
		b.state = deadLetterQueued
		b.partition.shard.deadLetterWriters.Queue.Push(b)
	}
}

// retryNow ends the backoff early, for example because the dead-letter topic has changed.
func (b *deadLetterWriter) retryNow() {
	if b.state == deadLetterWaiting {
		b.partition.shard.Wheel.Disarm(&b.timer)
		b.failures = 0
		b.Expire()
	}
}

// End stops the writer because its window is gone.
func (b *deadLetterWriter) End() {
	b.ended = true
	b.download.Cancel()
	switch b.state {
	case deadLetterWaiting:
		b.partition.shard.Wheel.Disarm(&b.timer)
		b.state = deadLetterIdle
	case deadLetterSent:
		b.rpc.Cancel()
		b.finish()
	}
}

// RunDeadLetterWriters starts queued writers, up to deadLetterWritersMax.
func (m *Shard) RunDeadLetterWriters() {
	for m.deadLetterWriters.ready() {
		b := m.deadLetterWriters.Queue.Pop()
		b.state = deadLetterIdle
		if !b.abandoned() {
			b.begin()
		}
	}
}

func (b *deadLetterWriter) abandoned() bool {
	p := b.partition
	return b.ended || p.Retired || p.shard.Stopping
}

// begin reads the next records.
func (b *deadLetterWriter) begin() {
	p := b.partition
	m := p.shard
	if b.skippedBelow > 0 {
		// Once the dead-letter topic has stored a record, it treats all lower sequence numbers as
		// stored too. So the decision to skip a record must be durable before a later record is
		// sent. Otherwise a crash would bring the skipped record back, and it would be mistaken for
		// one that was already dead-lettered.
		if b.records = b.source.Pending(b.records[:0], 0, 1); len(b.records) > 0 &&
			b.records[0].Sequence < b.skippedBelow {
			return // schedule is called when the ops are stored
		}
		b.skippedBelow = 0
	}
	b.records = b.source.Pending(b.records[:0], b.next, deadLetterRecordsMax)
	if len(b.records) == 0 {
		return
	}
	switch {
	case p.awaitsView: // the group's own setting is unknown
		b.pause(deadLetterPause)
		return
	case p.DeadLetterTopic(b.group) == "": // removed after the records failed
		b.endWithoutTopic()
		return
	case b.trimmed(&b.records[0]):
		b.skipTrimmed()
		return
	}
	if !m.HasReadMemory(core.ResponseChunkBytesMax) {
		b.pause(deadLetterPause)
		return
	}
	m.deadLetterWriters.active++
	b.reservedBytes = core.ResponseChunkBytesMax
	m.Memory.Responses += b.reservedBytes
	b.state = deadLetterReading
	b.read.Offset, b.read.Limit = b.readFrom(), p.Replica.LogEndOffset()
	b.read.Uncommitted = true // it uses only jobs that were leased, and so are committed
	b.read.BytesMax, b.read.Owner, b.read.Internal = core.ResponseChunkBytesMax, b, true
	p.Read(&b.read)
}

func (b *deadLetterWriter) trimmed(r *window.DeadLetteringRecord) bool {
	return core.Offset(r.Offset) < b.partition.Replica.LogStartOffset()
}

// readFrom returns the offset to read from. It shortens b.records to the leading records whose
// offsets are close together, and returns the lowest of those offsets. The other records are left
// for a later read. If b.exact is set, it returns the first record's offset instead.
func (b *deadLetterWriter) readFrom() core.Offset {
	low := b.records[0].Offset
	if b.exact {
		return core.Offset(low)
	}
	high := low
	for i, r := range b.records {
		if max(high, r.Offset)-min(low, r.Offset) > deadLetterSpanMax {
			b.records = b.records[:i]
			break
		}
		low, high = min(low, r.Offset), max(high, r.Offset)
	}
	return max(core.Offset(low), b.partition.Replica.LogStartOffset())
}

// skipTrimmed settles the leading records that are no longer in the log. They can reappear only if
// the broker crashes before the trim is durable.
func (b *deadLetterWriter) skipTrimmed() {
	var ops []window.Op
	for i := 0; i < len(b.records) && b.trimmed(&b.records[i]); i++ {
		ops = append(ops, window.Op{Kind: window.Settle, Base: b.records[i].Offset,
			Next: b.records[i].Offset + 1})
	}
	b.resolve(ops)
}

// endWithoutTopic ends records that have no dead-letter topic to go to.
func (b *deadLetterWriter) endWithoutTopic() {
	ops := make([]window.Op, len(b.records))
	for i, r := range b.records {
		ops[i] = window.Op{Kind: window.MarkDead, Base: r.Offset, Next: r.Offset + 1,
			Reason: r.Reason,
			Text:   r.Text}
	}
	b.resolveSkipped(ops)
}

// resolveSkipped ends the round's first records without dead-lettering them.
func (b *deadLetterWriter) resolveSkipped(ops []window.Op) {
	b.skippedBelow = b.records[len(ops)-1].Sequence + 1
	b.resolve(ops)
}

// resolve submits the outcomes of the round's first records, one op for each.
func (b *deadLetterWriter) resolve(ops []window.Op) {
	b.next = b.records[len(ops)-1].Sequence + 1
	b.exact, b.failures = false, 0
	b.source.Resolve(ops)
	b.schedule()
}

// ReadDone builds dead letters from the read, or handles its error.
func (b *deadLetterWriter) ReadDone(r *segment.Read) {
	p := b.partition
	if b.abandoned() {
		b.finish()
		return
	}
	first := core.Offset(b.records[0].Offset)
	_, trimmed := errors.AsType[*segment.RangeError](r.Err)
	_, corrupt := errors.AsType[*segment.CorruptError](r.Err)
	switch {
	case r.Err == nil && r.Bytes > 0:
		b.compose()
	case port.PendingDownload(r.Err) != nil:
		b.download.Await(port.PendingDownload(r.Err), b)
		b.finish()
		b.state = deadLetterWaiting
	case r.Offset != first: // the failure may concern a record later in the round
		b.retryFromFirst()
	case errors.Is(r.Err, segment.ErrReadFailed):
		p.FailOverCorruptRead(r)
		b.fail()
	case corrupt && !p.FailOverCorruptRead(r):
		p.shard.Stats.Corrupt++
		p.GiveUpCorrupt(r)
		b.rejectFirst(window.Op{Kind: window.MarkDead, Reason: window.Corrupt})
	case trimmed, r.Err == nil && r.Next > first: // it was trimmed, or there are only frames without records
		b.rejectFirst(window.Op{Kind: window.Settle})
	default:
		b.fail()
	}
}

// compose builds the dead letters on a worker goroutine. The shard leaves the read and the composer alone meanwhile.
func (b *deadLetterWriter) compose() {
	p := b.partition
	m := p.shard
	view := m.Ports.View()
	if view == nil { // the node is starting
		b.finish()
		b.pause(deadLetterPause)
		return
	}
	target := view.TopicByName(p.DeadLetterTopic(b.group))
	if target == nil { // the view is older or newer than the configuration
		b.fail()
		return
	}
	to := target.Partitions[int(p.Number)%len(target.Partitions)].ID
	origin := deadletter.Origin{Topic: p.Topic.Name, Partition: uint32(p.Number), Group: b.group,
		OwnTarget: target.Name != p.Topic.Config.Queue.DeadLetterTopic}
	batches, now := b.read.Slices, m.WallMillis()
	failures := make([]deadletter.Failure, 0, len(b.records))
	for i, r := range b.records {
		if i > 0 && (r.Sequence != b.records[i-1].Sequence+1 || b.trimmed(&r)) {
			break // sequence numbers in a batch must be consecutive
		}
		failures = append(failures, deadletter.Failure{Offset: r.Offset, Attempts: uint32(r.Attempts),
			Reason: r.Reason.String(), Text: r.Text})
	}
	var made deadletter.Result
	build := func() {
		made = b.composer.Compose(batches, origin, failures, now, core.BatchBytesMax)
		made.Batch = bytes.Clone(made.Batch)
	}
	b.state = deadLetterComposing
	if !m.Ports.Workers.Submit(&port.WorkerStep{Work: build, Then: func() { b.composed(made, to) }}) {
		b.finish()
		b.pause(deadLetterPause)
	}
}

// composed sends the dead letters, or handles a first record that could not become one.
func (b *deadLetterWriter) composed(made deadletter.Result, to core.PartitionID) {
	if b.abandoned() {
		b.finish()
		return
	}
	switch made.Obstacle {
	case deadletter.NoObstacle:
		b.send(made.Batch, to)
	case deadletter.Compacted:
		b.rejectFirst(window.Op{Kind: window.Settle})
	case deadletter.Corrupt:
		b.partition.shard.Stats.Corrupt++
		b.rejectFirst(window.Op{Kind: window.MarkDead, Reason: window.Corrupt})
	case deadletter.TooLarge:
		b.rejectFirst(window.Op{Kind: window.MarkDead, Reason: window.TooLarge})
	case deadletter.Looping:
		b.rejectFirst(window.Op{Kind: window.MarkDead, Reason: b.records[0].Reason})
	case deadletter.NotRead:
		if b.read.Offset == core.Offset(b.records[0].Offset) { // its whole batch was compacted away
			b.rejectFirst(window.Op{Kind: window.Settle})
			return
		}
		b.retryFromFirst()
	}
}

// send asks the dead-letter topic to store the batch.
func (b *deadLetterWriter) send(batch proto.Batch, to core.PartitionID) {
	b.release()
	batch.SetProducer(int64(b.source.ProducerID()), 0, int32(b.records[0].Sequence&0x7fffffff))
	b.state = deadLetterSent
	b.partition.shard.SendRPC(&b.rpc, b, &mail.Message{Kind: mail.MessageAppendInternal,
		Partition: to, Batch: batch})
}

// OnResponse settles the records that the dead-letter topic has stored.
func (b *deadLetterWriter) OnResponse(response *mail.Message) {
	n := int(response.Records)
	switch {
	case b.abandoned():
		b.finish()
	case response.Code != proto.CodeNone || n < 1 || n > len(b.records):
		b.fail()
	default:
		ops := make([]window.Op, n)
		for i, r := range b.records[:n] {
			ops[i] = window.Op{Kind: window.Settle, Base: r.Offset, Next: r.Offset + 1}
		}
		b.partition.shard.DeadLetters.DeadLettersStored += uint64(n)
		b.finish()
		b.resolve(ops)
	}
}

// rejectFirst ends the round's first record, which cannot become a dead letter.
func (b *deadLetterWriter) rejectFirst(op window.Op) {
	r := &b.records[0]
	op.Base, op.Next, op.Text = r.Offset, r.Offset+1, r.Text
	if op.Kind == window.Settle {
		op.Text = ""
	}
	b.finish()
	b.resolveSkipped([]window.Op{op})
}

// retryFromFirst ends the round, and schedules a new read at the first record's offset.
func (b *deadLetterWriter) retryFromFirst() {
	b.exact = true
	b.finish()
	b.schedule()
}

// fail ends the round and retries with exponential backoff.
func (b *deadLetterWriter) fail() {
	b.partition.shard.DeadLetters.DeadLetterFailures++
	b.finish()
	wait := min(deadLetterRetryMin<<min(b.failures, 10), deadLetterRetryMax)
	b.failures++
	b.pause(wait)
}

func (b *deadLetterWriter) pause(wait time.Duration) {
	m := b.partition.shard
	b.state = deadLetterWaiting
	m.Wheel.Arm(&b.timer, b, m.Now+int64(wait))
}

// Expire ends a wait.
func (b *deadLetterWriter) Expire() {
	b.state = deadLetterIdle
	b.schedule()
}

// finish ends a round.
func (b *deadLetterWriter) finish() {
	b.release()
	b.partition.shard.deadLetterWriters.active--
	b.state = deadLetterIdle
}

// release frees the read and its memory reservation.
func (b *deadLetterWriter) release() {
	b.read.Release()
	b.partition.shard.Memory.Responses -= b.reservedBytes
	b.reservedBytes = 0
}
