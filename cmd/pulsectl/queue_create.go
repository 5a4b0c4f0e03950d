package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// createdQueue is the JSON output of queue create.
type createdQueue struct {
	Topic           string `json:"topic"`
	Partitions      int    `json:"partitions"`
	Group           string `json:"group"`
	DeadLetterTopic string `json:"dead_letter_topic"`
	Attempts        string `json:"attempts"`
	Backoff         string `json:"backoff"`
	TopicExisted    bool   `json:"topic_existed"`
	Updated         bool   `json:"updated,omitempty"`
}

func newQueueCreate(s *session) *cobra.Command {
	var spec pulsemq.QueueSpec
	var config, groupConfig []string
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a work queue with retries and a dead-letter topic",
		Long: `Creates the topic NAME, a queue group of the same name, and the dead-letter topic
NAME.dead, which keeps messages for ` + pulsemq.QueueDefaultDeadLetterRetention + `. The topic gets these settings, which --config
overrides:
  queue.max.deliveries           ` + pulsemq.QueueDefaultAttempts + `
  queue.backoff.ms               ` + pulsemq.QueueDefaultBackoff + `
  queue.backoff.jitter.percent   ` + pulsemq.QueueDefaultJitterPercent + ` (from feature level 5)
  retention.unfinished           ` + pulsemq.QueueDefaultRetentionUnfinished + ` (from feature level 9)
  queue.groups                   the group (from feature level 10)

The queue accepts only the groups that you create on it. To add one, repeat the command with
--group. A new group runs every job that is still in the topic.

If the topic already exists and differs from your flags, the command fails and changes nothing.
Add --update to apply --config. An existing topic without a dead-letter topic gets one.

--group-config gives the group its own settings before it starts, such as a filter, a retry
policy or a dead-letter topic. That topic is created if it is missing. An existing group is
changed only with --update. pulsectl queue alter --help lists the settings.

The command needs these permissions:
  on the topic               consume, and manage to create or update it or to add a group
  on the dead-letter topic   manage and produce, if the command creates or sets it
  on the group               join, and manage for --group-config

A group's own dead-letter topic needs produce on it, manage to create it, and consume
on all topics.`,
		Example: `  pulsectl queue create emails
  pulsectl queue create renders --group renderers --config queue.ack.timeout.ms=10m
  pulsectl queue create orders --group billing --group-config 'filter=key=order.paid' --group-config dead.letter.topic=billing.dead`,
		Args: oneArgument("NAME"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			spec.Name = args[0]
			if spec.Config, err = settings(config); err != nil {
				return err
			}
			if spec.GroupConfig, err = settingsOfFlag("--group-config", groupConfig); err != nil {
				return err
			}
			if _, misplaced := spec.Config["filter"]; misplaced { // the error for an existing topic would suggest --update
				return usagef("filter is a setting of the group: use --group-config instead of --config")
			}
			for flag, zero := range map[string]bool{"partitions": spec.Partitions == 0,
				"replicas": spec.Replicas == 0} {
				if zero && cmd.Flags().Changed(flag) {
					return usagef("--%s 0: must be at least 1", flag)
				}
			}
			return withLossHint(s.createQueue(cmd.Context(), spec))
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&spec.Group, "group", "g", "", "name of the queue group (default: the topic's queue group, or else NAME)")
	flags.Uint32Var(&spec.Partitions, "partitions", 0,
		"number of partitions (default: set by the broker)")
	flags.Uint16Var(&spec.Replicas, "replicas", 0, "replication factor (default: set by the broker)")
	flags.StringArrayVar(&config, "config", nil, "topic setting, as KEY=VALUE (repeatable)")
	flags.StringArrayVar(&groupConfig, "group-config", nil, "queue group setting, as KEY=VALUE (repeatable)")
	flags.BoolVar(&spec.Update, "update", false, "apply --config and --group-config even if the topic or group already exists")
	flags.BoolVar(&spec.AllowDataLoss, allowLossFlag, false, "with --update, "+allowLossUsage)
	_ = cmd.RegisterFlagCompletionFunc("group-config", completeQueueSetting)
	_ = cmd.RegisterFlagCompletionFunc("config", completeSetting)
	return cmd
}

func (s *session) createQueue(ctx context.Context, spec pulsemq.QueueSpec) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if spec.Group == "" {
		if spec.Group, err = defaultQueueGroup(ctx, client.Admin(), spec.Name, len(spec.GroupConfig) > 0); err != nil {
			return err
		}
		if spec.Group != spec.Name && !spec.Update {
			fmt.Fprintf(s.err, "pulsectl: using the topic's queue group %s; to add a group that also runs every job, use --group %s\n",
				printable(spec.Group), spec.Name)
		}
	}
	q, err := client.Admin().CreateQueue(ctx, spec)
	if errors.Is(err, pulsemq.ErrTopicExists) {
		return fmt.Errorf("%w; to apply settings, add --update, and for other changes, see pulsectl topic alter", err)
	} else if err != nil {
		return err
	}
	if s.output == outputJSON {
		return printJSON(s, createdQueue{Topic: q.Topic, Partitions: q.Partitions, Group: q.Group,
			DeadLetterTopic: q.DeadLetterTopic, Attempts: q.Attempts, Backoff: q.Backoff,
			TopicExisted: q.TopicExisted, Updated: q.Updated})
	}
	state := "created"
	if q.Updated {
		state = "updated"
	} else if q.TopicExisted {
		state = "already exists and was not changed"
	}
	_, err = fmt.Fprintf(s.out,
		"topic %s %s: %s\nqueue group: %s\nattempts: %s, with backoff %s\ndead-letter topic: %s\n",
		q.Topic, state, counted(q.Partitions, "partition"), printable(q.Group), q.Attempts,
		q.Backoff, cmp.Or(q.DeadLetterTopic, "none"))
	if filter := spec.GroupConfig["filter"]; filter != "" && err == nil {
		_, err = fmt.Fprintf(s.out, "filter: %s\n", printable(filter))
	}
	return err
}

// defaultQueueGroup returns a group that the topic already has, or else the topic's name. A second group
// would run every job again. If the group is to be configured, it must be the only one.
func defaultQueueGroup(ctx context.Context, a *pulsemq.Admin, topic string, configure bool) (string, error) {
	if _, err := a.DescribeTopic(ctx, topic); err != nil {
		return topic, nil // it is new, or CreateQueue reports the error
	}
	switch groups, err := operate.QueueGroupsOf(ctx, a, topic); {
	case configure && len(groups) > 1:
		return "", usagef("topic %s has %d queue groups: name the one to configure with --group", topic, len(groups))
	case slices.Contains(groups, topic):
	case err != nil:
		return "", fmt.Errorf("find the queue groups of topic %s: %w; name the group with --group", topic, err)
	case len(groups) > 0:
		return groups[0], nil
	}
	return topic, nil
}
