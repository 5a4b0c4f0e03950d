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
	Text        string    `json:"text" doc:"The error text that the worker reported."`
	DeadLetters int64     `json:"letters"`
	First       time.Time `json:"first"`
	Newest      time.Time `json:"newest"`

	Replayed *int64 `json:"replayed,omitempty" doc:"How many of these messages were replayed. A filtered replay counts only if it filtered on exactly this topic, group, reason and text. Absent if replay progress cannot be read."`
}

// Reasons groups a topic's dead-lettered messages by failure reason.
type Reasons struct {
	Items   []Reason `json:"items" doc:"The 50 most frequent reasons."`
	Reasons int      `json:"reasons" doc:"The number of distinct reasons found."`
	Records int64    `json:"records" doc:"The number of messages in the topic."`
	Looked  int64    `json:"looked" doc:"The number of messages sampled, from the newest 20,000."`
}

// CountReasons counts the failure reasons of the newest messages in a dead-letter topic.
func CountReasons(ctx context.Context, c *pulsemq.Client, topic string) (Reasons, error) {
	all := Reasons{Items: []Reason{}}
	partitions, err := partitionsOf(ctx, c.Admin(), topic, AllPartitions)
	if err != nil {
		return all, err
	}
	replays, _ := replaysOf(ctx, c.Admin(), topic) // reasons don't need permission to see replays
	positions, read := map[Reason]int{}, 0
	count := func(r *pulsemq.Record) bool {
		all.Looked++
		read += recordBytes(r)
		if l := NewDeadLetter(r); l.Foreign == nil {
			p, at := &l.Provenance, jsonTime(r.Timestamp)
			key := Reason{Topic: p.Topic, Group: p.Group, Reason: p.Reason, Text: p.Text}
			if _, known := positions[key]; !known {
				positions[key] = len(all.Items)
				all.Items = append(all.Items, key)
				if replays != nil {
					all.Items[positions[key]].Replayed = new(int64)
				}
			}
			reason := &all.Items[positions[key]]
			if reason.add(at); replays != nil && replays.sent(&l) {
				*reason.Replayed++
			}
		}
		return read < searchBytes
	}
	share := int64(reasonDeadLettersMax/len(partitions) + 1)
	for _, p := range partitions {
		all.Records += p.HighWatermark - p.LogStartOffset
		base := max(p.LogStartOffset, p.HighWatermark-share)
		if base == p.HighWatermark || read >= searchBytes {
			continue
		}
		if err := readRange(ctx, c, topic, p.Number, base, p.HighWatermark, count); err != nil {
			return all, err
		}
	}
	slices.SortStableFunc(all.Items, func(a, b Reason) int {
		return cmp.Compare(b.DeadLetters, a.DeadLetters)
	})
	all.Reasons, all.Items = len(all.Items), all.Items[:min(len(all.Items), reasonsMax)]
	return all, nil
}

func (r *Reason) add(at time.Time) {
	if r.DeadLetters++; r.DeadLetters == 1 || at.Before(r.First) {
		r.First = at
	}
	if at.After(r.Newest) {
		r.Newest = at
	}
}
