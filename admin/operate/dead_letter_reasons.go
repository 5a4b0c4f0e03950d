package operate

import (
	"cmp"
	"context"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	// reasonDeadLettersMax limits how many of the newest dead-lettered messages are read to count
	// reasons.
	reasonDeadLettersMax = 20_000
	reasonsMax           = 50
)

// Reason is a failure reason shared by dead-lettered messages.
type Reason struct {
	Topic       string    `json:"topic" doc:"The topic in which the messages failed."`
	Group       string    `json:"group"`
	Reason      string    `json:"reason"`
	Text        string    `json:"text" doc:"The error text that the worker reported. With by=shape, this is one example."`
	Shape       string    `json:"shape,omitempty" doc:"With by=shape, the text with * for each address, number and ID. Use it as the shape filter."`
	Task        string    `json:"task,omitempty" doc:"With by=task, the task header. Use it as the task filter."`
	DeadLetters int64     `json:"letters"`
	First       time.Time `json:"first"`
	Newest      time.Time `json:"newest"`

	Replayed  *int64 `json:"replayed,omitempty" doc:"How many of these messages were replayed."`
	Discarded int64  `json:"discarded,omitempty" doc:"How many of these messages were discarded."`
}

// Reasons groups a topic's dead-lettered messages by failure reason.
type Reasons struct {
	Items   []Reason `json:"items" doc:"The 50 most frequent reasons."`
	Reasons int      `json:"reasons" doc:"The number of distinct reasons found."`
	Records int64    `json:"records" doc:"The number of messages in the topic."`
	Looked  int64    `json:"looked" doc:"The number of messages sampled, from the newest 20,000."`
}

// CountReasons counts the failure reasons of the newest messages in a dead-letter topic. It groups them
// by "text", by "shape", or by shape and "task".
func CountReasons(ctx context.Context, c *pulsemq.Client, topic, by string) (Reasons, error) {
	all := Reasons{Items: []Reason{}}
	partitions, err := ReadDeadLetterStates(ctx, c.Admin(), topic, AllPartitions)
	if err != nil {
		return all, err
	}
	positions, read := map[Reason]int{}, 0
	count := func(l *DeadLetter) bool {
		all.Looked++
		read += recordBytes(l.Record)
		if l.Foreign == nil {
			p, at := &l.Provenance, jsonTime(l.Timestamp)
			key := Reason{Topic: p.Topic, Group: p.Group, Reason: p.Reason, Text: p.Text}
			if by == "task" {
				key.Task = l.field("task")
			}
			if by != "text" {
				key.Text, key.Shape = "", l.field("shape")
			}
			if _, known := positions[key]; !known {
				positions[key] = len(all.Items)
				all.Items = append(all.Items, key)
				all.Items[positions[key]].Text, all.Items[positions[key]].Replayed = p.Text, new(int64)
			}
			all.Items[positions[key]].add(at, l.State)
		}
		return read < searchBytes
	}
	share := int64(reasonDeadLettersMax/len(partitions) + 1)
	for _, p := range partitions {
		all.Records += p.end - p.start
		if p.start = max(p.start, p.end-share); read >= searchBytes {
			continue
		}
		if err := p.read(ctx, c, false, nil, count); err != nil {
			return all, err
		}
	}
	slices.SortStableFunc(all.Items, func(a, b Reason) int {
		return cmp.Compare(b.DeadLetters, a.DeadLetters)
	})
	all.Reasons, all.Items = len(all.Items), all.Items[:min(len(all.Items), reasonsMax)]
	return all, nil
}

func (r *Reason) add(at time.Time, state pulsemq.DeadLetterState) {
	switch state {
	case pulsemq.DeadLetterReplayed:
		*r.Replayed++
	case pulsemq.DeadLetterDiscarded:
		r.Discarded++
	}
	if r.DeadLetters++; r.DeadLetters == 1 || at.Before(r.First) {
		r.First = at
	}
	if at.After(r.Newest) {
		r.Newest = at
	}
}
