package schedule

import (
	"encoding/binary"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// The engine trusts its own blocks and schedules, so this file validates those that a client imports.

// dueMax is later than any message can be due, in Unix milliseconds.
const dueMax = 1 << 47

var errPage = &proto.Error{Code: proto.CodeInvalidRequest,
	Text: "the page of scheduled messages is invalid: send it as EXPORT_SCHEDULED returned it"}

func validPosition(p proto.ScheduledPosition) bool {
	return p.DueMs >= 0 && p.DueMs < dueMax && p.Offset >= 0
}

func validPage(p *proto.ScheduledPage) bool {
	return p.Selection.FromOffset < p.Selection.BelowOffset && p.Selection.BelowOffset < math.MaxInt64/2 &&
		validPosition(p.Last) && (!p.More || positionOf(p.Selection.After).Before(positionOf(p.Last)))
}

// checkBlock validates a page's messages, and describes their block.
func checkBlock(encoded []byte, p *proto.ScheduledPage, target *core.Topic) (state.Block, *proto.Error) {
	block := state.Block{Bytes: int64(len(encoded)), Last: positionOf(p.Selection.After)}
	var c content
	for d := decoder(encoded); len(d) > 0; block.Count++ {
		if ahead := d; !ahead.skip(2, 1) {
			return block, errPage
		}
		m := d.message()
		if !validBody(m.body) || !selects(&p.Selection, m.Offset) || !block.Last.Before(m.Position) ||
			positionOf(p.Last).Before(m.Position) {
			return block, errPage
		}
		c.decode(m)
		if a, err := proto.AttributesOf(c.Headers); err != nil || a.Scheduled() || c.partition < anyPartition ||
			c.batchBytes() > messageBytesMax {
			return block, errPage
		}
		if c.partition >= int64(len(target.Partitions)) {
			return block, proto.CodeInvalidRequest.Errorf("a message is scheduled for partition %d, which topic %s does not have yet",
				c.partition, target.Name)
		}
		block.Last = m.Position
	}
	return block, nil
}

func validBody(d decoder) bool {
	valid := d.skip(1, 2)
	for valid && len(d) > 0 {
		valid = d.skip(0, 2)
	}
	return valid
}

// skip passes some numbers and then some byte strings, and reports whether they were complete.
func (d *decoder) skip(numbers, strings int) bool {
	for i := range numbers + strings {
		n, size := binary.Varint(*d)
		if i < numbers {
			n = 0
		}
		if size <= 0 || n > int64(len(*d)-size) {
			return false
		}
		*d = (*d)[int64(size)+max(0, n):]
	}
	return true
}

func checkImportedSchedules(schedules []proto.RecurringSchedule, target *core.Topic) *proto.Error {
	// The source accepted the schedules under the settings that its topic had then.
	lenient := &core.Topic{Name: target.Name, Partitions: target.Partitions}
	lenient.Config.MessageBytesMax = scheduleBytesMax
	size := 0
	for i, s := range schedules {
		size += (&proto.AlterScheduleRequest{Schedule: s}).Size()
		if i == schedulesMax || size > schedulesBytesMax || i > 0 && s.Name <= schedules[i-1].Name ||
			len(s.Name) > scheduleNameBytesMax || core.TopicNameProblem(s.Name) != "" || s.Message.DueMs < 0 {
			return proto.CodeInvalidRequest.Errorf("schedule %s is invalid: send the schedules as EXPORT_SCHEDULED returned them",
				core.Quote(s.Name))
		}
		if err := checkSchedule(&s, lenient); err != nil {
			return err
		}
	}
	return nil
}
