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

// The way of a record that a queue group has given up: it is read, made a dead letter on a worker,
// sent to a partition of the dead-letter topic, and settled in its window once it is durable there.
// Several go together, in the order in which they died. What fails is tried again, for as long as
// it takes; other records of the window go on meanwhile.

const (
	// deadLetterWritersMax bounds the windows of a shard whose records are on their way: each
	// holds a chunk that was read and a batch.
	deadLetterWritersMax = 8

	// deadLetterRecordsMax bounds the records that go together.
	deadLetterRecordsMax = 256

	// deadLetterSpanMax is how far apart those may lie.
	deadLetterSpanMax = 4096

	// deadLetterRetryMin and deadLetterRetryMax are the waits after the first failure and after
	// many.
	deadLetterRetryMin = 100 * time.Millisecond
	deadLetterRetryMax = 30 * time.Second
	// deadLetterPause is the wait for room that other work of the shard takes up.
	deadLetterPause = 5 * time.Millisecond
)

// deadLetterSource is a window with records on their way to the dead-letter topic.
type deadLetterSource interface {
	// Pending appends the records on their way to the dead-letter topic, as
	// queue.Window.AppendDying does.
	Pending(list []window.DyingRecord, number uint64, most int) []window.DyingRecord
	// ProducerID is the id under which the window's dead letters are produced.
	ProducerID() core.ProducerID
	// Resolve takes ops that end dying records. They are not applied when it returns:
	// DeadLetterWriter.schedule is called when they are, and DeadLetterWriter.restart when they are
	// lost instead.
	Resolve([]window.Op)
}

// deadLetterState says where a DeadLetterWriter is.
type deadLetterState uint8

const (
	deadLetterIdle      deadLetterState = iota
	deadLetterQueued                    // in deadLetterWriters.Queue
	deadLetterReading                   // with the store
	deadLetterComposing                 // with a worker
	deadLetterSent                      // to the dead-letter topic, and not answered
	deadLetterWaiting                   // for its timer
)

// deadLetterWriter takes the dying records of one window to the dead-letter topic.
//
// Invariant: it counts in deadLetterWriters.active from reading to the answer.
type deadLetterWriter struct {
	partition *Partition
	group     string
	source    deadLetterSource

	state deadLetterState
	ended bool   // the window is gone: what is on its way finds nobody
	next  uint64 // records with lower numbers are resolved, or about to be
	// none is begun while one with a lower number is dying: it has ended without a letter, in
	// memory only
	withoutLetter uint64
	lost          bool // some that were about to end are not: begin at the first again
	exact         bool // read from the first record on, not from the lowest
	failures      int
	timer         port.Timer

	records  []window.DyingRecord // of this round
	read     segment.Read
	held     int64 // bytes reserved for the read
	job      deadLetterJob
	question port.Question // whether they are stored
}

// deadLetterWriters is what a shard keeps of those that are at work.
type deadLetterWriters struct {
	Queue  core.Queue[*deadLetterWriter]
	active int
}

func (b *deadLetterWriters) ready() bool {
	return b.Queue.Len() > 0 && b.active < deadLetterWritersMax
}

func newDeadLetterWriter(p *Partition, group string, window deadLetterSource) *deadLetterWriter {
	b := &deadLetterWriter{partition: p, group: group, source: window}
	b.job.writer = b
	return b
}

// deadLetterProducer is the id of a window among the producers of dead-letter topics:
// the same after every start, and another one for a window that follows it.
func deadLetterProducer(partition core.PartitionID, group string, identity uint64) core.ProducerID {
	h := fnv.New64a()
	_, _ = h.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil,
		uint64(partition)), identity))
	_, _ = h.Write([]byte(group))
	return core.DeadLetterProducerMin | core.ProducerID(h.Sum64()>>2)
}

// schedule says that there are dying records, or that something has changed for them.
func (b *deadLetterWriter) schedule() {
	if b.state == deadLetterIdle && !b.ended {
		b.state = deadLetterQueued
		b.partition.shard.deadLetterWriters.Queue.Push(b)
	}
}

// restart says that ops handed to laid are lost: their records are dying still.
func (b *deadLetterWriter) restart() {
	b.lost = true
	b.schedule()
}

