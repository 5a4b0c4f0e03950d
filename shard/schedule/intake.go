package schedule

import (
	"bytes"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// unreadMax bounds the batches that have been appended but not read yet.
const unreadMax = 4_096

var errBacklog = port.Overloaded("scheduled messages for this topic are arriving faster than the broker can sort them")

// intake validates produced batches and reads them into the memtable once they are committed.
// Recovery uses the same path, starting at the first message that is not in a run.
//
// Invariant: a pending message below the offset intake.next is in the memtable, in a run, or in the
// write that is being appended to the log (writer.change).
type intake struct {
	*writer
	memtable    memtable
	reader      reader
	next        core.Offset
	startEnd    core.Offset // the log end offset when the engine started
	unread      core.Queue[unread]
	unreadBytes int64
	readBytes   int64
	body        []byte
}

// unread is a batch that was admitted but is not in the memtable yet.
type unread struct {
	base       core.Offset
	bytes, due int64 // the batch's size, and the due time of its earliest message
}

// recovered reports whether the memtable has been rebuilt since the engine started.
func (in *intake) recovered() bool { return in.next >= in.startEnd }

// admit checks a batch that is about to be appended.
func (in *intake) admit(batch proto.Batch) *proto.Error {
	in.prune()
	target := in.target()
	if target == nil || !in.recovered() || len(in.table.Runs) >= runsMax ||
		in.unread.Len() >= unreadMax || in.unreadBytes >= in.Shard.Options.ScheduleBytes {
		return errBacklog
	}
	if _, bytes := in.table.InRuns(); bytes >= waitingBytesMax {
		return proto.CodeStorageFull.Errorf("scheduled messages have reached the limit of %v for topic %s; nothing was stored",
			core.Size(waitingBytesMax), target.Name)
	}
	u := unread{in.Replica.LogEndOffset(), int64(len(batch)), math.MaxInt64}
	it, c, now := &in.Shard.Records, &in.content, in.Shard.WallMillis()
	for it.Reset(batch, 0); it.Next(); u.due = min(u.due, c.Timestamp) {
		if err := c.fromRecord(it.Record(), now); err != nil {
			return proto.AsError(err)
		}
		if ahead := c.Timestamp - now - 1; ahead > delayMax.Milliseconds() {
			return proto.CodeInvalidTimestamp.Errorf("the longest delay is 366 days, but a message is scheduled for %s",
				core.FormatTime(c.Timestamp))
		}
		if err := checkDeliverable(c, target, messageBytesMax); err != nil {
			return err
		}
		if len(batch) > largeMessageBytes {
			if err := in.reserveLarge(c); err != nil {
				return err
			}
		}
	}
	in.unread.Push(u)
	in.unreadBytes += u.bytes
	return nil
}

// checkDeliverable rejects a message that the topic would reject now, because there is no client to
// report an error to when it is due.
func checkDeliverable(c *content, to *core.Topic, bytesMax int) (err *proto.Error) {
	size, limit := c.batchBytes(), min(bytesMax, int(to.Config.MessageBytesMax))
	switch {
	case to.Config.Mirror:
		err = port.MirrorTopic(to)
	case size > limit:
		err = proto.CodeBatchTooLarge.Errorf("the scheduled message is %d bytes; it must not exceed the broker's limit (%d bytes) or the max.message.bytes setting of topic %s (%d bytes)",
			size, bytesMax, to.Name, int(to.Config.MessageBytesMax))
		err.Limit = uint64(limit)
	case c.partition < anyPartition || c.partition >= int64(len(to.Partitions)):
		err = proto.CodeInvalidRequest.Errorf("the message is scheduled for partition %d, but topic %s has partitions 0 to %d",
			c.partition, to.Name, len(to.Partitions)-1)
	case c.Key == nil && to.Config.Cleanup.Compacts():
		err = proto.CodeInvalidRequest.Errorf("the scheduled message has no key, but topic %s is compacted and requires one",
			to.Name)
	}
	return err
}

// prune drops from the unread list the batches that have been read. It also drops the newest batch
// if appending it to the log failed.
func (in *intake) prune() {
	for in.unread.Len() > 0 && in.unread.Front().base < in.next {
		in.unreadBytes -= in.unread.Pop().bytes
	}
	if n := in.unread.Len(); n > 0 && in.unread.At(n-1).base >= in.Replica.LogEndOffset() {
		in.unreadBytes -= in.unread.PopBack().bytes
	}
}

// hasUnread reports whether a produced batch below an offset has not been read yet.
func (in *intake) hasUnread(below core.Offset) bool {
	in.prune()
	return in.unread.Len() > 0 && in.unread.Front().base < below
}

// horizon returns the due time up to which messages can be delivered without overtaking a message
// that is not in the memtable yet.
func (in *intake) horizon() int64 {
	in.prune()
	due := int64(math.MaxInt64)
	for i := range in.unread.Len() {
		due = min(due, in.unread.At(i).due)
	}
	return due
}

// run reads the next committed batches into the memtable, for one time slice.
func (in *intake) run() {
	in.prune()
	end := in.HighWatermark()
	if in.recovered() { // skip the engine's own records between produced batches
		next := end
		if in.unread.Len() > 0 {
			next = min(next, in.unread.Front().base)
		}
		in.next = max(in.next, next)
	}
	if in.next >= end || !in.reader.load(in.next, end) {
		return
	}
	in.wake()
	slice := in.Shard.BeginSlice(port.ForegroundSlice)
	for rest := in.reader.batches; len(rest) > 0; {
		batch, after, err := proto.NextBatch(rest)
		core.Assert(err == nil, "a log read must return whole batches")
		if rest = after; batch.HasAttributes() {
			in.add(batch)
		}
		if in.readBytes += int64(len(batch)); len(rest) > 0 && slice.Over() {
			in.next = core.Offset(batch.NextOffset())
			in.reader.keep(in.next, rest)
			return
		}
	}
	in.next = in.reader.next
}

func (in *intake) add(batch proto.Batch) {
	it, c := &in.Shard.Records, &in.content
	for it.Reset(batch, 0); it.Next(); {
		r := it.Record()
		core.Assert(c.fromRecord(r, r.Timestamp) == nil, "a stored scheduled message must be valid")
		in.body = c.appendBody(in.body[:0])
		m := message{state.Position{Due: c.Timestamp, Offset: core.Offset(r.Offset)}, in.body}
		if !in.table.Sorted.Has(m.Position) && in.isPending(m) {
			m.body = bytes.Clone(m.body)
			in.memtable.push(m)
		}
	}
}
