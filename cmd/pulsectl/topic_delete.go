package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newTopicDelete(s *session) *cobra.Command {
	c := change{atOnce: true}
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a topic and all its messages",
		Long: `Permanently deletes a topic and all its messages, including scheduled messages and cron
schedules.

` + changeHelp,
		Example: `  pulsectl topic delete orders --dry-run
  pulsectl topic delete orders`,
		Args:              oneArgument("NAME"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.dryRun || s.asks(&c) {
				held, err := s.topicHeld(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if c.dryRun {
					return s.printHeld(held)
				}
				fmt.Fprint(s.err, lossesText(&held.Losses, false))
				if err := s.confirm(cmd.Context(),
					fmt.Sprintf("Delete topic %s and its %s", held.Topic,
						counted(held.Records, "message"))); err != nil {
					return err
				}
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				id, err := a.DeleteTopic(ctx, args[0])
				if err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, struct {
						Topic string `json:"topic"`
						ID    string `json:"id"`
					}{args[0], id.String()})
				}
				_, err = fmt.Fprintf(s.out, "topic %s deleted\n", args[0])
				return err
			})
		},
	}
	c.flags(cmd)
	return cmd
}

// heldTopic is a topic in JSON output of a dry run of delete.
type heldTopic struct {
	Topic    string `json:"topic"`
	ID       string `json:"id"`
	Records  int64  `json:"records"` // sum of end minus start offsets
	Executed bool   `json:"executed"`
	operate.Losses
}

func (s *session) topicHeld(ctx context.Context, name string) (held heldTopic, err error) {
	err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		d, err := a.DescribeTopic(ctx, name)
		if err != nil {
			return err
		}
		if err := operate.CheckDeletable(&d); err != nil {
			return err
		}
		held = heldTopic{Topic: d.Name, ID: d.ID.String()}
		for _, p := range d.Partitions {
			held.Records += p.LogEndOffset - p.LogStartOffset
		}
		held.Losses = operate.DeleteLosses(ctx, a, &d)
		return nil
	})
	return held, err
}

func (s *session) printHeld(held heldTopic) error {
	if s.output == outputJSON {
		return printJSON(s, held)
	}
	_, err := fmt.Fprintf(s.out, "topic %s contains %s; nothing was deleted\n%s", held.Topic,
		counted(held.Records, "message"), lossesText(&held.Losses, false))
	return err
}
