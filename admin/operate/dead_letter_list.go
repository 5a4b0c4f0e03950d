package operate

import (
	"context"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// listedDeadLetterBytes is how much of each message a list shows.
const listedDeadLetterBytes = 4 << 10

// ListedLetter is a message in a dead-letter topic. The fields about its failure are absent if it has no valid
// dead-letter headers.
type ListedLetter struct {
	Position string  `json:"position" doc:"PARTITION@OFFSET in the dead-letter topic, for the message filter."`
	State    string  `json:"state" enum:"waiting,replayed,discarded"`
	Origin   *JobRef `json:"origin,omitempty"`
	Group    string  `json:"group,omitempty"`
	ID       string  `json:"id,omitempty"`
	Task     string  `json:"task,omitempty" doc:"The task header, such as the name of a Celery task."`
	TaskID   string  `json:"task_id,omitempty" doc:"The task_id header."`
	Attempts uint32  `json:"attempts,omitempty"`
	Reason   string  `json:"reason,omitempty"`
	Text     string  `json:"text,omitempty" doc:"The error text that the worker reported."`
	Stack    string  `json:"stack,omitempty" doc:"The error's stack trace, if the worker reported one."`
	Message  Message `json:"message" doc:"The message, truncated to 4 KiB."`
}

// ListDeadLetters returns up to limit matching messages by partition and offset, from the position
// after. If the list may continue, it also returns the position of the last message that it has read.
func ListDeadLetters(ctx context.Context, c *pulsemq.Client, topic string, filters []DeadLetterFilter, after string,
	limit int) (list []ListedLetter, next string, _ error) {
	partition, offset, ok := (&DeadLetterFilter{messageFilter, after}).position()
	if after == "" {
		offset = -1
	} else if !ok {
		return nil, "", Inputf("after must be PARTITION@OFFSET, such as 0@17")
	}
	states, err := ReadDeadLetterStates(ctx, c.Admin(), topic, AllPartitions)
	waitingOnly, bytes := slices.Contains(filters, DeadLetterFilter{"state", "waiting"}), 0
	for i := int64(partition); i < int64(len(states)) && err == nil && next == ""; i, offset = i+1, -1 {
		s := states[i]
		s.start = max(s.start, min(offset, s.end)+1)
		err = s.read(ctx, c, waitingOnly, nil, func(l *DeadLetter) bool {
			position := fmt.Sprintf("%d@%d", l.Partition, l.Offset)
			if AllHold(filters, l) {
				list = append(list, listed(l, position))
			}
			if bytes += recordBytes(l.Record); len(list) == limit || bytes >= searchBytes {
				next = position
			}
			return next == ""
		})
	}
	return list, next, err
}

func listed(l *DeadLetter, position string) ListedLetter {
	one := ListedLetter{Position: position, State: l.State.String(), Message: NewMessage(l.Record, listedDeadLetterBytes)}
	if p := &l.Provenance; l.Foreign == nil {
		cut := func(text string) string { return fmt.Sprintf("%.*s", listedDeadLetterBytes, text) } // it may be forged
		one.Origin, one.Attempts = &JobRef{cut(p.Topic), p.Partition, p.Offset}, p.Attempts
		one.Group, one.ID, one.Reason, one.Text = cut(p.Group), cut(l.ID()), cut(p.Reason), cut(p.Text)
		one.Stack = cut(p.Stack)
		one.Task, one.TaskID = TaskOf(l.Headers)
	}
	return one
}