// retryNow says that what failed may do better now, as when the dead-letter topic is another.
func (b *deadLetterWriter) retryNow() {
	if b.state == deadLetterWaiting {
		b.partition.shard.Wheel.Disarm(&b.timer)
		b.failures = 0
		b.Expire()
	}
}

// End says that the window is no more.
func (b *deadLetterWriter) End() {
	b.ended = true
	switch b.state {
	case deadLetterWaiting:
		b.partition.shard.Wheel.Disarm(&b.timer)
		b.state = deadLetterIdle
	case deadLetterSent:
		b.question.Withdraw()
		b.finish()
	}
}

// RunDeadLetterWriters begins what there is room for.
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
	return b.ended || p.Gone || p.Log == nil || p.shard.Stopping
}

// begin reads the next records.
func (b *deadLetterWriter) begin() {
	p := b.partition
	m := p.shard
	if b.lost {
		b.lost, b.next, b.withoutLetter = false, 0, 0
	}
	if b.withoutLetter > 0 {
		// A letter behind one that has none says that all before it have theirs. So it must be
		// durable first that there will be none: else a crash brings the record back, and it passes
		// for one that has a letter.
		if b.records = b.source.Pending(b.records[:0], 0, 1); len(b.records) > 0 &&
			b.records[0].Number < b.withoutLetter {
			return // schedule is called when the ops are stored
		}
		b.withoutLetter = 0
	}
	b.records = b.source.Pending(b.records[:0], b.next, deadLetterRecordsMax)
	if len(b.records) == 0 {
		return
	}
	switch {
	case p.Topic.Config.Queue.DeadLetterTopic == "": // since they began to die
		b.endWithoutTopic()
		return
	case b.trimmed(&b.records[0]):
		b.skipTrimmed()
		return
	}
	if !m.Readable(core.AnswerChunkBytesMax) {
		b.pause(deadLetterPause)
		return
	}
	m.deadLetterWriters.active++
	b.held = core.AnswerChunkBytesMax
	m.Memory.Answers += b.held
	b.state = deadLetterReading
	b.read.Log, b.read.Offset, b.read.Limit = p.Log, b.readFrom(), p.Replica.LogEndOffset()
	b.read.BytesMax, b.read.Owner, b.read.Unseen = core.AnswerChunkBytesMax, b, true
	if m.Store.Read(&b.read) {
		b.ReadDone(&b.read)
	}
}

func (b *deadLetterWriter) trimmed(r *window.DyingRecord) bool {
	return core.Offset(r.Offset) < b.partition.Replica.LogStartOffset()
}

// readFrom is where to read: at the lowest of those from the first on that lie near
// together, of which the others are left for later; or at the first alone.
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

// skipTrimmed ends the first records, which the log does not hold any more. No crash brings them
// back but one that takes a trim along that was about to be durable.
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
	b.resolveWithoutLetter(ops)
}

// resolveWithoutLetter ends the round's first records without letters.
func (b *deadLetterWriter) resolveWithoutLetter(ops []window.Op) {
	b.withoutLetter = b.records[len(ops)-1].Number + 1
	b.resolve(ops)
}

// resolve hands the outcome of the round's first records over, an op for each.
func (b *deadLetterWriter) resolve(ops []window.Op) {
	b.next = b.records[len(ops)-1].Number + 1
	b.exact, b.failures = false, 0
	b.source.Resolve(ops)
	b.schedule()
}

// ReadDone has dead letters made of what was read.
func (b *deadLetterWriter) ReadDone(r *segment.Read) {
	p := b.partition
	if b.abandoned() {
		b.finish()
		return
	}
	first := core.Offset(b.records[0].Offset)
	var outside *segment.RangeError
	var corrupt *segment.CorruptError
	switch {
	case r.Err == nil && r.Bytes > 0:
		b.compose()
	case r.Offset != first: // that may be of a record that has its turn later
		b.exact = true
		b.retry()
	case errors.As(r.Err, &corrupt) && !p.LeaveToOthers():
		p.shard.Stats.Corrupt++
		b.rejectFirst(window.Op{Kind: window.MarkDead, Reason: window.Damaged})
	case errors.As(r.Err, &outside):
		b.rejectFirst(window.Op{Kind: window.Settle}) // trimmed
	case r.Err == nil && r.Next > first: // nothing but frames without records
		b.rejectFirst(window.Op{Kind: window.Settle})
	default:
		b.fail()
	}
}

