package api

import (
	"cmp"
	"context"
	"fmt"
)

// DeadJobs is a range of jobs that failed in the same way.
type DeadJobs struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Base      int64  `json:"base" doc:"The offset of the first job."`
	Next      int64  `json:"next" doc:"The offset after the last job."`
	Attempt   int    `json:"attempt"`
	Reason    string `json:"reason"`
}

func listDeadJobs(ctx context.Context, c *caller, in *struct {
	GroupPath
	Paging
}) (List[DeadJobs], error) {
	if _, err := c.Admin().DescribeGroup(ctx, in.Group); err != nil {
		return List[DeadJobs]{}, err
	}
	partitions, err := c.Admin().DescribeQueue(ctx, in.Group)
	var items []DeadJobs
	for _, p := range partitions {
		err = cmp.Or(err, p.Err)
		for _, d := range p.DeadPlaces {
			items = append(items, DeadJobs{p.Topic, p.Partition, d.Base, d.Next, d.Attempt, d.Reason})
		}
	}
	return pageOf(&in.Paging, items, func(d DeadJobs) string {
		return fmt.Sprintf("%s/%010d@%019d", d.Topic, d.Partition, d.Base)
	}), err
}

type deadJobsChange struct {
	GroupPath
	Body Confirmation
}

func discardDead(ctx context.Context, c *caller, in *deadJobsChange) (Effect, error) {
	return endDead(ctx, c, in, c.Admin().DiscardDead)
}

func requeueDead(ctx context.Context, c *caller, in *deadJobsChange) (Effect, error) {
	return endDead(ctx, c, in, c.Admin().RequeueDead)
}

func endDead(ctx context.Context, c *caller, in *deadJobsChange,
	end func(ctx context.Context, group, topic string, partition uint32, base, next int64) (int, error)) (Effect, error) {
	effect := Effect{Executed: in.Body.Execute}
	if _, err := c.Admin().DescribeGroup(ctx, in.Group); err != nil {
		return effect, err
	}
	partitions, err := c.Admin().DescribeQueue(ctx, in.Group)
	for _, p := range partitions {
		dead, failure := int(p.Dead), p.Err
		if failure == nil && dead > 0 && effect.Executed {
			dead, failure = end(ctx, in.Group, p.Topic, p.Partition, p.LowOffset, p.HighOffset)
		}
		effect.Records, err = effect.Records+int64(dead), cmp.Or(err, failure)
	}
	if err != nil && effect.Executed {
		err = fmt.Errorf("%w (jobs changed so far: %d)", err, effect.Records)
	}
	return effect, err
}
