package progress

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// This file serves the states of a dead-letter topic's messages (docs/adr/0021-dead-jobs.md).

const (
	markRangesMax     = 1000   // in a request and in an entry
	describeRangesMax = 10_000 // in a response
	replayGroupsMax   = 1000   // in a response

	// MarksMax limits a partition's ranges, so that they take less than half of
	// core.StateFrameBytesMax.
	MarksMax = 200_000

	// noGroup is the group of Mark entries, and of the requests that wait for them.
	noGroup = ""
)

var errMarksOpen = &proto.Error{Code: proto.CodePartitionUnavailable,
	Text: "another replay's transaction has marked some of these dead letters and has not ended: try again"}

func (cs *Log) receiveDeadLetters(r mail.Request) {
	switch m := r.Body.(*mail.CommittedOffset).Message.(type) {
	case *proto.DescribeDeadLettersRequest:
		cs.afterOpenReplays(&r, func() { cs.shard.Reply(&r, cs.describeDeadLetters(m.FromOffset)) })
	case *proto.MarkDeadLettersRequest:
		switch n := len(m.Ranges); {
		case n == 0 || n > markRangesMax || !offsetstate.ValidMarks(m.Ranges):
			cs.shard.Reject(&r, proto.CodeInvalidRequest.Errorf(
				"the %d ranges are invalid: send 1 to %d in offset order that are not empty, do not overlap, and are replayed or discarded",
				n, markRangesMax))
		case m.Ranges[n-1].NextOffset > int64(cs.HighWatermark()):
			cs.shard.Reject(&r, cs.OutOfRange(core.Offset(m.Ranges[n-1].NextOffset-1)))
		default:
			cs.afterMarks(&r, func() bool { return cs.beingMarked(m.Ranges, r.Body.(*mail.CommittedOffset).Transaction) },
				func() { cs.mark(&r, m) })
		}
	}
}

// DeadLetterState calls done with the state of the message at an offset, or else fails the request.
func (cs *Log) DeadLetterState(r *mail.Request, offset int64, done func(proto.DeadLetterState)) {
	cs.afterOpenReplays(r, func() {
		marks, _ := cs.deadLetterStates()
		done(marks.State(offset))
	})
}

// afterOpenReplays is afterMarks for the transactions that are open now. A client that has committed a
// replay must see its effect, although the marker arrives later.
func (cs *Log) afterOpenReplays(r *mail.Request, proceed func()) {
	open := slices.Clone(cs.Table.StagedMarks())
	cs.afterMarks(r, func() bool {
		return slices.ContainsFunc(open, func(e *offsetstate.Entry) bool { return slices.Contains(cs.Table.StagedMarks(), e) })
	}, proceed)
}

// afterMarks calls proceed once blocked returns false, or else fails the request.
func (cs *Log) afterMarks(r *mail.Request, blocked func() bool, proceed func()) {
	if !blocked() {
		proceed()
		return
	}
	cs.AwaitIntents(noGroup, blocked, func(err *proto.Error) {
		switch err {
		case nil:
			proceed()
		case errIntentsOpen:
			cs.shard.Reject(r, errMarksOpen)
		default:
			cs.shard.Reject(r, err)
		}
	})
}

// beingMarked reports whether an entry that has not taken effect yet has one of the messages. The entries
// of the given transaction don't count, so its retry marks the same messages again.
func (cs *Log) beingMarked(ranges deadletter.Marks, own *mail.Transaction) bool {
	entries := slices.Concat(cs.marking, cs.Table.StagedMarks(), slices.Collect(cs.Intents(noGroup)))
	return slices.ContainsFunc(entries, func(e *offsetstate.Entry) bool {
		return (own == nil || e.Intent.Producer != own.Producer) &&
			slices.ContainsFunc(e.Marks, func(r proto.DeadLetterRange) bool {
				rest := ranges.From(r.BaseOffset)
				return len(rest) > 0 && rest[0].BaseOffset < r.NextOffset
			})
	})
}

// deadLetterStates returns the states, including those that follow from the groups of older replays. It
// also returns the groups whose filters are unknown.
func (cs *Log) deadLetterStates() (deadletter.Marks, []proto.ReplayGroup) {
	var groups []proto.ReplayGroup
	cs.Table.All(func(group string, s *offsetstate.State) {
		if strings.HasPrefix(group, proto.ReplayGroupPrefix) && s.Offset > int64(cs.Replica.LogStartOffset()) {
			groups = append(groups, proto.ReplayGroup{Group: group, Committed: s.Offset})
		}
	})
	replayed, others := deadletter.SplitReplayGroups(cs.Topic.Name, uint32(cs.Number), groups)
	return cs.Table.Marks().WithReplayed(replayed), others
}

