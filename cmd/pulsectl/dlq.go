package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newDLQ(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dlq",
		Short: "Inspect, replay and discard dead-lettered messages",
		Long: `A dead-letter topic stores the messages that a queue group failed to process. Extra headers
say where each message came from and why it failed. To set up dead-lettering for a topic,
run:

  pulsectl topic alter orders --config dead.letter.topic=orders.dead
  pulsectl queue alter billing --config dead.letter.topic=billing.dead`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usagef("missing subcommand, such as dlq list")
		},
	}
	cmd.AddCommand(newDLQList(s), newDLQPeek(s), newDLQReplay(s), newDLQDiscard(s), newDLQPurge(s))
	return cmd
}

// deadLetterTopic is a dead-letter topic in JSON output of list.
type deadLetterTopic struct {
	*operate.DeadLetterTopic
	// when the oldest message was dead-lettered; null if there is none
	Oldest *time.Time `json:"oldest"`
	operate.ReplayCount
}

func newDLQList(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List dead-letter topics with their message counts",
		Long: `Lists each dead-letter topic with its source topics, its message count and the time when
its oldest message failed. The table shows the first three source topics, and -o json
shows all.

  WAITING     the next replay sends these messages
  REPLAYED    a replay has sent them
  DISCARDED   replays skip them`,
		Example: "  pulsectl dlq list\n  pulsectl dlq list -o json",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				topics, err := operate.DeadLetterTopics(ctx, a)
				if err != nil {
					return err
				}
				var all []*deadLetterTopic
				for _, t := range topics {
					all = append(all, &deadLetterTopic{DeadLetterTopic: t})
				}
				if err := s.oldestDeadLetters(ctx, all); err != nil {
					return err
				}
				counts, err := operate.CountReplayed(ctx, a, topics)
				if errors.Is(err, pulsemq.ErrNotAllowed) { // the list is useful without them
					fmt.Fprintf(s.err, "pulsectl: replay counts are unavailable: %s\n", s.formatError(err))
					err = nil
				}
				for i, d := range all {
					d.ReplayCount = counts[i]
				}
				return cmp.Or(s.printDeadLetterTopics(all), err)
			})
		},
	}
}

// sourcesShown limits the source topics that the table shows for each dead-letter topic.
const sourcesShown = 3

func (s *session) printDeadLetterTopics(all []*deadLetterTopic) error {
	known := func(count *int64) string {
		if count == nil {
			return "?"
		}
		return strconv.FormatInt(*count, 10)
	}
	var rows [][]string
	for _, d := range all {
		oldest := "-"
		if d.Oldest != nil {
			oldest = d.Oldest.UTC().Format(time.RFC3339)
		}
		sources := strings.Join(d.Sources[:min(len(d.Sources), sourcesShown)], ",")
		if more := len(d.Sources) - sourcesShown; more > 0 {
			sources += fmt.Sprintf(" and %d more", more)
		} else if sources == "" { // its queue group has not started, or was deleted
			sources = "-"
		}
		rows = append(rows, []string{d.Topic, sources, strconv.FormatInt(d.Records, 10), oldest,
			known(d.Waiting), known(d.Replayed), known(d.Discarded)})
	}
	if s.output == outputJSON {
		return printJSON(s, all...)
	}
	return s.table([]string{"TOPIC", "SOURCES", "MESSAGES", "OLDEST", "WAITING", "REPLAYED",
		"DISCARDED"}, rows)
}

// oldestDeadLetters reads the first record of each partition that has one.
func (s *session) oldestDeadLetters(ctx context.Context, all []*deadLetterTopic) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	for _, d := range all {
		for _, p := range d.Partitions {
			if p.HighWatermark == p.LogStartOffset {
				continue
			}
			at, err := recordTime(ctx, client, d.Topic, p.Number, p.LogStartOffset)
			if errors.Is(err, pulsemq.ErrEndOfLog) {
				continue // deleted concurrently
			}
			if err != nil {
				return fmt.Errorf("topic %s partition %d: %w", d.Topic, p.Number, err)
			}
			if d.Oldest == nil || at.Before(*d.Oldest) {
				d.Oldest = &at
			}
		}
	}
	return nil
}

// deadLetterNames completes the name of a dead-letter topic.
func (s *session) deadLetterNames(cmd *cobra.Command, args []string, _ string) ([]string,
	cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var names []string
	err := s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
		all, err := operate.DeadLetterTopics(ctx, a)
		for _, d := range all {
			names = append(names, d.Topic)
		}
		return err
	})
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