// compose hands what was read to a worker.
func (b *deadLetterWriter) compose() {
	p := b.partition
	m := p.shard
	view := m.Ports.View()
	if view == nil { // the node is starting
		b.finish()
		b.pause(deadLetterPause)
		return
	}
	target := view.TopicByName(p.Topic.Config.Queue.DeadLetterTopic)
	if target == nil { // the view is older than the configuration, or newer
		b.fail()
		return
	}
	j := &b.job
	j.target = target.Partitions[int(p.Number)%len(target.Partitions)].ID
	j.origin = deadletter.Origin{Topic: p.Topic.Name, Partition: uint32(p.Number), Group: b.group}
	j.source, j.now, j.bytesMax = b.read.Slices, m.WallMillis(),
		int(target.Config.MessageBytesMax)
	j.deaths = j.deaths[:0]
	for i, r := range b.records {
		if i > 0 && (r.Number != b.records[i-1].Number+1 || b.trimmed(&r)) {
			break // a batch has sequences without gaps
		}
		j.deaths = append(j.deaths, deadletter.Death{Offset: r.Offset, Attempts: uint32(r.Attempts),
			Reason: r.Reason.String(), Text: r.Text})
	}
	b.state = deadLetterComposing
	if !m.Ports.Workers.Submit(j) {
		b.finish()
		b.pause(deadLetterPause)
	}
}

// deadLetterJob makes dead letters. The worker only reads what the read holds.
type deadLetterJob struct {
	writer   *deadLetterWriter
	composer deadletter.Composer
	target   core.PartitionID
	origin   deadletter.Origin
	source   [][]byte
	deaths   []deadletter.Death
	now      int64
	bytesMax int
	made     deadletter.Composition
}

// Run works on a worker.
func (j *deadLetterJob) Run() {
	j.made = j.composer.Compose(j.source, j.origin, j.deaths, j.now, j.bytesMax)
	j.made.Batch = bytes.Clone(j.made.Batch)
}

// Done sends the dead letters, or says what became of the first record instead.
func (j *deadLetterJob) Done() {
	b := j.writer
	made := j.made
	j.made, j.source = deadletter.Composition{}, nil
	if b.abandoned() {
		b.finish()
		return
	}
	switch made.Obstacle {
	case deadletter.NoObstacle:
		b.send(made.Batch)
	case deadletter.Gone:
		b.rejectFirst(window.Op{Kind: window.Settle})
	case deadletter.Damaged:
		b.partition.shard.Stats.Corrupt++
		b.rejectFirst(window.Op{Kind: window.MarkDead, Reason: window.Damaged})
	case deadletter.TooLarge:
		b.rejectFirst(window.Op{Kind: window.MarkDead, Reason: window.TooLarge})
	case deadletter.Elsewhere:
		if b.read.Offset == core.Offset(b.records[0].Offset) { // its whole batch was compacted away
			b.rejectFirst(window.Op{Kind: window.Settle})
			return
		}
		b.exact = true
		b.retry()
	}
}

// send asks the dead-letter topic to store the batch.
func (b *deadLetterWriter) send(batch proto.Batch) {
	b.release()
	batch.SetProducer(int64(b.source.ProducerID()), 0, int32(b.records[0].Number&0x7fffffff))
	b.state = deadLetterSent
	b.partition.shard.Ask(&b.question, b, &mail.Message{Kind: mail.MessageAppendDeadLetters,
		Partition: b.job.target, Batch: batch})
}

// Answered ends the records that are stored.
func (b *deadLetterWriter) Answered(answer *mail.Message) {
	n := int(answer.Records)
	switch {
	case b.abandoned():
		b.finish()
	case answer.Code != proto.CodeNone || n < 1 || n > len(b.records):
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
	b.resolveWithoutLetter([]window.Op{op})
}

// retry reads anew.
func (b *deadLetterWriter) retry() {
	b.finish()
	b.schedule()
}

// fail tries again after a wait that doubles.
func (b *deadLetterWriter) fail() {
	b.partition.shard.DeadLetters.DeadLetterFailures++
	b.finish()
	wait := deadLetterRetryMax
	if b.failures < 10 {
		wait = min(wait, deadLetterRetryMin<<b.failures)
	}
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

// release gives back what was read.
func (b *deadLetterWriter) release() {
	b.read.Release()
	b.partition.shard.Memory.Answers -= b.held
	b.held = 0
}
