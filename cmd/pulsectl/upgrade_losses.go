package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// topicJobs is a number of jobs in one topic, in all of its queue groups.
type topicJobs struct {
	Topic string `json:"topic"`
	Jobs  int64  `json:"jobs"`
}

// finalizeLosses lists the archived dead jobs that finalizing would delete.
type finalizeLosses []topicJobs

// countFinalizeLosses returns what raising the feature level would delete. Level 10 keeps archived jobs in topics with
// retention.unfinished=delete, and level 11 doesn't. A caller that can read the level can see all topics and groups.
func countFinalizeLosses(ctx context.Context, a *pulsemq.Admin, from, to core.Level) (losses finalizeLosses, _ error) {
	if from != core.LevelOperations || to < core.LevelRecovery { // lower levels have no archive
		return nil, nil
	}
	groups, err := operate.QueueGroups(ctx, a)
	if err != nil {
		return nil, err
	}
	counts, errs := operate.InParallel(groups, func(g pulsemq.GroupListing) (map[string]int64, error) {
		return expiringJobs(ctx, a, g.Group)
	})
	byTopic := map[string]int64{}
	for i, count := range counts {
		for topic, jobs := range count {
			byTopic[topic] += jobs
		}
		if err == nil && errs[i] != nil && !errors.Is(errs[i], pulsemq.ErrUnknownGroup) {
			err = fmt.Errorf("group %q: %w", groups[i].Group, errs[i])
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		losses = append(losses, topicJobs{topic, byTopic[topic]})
	}
	return losses, err
}

// expiringJobs counts a group's archived jobs in the topics that don't keep them from level 11 on.
func expiringJobs(ctx context.Context, a *pulsemq.Admin, group string) (map[string]int64, error) {
	partitions, err := a.DescribeQueue(ctx, group)
	if err != nil {
		return nil, err
	}
	byTopic := map[string]int64{}
	var d pulsemq.TopicDescription
	for _, p := range partitions {
		if p.Dead == 0 && p.Err == nil {
			continue
		}
		if d.Name != p.Topic {
			if d, err = a.DescribeTopic(ctx, p.Topic); err != nil {
				return byTopic, err
			}
		}
		if operate.SettingOf(&d, proto.TopicConfigRetentionUnfinished) != "delete" || operate.SettingOf(&d, proto.TopicConfigMirror) == "true" {
			continue
		}
		var page proto.ExportJobsResponse
		if err := a.CallLeader(ctx, p.Topic, p.Partition, func(id pulsemq.TopicID) proto.Message {
			return &proto.ExportJobsRequest{Group: group, TopicID: id, Partition: p.Partition, Level: operate.CountOnlyLevel}
		}, &page); err != nil {
			return byTopic, err
		}
		if page.ArchivedJobs > 0 {
			byTopic[p.Topic] += page.ArchivedJobs
		}
	}
	return byTopic, nil
}

// String names the topics, and says how to keep their jobs. It follows the word "finalizing".
func (l finalizeLosses) String() string {
	var topics []string
	for _, t := range l {
		topics = append(topics, fmt.Sprintf("%s (%s)", t.Topic, words.Counted(int(t.Jobs), "job")))
	}
	return fmt.Sprintf("deletes the archived dead jobs of topics with retention.unfinished=delete: %s; "+
		"to keep them, first run pulsectl topic alter TOPIC --config retention.unfinished=keep, or retry them with pulsectl queue failed",
		strings.Join(topics, ", "))
}

// noteFinalizeLosses adds a note if finalizing a level would delete jobs. That is no objection to a restart.
func noteFinalizeLosses(ctx context.Context, a *pulsemq.Admin, v *operate.Verdict, level core.Level) {
	d, err := a.DescribeCluster(ctx)
	if err != nil { // release 0.1 has no such command, and no archive
		return
	}
	losses, err := countFinalizeLosses(ctx, a, core.Level(d.Level), level)
	if len(losses) > 0 {
		v.Note("Finalizing the upgrade %v.", losses)
	}
	if err != nil {
		v.Note("The dead jobs that finalizing would delete could not be counted: %v.", err)
	}
}
