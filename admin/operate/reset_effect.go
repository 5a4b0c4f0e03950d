package operate

import (
	"cmp"
	"context"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ResetEffect is what resetting or deleting a queue group would do to its jobs.
type ResetEffect struct {
	Dropped   int64 `json:"dropped_jobs,omitempty" doc:"At most this many unfinished jobs of a queue group would never run. Dry runs only."`
	Rerun     int64 `json:"rerun_jobs,omitempty" doc:"At most this many finished jobs of a queue group would run again. Dry runs only."`
	Forgotten int64 `json:"forgotten_dead_jobs,omitempty" doc:"This many dead jobs of a queue group could no longer be requeued. Dry runs only."`
}

// SeekEffects counts the jobs that moving a queue group's offsets would affect, by partition.
func SeekEffects(ctx context.Context, a *pulsemq.Admin, group, topic string,
	moves []Move) (map[uint32]ResetEffect, error) {
	effects := map[uint32]ResetEffect{}
	partitions, err := a.DescribeQueueIn(ctx, group, topic)
	for _, p := range partitions {
		i := slices.IndexFunc(moves, func(m Move) bool { return m.Partition == p.Partition })
		if p.Topic == topic && i >= 0 {
			dropped, rerun := resetEffect(&p, moves[i].To)
			effects[p.Partition], err = ResetEffect{dropped, rerun, int64(p.Dead)}, cmp.Or(err, p.Err)
		}
	}
	return effects, err
}

// TotalEffect adds up the effects of partitions.
func TotalEffect(effects map[uint32]ResetEffect) (total ResetEffect) {
	for _, e := range effects {
		total.Dropped += e.Dropped
		total.Rerun += e.Rerun
		total.Forgotten += e.Forgotten
	}
	return total
}

// DeleteEffect counts the jobs that would run again if a queue group were deleted and its workers
// restarted. It covers one topic, or all topics if only is empty.
func DeleteEffect(ctx context.Context, a *pulsemq.Admin, group, only string) (e ResetEffect, _ error) {
	partitions, err := a.DescribeQueueIn(ctx, group, only)
	if err != nil {
		return e, err
	}
	used := map[string][]uint32{}
	for _, p := range partitions {
		used[p.Topic] = append(used[p.Topic], p.Partition)
	}
	var topic pulsemq.TopicDescription
	for _, p := range partitions { // sorted by topic
		if p.Topic == "" {
			continue
		}
		if p.Topic != topic.Name {
			if topic, err = a.AwaitLeaders(ctx, p.Topic, used[p.Topic]...); err != nil {
				return e, err
			}
		}
		if p.Err != nil {
			return e, p.Err
		}
		e.Forgotten += int64(p.Dead)
		if int(p.Partition) < len(topic.Partitions) {
			_, rerun := resetEffect(&p, topic.Partitions[p.Partition].LogStartOffset)
			e.Rerun += rerun
		}
	}
	return e, nil
}

// resetEffect returns upper bounds for restarting a group at an offset. The broker reports how many
// jobs between LowOffset and HighOffset are finished, but not which.
func resetEffect(p *pulsemq.QueuePartition, to int64) (dropped, rerun int64) {
	var d Depth
	d.Add(p)
	unfinished := max(0, d.Unfinished()-(p.HighWatermark-p.HighOffset)) // below HighOffset
	finished := max(0, p.HighOffset-p.LowOffset-unfinished)
	dropped = min(unfinished, max(0, to-p.LowOffset)) + max(0, to-p.HighOffset)
	rerun = min(finished, max(0, p.HighOffset-to)) + max(0, p.LowOffset-to)
	return dropped, rerun
}
