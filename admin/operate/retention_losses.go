package operate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// retentionKeys are the topic settings that decide when an unfinished job is deleted.
var retentionKeys = []string{"retention.ms", "retention.bytes", "retention.unfinished",
	"cleanup.policy", "message.ttl.ms", "queue.expired"}

// jobLimits are the age and the partition size beyond which a topic deletes unfinished jobs. No
// limit is math.MaxInt64.
type jobLimits struct {
	age      time.Duration
	bytes    int64
	compacts bool
}

func jobLimitsOf(settings map[string]string) jobLimits {
	// The broker has validated the settings.
	c, _ := core.ParseTopicConfig(settings,
		core.TopicConfig{RetentionTime: math.MaxInt64, RetentionBytes: math.MaxInt64})
	l := jobLimits{math.MaxInt64, math.MaxInt64, c.Cleanup.Compacts()}
	if c.Cleanup != core.CleanupCompact {
		if !c.RejectsProducers() {
			l.bytes = int64(c.RetentionBytes)
		}
		if !c.KeepsUnfinished() {
			l.age = c.RetentionTime
		}
	}
	if c.TTL() != 0 && c.Message.Expired == core.ExpiredDrop {
		l.age = min(l.age, c.TTL())
	}
	return l
}

// tightenedLimits returns the limits that a change lowers. The error names what can't be counted.
func tightenedLimits(d *pulsemq.TopicDescription, change pulsemq.TopicChange) (_ jobLimits,
	uncounted error) {
	old := map[string]string{"retention.unfinished": "delete"} // release 0.2 lacks the setting
	var reset []string
	for _, c := range d.Config {
		if slices.Contains(retentionKeys, c.Key) {
			old[c.Key] = c.Value
			if c.Source == pulsemq.ConfigSourceTopic && slices.Contains(change.Unset, c.Key) {
				reset = append(reset, c.Key)
			}
		}
	}
	next := maps.Clone(old)
	for _, key := range reset {
		delete(next, key)
	}
	maps.Copy(next, change.Set)
	before, after := jobLimitsOf(old), jobLimitsOf(next)
	for _, key := range reset {
		// Only the broker knows its defaults for these two.
		if unfinished := next["retention.unfinished"]; key == "retention.bytes" && unfinished != "reject-producers" ||
			key == "retention.ms" && unfinished == "delete" {
			uncounted = fmt.Errorf("the broker's default for %s may be lower than the current value, %s", key, old[key])
		}
	}
	if after.compacts && !before.compacts {
		uncounted = errors.New("compaction deletes a job when a newer one has the same key")
	}
	if after.age >= before.age {
		after.age = math.MaxInt64
	}
	if after.bytes >= before.bytes {
		after.bytes = math.MaxInt64
	}
	return after, uncounted
}

// AlterLosses estimates the unfinished jobs that a valid change of a topic's settings would delete
// right away. It goes by the messages' timestamps and their average size.
func AlterLosses(ctx context.Context, a *pulsemq.Admin, topic string,
	change pulsemq.TopicChange) Losses {
	if !slices.ContainsFunc(retentionKeys, func(key string) bool {
		return change.Set[key] != "" || slices.Contains(change.Unset, key)
	}) {
		return Losses{}
	}
	short, cancel := context.WithTimeout(ctx, readersTime)
	defer cancel()
	d, err := a.DescribeTopic(short, topic)
	if err != nil {
		return Losses{Incomplete: err.Error()}
	}
	limits, uncounted := tightenedLimits(&d, change)
	d.Partitions = withTotalSizes(short, a, topic, d.Partitions)
	moves, err := limits.starts(short, a, &d)
	if len(moves) == 0 && uncounted == nil && err == nil {
		return Losses{}
	}
	l := TrimLosses(ctx, a, topic, moves)
	if err = errors.Join(uncounted, err); err != nil {
		// The error matters only if the topic has queue groups.
		if groups, listErr := QueueGroupsOf(ctx, a, topic); len(groups) > 0 || listErr != nil {
			l.Incomplete = err.Error()
		}
	}
	return l
}

// starts returns the new start of each partition that exceeds the limits.
func (l jobLimits) starts(ctx context.Context, a *pulsemq.Admin,
	d *pulsemq.TopicDescription) (moves []Move, err error) {
	var byAge map[uint32]int64
	if now := time.Now(); l.age < now.Sub(time.Unix(0, 0)) {
		oldest := Position{kind: positionMoment, moment: now.Add(-l.age)}
		byAge, err = oldest.resolve(ctx, a, d.Name, d.Partitions)
	}
	for _, p := range d.Partitions {
		if p.Err != nil {
			err = fmt.Errorf("partition %d: %w", p.Number, p.Err)
			continue
		}
		start := byAge[p.Number]
		if p.SizeBytes > uint64(l.bytes) {
			kept := float64(p.HighWatermark-p.LogStartOffset) * float64(l.bytes) / float64(p.SizeBytes)
			start = max(start, p.HighWatermark-int64(kept))
		}
		if start > p.LogStartOffset {
			moves = append(moves, Move{p.Number, p.LogStartOffset, start})
		}
	}
	return moves, err
}
