package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
)

func newDLQDiscard(s *session) *cobra.Command {
	var c change
	var filters []string
	cmd := &cobra.Command{
		Use:   "discard TOPIC",
		Short: "Discard dead-lettered messages, so that replays skip them",
		Long: `Shows how many waiting messages would be discarded. Add --execute to discard them.

A discarded message stays in the dead-letter topic until retention or dlq purge deletes it.
To send it after all, use dlq replay --again.

` + filterHelp,
		Example: `  pulsectl dlq discard orders.dead --filter message=0@17 --execute
  pulsectl dlq discard orders.dead --filter reason=expired --execute`,
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.deadLetterNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.discardDeadLetters(cmd.Context(), args[0], filters, c.execute)
		},
	}
	cmd.Flags().StringArrayVar(&filters, "filter", nil, "select only messages that match NAME=VALUE (repeatable)")
	c.flags(cmd)
	return cmd
}

func (s *session) discardDeadLetters(ctx context.Context, topic string, filters []string, execute bool) error {
	done, err := s.runReplay(ctx, filters, operate.ReplayOptions{Topic: topic, Discard: true, Execute: execute})
	switch {
	case err != nil:
	case s.output == outputJSON:
		err = printJSON(s, purged{topic, done.Records, execute})
	case done.Records == 0:
		_, err = fmt.Fprintln(s.out, "No waiting message matches, so nothing was discarded.")
	case execute:
		_, err = fmt.Fprintf(s.out, "Discarded %s.\n", counted(done.Records, "message"))
	default:
		_, err = fmt.Fprintf(s.out, "Would discard %s. Add --execute to discard.\n", counted(done.Records, "message"))
	}
	return err
}
