package operate

import (
	"context"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Replays from before feature level 9 stored only how far they had come, as the offsets of a group. This file reads
// that progress.

// replayGroup returns the name of a replay's group.
func replayGroup(topic, to string, filters []DeadLetterFilter) string {
	var pairs [][2]string
	for _, f := range filters {
		pairs = append(pairs, [2]string{f.name, f.value})
	}
	slices.SortFunc(pairs, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	return proto.ReplayGroupName(topic, to, pairs...)
}

// addReplaysToTopics marks the messages that were replayed without filters to another topic.
func addReplaysToTopics(ctx context.Context, a *pulsemq.Admin, topic string, all []*DeadLetterStates) error {
	if !slices.ContainsFunc(all, func(s *DeadLetterStates) bool { return len(s.groups) > 0 }) {
		return nil
	}
	topics, err := a.ListTopics(ctx)
	for _, to := range topics {
		group := replayGroup(topic, to.Name, nil)
		for _, s := range all {
			if next := s.groups[group]; next > 0 {
				s.marks = s.marks.WithReplayed([]pulsemq.DeadLetterRange{{NextOffset: next}})
			}
		}
	}
	return err
}

// sentByFilteredReplay reports whether a replay with filters has sent a message. A group's name has only a
// hash of the filters, so this tries each single filter, and the combinations that the console uses.
func (s *DeadLetterStates) sentByFilteredReplay(l *DeadLetter) bool {
	if len(s.groups) == 0 || l.Foreign != nil {
		return false
	}
	var filters []DeadLetterFilter
	for _, name := range []string{"shape", "topic", "group", "reason", "text", "partition", "offset", "attempts", "id"} {
		filters = append(filters, DeadLetterFilter{name, l.field(name)})
	}
	sent := func(filters ...DeadLetterFilter) bool { return l.Offset < s.groups[replayGroup(l.Topic, "", filters)] }
	return sent(filters[:4]...) || sent(filters[1:5]...) || l.Key != nil && sent(DeadLetterFilter{"key", string(l.Key)}) ||
		slices.ContainsFunc(filters, func(f DeadLetterFilter) bool { return sent(f) })
}
