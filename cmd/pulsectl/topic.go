package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newTopic(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "topic",
		Short: "Create, inspect, change and delete topics",
		Long: `A topic is a named log of messages. It is split into partitions to spread the load.
Messages are ordered within each partition.`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usagef("missing subcommand, such as topic list")
		},
	}
	cmd.AddCommand(newTopicCreate(s), newTopicList(s), newTopicDescribe(s), newTopicDelete(s),
		newTopicAlter(s), newTopicOffsets(s), newTopicKeys(s), newTopicTrim(s), newTopicCorruption(s))
	return cmd
}

func newTopicCreate(s *session) *cobra.Command {
	var spec pulsemq.TopicSpec
	var config []string
	var ifNotExists bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a topic",
		Long: `Creates a topic. The numbers of partitions and replicas default to the broker settings
partitions.default-count and replication.factor. A topic name has 1 to 249 characters from
A-Z, a-z, 0-9, period, underscore and hyphen.

` + topicSettingsHelp(),
		Example: `  pulsectl topic create orders --partitions 8
  pulsectl topic create audit --config durability=sync --config retention.ms=30d
  pulsectl topic create prices --config cleanup.policy=compact`,
		Args: oneArgument("NAME"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			spec.Name = args[0]
			if spec.Config, err = settings(config); err != nil {
				return err
			}
			if cmd.Flags().Changed("partitions") && spec.Partitions == 0 {
				return usagef("--partitions 0: must be at least 1")
			}
			if cmd.Flags().Changed("replicas") && spec.Replicas == 0 {
				return usagef("--replicas 0: must be at least 1")
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				created, err := a.CreateTopic(ctx, spec)
				// A caller without the permission to create the topic may still see that it exists.
				if ifNotExists && (errors.Is(err, pulsemq.ErrTopicExists) || errors.Is(err, pulsemq.ErrNotAllowed)) {
					if d, describeErr := a.DescribeTopic(ctx, spec.Name); describeErr == nil {
						return s.printExistingTopic(&d)
					}
				}
				if err != nil {
					return explainCreateError(err, spec)
				}
				s.warnOfTwoReplicas(spec.Replicas)
				if s.output == outputJSON {
					return printJSON(s, topicSummary{Topic: created.Name,
						ID: topicIDText(created.ID), Partitions: int(created.Partitions),
						Replicas: int(created.Replicas)})
				}
				verb := "created"
				if spec.ValidateOnly {
					verb = "could be created"
				}
				_, err = fmt.Fprintf(s.out, "topic %s %s: %s, %s\n", created.Name, verb,
					counted(created.Partitions, "partition"), counted(created.Replicas, "replica"))
				return err
			})
		},
	}
	flags := cmd.Flags()
	flags.Uint32Var(&spec.Partitions, "partitions", 0,
		"number of partitions (default: set by the broker)")
	flags.Uint16Var(&spec.Replicas, "replicas", 0,
		"replication factor: the number of copies of each partition (default: set by the broker)")
	flags.StringArrayVar(&config, "config", nil, "topic setting, as KEY=VALUE (repeatable)")
	flags.BoolVar(&spec.ValidateOnly, "dry-run", false, "validate the request without creating the topic")
	flags.BoolVar(&ifNotExists, "if-not-exists", false, "succeed if the topic already exists, and leave it unchanged")
	_ = cmd.RegisterFlagCompletionFunc("config", completeSetting)
	return cmd
}

func (s *session) printExistingTopic(d *pulsemq.TopicDescription) error {
	if s.output == outputJSON {
		return printJSON(s, topicSummary{Topic: d.Name, ID: d.ID.String(), Partitions: len(d.Partitions),
			Replicas: int(d.Replicas), Existed: true})
	}
	_, err := fmt.Fprintf(s.out, "topic %s already exists and was not changed: %s, %s\n", d.Name,
		counted(len(d.Partitions), "partition"), counted(d.Replicas, "replica"))
	return err
}

// topicSummary is a topic in JSON output.
type topicSummary struct {
	Topic      string `json:"topic"`
	ID         string `json:"id,omitempty"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Existed    bool   `json:"existed,omitempty"`
	topicSize
}

// topicIDText formats a topic ID. It returns "" for a dry run, which assigns none.
func topicIDText(id pulsemq.TopicID) string {
	if id == (pulsemq.TopicID{}) {
		return ""
	}
	return id.String()
}

func newTopicList(s *session) *cobra.Command {
	var sizes bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List topics",
		Long: `With --sizes, BYTES is a topic's size on its leaders' disks. It includes ARCHIVE BYTES, the
size of the topic's archive of old dead jobs, if you have the see permission on all topics. A
size that is unknown, for example because a partition is unavailable, is shown as a dash.`,
		Example: `  pulsectl topic list -o json`,
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				topics, err := a.ListTopics(ctx)
				if err != nil {
					return err
				}
				summaries := make([]topicSummary, len(topics))
				for i, topic := range topics {
					summaries[i] = summarize(topic)
				}
				header := []string{"TOPIC", "PARTITIONS", "REPLICAS", "ID"}
				if sizes {
					header = append(header, "BYTES", "ARCHIVE BYTES")
					for i, size := range topicSizes(ctx, a, topics) {
						summaries[i].topicSize = size
					}
				}
				if s.output == outputJSON {
					return printJSON(s, summaries...)
				}
				rows := make([][]string, 0, len(summaries))
				for _, t := range summaries {
					rows = append(rows, []string{t.Topic, strconv.Itoa(t.Partitions),
						strconv.Itoa(t.Replicas), t.ID, knownBytes(t.Bytes), knownBytes(t.ArchiveBytes)}[:len(header)])
				}
				return s.table(header, rows)
			})
		},
	}
	cmd.Flags().BoolVar(&sizes, "sizes", false, "also show each topic's size on disk")
	return cmd
}

func knownBytes(size *uint64) string {
	if size == nil {
		return "-"
	}
	return strconv.FormatUint(*size, 10)
}

func summarize(t pulsemq.Topic) topicSummary {
	summary := topicSummary{Topic: t.Name, ID: t.ID.String(), Partitions: len(t.Partitions)}
	if len(t.Partitions) > 0 {
		summary.Replicas = len(t.Partitions[0].Replicas)
	}
	return summary
}

// explainCreateError says how to check the result after a timeout, because the broker may still create the topic.
func explainCreateError(err error, spec pulsemq.TopicSpec) error {
	if spec.ValidateOnly || !errors.Is(err, pulsemq.ErrTimedOut) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("the topic may still be created, so check with `pulsectl topic describe %s`: %w", spec.Name, err)
}
