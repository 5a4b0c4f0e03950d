package state

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	opBlock = iota + 1
	opConsume
	opSorted
	opReleased
	opStage
	opDelivered
	opSequence
	opCancel
	opForget
	opSet
	opRecur
	opStageIndex // it needs core.LevelJobs
	opCopy       // it needs core.LevelOperations
	opStageLane  // it needs core.LevelRecovery
	opDrop       // it needs core.LevelProgress
)

// opNumbers is the count of numeric fields in each kind of op.
var opNumbers = [...]int{opBlock: 6, opConsume: 3, opSorted: 3, opReleased: 3, opStage: 4,
	opDelivered: 1, opSequence: 1, opCancel: 2, opForget: 1, opSet: 0, opRecur: 2, opStageIndex: 6, opCopy: 4,
	opStageLane: 7, opDrop: 1}

// Lane is a series of batches that a partition receives in order. Recurring messages have their own lane,
// so that they can overtake delayed messages that are waiting for deduplication memory (ADR 22).
type Lane uint8

const (
	// LaneMixed is the only lane below core.LevelRecovery. Its batches stay in order with those of all lanes.
	LaneMixed Lane = iota
	LaneDelayed
	LaneRecurring

	// Lanes is the number of lanes.
	Lanes
)

// Staged is a batch of due messages stored in the log, ready to send to a partition of the topic. If
// Index is set, it stands for several consecutive batches of that partition and lane, the first at Offset.
type Staged struct {
	Offset    core.Offset
	Partition core.PartitionNumber
	Lane      Lane
	Count     int64
	Due       int64 // of its first message

	Index   core.Offset // of a record with the Stage ops of those batches, or 0
	LastDue int64       // the latest Due among those batches
}

// Ops are encoded changes to a Table. The ops of one frame are applied atomically.
type Ops []byte

// Block appends a block to a run, creating the run if needed.
func (o *Ops) Block(run int64, b Block) {
	o.add(opBlock, "", run, int64(b.Offset), b.Count, b.Bytes, b.Last.Due, int64(b.Last.Offset))
}

// Consume drops the messages of a run before a location.
func (o *Ops) Consume(run int64, to Location) { o.add(opConsume, "", run, int64(to.Block), to.Index) }

// Sorted adds an op that marks the messages covered by m as no longer needed at the log offsets
// where they were produced.
func (o *Ops) Sorted(m Mark) { o.mark(opSorted, m) }

// Released notes that the messages covered by m are no longer pending, wherever copies of them are
// stored.
func (o *Ops) Released(m Mark) { o.mark(opReleased, m) }

// Stage puts a batch into the outbox.
func (o *Ops) Stage(s Staged) {
	switch {
	case s.Lane != LaneMixed:
		o.add(opStageLane, "", int64(s.Offset), int64(s.Partition), s.Count, s.Due, int64(s.Index), s.LastDue, int64(s.Lane))
	case s.Index == 0:
		o.add(opStage, "", int64(s.Offset), int64(s.Partition), s.Count, s.Due)
	default:
		o.add(opStageIndex, "", int64(s.Offset), int64(s.Partition), s.Count, s.Due, int64(s.Index), s.LastDue)
	}
}

// Delivered removes a batch from the outbox.
func (o *Ops) Delivered(offset core.Offset) { o.add(opDelivered, "", int64(offset)) }

// Sequence stores the total number of messages ever put into the outbox.
func (o *Ops) Sequence(n int64) { o.add(opSequence, "", n) }

// Cancel cancels the messages that match and were produced below an offset.
func (o *Ops) Cancel(m proto.ScheduledMatch, below core.Offset) {
	by := int64(byKey)
	if m.ByID {
		by = byID
	}
	o.add(opCancel, string(m.Value), int64(below), by)
}

// CancelAll cancels every message that was produced below an offset.
func (o *Ops) CancelAll(below core.Offset) { o.add(opCancel, "", int64(below), byAll) }

// CancelOne cancels the message that was produced at an offset.
func (o *Ops) CancelOne(offset core.Offset) { o.add(opCancel, "", int64(offset)+1, byOffset) }

// Forget drops the oldest cancellations.
func (o *Ops) Forget(count int) { o.add(opForget, "", int64(count)) }

// Drop removes all messages, including those in the outbox. end is the end of the log.
func (o *Ops) Drop(end core.Offset) { o.add(opDrop, "", int64(end)) }

// Set adds, replaces or removes a recurring schedule.
func (o *Ops) Set(s proto.RecurringSchedule, remove bool) {
	request := proto.AlterScheduleRequest{Schedule: s, Remove: remove}
	o.add(opSet, string(request.AppendTo(nil)))
}

// Recur advances a recurring schedule to its next time, unless its time was changed in the
// meantime.
func (o *Ops) Recur(s *proto.RecurringSchedule, next int64) {
	o.add(opRecur, s.Name, s.Message.DueMs, next)
}

func (o *Ops) mark(kind byte, m Mark) {
	o.add(kind, "", int64(m.Below), m.UpTo.Due, int64(m.UpTo.Offset))
}

func (o *Ops) add(kind byte, text string, numbers ...int64) {
	b := append(*o, kind)
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	*o = append(binary.AppendVarint(b, int64(len(text))), text...)
}

// op is one decoded change.
type op struct {
	kind    byte
	numbers [8]int64
	text    []byte
}

var errOp = errors.New("a stored operation on scheduled messages is malformed")

// next decodes and removes the first op.
func (o *Ops) next() (x op, err error) {
	b := (*o)[1:]
	if x.kind = (*o)[0]; x.kind == 0 || int(x.kind) >= len(opNumbers) {
		return x, fmt.Errorf("stored scheduler state: this build cannot read operations of kind %d",
			x.kind)
	}
	count := opNumbers[x.kind]
	for i := range count + 1 {
		number, size := binary.Varint(b)
		if size <= 0 || number < 0 {
			return x, errOp
		}
		x.numbers[i], b = number, b[size:]
	}
	length := x.numbers[count]
	if length > int64(len(b)) {
		return x, errOp
	}
	x.text, *o = b[:length], b[length:]
	return x, nil
}