func (cs *Log) describeDeadLetters(from int64) *proto.DescribeDeadLettersResponse {
	start, end := int64(cs.Replica.LogStartOffset()), int64(cs.HighWatermark())
	marks, groups := cs.deadLetterStates()
	listed := marks.From(max(from, start))
	d := &proto.DescribeDeadLettersResponse{LogStartOffset: start, HighWatermark: end,
		Replayed:  uint64(marks.Count(proto.DeadLetterStateReplayed, start, end)),
		Discarded: uint64(marks.Count(proto.DeadLetterStateDiscarded, start, end)),
		Ranges:    slices.Clone(listed[:min(len(listed), describeRangesMax)]), More: len(listed) > describeRangesMax,
		CanMark: true, ReplayGroups: groups[:min(len(groups), replayGroupsMax)]}
	d.Waiting = uint64(max(0, end-start)) - d.Replayed - d.Discarded
	return d
}

// mark writes the new states of the requested messages that are waiting.
func (cs *Log) mark(r *mail.Request, m *proto.MarkDeadLettersRequest) {
	e := offsetstate.Entry{Kind: offsetstate.Mark, Offset: int64(cs.Replica.LogStartOffset()), Number: -1}
	var taken deadletter.Marks
	if !m.Again {
		taken, _ = cs.deadLetterStates()
	}
	for _, wanted := range m.Ranges {
		wanted.BaseOffset = max(wanted.BaseOffset, e.Offset)
		e.Marks = append(e.Marks, taken.Waiting(wanted)...)
	}
	if len(e.Marks) == 0 {
		cs.shard.Reply(r, &proto.MarkDeadLettersResponse{})
		return
	}
	transaction, err := r.Body.(*mail.CommittedOffset).Transaction, cs.admitMarks(&e)
	if transaction != nil {
		e.Intent.Producer = transaction.Producer
		err = cmp.Or(err, cs.AdmitIntent(&e))
	}
	if err != nil {
		cs.shard.Reject(r, err)
		return
	}
	pending := new(port.RequestTimeout)
	cs.shard.StartTimeout(pending, r)
	respond := func(err *proto.Error) {
		pending.Respond(&proto.MarkDeadLettersResponse{Marked: slices.Clone(e.Marks)}, err)
	}
	if transaction != nil {
		cs.Stage(transaction.ID, &e, nil, respond)
		return
	}
	w := &Write{Entry: e, Growth: cs.Table.Growth(&e)}
	w.Waiter = WaiterFunc(func(_ offsetstate.Outcome, err *proto.Error) {
		cs.marking = slices.DeleteFunc(cs.marking, func(other *offsetstate.Entry) bool { return other == &w.Entry })
		respond(err)
	})
	cs.marking = append(cs.marking, &w.Entry)
	cs.Write(w)
}

// admitMarks returns an error if an entry exceeds a limit. A full partition still accepts an entry that
// only extends or joins its ranges, so a replay without filters can always proceed.
func (cs *Log) admitMarks(e *offsetstate.Entry) *proto.Error {
	marks := cs.Table.Marks().From(e.Offset)
	switch {
	case len(e.Marks) > markRangesMax:
		return proto.CodeInvalidRequest.Errorf("the waiting messages form %d ranges, but the limit is %d: mark fewer at a time",
			len(e.Marks), markRangesMax)
	case cs.Writes >= WritesMax:
		return ErrOverloaded
	case len(marks) >= MarksMax && slices.ContainsFunc(e.Marks, func(r proto.DeadLetterRange) bool {
		return r.BaseOffset > e.Offset && marks.State(r.BaseOffset-1) != r.State && marks.State(r.NextOffset) != r.State
	}):
		err := proto.CodeGroupFull.Errorf("partition %d of topic %s has %d separate ranges of replayed or discarded messages, which is the limit: replay the waiting messages between them, or trim the topic",
			cs.Number, cs.Topic.Name, len(marks))
		err.Limit = MarksMax
		return err
	}
	return cs.checkRoom(e.Group, cs.Table.Growth(e))
}
