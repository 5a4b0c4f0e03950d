package schedule

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// writer changes the table by appending to the log. All components of an engine share it.
//
// Ops are applied to the table as soon as they are appended, before they are committed. That is
// safe because everything that depends on an op comes after it in the same log. Only responses and
// batches of due messages are visible outside the log, and they wait for the commit.
type writer struct {
	*port.Partition
	task
	table  *state.Table
	change change

	// committedEnd is the offset below which each record's fate is known: either a committed entry
	// of ops has made the record take effect, or none ever will.
	committedEnd   core.Offset
	appendedBytes  int64
	committedBytes int64 // the committed part of appendedBytes
	wakeAt         int64 // deadline for the next step; monotonic
	builder        proto.BatchBuilder
	content        content // scratch space, used by one call at a time
	runID          int64   // the highest run ID in use
	cancelVersion  int64   // rises with each cancellation, and differs between engines
}

// frame is an appended frame of ops that is not committed yet.
type frame struct {
	writer  *writer
	end     core.Offset
	bytes   int64
	request *request // nil if no request is waiting
}

type request struct {
	port.RequestTimeout
	response proto.Message
}

func (r *request) respond(err *proto.Error) { r.Respond(r.response, err) }

// change is one write to the log: a set of records, and the ops that make them take effect. The
// in-memory state already reflects the change, so the write is retried until the log accepts it.
// Nothing is released, flushed or merged meanwhile.
type change struct {
	records []record
	ops     state.Ops
	stages  bool     // its records are due messages
	request *request // gets its response when the change is committed; usually nil
}

type record struct {
	value  []byte
	placed func(core.Offset) // adds the op that refers to the record's offset
}

func newWriter(shared *Shard, p *port.Partition, table *state.Table) *writer {
	w := &writer{Partition: p, task: task{shared: shared}, table: table,
		committedEnd: p.Replica.LogEndOffset(), cancelVersion: p.Shard.Wall}
	for _, r := range table.Runs {
		w.runID = max(w.runID, r.ID)
	}
	return w
}

// target returns the destination topic. It returns nil if either that topic or the schedule topic
// is missing from this node's metadata.
func (w *writer) target() *core.Topic {
	view := w.Shard.Ports.View()
	if view == nil || view.TopicByID(w.Topic.ID) == nil {
		return nil
	}
	name, _ := proto.ScheduledFor(w.Topic.Name)
	return view.TopicByName(name)
}

// wakeIn asks for the engine's next step to run within nanos. Any step clears the request.
func (w *writer) wakeIn(nanos int64) { w.wakeAt = min(w.wakeAt, w.Shard.Now+nanos) }

// isPending reports whether a message is neither released nor canceled.
func (w *writer) isPending(m message) bool {
	if w.table.Released.Has(m.Position) {
		return false
	}
	if w.table.Cancels.Len() == 0 {
		return true
	}
	w.content.decode(m)
	return !w.table.Cancels.Has(m.Offset, w.content.Key, w.content.id())
}

func (w *writer) newRun() int64 {
	w.runID++
	return w.runID
}

func (w *writer) blockBytes() int64 { return w.Shard.Options.ScheduleBytes / blocksPerMemtable }

// budgetBytes returns the memory budget for a shard's memtables. The blocks that the shard has
// loaded have a separate budget of the same size.
func (w *writer) budgetBytes() int64 {
	return cmp.Or(w.Shard.Options.ScheduleMemoryBytes, w.Shard.Options.MemoryBytes/4)
}

// mayAddBlock reports whether the disk is keeping up, so that another block may be written. If not,
// the engine runs its next step when a write commits.
func (w *writer) mayAddBlock() bool {
	return w.appendedBytes-w.committedBytes < uncommittedBytesMax
}

// addBlock adds a block to the change, unless it is empty. The builder must not be modified until
// the change is written.
func (w *writer) addBlock(run int64, b *blockBuilder) {
	if block := b.Block; block.Count > 0 {
		w.shared.Counts.ScheduledRewritten += uint64(block.Bytes)
		w.change.records = append(w.change.records, record{b.bytes, func(at core.Offset) {
			block.Offset = at
			w.change.ops.Block(run, block)
		}})
	}
}

// write appends the rest of the change, and reports whether all of it is now in the log.
func (w *writer) write() bool {
	c := &w.change
	for ; len(c.records) > 0; c.records = c.records[1:] {
		at, err := w.appendRecord(c.records[0].value)
		if err != nil {
			w.wakeIn(retryWait)
			return false
		}
		c.records[0].placed(at)
	}
	if len(c.ops) > 0 && w.appendOps(c.ops, c.request) != nil {
		w.wakeIn(retryWait)
		return false
	}
	*c = change{}
	return true
}

// appendRecord appends a batch without attributes, which distinguishes it from produced batches.
func (w *writer) appendRecord(value []byte) (core.Offset, error) {
	s := w.Shard
	w.builder.Reset(proto.CodecNone)
	_ = w.builder.Append(&proto.Record{Timestamp: max(0, s.WallMillis()), Value: value})
	built, err := w.builder.Build()
	core.Assert(err == nil, "a block must fit in a batch")
	at, err := w.Append(built, port.AppendOptions{Append: w.Replica.AppendDelivery})
	if err != nil {
		return 0, err
	}
	w.appendedBytes += int64(len(built))
	return at, nil
}

// appendOps appends a frame and applies it. The request, if any, gets its response on commit.
func (w *writer) appendOps(ops state.Ops, r *request) error {
	index, err := w.Replica.AppendControl(format.FrameState, ops, core.DurabilitySync)
	if err != nil {
		return err
	}
	cancels := w.table.Cancels.Len()
	core.Assert(w.table.Apply(ops) == nil, "operations that were just encoded must be readable")
	if w.table.Cancels.Len() > cancels {
		w.cancelVersion++
	}
	w.appendedBytes += int64(len(ops))
	w.Commits.Wait(index, port.CommitDurable,
		&frame{w, w.Replica.LogEndOffset(), w.appendedBytes, r})
	return nil
}

// Committed records the commit point and responds to the frame's request.
func (f *frame) Committed() {
	w := f.writer
	w.committedEnd, w.committedBytes = f.end, f.bytes
	if f.request != nil {
		f.request.respond(nil)
	}
}

// Failed fails the frame's request.
func (f *frame) Failed(err *proto.Error) {
	if f.request != nil {
		f.request.respond(err)
	}
}
